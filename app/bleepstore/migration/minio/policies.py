"""Rewrites MinIO's policies so that they mean the same here, where policies are evaluated as in AWS.

| In MinIO | Rewritten as |
|---|---|
| An action on objects also covers requests that name a version | That action, and AWS's action for versions |
| `s3:GetObjectVersion` includes `s3:GetObject`; the other actions for versions grant nothing | Both; left out of a grant |
| `s3:PutBucketPolicy` guards all public access | A refusal also covers the bucket's ACL and public access block |
| `BUCKET/*` also matches the bucket | `BUCKET/*` and `BUCKET` |
| `aws:userid` is the user's name | `aws:username` |
| A bucket policy applies only to anonymous requests | Grants to named principals are left out |

A copy from MinIO gets all of these. A policy that arrives through MinIO's admin API may have been written for either
reading, so it is only `restricted` (specs/decisions/0101).

tests/system/migration/volume/test_rights.py compares the results with those of real MinIO releases.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable
from contextlib import suppress
from datetime import datetime
from fnmatch import fnmatchcase
from ipaddress import ip_network
from typing import Any, Final

from bleepstore.config.state_file.schema import Entry

_FOR_VERSIONS: Final = {
    "s3:GetObject": "s3:GetObjectVersion",
    "s3:DeleteObject": "s3:DeleteObjectVersion",
    "s3:GetObjectTagging": "s3:GetObjectVersionTagging",
    "s3:PutObjectTagging": "s3:PutObjectVersionTagging",
    "s3:DeleteObjectTagging": "s3:DeleteObjectVersionTagging",
}
_PUBLISHING: Final = ("s3:PutBucketAcl", "s3:PutBucketPublicAccessBlock")
_WHOLE_BUCKET: Final = re.compile(r"(arn:aws:s3:::[^/*?]*\*?)/\**")
_USER_ID: Final = re.compile(r'(?i)(?<=["{])aws:userid(?="\s*:|\})')
_USER_ID_VARIABLE: Final = re.compile(r"(?i)\$\{aws:userid\}")
_LISTS: Final = ("Action", "NotAction", "Resource", "NotResource")


def translated(policy: Any) -> Any:
    """Return an identity's or a bucket's policy. Anything that is not in MinIO's own form is left for the validation."""
    if not (isinstance(policy, dict) and isinstance(policy.get("Statement"), list)):
        return policy
    policy = json.loads(_USER_ID.sub("aws:username", json.dumps(policy)))
    return policy | {
        "Statement": [_statement(each) if isinstance(each, dict) else each for each in policy["Statement"]]
    }


def restricted(policy: Entry) -> Entry:
    """Return a valid identity policy with only the rewrites that take rights away. They add to it, and remove nothing."""
    statements = [_restricted(each) for each in _list(policy["Statement"])]
    copies = [copy for each in statements if each["Effect"] == "Deny" and (copy := _denied_by_name(each)) != each]
    statements += [_without_sid(each) for each in copies if _without_sid(each) not in statements]
    return policy if statements == _list(policy["Statement"]) else policy | {"Statement": statements}


def with_restricted_actions(policy: Entry) -> Entry:
    """Like `restricted`, for a bucket policy. There, only MinIO's reading of actions can take rights away."""
    statements = [_with_restricted_actions(each) for each in _list(policy["Statement"])]
    return policy if statements == _list(policy["Statement"]) else policy | {"Statement": statements}


def is_translation(stored: Entry, sent: Entry) -> bool:
    """Return whether a copy from MinIO would have turned `sent` into `stored`. Both must be valid."""
    return _meaning(stored) == _meaning(translated(sent | {"Statement": _list(sent["Statement"])}))


def tidied(policy: Any) -> Any:
    """Sort a policy's lists of texts, because MinIO writes them in another order each time."""
    if isinstance(policy, dict):
        return {key: tidied(each) for key, each in policy.items()}
    if isinstance(policy, list):
        return sorted(policy) if all(isinstance(each, str) for each in policy) else [tidied(each) for each in policy]
    return policy


def for_anonymous(policy: Any) -> Any:
    """Return a bucket's policy without the grants that have no effect in MinIO, or None if nothing is left."""
    if not (isinstance(policy, dict) and isinstance(policy.get("Statement"), list)):
        return policy
    kept = [each for each in policy["Statement"] if each.get("Effect") != "Allow" or _is_for_all(each.get("Principal"))]
    return policy | {"Statement": kept} if kept else None


def with_our_account(policy: Any) -> Any:
    """Return the result of `for_anonymous` without other accounts' numbers, which MinIO accepts and this store refuses.

    Its grants are for everybody, and in a Deny every number means ours, so no caller's rights change.
    """

    def renumbered(statement: Entry) -> Entry:
        text = json.dumps(statement["Principal"])
        return statement | {"Principal": json.loads(re.sub(r'(?<=[":])[0-9]{12}(?=[":])', "0" * 12, text))}

    if not (isinstance(policy, dict) and isinstance(policy.get("Statement"), list)):
        return policy
    return policy | {"Statement": [renumbered(each) if "Principal" in each else each for each in policy["Statement"]]}


def _is_for_all(principal: Any) -> bool:
    return "*" in _texts(principal.get("AWS", ()) if isinstance(principal, dict) else principal)


def _statement(given: Entry) -> Entry:
    statement = {name: value for name, value in given.items() if value or name not in _LISTS}  # MinIO adds empty ones
    for name in statement.keys() & {"Action", "NotAction"}:
        grants = (statement.get("Effect") == "Allow") == (name == "Action")
        statement[name] = _actions(_texts(statement[name]), grants=grants)
    if "Principal" not in statement:  # in a bucket policy, MinIO takes resources as AWS does
        for name in statement.keys() & {"Resource", "NotResource"}:
            resources = _texts(statement[name])
            statement[name] = sorted({*resources, *_whole_buckets(resources)})
    return statement


def _with_restricted_actions(given: Entry) -> Entry:
    statement, actions = dict(given), "NotAction" if given["Effect"] == "Allow" else "Action"
    if actions in statement:
        _extend(statement, actions, _actions(_texts(statement[actions]), grants=False))
    return statement


def _restricted(given: Entry) -> Entry:
    """Extend the lists in which a further entry takes rights away."""
    statement, allows = _with_restricted_actions(given), given["Effect"] == "Allow"
    resources = "NotResource" if allows else "Resource"
    if resources in statement:
        _extend(statement, resources, _by_name(statement[resources]) if allows else ())
        _extend(statement, resources, _whole_buckets(_texts(statement[resources])))
    if allows and "Condition" in statement:
        statement["Condition"] = {operator: dict(keys) for operator, keys in given["Condition"].items()}
        for operator in (each for each in given["Condition"] if "Not" in each):
            for key, values in given["Condition"][operator].items():
                _extend(statement["Condition"][operator], _key_by_name(key), _by_name(values))
    return statement


def _denied_by_name(deny: Entry) -> Entry:
    """Return a Deny that has the user's name for `aws:userid`, wherever a match makes the statement apply."""
    copy = dict(deny)
    if "Resource" in deny and (resources := _by_name(deny["Resource"])) != _list(deny["Resource"]):
        copy["Resource"] = resources
    for operator, keys in deny.get("Condition", {}).items():
        renamed = {_key_by_name(key): _by_name(values) for key, values in keys.items()}
        if "Not" not in operator and renamed != {key: _list(values) for key, values in keys.items()}:
            copy["Condition"] = copy["Condition"] | {operator: renamed}
    return copy


def _by_name(values: Any) -> list[Any]:
    return [_USER_ID_VARIABLE.sub("${aws:username}", each) if isinstance(each, str) else each for each in _list(values)]


def _key_by_name(key: str) -> str:
    return "aws:username" if key.lower() == "aws:userid" else key


def _extend(lists: Entry, name: str, more: Iterable[Any]) -> None:
    given = _list(lists.get(name, []))
    known = set(given)
    if added := [each for each in dict.fromkeys(more) if each not in known]:
        lists[name] = [*given, *added]


def _without_sid(statement: Entry) -> Entry:
    return {name: value for name, value in statement.items() if name != "Sid"}


def _meaning(policy: Entry) -> object:
    """Return a policy without the differences that MinIO makes when it stores one."""
    return policy.get("Version"), {
        (
            each["Effect"],
            *(frozenset(_texts(each.get(name, ()))) for name in _LISTS),
            frozenset(
                (operator, key, frozenset(_operand(operator, value) for value in _list(values)))
                for operator, keys in each.get("Condition", {}).items()
                for key, values in keys.items()
            ),
        )
        for each in _list(policy["Statement"])
    }


def _operand(operator: str, value: Any) -> object:
    with suppress(ValueError):
        if "IpAddress" in operator:
            return ip_network(str(value), strict=False)
        if "Date" in operator:
            return datetime.fromisoformat(str(value))
    return str(value).lower() if isinstance(value, bool) else str(value)


def _whole_buckets(resources: list[str]) -> list[str]:
    return [each[1] for each in map(_WHOLE_BUCKET.fullmatch, resources) if each]


def _actions(given: list[str], *, grants: bool) -> list[str]:
    actions = set(given)
    if "s3:GetObjectVersion" in actions and not _covers(actions, "s3:GetObject"):
        actions.add("s3:GetObject")
    if grants:
        idle = {version for action, version in _FOR_VERSIONS.items() if not _covers(actions, action)}
        # A statement needs an action, so one that grants nothing gets that of an operation which is not implemented.
        actions = actions - idle or {"s3:GetObjectTorrent"}
    implied = [version for action, version in _FOR_VERSIONS.items() if _covers(actions, action)]
    implied += _PUBLISHING if not grants and _covers(actions, "s3:PutBucketPolicy") else ()
    return sorted({*actions, *(each for each in implied if not _covers(actions, each))})


def _covers(patterns: Iterable[str], action: str) -> bool:
    return any(fnmatchcase(action.lower(), each.lower()) for each in patterns)


def _texts(value: Any) -> list[str]:
    return [str(each) for each in _list(value)]


def _list(value: Any) -> list[Any]:
    return list(value) if isinstance(value, list | tuple) else [value]
