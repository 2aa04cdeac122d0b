"""Lists a bucket's versions key by key, and reads the properties of a version that can change."""

from __future__ import annotations

import uuid
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future
from contextlib import suppress
from datetime import datetime
from functools import partial
from itertools import accumulate, groupby
from typing import Final, NamedTuple
from urllib.parse import parse_qsl, quote, unquote_plus, urlencode

from bleepstore import runtime
from bleepstore.cli.migrate.service import Service
from bleepstore.config.state.bucket_settings import Element, parse
from bleepstore.core.replication import headers
from bleepstore.core.replication.destination import Rejected
from bleepstore.domain.dates import parse_date
from bleepstore.domain.names import is_version_id
from bleepstore.domain.object_lock import Lock
from bleepstore.domain.types import NULL_VERSION

CUSTOMER_KEY: Final = "SSE-C"
POLL_S: Final = 0.01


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
        """The id in BleepStore. One that it would not accept becomes a UUID, the same in every run."""
        given = self.source_id or NULL_VERSION
        return given if is_version_id(given) else str(uuid.uuid5(uuid.NAMESPACE_URL, given))

    @property
    def query(self) -> list[tuple[str, str]]:
        return [("versionId", self.source_id)] if self.source_id else []

    @property
    def unchanged(self) -> list[tuple[str, str]]:
        """The headers that make a request fail if the version has been overwritten since the listing."""
        return [("if-match", f'"{self.etag}"')] if self.etag else []

    @property
    def content(self) -> str:
        """Tells apart the versions that have had the id "null"."""
        return f"{self.etag} {self.size_bytes} {self.modified_ms}"


def histories(bucket: Service, prefix: str = "") -> Iterator[list[Listed]]:
    """Yield the versions of each key, oldest first. Raises: Rejected, Unavailable."""
    try:
        for _, same in groupby(_listed(bucket, prefix), lambda each: each.key):
            oldest_first = reversed(list(same))  # decides between equal times
            ordered = sorted(oldest_first, key=lambda each: (each.is_latest, each.modified_ms))
            yield list(accumulate(ordered, _after))
    except (ValueError, KeyError) as error:
        raise Rejected(f"a listing of {bucket.title} cannot be read: {error}") from None


def history(bucket: Service, key: str) -> list[Listed]:
    return [each for each in next(histories(bucket, key), []) if each.key == key]


def read_properties(bucket: Service, version: Listed) -> Properties:
    found = bucket.client.request("HEAD", version.key, version.query, version.unchanged)
    return Properties.of(found.headers, read_tags(bucket, version))


def read_tags(bucket: Service, version: Listed) -> str:
    found = bucket.get_if_any([("tagging", ""), *version.query], version.key)
    return _encoded(list(zip(found.texts("Key"), found.texts("Value"), strict=False))) if found else ""


def _after(older: Listed, newer: Listed) -> Listed:
    """Replicas are ordered by time. Many services list whole seconds, and date a multipart upload by its start."""
    return newer._replace(modified_ms=max(newer.modified_ms, older.modified_ms + 1))


def _page(bucket: Service, query: list[tuple[str, str]]) -> Element | None:
    if bucket.is_minio:
        with suppress(ValueError):  # MinIO makes elements of the names of metadata, even if XML forbids them
            return parse(bucket.get(query=[*query, ("metadata", "true")]).body)
    found = bucket.get_if_any(query)
    return None if found is None else parse(found.body)


def _encoded(tags: list[tuple[str, str]]) -> str:
    return urlencode(sorted(tags), quote_via=quote)


def _listed(bucket: Service, prefix: str) -> Iterator[Listed]:
    common = [("encoding-type", "url"), ("prefix", prefix)]
    page = _page(bucket, query := [("versions", ""), *common])
    if page is None or page.tag == "ListBucketResult":
        if (versioning := bucket.get_if_any([("versioning", "")])) and versioning.text("Status"):
            raise ValueError("the bucket has versions, but the service does not list them")
        page = _page(bucket, query := [("list-type", "2"), *common])
    markers: dict[str, str] = {}
    while page is not None and page.findtext("IsTruncated") is not None:
        is_encoded = page.findtext("EncodingType") == "url"
        is_last, previous, key = page.findtext("IsTruncated") != "true", markers, page.findtext("NextKeyMarker", "")
        markers = {
            "key-marker": unquote_plus(key) if is_encoded else key,
            "version-id-marker": page.findtext("NextVersionIdMarker", ""),
            "continuation-token": page.findtext("NextContinuationToken", ""),
        }
        fetch = partial(_page, bucket, [*query, *(each for each in markers.items() if each[1])])
        following = fetch if is_last or prefix else _begun(fetch)  # the service lists while this page is compared
        yield from (_version(each, is_encoded) for each in page if each.tag in ("Version", "DeleteMarker", "Contents"))
        if is_last:
            return
        page = None if markers == previous else following()
    raise ValueError("it does not say where it continues")


def _begun(fetch: Callable[[], Element | None]) -> Callable[[], Element | None]:
    """Start a call in the background, and return a function that waits for its outcome."""
    outcome: Future[Element | None] = Future()

    def run() -> None:
        try:
            outcome.set_result(fetch())
        except Exception as error:
            outcome.set_exception(error)

    def wait() -> Element | None:
        while not outcome.done():
            runtime.sleep(POLL_S)
        return outcome.result()

    runtime.spawn(run)
    return wait


def _version(element: Element, is_encoded: bool) -> Listed:
    texts = {child.tag: child.text or "" for child in element}
    is_marker, properties, encryption = element.tag == "DeleteMarker", None, ""
    if "UserMetadata" in texts:
        found = {each.tag.lower(): each.text or "" for each in next(element.iterchildren("UserMetadata"))}
        tags = texts.get("UserTags", "")
        properties = Properties.of(found, tags and _encoded(parse_qsl(tags, keep_blank_values=True)))
        has_customer_key = f"{headers.ENCRYPTION}-customer-algorithm" in found
        encryption = CUSTOMER_KEY if has_customer_key else found.get(headers.ENCRYPTION, "")
    return Listed(
        unquote_plus(texts["Key"]) if is_encoded else texts["Key"],
        texts.get("VersionId", ""),
        round(datetime.fromisoformat(texts["LastModified"]).timestamp() * 1_000),
        "" if is_marker else texts.get("ETag", "").strip('"'),
        0 if is_marker else int(texts["Size"]),
        is_marker,
        texts.get("IsLatest") != "false",
        properties,
        encryption,
    )
