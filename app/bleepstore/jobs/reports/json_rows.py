"""Writes versions as the JSON Lines of `?bleepstore-rows`, whose values are mostly an inventory's. See specs/find.md."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import cache
from json import JSONEncoder
from json.encoder import encode_basestring_ascii
from operator import attrgetter
from typing import Any, Final

from bleepstore.core.store import Store
from bleepstore.domain import find
from bleepstore.domain.dates import iso_date, iso_dates
from bleepstore.domain.header_text import text_of
from bleepstore.domain.types import Bucket, Version
from bleepstore.jobs.reports.columns import readers

_IN_INVENTORIES: Final = {
    "key": "Key",
    "is_latest": "IsLatest",
    "is_delete_marker": "IsDeleteMarker",
    "size": "Size",
    "e_tag": "ETag",
    "storage_class": "StorageClass",
    "is_multipart": "IsMultipartUploaded",
    "checksum_algorithm": "ChecksumAlgorithm",
    "encryption_status": "EncryptionStatus",
    "replication_status": "ReplicationStatus",
    "object_lock_mode": "ObjectLockMode",
    "object_lock_retain_until_date": "ObjectLockRetainUntilDate",
    "object_lock_legal_hold_status": "ObjectLockLegalHoldStatus",
}
_OTHERS: Final[dict[str, Callable[[Version], Any]]] = {
    "version_id": attrgetter("version_id"),  # "null" stays, because a manifest without it names the current version
    "last_modified_date": attrgetter("modified_ms"),
    "content_type": lambda each: next(
        (text_of(raw) for name, raw in each.attributes.headers if name == "Content-Type"), None
    ),
    "user_metadata": lambda each: tuple((name, text_of(raw)) for name, raw in each.attributes.user_metadata),
    "object_tags": attrgetter("tags"),
}
_OF_MARKERS: Final = frozenset({"bucket", "key", "version_id", "is_latest", "is_delete_marker", "last_modified_date"})
_FLAGS: Final = {True: "true", False: "false"}
_encode: Final = JSONEncoder(separators=(",", ":")).encode


class JsonRows:
    """Works column by column, which is several times faster than encoding a dictionary for each row."""

    def __init__(self, store: Store, bucket: Bucket, columns: Sequence[str]) -> None:
        known, others = readers(store, bucket), _OTHERS | {"bucket": lambda _: bucket.name}
        self._readers = {name: others.get(name) or known[_IN_INVENTORIES[name]][1] for name in columns}
        self._line = "{" + ",".join(f'"{name}":%s' for name in columns) + "}\n"

    def lines(self, versions: Sequence[Version]) -> list[str]:
        """Return one line of ASCII for each version. It may be a listing's entry, if that has the columns' fields."""
        has_markers = any(getattr(each, "is_delete_marker", False) for each in versions)
        cells = []
        for name, read in self._readers.items():
            if has_markers and name not in _OF_MARKERS:
                cells.append(_cells(name, [None if each.is_delete_marker else read(each) for each in versions]))
            else:
                cells.append(_cells(name, list(map(read, versions))))
        return [self._line % row for row in zip(*cells, strict=True)]


def _cells(column: str, values: list[Any]) -> Iterable[str]:
    if column == "last_modified_date":  # every row has one, and they are formatted faster together
        return map(encode_basestring_ascii, iso_dates(values))
    encode = _encoder(find.COLUMNS[column])
    return ["null" if each is None else encode(each) for each in values]


def _encoder(type_: str) -> Callable[[Any], str]:
    match type_:
        case find.TEXT:
            return encode_basestring_ascii
        case find.FLAG:
            return _FLAGS.__getitem__
        case find.TIME:
            return lambda moment_ms: f'"{iso_date(moment_ms)}"'
        case find.PAIRS:
            return cache(lambda pairs: _encode(dict(pairs)))  # many objects have the same tags
    return str
