"""A version as a listing shows it, and the requests that read its metadata, tags and lock."""

from __future__ import annotations

import uuid
from collections.abc import Mapping
from contextlib import suppress
from email.errors import HeaderParseError
from email.header import decode_header, make_header
from typing import Final, NamedTuple
from urllib.parse import quote, urlencode

from bleepstore.domain.dates import iso_date, parse_date
from bleepstore.domain.names import VERSION_TIME_DIGITS, has_version_time, is_version_id
from bleepstore.domain.object_lock import Lock
from bleepstore.domain.types import NULL_VERSION
from bleepstore.migration.service import Service, TooLarge
from bleepstore.replication import headers
from bleepstore.s3_client.client import Response
from bleepstore.s3_client.errors import Rejected

CUSTOMER_KEY: Final = "SSE-C"
ACCEPT_GZIP: Final = ("accept-encoding", "gzip")
METADATA: Final = (
    "cache-control", "content-disposition", "content-encoding", "content-language", "content-type", "expires",
    "x-amz-meta-", "x-amz-website-redirect-location",
)  # fmt: skip

_YEAR_2100_MS: Final = 4_102_444_800_000


class Properties(NamedTuple):
    """What can change in a stored version. `tags` is in the form of x-amz-tagging, and sorted."""

    tags: str = ""
    mode: str = ""
    until_s: int = 0
    is_held: bool = False

    @classmethod
    def of(cls, found: Mapping[str, str], tags: str) -> Properties:
        mode = found.get("x-amz-object-lock-mode", "")
        until_s = parse_date(found.get("x-amz-object-lock-retain-until-date", "")) if mode else 0
        return cls(tags, mode, until_s or 0, found.get("x-amz-object-lock-legal-hold") == "ON")

    def as_headers(self, *, was_held: bool = False) -> headers.Headers:
        lock = Lock(self.mode or None, self.until_s * 1_000, self.is_held if self.is_held or was_held else None)
        return headers.of_lock(lock) + ([("x-amz-tagging", self.tags)] if self.tags else [])


class Listed(NamedTuple):
    """A version in a listing. Only MinIO lists `properties` and `encryption`."""

    key: str
    source_id: str  # empty if the service has no versions
    modified_ms: int
    etag: str
    size_bytes: int
    is_marker: bool
    is_latest: bool
    properties: Properties | None = None
    encryption: str = ""

    @property
    def id(self) -> str:
        """The version's id in BleepStore. An id that BleepStore would reject maps to a deterministic UUID."""
        given = self.source_id or NULL_VERSION
        is_accepted = is_version_id(given) and time_in(given) < _YEAR_2100_MS  # hexadecimal ids can look like times
        return given if is_accepted else str(uuid.uuid5(uuid.NAMESPACE_URL, given))

    @property
    def second(self) -> int:
        """The modification time in whole seconds, which is the precision of BleepStore's listings."""
        return self.modified_ms // 1_000

    @property
    def query(self) -> list[tuple[str, str]]:
        return [("versionId", self.source_id)] if self.source_id else []

    @property
    def unchanged(self) -> list[tuple[str, str]]:
        """The headers that make a request to BleepStore fail if the version has been overwritten since the listing."""
        return [("if-match", f'"{self.etag}"'), ("x-amz-if-match-last-modified-time", iso_date(self.modified_ms))]

    @property
    def content(self) -> str:
        """A fingerprint that distinguishes successive versions with the id "null"."""
        return f"{self.etag} {self.size_bytes} {self.modified_ms}"

    def has_etag_of(self, found: Mapping[str, str]) -> bool:
        """Compare the ETag with a response's. If-Match will not do: SeaweedFS applies it to the current version."""
        return not self.etag or found.get("etag", self.etag).strip('"').lower() == self.etag.lower()


def time_in(version_id: str) -> int:
    """Return the milliseconds that BleepStore reads from the start of an id, or 0."""
    return int(version_id[:VERSION_TIME_DIGITS]) // 1_000 if has_version_time(version_id) else 0


def read_stored(bucket: Service, version: Listed, *, with_body: bool = False) -> Response:
    """Read a version as it is stored. Raises: Unavailable, and Rejected, with 412 if it is not as listed.

    Some services unpack a gzip-encoded object unless the request accepts gzip. Others compress any object if it does.
    """
    for accepted in ([], [ACCEPT_GZIP]):
        asked = version.key, version.query, [("x-amz-checksum-mode", "ENABLED"), *accepted]
        with suppress(TooLarge):
            found = bucket.get(*asked, version.size_bytes) if with_body else bucket.client.request("HEAD", *asked)
            size_bytes = len(found.body) if with_body else int(found.headers.get("content-length", -1))
            if size_bytes == version.size_bytes and version.has_etag_of(found.headers):
                return found
    raise Rejected(f"its size or ETag differs from the listing of {bucket.title}", 412)


def read_properties(bucket: Service, version: Listed, found: Mapping[str, str]) -> Properties:
    """Return the properties in the headers `found`, plus the tags. Not every service sends a tag count header."""
    if version.properties is not None:
        return Properties.of(found, version.properties.tags)
    tags = bucket.get_if_any([("tagging", ""), *version.query], version.key)
    pairs = list(zip(tags.texts("Key"), tags.texts("Value"), strict=False)) if tags else []
    return Properties.of(found, encoded_tags(pairs))


def require_readable(bucket: Service, version: Listed, subresource: str) -> None:
    """Raise Rejected if a sub-resource is denied. Listings and HEAD then leave out its values without an error."""
    try:
        bucket.get_if_any([(subresource, ""), *version.query], version.key)
    except Rejected as error:
        if error.answer == 403:
            raise Rejected(f"the keys of {bucket.title} may not read its {subresource}, which stays here") from None
        if error.remote_code != "NoSuchObjectLockConfiguration":
            raise


def encoded_tags(tags: list[tuple[str, str]]) -> str:
    return urlencode(sorted(tags), quote_via=quote)


def differing_metadata(source: Mapping[str, str], here: Mapping[str, str]) -> list[str]:
    """Return the names of the headers that differ in a copy. Content-Type is ignored if the source has none."""
    names = {name for name in (*source, *here) if name.startswith(METADATA)}
    names -= set() if source.get("content-type") else {"content-type"}
    return sorted(name for name in names if _meaning(name, source) != _meaning(name, here))


def _meaning(name: str, found: Mapping[str, str]) -> list[str]:
    """Undo the differences in how services spell the same value."""
    text = found.get(name, "")
    if name == "content-encoding":
        text = text.replace("aws-chunked", "").replace(",", " ")
    with suppress(ValueError, LookupError, HeaderParseError):
        text = str(make_header(decode_header(text))) if text.isascii() else text
    with suppress(UnicodeError):
        text = text.encode("latin-1").decode()
    return text.split()
