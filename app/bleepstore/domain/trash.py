"""The records of the trash, which keeps the versions that a bucket has lost (specs/trash.md).

    photos           has the document TRASH (`Setting`) while its trash is on
    photos--trash    has the document TRASH_OF (`Trash`). Each of its versions has the header TRASH_HEADER (`Entry`)

A bucket is identified by its creation time, which an export keeps, unlike its id.
"""

from __future__ import annotations

import hashlib
import json
from functools import lru_cache
from typing import Final, NamedTuple

from bleepstore.domain import past_times
from bleepstore.domain.config.names import TRASH, TRASH_HEADER, TRASH_OF, TRASH_SUFFIX
from bleepstore.domain.quotas import ROOT_ID
from bleepstore.domain.types import Bucket, Content, Version

OFF: Final = "off"
KEEP_MIN_S: Final = 3_600
KEEP_MAX_S: Final = 90 * 86_400
RESTORE: Final = "restore"  # the cause of the entries that a restore has overwritten

_NAME_MAX_CHARS: Final = 63
_DIGEST_CHARS: Final = 16
_encode: Final = json.JSONEncoder(separators=(",", ":"), check_circular=False).encode


class Setting(NamedTuple):
    keep_s: int
    since_ms: int  # the trash has every version that the bucket has lost after this time, until it expires
    max_bytes: int | None = None  # None means the bucket's quota

    def dump(self) -> str:
        return _encode(self._asdict())


class Trash(NamedTuple):
    """Whose trash a bucket is. The other fields describe the last bucket of that name that has lost a version."""

    bucket: str
    keep_s: int  # this decides, because the `Setting` ends with its bucket
    created_ms: int
    owner_id: str
    region: str

    def dump(self) -> str:
        return _encode(self._asdict())


class Entry(NamedTuple):
    """A lost version's place in its bucket, and who removed it. The entry's row has the time of the removal."""

    cause: str  # an S3 operation, "lifecycle", "rewind", "restore", "replica" or "command"
    user: str
    access_key: str
    address: str
    request_id: str
    bucket_created_ms: int
    version_id: str
    sequence: int
    modified_ms: int
    written_ms: int  # later than `modified_ms` for a replica
    owner_id: str
    was_current: bool
    is_delete_marker: bool
    exposure: str = ""  # see core/trash/exposure.py; also empty if it is unknown

    def header(self) -> tuple[str, str]:
        fields = self._asdict()
        if not self.exposure:
            del fields["exposure"]
        return TRASH_HEADER, _encode(fields)


class Kept(NamedTuple):
    """A row of a trash, with its entry."""

    row: Version
    entry: Entry

    @classmethod
    def of(cls, row: Version) -> Kept:
        text = next(value for name, value in row.attributes.headers if name == TRASH_HEADER)
        return cls(row, Entry(**json.loads(text)))

    @property
    def removed_ms(self) -> int:
        return self.row.modified_ms

    @property
    def rank(self) -> tuple[int, int]:
        """Orders the versions of a key, as `rank_of` does for those that the bucket still has."""
        return self.entry.modified_ms, self.entry.sequence

    def tenant_id(self, trash: Bucket) -> str | None:
        """Return the account other than root's that owned the version or its bucket, if there is one."""
        record, entry = trash_in(trash), self.entry
        if entry.owner_id != ROOT_ID:
            return entry.owner_id
        if record and record.created_ms == entry.bucket_created_ms and record.owner_id != ROOT_ID:
            return record.owner_id
        return None

    def is_of(self, version: Version | None) -> bool:
        """Return whether this is a copy of `version`. The id "null" is reused, and an import renumbers sequences."""
        entry = self.entry
        return (
            version is not None
            and (version.version_id, version.modified_ms) == (entry.version_id, entry.modified_ms)
            and (version.is_delete_marker if entry.is_delete_marker else version.etag == self.row.etag)
        )

    def as_it_was(self) -> Version:
        """Return the lost version. Its bucket, id and sequence number stay the row's, so that it can be read."""
        row, entry = self
        headers = tuple(each for each in row.attributes.headers if each[0] != TRASH_HEADER)
        return row._replace(
            is_current=False, is_delete_marker=entry.is_delete_marker, owner_id=entry.owner_id,
            modified_ms=entry.modified_ms, content=Content() if entry.is_delete_marker else row.content,
            attributes=row.attributes._replace(headers=headers),
        )  # fmt: skip


def rank_of(version: Version) -> tuple[int, int]:
    return version.modified_ms, version.sequence


def account_of(user_id: str) -> str:
    """Return the writer of the entries of a user's versions. Engines sum them under that id, which has no limits."""
    return f"trash:{user_id}"


def setting_of(bucket: Bucket) -> Setting | None:
    text = bucket.documents.get(TRASH)
    return None if text is None else _setting(text)


def trash_in(bucket: Bucket) -> Trash | None:
    """Return whose trash `bucket` is, or None for any other bucket."""
    text = bucket.documents.get(TRASH_OF)
    return None if text is None else _trash(text)


def trash_name(bucket: str) -> str:
    """Return the name of a bucket's trash. Only a name with a digest has the full length, so no two are the same."""
    room = _NAME_MAX_CHARS - len(TRASH_SUFFIX)
    if len(bucket) >= room:
        digest = hashlib.sha256(bucket.encode()).hexdigest()[:_DIGEST_CHARS]
        bucket = f"{bucket[: room - _DIGEST_CHARS - 1].replace('.', '-')}-{digest}"
    return bucket + TRASH_SUFFIX


def parse_keep(text: str) -> int | None:
    """Return the seconds for which a trash keeps its entries, or None for "off". Raises: ValueError."""
    if text.strip().lower() == OFF:
        return None
    age_ms = past_times.age_ms(text.strip().lower())
    if age_ms is None or not KEEP_MIN_S <= age_ms // 1_000 <= KEEP_MAX_S:
        raise ValueError(f"expected off, or a time from 1h to 90d, such as 12h or 7d, not {text[:50]!r}")
    return age_ms // 1_000


def keep_text(keep_s: int) -> str:
    """Return a text that `parse_keep` reads, such as "1d12h"."""
    terms = []
    for unit, unit_s in (("d", 86_400), ("h", 3_600), ("m", 60), ("s", 1)):
        count, keep_s = divmod(keep_s, unit_s)
        terms.append(f"{count}{unit}" if count else "")
    return "".join(terms)


@lru_cache(256)
def _setting(text: str) -> Setting:
    return Setting(**json.loads(text))


@lru_cache(256)
def _trash(text: str) -> Trash:
    return Trash(**json.loads(text))
