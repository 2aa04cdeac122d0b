"""Turns entries of the change feed into the queue's events. schemas/queue-event.schema.json describes the result."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from bleepstore.domain.config.names import WITHOUT_EVENTS
from bleepstore.domain.dates import exact_time
from bleepstore.metadata import properties

if TYPE_CHECKING:
    from bleepstore.core.store import Store
    from bleepstore.domain.events import Event

# The operations whose success can produce an event.
OPERATIONS: Final = frozenset({
    "CreateBucket", "DeleteBucket", "PutBucketAcl",
    "PutObject", "PostObject", "CopyObject", "RenameObject", "DeleteObject", "DeleteObjects", "PutObjectAcl",
    "CreateMultipartUpload", "CompleteMultipartUpload", "AbortMultipartUpload", "UploadPart", "UploadPartCopy",
})  # fmt: skip
DELETIONS: Final = "objects.deleted"
OBJECTS_MAX_BYTES: Final = 256 << 10  # of the list in one objects.deleted; fits every broker and every engine's records

_IMPORT_PLACEHOLDER: Final = "import"  # backup.export.import_multipart.PLACEHOLDER, which is too costly to import
_BY_KIND: Final = {
    "create_bucket": "bucket.created",
    "delete_bucket": "bucket.deleted",
    "publish": "object.created",
    "remove": "object.deleted",
}
_OF_ACLS: Final = {"put_document": "bucket.acl.updated", "update_version": "object.acl.updated"}
_OF_UPLOADS: Final = {
    "create_upload": "multipart.created",
    "put_part": "part.uploaded",
    "publish": "multipart.completed",
    "abort_upload": "multipart.aborted",
}


@dataclass(slots=True)
class Envelope:
    """One event of the queue. Only objects.deleted can have more than one change."""

    type: str
    changes: list[Event]
    objects_bytes: int = 0

    @property
    def first(self) -> Event:
        return self.changes[0]

    @property
    def id(self) -> str:
        """The event's id, which is the same in every delivery of these changes.

        After a crash, the changes of a DeleteObjects request may be grouped differently. Another group must then get
        another id, or a reader that skips known ids would miss keys.
        """
        if len(self.changes) == 1:
            return self.first.id
        return hashlib.sha256(f"{self.first.id} {self.changes[-1].id}".encode()).hexdigest()[:32]

    def document(self, source: str, position_offset: int) -> dict[str, Any]:
        first = self.first
        data = {"bucket": first.bucket, "operation": first.operation, "principal": first.principal}
        details = {"objects": list(map(_subject, self.changes))} if self.type == DELETIONS else _subject(first)
        return {
            "id": self.id,
            "type": self.type,
            "timestamp": exact_time(first.committed_ms),
            "source": source,
            "request_id": first.request_id or None,
            "position": position_offset + first.position,
            "data": _known(data) | details,
        }


def envelopes(changes: Sequence[Event]) -> list[Envelope]:
    """Return the events for a run of the feed, ordered by their first change. Most kinds of change have none.

    The removals of one DeleteObjects request form one event, unless another event of the bucket lies between them.
    """
    found: list[Envelope] = []
    latest: dict[str, Envelope] = {}  # by bucket
    for change in changes:
        kind = type_of(change)
        if not kind:
            continue
        size_bytes = len(encode(_subject(change))) + 1 if kind == DELETIONS else 0
        group = latest.get(change.bucket)
        if not (group and size_bytes and _continues(group, change, size_bytes)):
            group = latest[change.bucket] = Envelope(kind, [])
            found.append(group)
        group.changes.append(change)
        group.objects_bytes += size_bytes
    return found


def type_of(change: Event) -> str:
    """Return the type of a change's event, or "" if it has none."""
    if change.version_id == _IMPORT_PLACEHOLDER or change.operation in WITHOUT_EVENTS:
        return ""
    if change.upload_id:  # the uploads that appends and imports use internally are recorded without their id
        return _OF_UPLOADS.get(change.kind, "")
    if change.subject == "acl":
        return _OF_ACLS.get(change.kind, "")
    return DELETIONS if change.operation == "DeleteObjects" else _BY_KIND.get(change.kind, "")


def source_of(store: Store) -> str:
    return f"bleepstore/{properties.STORE_ID.text(store.metadata)}"


def encode(document: Mapping[str, Any]) -> bytes:
    return json.dumps(document, ensure_ascii=False, separators=(",", ":")).encode()


def _continues(group: Envelope, change: Event, size_bytes: int) -> bool:
    is_same_request = group.type == DELETIONS and group.first.request_id == change.request_id
    return is_same_request and group.objects_bytes + size_bytes <= OBJECTS_MAX_BYTES


def _subject(change: Event) -> dict[str, object]:
    """Describe the object, upload or part that changed. The result is empty for a change to a bucket."""
    if not change.key:
        return {}
    return _known(
        {
            "key": change.key,
            "version_id": change.version_id if change.kind in ("publish", "remove", "update_version") else "",
            "size": change.size_bytes,
            "etag": change.etag,
            "upload_id": change.upload_id,
            "part_number": change.part_number,
            "delete_marker": change.subject == "marker" if change.kind == "remove" else None,
        }
    )


def _known(fields: Mapping[str, object]) -> dict[str, object]:
    return {name: value for name, value in fields.items() if value is not None and value != ""}
