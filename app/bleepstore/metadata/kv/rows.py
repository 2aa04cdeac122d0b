"""JSON encoding of the rows of a key-value store.

Field names are kept short for speed, because one page of a listing decodes up to a thousand rows.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from bleepstore.domain import acl
from bleepstore.domain.encryption import Encryption, Seal
from bleepstore.domain.multipart import load_runs
from bleepstore.domain.object_lock import Lock
from bleepstore.domain.types import (
    Attributes,
    BlobRef,
    Bucket,
    Checksum,
    CompletedUpload,
    Content,
    Manifest,
    Part,
    PartRun,
    Restored,
    Tags,
    Upload,
    UploadState,
    Version,
    Versioning,
)

Fields = dict[str, Any]  # a JSON object; used only for the conversions in this file

_encode = json.JSONEncoder(
    separators=(",", ":"), check_circular=False
).encode  # `json.dumps` would create one each time


def dump(value: object) -> bytes:
    return _encode(value).encode()


def load(value: bytes) -> Any:
    return json.loads(value.decode())  # faster than letting `json` detect the encoding


# -- buckets -----------------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class BucketRow:
    """A bucket's record in the key-value store.

    `is_fenced` is set while DeleteBucket is checking whether the bucket is empty.

    The flag `feeds` is set if the bucket's changes go to the change feed. Every commit that writes to the bucket must
    then also append its changes to a per-bucket queue (the outbox).
    """

    bucket: Bucket
    is_fenced: bool = False
    is_deleted: bool = False
    feeds: bool = False


def dump_bucket(row: BucketRow) -> bytes:
    bucket = row.bucket
    return dump(
        [
            bucket.id, bucket.name, bucket.owner_id, bucket.region, bucket.created_ms, bucket.versioning.value,
            bucket.generation, dict(bucket.documents), row.is_fenced, row.is_deleted, row.feeds,
        ]
    )  # fmt: skip


def load_bucket(value: bytes) -> BucketRow:
    id_, name, owner_id, region, created_ms, versioning, generation, documents, *flags = load(value)
    bucket = Bucket(id_, name, owner_id, region, created_ms, Versioning(versioning), generation, documents)
    return BucketRow(bucket, *flags)


# -- versions ----------------------------------------------------------------------------------------------------


def dump_version(row: Version) -> bytes:
    """Encode a version as JSON, without its bucket name, its `is_current` flag or any inline object data.

    The bucket name and the data are stored elsewhere, and the row's key shows whether the version is current.
    """
    content = row.content
    fields: Fields = {
        "k": row.key, "v": row.version_id, "s": row.sequence, "o": row.owner_id, "m": row.modified_ms,
        "n": row.size_bytes, "e": row.etag, "x": row.is_delete_marker, "b": content.blob, "i": content.is_inline,
        "p": _dump_manifest(content.manifest), **_dump_attributes(row.attributes, row.tags, row.acl, row.checksum),
        "l": row.lock, "z": row.encryption, "wr": row.writer,
    }  # fmt: skip
    return dump(_without_defaults(fields))


def load_version(value: bytes, bucket: str, *, is_current: bool, inline: bytes | None = None) -> Version:
    f: Fields = load(value)
    return Version(
        bucket, f["k"], f["v"], f["s"], is_current, f.get("x", False), f["o"], f["m"], f.get("n", 0), f.get("e", ""),
        Content(f.get("b"), _load_manifest(f.get("p")), f.get("i", False), inline),
        _load_attributes(f), _pairs(f.get("t")), _load_acl(f), _load_checksum(f.get("c")), _load_lock(f),
        _load_encryption(f), f.get("wr"),
    )  # fmt: skip


class ListedRow(NamedTuple):
    """The fields of a version that a listing returns."""

    key: str
    version_id: str
    is_current: bool
    is_delete_marker: bool
    owner_id: str
    modified_ms: int
    size_bytes: int
    etag: str
    storage_class: str
    checksum_algorithm: str | None
    checksum_type: str | None


def load_listed(value: bytes, *, is_current: bool) -> ListedRow:
    f: Fields = load(value)
    algorithm, _, type_ = f.get("c", (None, None, None))
    return ListedRow(
        f["k"], f["v"], is_current, f.get("x", False), f["o"], f["m"], f.get("n", 0), f.get("e", ""),
        f.get("sc", "STANDARD"), algorithm, type_,
    )  # fmt: skip


# Inside a JSON string, a quotation mark follows a backslash. These patterns can therefore match only the fields.
_SIZES = re.compile(rb',"n":([0-9]+)').findall
_IS_MARKER = b',"x":true'


def size_in(values: bytes) -> int:
    """Return the size of an encoded version, or the total of several in a row. This is far faster than parsing them."""
    return sum(map(int, _SIZES(values)))


def is_marker(value: bytes) -> bool:
    return _IS_MARKER in value


# -- uploads and parts -------------------------------------------------------------------------------------------

ABORTED = "aborted"  # visible only to the sweep and to a repeated abort


@dataclass(frozen=True, slots=True)
class UploadRow:
    upload: Upload
    is_aborted: bool = False
    size_bytes: int | None = None  # of an open upload's parts; None if an earlier release wrote the row


def dump_upload(row: UploadRow) -> bytes:
    upload, completed = row.upload, row.upload.completed
    fields: Fields = {
        "id": upload.upload_id, "k": upload.key, "o": upload.owner_id, "by": upload.initiator_id,
        "m": upload.created_ms, "ca": upload.checksum_algorithm, "ct": upload.checksum_type,
        "s": ABORTED if row.is_aborted else upload.state.value, "r": upload.revision,
        "done": completed and [
            completed.etag, completed.version_id, completed.versioning.value, _dump_runs(completed.runs),
            completed.checksum,
        ],
        **_dump_attributes(upload.attributes, upload.tags, upload.acl, None), "l": upload.lock,
        "z": upload.encryption, "wr": upload.writer, "n": row.size_bytes,
    }  # fmt: skip
    return dump(_without_defaults(fields))


def load_upload(value: bytes, bucket: str) -> UploadRow:
    f: Fields = load(value)
    is_aborted = f["s"] == ABORTED
    upload = Upload(
        f["id"], bucket, f["k"], f["o"], f["by"], f["m"], _load_attributes(f), _pairs(f.get("t")), _load_acl(f),
        f.get("ca"), f.get("ct"), UploadState.OPEN if is_aborted else UploadState(f["s"]), f.get("r", 0),
        _load_completed(f.get("done")), _load_lock(f), _load_encryption(f), f.get("wr"),
    )  # fmt: skip
    return UploadRow(upload, is_aborted, f.get("n"))


def _load_completed(done: list[Any] | None) -> CompletedUpload | None:
    if done is None:
        return None
    etag, version_id, versioning, runs, checksum = done
    return CompletedUpload(etag, version_id, Versioning(versioning), load_runs(runs), _load_checksum(checksum))


def dump_part(part: Part) -> bytes:
    fields = [part.number, part.size_bytes, part.etag, part.modified_ms, part.blob, part.checksum]
    return dump(fields if part.seal is None else [*fields, part.seal])


def load_part(value: bytes) -> Part:
    number, size_bytes, etag, modified_ms, blob, checksum, *more = load(value)
    seal = Seal(*more[0]) if more else None  # only parts of encrypted uploads have a seal
    return Part(number, size_bytes, etag, modified_ms, BlobRef(blob), _load_checksum(checksum), seal)


# -- contents ----------------------------------------------------------------------------------------------------

Age = tuple[int, int]  # (creation time, id) of a garbage item; newer items compare greater


@dataclass(frozen=True, slots=True)
class RefCount:
    """One bucket's reference count for stored data, which is either a blob or the parts of a multipart upload.

    * `count`: the number of rows in the bucket that refer to the data.
    * `garbage`: identifies the garbage collection entry that was created when `count` dropped to 0. It is None while
      `count` is above 0.
    * `is_fenced`: blocks new references. The garbage collector sets it before marking the data for deletion.
    """

    count: int = 0
    garbage: Age | None = None
    is_fenced: bool = False


def dump_ref_count(ref_count: RefCount) -> bytes:
    return dump([ref_count.count, ref_count.garbage, ref_count.is_fenced])


def load_ref_count(value: bytes | None) -> RefCount:
    if value is None:
        return RefCount()
    count, garbage, is_fenced = load(value)
    return RefCount(count, tuple(garbage) if garbage else None, is_fenced)


@dataclass(frozen=True, slots=True)
class ContentRow:
    """Tracks the use of one piece of stored data across all buckets.

    The data is either a blob or the parts of a multipart upload.

    * `holders`: the ids of the buckets that may refer to the data.
    * `home`: the id of the bucket that stores the parts, if the data is a multipart upload.
    * `condemned_ms`: when the garbage collector marked the data for deletion, or None if it has not.
    * `epoch`: incremented each time the garbage collector abandons an attempt to delete the data and allows new
      references again.
    """

    holders: tuple[int, ...] = ()
    home: int | None = None
    condemned_ms: int | None = None
    epoch: int = 0


def dump_content(row: ContentRow) -> bytes:
    return dump([row.holders, row.home, row.condemned_ms, row.epoch])


def load_content(value: bytes) -> ContentRow:
    holders, home, condemned_ms, epoch = load(value)
    return ContentRow(tuple(holders), home, condemned_ms, epoch)


# -- the change feed ---------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class FeedRow:
    consumers: Mapping[str, int] = field(default_factory=dict)
    head: int = 0  # the number of the log's last change
    first: int = 1  # the number of the first change that has not been trimmed


def dump_feed(row: FeedRow) -> bytes:
    return dump([dict(row.consumers), row.head, row.first])


def load_feed(value: bytes | None) -> FeedRow:
    return FeedRow(*load(value)) if value else FeedRow()


# -- fields --------------------------------------------------------------------------------------------------


def _without_defaults(fields: Fields) -> Fields:
    return {name: value for name, value in fields.items() if value is not None and value is not False}


def _dump_attributes(attributes: Attributes, tags: Tags, acl_: acl.Acl | None, checksum: Checksum | None) -> Fields:
    return {
        "h": attributes.headers or None,
        "u": attributes.user_metadata or None,
        "sc": attributes.storage_class if attributes.storage_class != "STANDARD" else None,
        "w": attributes.website_redirect,
        "rs": attributes.restored,
        "rp": attributes.replication or None,
        "t": tags or None,
        "a": acl.dump(acl_) if acl_ else None,
        "c": checksum,
    }


def _load_attributes(f: Fields) -> Attributes:
    restored = Restored(*f["rs"]) if "rs" in f else None
    headers, user_metadata = _pairs(f.get("h")), _pairs(f.get("u"))
    return Attributes(headers, user_metadata, f.get("sc", "STANDARD"), f.get("w"), restored, f.get("rp", ""))


def _load_acl(f: Fields) -> acl.Acl | None:
    return acl.load(f["a"]) if "a" in f else None


def _load_encryption(f: Fields) -> Encryption | None:
    if "z" not in f:
        return None
    kind, wrapped_key, key_id, context, seal = f["z"]
    return Encryption(kind, wrapped_key, key_id, context, None if seal is None else Seal(*seal))


def _load_lock(f: Fields) -> Lock | None:
    return Lock(*f["l"]) if "l" in f else None


def _pairs(value: list[list[str]] | None) -> tuple[tuple[str, str], ...]:
    return tuple((name, text) for name, text in value or ())


def _load_checksum(value: list[str] | None) -> Checksum | None:
    return Checksum(*value) if value else None


def _dump_runs(runs: tuple[PartRun, ...]) -> list[list[int]]:
    return [[run.first_number, run.count, run.size_bytes] for run in runs]


def _dump_manifest(manifest: Manifest | None) -> list[Any] | None:
    return [manifest.upload_id, _dump_runs(manifest.runs)] if manifest else None


def _load_manifest(value: list[Any] | None) -> Manifest | None:
    return Manifest(value[0], load_runs(value[1])) if value else None
