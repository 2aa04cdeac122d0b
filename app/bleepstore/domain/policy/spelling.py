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
from bleepstore.domain.policy.patterns import Pattern, no_values

S3_ACTIONS: Final = (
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
# The many names of AWS features that this server lacks.
_UNCHECKED: Final = re.compile(r"accessgrant|accesspoint|storagelens|calledvia|ec2instance|mcp")
_SIMILARITY_MIN: Final = 0.85  # any lower, and s3:ListObjects would be taken for s3:ListJobs


class Vocabulary:
    """The known names of one kind. Only the names of their services, such as `s3:`, are checked."""

    def __init__(self, kind: str, names: Iterable[str], services: tuple[str, ...]) -> None:
        self._kind, self._services = kind, services
        self._spellings = {each.lower(): each for each in names}

    def warning(self, name: str) -> str:
        """Return a sentence if a name is unknown, or if its wildcards match no known name. Otherwise return ""."""
        lower = name.lower()
        if not lower.startswith(self._services) or lower in self._spellings or _UNCHECKED.search(lower):
            return ""
        if (glob := Pattern(lower).glob(no_values)) and any(map(glob.matches, self._spellings)):
            return ""
        near = difflib.get_close_matches(lower, self._spellings, n=1, cutoff=_SIMILARITY_MIN)
        advice = f"; did you mean {self._spellings[near[0]]}?" if near else ""
        return f"no request has the {self._kind} {name!r}{advice}"


ACTIONS: Final = Vocabulary("action", S3_ACTIONS, ("s3:",))
KEYS: Final = Vocabulary("condition key", _KEYS, ("s3:", "aws:"))


def warnings(document: Any) -> list[str]:
    """Return a sentence for each unknown name in a policy, or in all policies inside a larger JSON value."""
    found = (*map(ACTIONS.warning, entries_in(document, "Action")), *map(KEYS.warning, keys_in(document)))
    return list(dict.fromkeys(filter(None, found)))


def entries_in(document: Any, field: str) -> Iterator[str]:
    """Yield the entries of a field such as "Action", and those of its negation, in all statements."""
    for statement in _statements(document):
        yield from map(str, as_list(statement.get(field, statement.get(f"Not{field}", []))))


def keys_in(document: Any) -> Iterator[str]:
    """Yield the condition keys in all statements, without the names of tags."""
    for statement in _statements(document):
        for keys in _as_dict(statement.get("Condition")).values():
            yield from (str(key).partition("/")[0] for key in _as_dict(keys))


def _statements(value: Any) -> Iterator[dict[str, Any]]:
    if isinstance(value, dict) and "Statement" in value:
        yield from map(_as_dict, as_list(value["Statement"]))
    elif isinstance(value, dict | list):
        for each in value.values() if isinstance(value, dict) else value:
            yield from _statements(each)


def _as_dict(value: Any) -> dict[str, Any]:
    return value if isinstance(value, dict) else {}
