"""Ends a bucket policy's grants for versions together with the grants that they stand for.

A copy from MinIO adds `s3:GetObjectVersion` to each grant of `s3:GetObject`. `mc anonymous set none` removes only the
actions that it knows, so anybody could still download the objects by naming a version.
"""

from __future__ import annotations

import json
from typing import Any, Final

from bleepstore.domain.policy.conditions import as_list

COUNTERPARTS: Final = {"s3:GetObject": "s3:GetObjectVersion", "s3:DeleteObject": "s3:DeleteObjectVersion"}


def without_leftovers(old: str | None, new: bytes) -> bytes | None:
    """Return the policy to store when one of MinIO's clients replaces `old` with `new`, or None if nothing is left."""
    try:
        document = json.loads(new)
        before, after = _grants(json.loads(old or "")), _grants(document)
    except ValueError, LookupError, TypeError, AttributeError, RecursionError:
        return new  # there is no old policy, or the validation reports what is wrong with the new one
    leftovers = {(resource, COUNTERPARTS.get(action)) for resource, action in before - after} & before & after
    if not leftovers:
        return new
    statements = [part for each in as_list(document["Statement"]) for part in _without(each, leftovers)]
    return json.dumps(document | {"Statement": statements}, separators=(",", ":")).encode() if statements else None


def _grants(policy: Any) -> set[tuple[str, str]]:
    """Return the pairs of a resource and an action with or for versions."""
    known = {*COUNTERPARTS, *COUNTERPARTS.values()}
    return {
        (resource, action)
        for each in as_list(policy["Statement"])
        if each["Effect"] == "Allow"
        for action in known.intersection(as_list(each.get("Action", [])))
        for resource in as_list(each.get("Resource", []))
    }


def _without(statement: dict[str, Any], leftovers: set[Any]) -> list[dict[str, Any]]:
    """Split a statement if necessary, because MinIO's client merges those of several prefixes."""
    if not _grants({"Statement": statement}) & leftovers:
        return [statement]
    actions, resources = as_list(statement["Action"]), dict[frozenset[str], list[str]]()
    for resource in as_list(statement["Resource"]):
        gone = frozenset(each for each in COUNTERPARTS.values() if (resource, each) in leftovers)
        resources.setdefault(gone, []).append(resource)
    parts = (
        statement | {"Action": [each for each in actions if each not in gone], "Resource": same}
        for gone, same in resources.items()
    )
    return [each for each in parts if each["Action"]]
