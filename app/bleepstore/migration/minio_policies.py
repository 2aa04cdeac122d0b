"""Rewrites MinIO's policies so that they mean the same here, where policies are evaluated as in AWS.

| In MinIO | Rewritten as |
|---|---|
| An action on objects also covers requests that name a version | That action, and AWS's action for versions |
| `s3:GetObjectVersion` includes `s3:GetObject`; the other actions for versions grant nothing | Both; left out of a grant |
| `s3:PutBucketPolicy` guards all public access | A refusal also covers the bucket's ACL and public access block |
| `BUCKET/*` also matches the bucket | `BUCKET/*` and `BUCKET` |
| `aws:userid` is the user's name | `aws:username` |
| A bucket policy applies only to anonymous requests | Grants to named principals are left out |

tests/migration/volume/test_rights.py compares the results with those of real MinIO releases.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable
from fnmatch import fnmatchcase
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
_LISTS: Final = ("Action", "NotAction", "Resource", "NotResource")


def translated(policy: Any) -> Any:
    """Return an identity's or a bucket's policy. Anything that is not in MinIO's own form is left for the validation."""
    if not (isinstance(policy, dict) and isinstance(policy.get("Statement"), list)):
        return policy
    policy = json.loads(_USER_ID.sub("aws:username", json.dumps(policy)))
    return policy | {
        "Statement": [_statement(each) if isinstance(each, dict) else each for each in policy["Statement"]]
    }


def for_anonymous(policy: Any) -> Any:
    """Return a bucket's policy without the grants that have no effect in MinIO, or None if nothing is left."""
    if not (isinstance(policy, dict) and isinstance(policy.get("Statement"), list)):
        return policy
    kept = [each for each in policy["Statement"] if each.get("Effect") != "Allow" or _is_for_all(each.get("Principal"))]
    return policy | {"Statement": kept} if kept else None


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
            statement[name] = sorted(
                {*resources, *(each[1] for each in map(_WHOLE_BUCKET.fullmatch, resources) if each)}
            )
    return statement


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
    return any(fnmatchcase(action, each) for each in patterns)


def _texts(value: Any) -> list[str]:
    return [str(each) for each in (value if isinstance(value, list | tuple) else [value])]
