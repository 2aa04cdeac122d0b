"""Checks the policy in an editor for names that no request has, which the APIs accept for the sake of AWS's policies.

An entry that the stored policy already has may stay, so that the rest can still be edited.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any, Final

from bleepstore.auth.authz.requirements import S3_ARN
from bleepstore.console import gateway
from bleepstore.console.errors import Failure, attempt
from bleepstore.domain.names import broken_bucket_rule, shown
from bleepstore.domain.policy import spelling
from bleepstore.iam import actions as iam
from bleepstore.runtime import paced

ADMIN_ACTIONS: Final = tuple(
    f"admin:{name}"
    for name in (
        "AddUserToGroup", "AttachUserOrGroupPolicy", "ConfigUpdate", "CreatePolicy", "CreateServiceAccount",
        "CreateUser", "DataUsageInfo", "DeletePolicy", "DeleteUser", "DisableGroup", "DisableUser", "DropEvents",
        "EmptyTrash", "EnableGroup", "EnableUser", "ExportIAM", "ForkBucket", "GetBucketOrigin", "GetBucketQuota",
        "GetBucketTarget", "GetGroup", "GetPolicy", "GetUser", "ImportBucketMetadata", "InventoryControl", "ListGroups",
        "ListServiceAccounts", "ListTemporaryAccounts", "ListTrash", "ListUserPolicies", "ListUsers", "Prometheus",
        "ReadAuditLog", "ReadEvents", "RemoveServiceAccount", "RemoveUserFromGroup", "ResendEvents", "RestoreTrash",
        "RewindBucket", "ServerInfo", "ServerTrace", "ServiceRestart", "ServiceStop", "SetBucketOrigin",
        "SetBucketQuota", "SetBucketTarget", "SetTrash", "StorageInfo", "ThawBucket", "UpdatePolicyAssociation",
        "UpdateServiceAccount",
    )
)  # fmt: skip

_KNOWN: Final = (
    *spelling.S3_ACTIONS, *ADMIN_ACTIONS, "iam:PassRole",
    *(f"iam:{name}" for name, action in iam.ACTIONS.items() if action.service == "iam"),
)  # fmt: skip
CHECKED_ACTIONS: Final = (
    *(each for each in _KNOWN if each not in ("s3:HeadBucket", "s3:RenameObject", "s3:SelectObjectContent")),
    "sts:AssumeRole", "sts:GetFederationToken", "kms:Decrypt", "kms:GenerateDataKey",
)  # fmt: skip
_ACTIONS: Final = spelling.Vocabulary("action", _KNOWN, ("s3:", "admin:", "iam:"))
_PLACEHOLDER: Final = re.compile(r"\$\{[^${}]*\}|[*?]")
# What the messages of AWS leave open, by their beginning.
_ADVICE: Final = {
    "Policy has invalid action": "A bucket's policy takes only actions on buckets and objects, such as s3:GetObject.",
    "Policy has invalid resource": f"Each resource must be this bucket, as in {S3_ARN}BUCKET or {S3_ARN}BUCKET/*.",
    "Action does not apply": "Actions on objects need a resource such as BUCKET/*, and the others need the bucket.",
    "Invalid effect": 'Write "Allow" or "Deny".',
    "Invalid principal": 'Write "*", or {"AWS": ARN} with the ARN of a user who exists.',
}


@contextmanager
def checked(text: str, stored: object = None) -> Iterator[None]:
    """Check an editor's text before the block stores it, and name the editor in the API's complaints.

    Raises: Failure.
    """
    if warning := next(_warnings(_parsed(text), stored), ""):
        raise Failure(f"JSON: {warning}{'' if warning.endswith('?') else '.'}")
    try:
        yield
    except Failure as failure:
        if not failure.code.startswith("MalformedPolicy"):
            raise
        advice = next((each for start, each in _ADVICE.items() if failure.message.startswith(start)), "")
        raise Failure(f"JSON: {failure.message.rstrip('.!')}. {advice}".rstrip(), failure.status) from None


def bucket_warning(pattern: str) -> str:
    """Return why no bucket can match a name, which may have wildcards and variables, or "" if one can."""
    rule = broken_bucket_rule(_PLACEHOLDER.sub("a", pattern).ljust(3 if _PLACEHOLDER.search(pattern) else 0, "a"))
    if not rule or _exists(pattern):  # a bucket from another store may break the rules
        return ""
    return f'"{shown(pattern)}" matches no bucket, because a bucket\'s name {rule}'


def _exists(bucket: str) -> bool:
    return bool(bucket) and not isinstance(attempt(gateway.s3, "HEAD", gateway.target(bucket)), Failure)


def _parsed(text: str) -> Any:
    """Return None for a text that is no policy. The API then says what is wrong with it."""
    try:
        document = json.loads(text.removeprefix("\ufeff"))
    except ValueError, RecursionError:
        return None
    return document if isinstance(document, dict) and "Statement" in document else None


def _warnings(document: Any, stored: object) -> Iterator[str]:
    checks: tuple[tuple[Callable[[Any], Iterator[str]], Callable[[str], str]], ...] = (
        (partial(spelling.entries_in, field="Action"), _action_warning),
        (partial(spelling.entries_in, field="Resource"), _resource_warning),
        (spelling.keys_in, spelling.KEYS.warning),
    )
    for entries, warning in checks:
        accepted = set(entries(stored))
        yield from filter(None, (warning(each) for each in paced(entries(document)) if each not in accepted))


def _action_warning(action: str) -> str:
    if ":" not in action and action != "*":
        return f"the action {shown(action)!r} needs its service in front, as in s3:GetObject"
    return _ACTIONS.warning(shown(action))


def _resource_warning(resource: str) -> str:
    if not resource.startswith(S3_ARN):
        return ""
    # A variable's name can have a slash, as in ${aws:PrincipalTag/team}.
    return bucket_warning(_PLACEHOLDER.sub("*", resource.removeprefix(S3_ARN)).partition("/")[0])
