"""Events: the entries of the change feed, as its consumers see them (specs/feed.md)."""

from __future__ import annotations

import json
from collections.abc import Sequence
from functools import lru_cache
from typing import Final, NamedTuple

from bleepstore.domain.config.names import LIFECYCLE, WITHOUT_EVENTS
from bleepstore.domain.policy.globs import Glob
from bleepstore.util.sized_cache import DOCUMENTS_MAX_BYTES, sized_cache

FILTERS_CACHED_MAX: Final = 1_024
WILDCARDS_MAX: Final = 8  # in a prefix and a suffix together
PATTERN_MAX_CHARS: Final = 128  # likewise, if they have a wildcard; every write pays for the matching
MIRROR_MARK: Final = "mm-source-mtime"  # the user metadata by which `mc mirror --active-active` knows its own uploads

_CREATED_BY: Final = {"CopyObject": "Copy", "RenameObject": "Copy", "PostObject": "Post"}
_ANNOTATED: Final = {"put_annotation": "ObjectAnnotation:Put", "delete_annotation": "ObjectAnnotation:Delete"}
_UPDATED: Final = {
    "tags": "ObjectTagging:Put",
    "acl": "ObjectAcl:Put",
    "retention": "ObjectRetention:Put",
    "restore": "ObjectRestore:Post",
    "restored": "ObjectRestore:Completed",
    "restore_expired": "ObjectRestore:Delete",
    "transition": "LifecycleTransition",
}


class EventRule(NamedTuple):
    """A rule of a bucket's notification configuration. `events` holds event names without "s3:", and may have "*"."""

    target: str
    id: str
    events: tuple[str, ...]
    prefix: str = ""
    suffix: str = ""
    is_minio: bool = False  # the rule names its target by an ARN of MinIO's, and gets MinIO's format

    def covers(self, key: str) -> bool:
        if key.startswith(self.prefix) and key.endswith(self.suffix):
            return True
        return self.is_minio and (pattern := _pattern(self.prefix, self.suffix)) is not None and pattern.matches(key)

    @classmethod
    def of(cls, fields: Sequence[object]) -> EventRule:
        """Build a rule from its JSON array. Further fields, which only the configuration needs, are ignored."""
        target, id_, events, *rest = fields[: len(cls._fields)]
        return cls(target, id_, tuple(events), *rest)  # type: ignore[arg-type]


class Event(NamedTuple):
    """One committed change.

    The fields from `operation` on come from the description that the writer stored with the change. They have their
    defaults if the change has no description, for example because `bleepstore import` made it.

    `subject` depends on `kind`:

    remove            "marker" if a delete marker was added, and "version" if the request named a version
    update_version    "tags", "acl", "retention", "legal_hold", "restore", "restored", "restore_expired", "transition"
    put_document      the kind of the document, if it is the bucket's ACL
    """

    position: int
    id: str  # the same each time that the event is read
    kind: str  # as in `Change`
    bucket: str
    key: str
    version_id: str
    committed_ms: int
    operation: str = ""  # the S3 operation, "lifecycle", "origin" or one of WITHOUT_EVENTS; empty for other writes
    subject: str = ""
    request_id: str = ""
    principal: str = ""
    source_ip: str = ""
    owner_id: str = ""  # of the bucket
    size_bytes: int | None = None
    etag: str = ""
    upload_id: str = ""  # empty for the internal uploads of appends
    part_number: int | None = None
    is_replica: bool = False  # written by another server's replication
    rules: tuple[EventRule, ...] = ()  # the rules that covered the key when it was written, for any kind of event
    attributes_crc: int | None = None  # tells apart two uploads of the same bytes that both have the id "null"
    user_agent: str = ""  # this and the next are recorded only for MinIO's rules and for listeners
    mirror_mark: str = ""  # the value of MIRROR_MARK

    @property
    def name(self) -> str:
        """AWS's name for the event, without "s3:". It is empty if AWS has no event for such a change."""
        if self.operation in WITHOUT_EVENTS:
            return ""
        if self.kind == "publish":
            how = "CompleteMultipartUpload" if self.upload_id else _CREATED_BY.get(self.operation, "Put")
            return f"ObjectCreated:{how}"
        if self.kind == "remove":
            family = "LifecycleExpiration" if self.operation == LIFECYCLE else "ObjectRemoved"
            return f"{family}:DeleteMarkerCreated" if self.subject == "marker" else f"{family}:Delete"
        if self.kind != "update_version":
            return _ANNOTATED.get(self.kind, "")
        return "ObjectTagging:Delete" if self.operation == "DeleteObjectTagging" else _UPDATED.get(self.subject, "")


@sized_cache(DOCUMENTS_MAX_BYTES)
def load_rules(document: str) -> tuple[EventRule, ...]:
    """Parse the bucket document NOTIFICATION, which is a JSON array with an array for each rule."""
    return tuple(EventRule.of(fields) for fields in json.loads(document))


def is_too_complex(prefix: str, suffix: str) -> bool:
    wildcards = sum(map((prefix + suffix).count, "*?"))
    return wildcards > WILDCARDS_MAX or (wildcards > 0 and len(prefix + suffix) > PATTERN_MAX_CHARS)


@lru_cache(FILTERS_CACHED_MAX)
def _pattern(prefix: str, suffix: str) -> Glob | None:
    """Return a filter's glob, or None to match it literally. Overly complex filters of old releases are literal."""
    is_literal = {"*", "?"}.isdisjoint(prefix + suffix) or is_too_complex(prefix, suffix)
    return None if is_literal else Glob([(f"{prefix}*{suffix}", True)])
