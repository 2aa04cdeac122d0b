"""Finds misspelt names in identity policies, which accept any action and condition key.

Only the actions of `s3:`, and the condition keys of `s3:` and `aws:`, are checked. Names that AWS or MinIO has are never
reported, even if this server does not implement them.
"""

from __future__ import annotations

import difflib
import re
from collections.abc import Iterable, Iterator
from typing import Any, Final

from bleepstore.domain.policy.actions import ON_BUCKETS, ON_OBJECTS
from bleepstore.domain.policy.condition_keys import ABSENT, PRESENT
from bleepstore.domain.policy.conditions import as_list

_ACTIONS: Final = (
    *ON_BUCKETS, *ON_OBJECTS,
    "s3:CreateJob", "s3:DeleteJobTagging", "s3:DescribeJob", "s3:GetAccountPublicAccessBlock", "s3:GetDataAccess",
    "s3:GetJobTagging", "s3:ListAllMyBuckets", "s3:ListJobs", "s3:PauseReplication", "s3:PutAccountPublicAccessBlock",
    "s3:PutJobTagging", "s3:UpdateJobPriority", "s3:UpdateJobStatus",
    # MinIO's
    "s3:DeleteBucketCors", "s3:ForceDeleteBucket", "s3:HeadBucket", "s3:ListenNotification", "s3:PutObjectFanOut",
)  # fmt: skip
# A key that is followed by a slash and a tag's name is listed without them.
_KEYS: Final = (
    *PRESENT, *ABSENT,
    "aws:PrincipalTag", "aws:RequestTag", "aws:ResourceTag", "s3:BucketTag", "s3:ExistingObjectTag",
    "s3:RequestObjectTag",
    "aws:AssumedRoot", "aws:ChatbotSourceArn", "aws:PrincipalServiceNamesList", "aws:ResourceOrgPaths",
    "aws:SourceOrgPaths", "aws:SourceVpcArn", "aws:VpceAccount", "aws:VpceOrgID", "aws:VpceOrgPaths",
    "s3:destinationRegion", "s3:ExistingJobOperation", "s3:ExistingJobPriority", "s3:isReplicationPauseRequest",
    "s3:JobSuspendedCause", "s3:LocationConstraint", "s3:RequestJobOperation", "s3:RequestJobPriority",
    "s3:x-amz-bucket-namespace",
    "aws:groups",  # MinIO's
)  # fmt: skip
# Wildcards, and the many names of AWS features that this server lacks.
_UNCHECKED: Final = re.compile(r"[*?]|accessgrant|accesspoint|storagelens|calledvia|ec2instance|mcp")
_SIMILARITY_MIN: Final = 0.85  # any lower, and s3:ListObjects would be taken for s3:ListJobs


def warnings(document: Any) -> list[str]:
    """Return a sentence for each unknown name in a policy, or in all policies inside a larger JSON value."""
    found: list[str] = []
    for statement in _statements(document):
        for action in as_list(statement.get("Action", statement.get("NotAction", []))):
            found += _unknown("action", str(action), ("s3:",), _ACTIONS)
        for keys in _as_dict(statement.get("Condition")).values():
            for key in _as_dict(keys):
                found += _unknown("condition key", str(key).partition("/")[0], ("s3:", "aws:"), _KEYS)
    return list(dict.fromkeys(found))


def _statements(value: Any) -> Iterator[dict[str, Any]]:
    if isinstance(value, dict) and "Statement" in value:
        yield from map(_as_dict, as_list(value["Statement"]))
    elif isinstance(value, dict | list):
        for each in value.values() if isinstance(value, dict) else value:
            yield from _statements(each)


def _as_dict(value: Any) -> dict[str, Any]:
    return value if isinstance(value, dict) else {}


def _unknown(kind: str, name: str, services: tuple[str, ...], known: Iterable[str]) -> Iterator[str]:
    lower, spellings = name.lower(), {each.lower(): each for each in known}
    if lower.startswith(services) and lower not in spellings and not _UNCHECKED.search(lower):
        near = difflib.get_close_matches(lower, spellings, n=1, cutoff=_SIMILARITY_MIN)
        yield f"no request has the {kind} {name!r}" + (f"; did you mean {spellings[near[0]]}?" if near else "")
