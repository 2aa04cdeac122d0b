"""Reads a bucket's listings page by page, and puts the versions of a key in order."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from itertools import accumulate, groupby, takewhile
from typing import Final, NamedTuple
from urllib.parse import parse_qsl

from bleepstore import runtime
from bleepstore.config.state_file.bucket_settings import Element
from bleepstore.migration.minio.volume.client import VolumeClient
from bleepstore.migration.service import Service
from bleepstore.migration.versions import CUSTOMER_KEY, Listed, Properties, encoded_tags
from bleepstore.replication import headers
from bleepstore.s3_client.client import Pairs
from bleepstore.s3_client.errors import Rejected
from bleepstore.s3_client.listing import ENCODED, Item, ListingPage, all_pages
from bleepstore.util.xml_reader import parse

POLL_S: Final = 0.01
VERSIONS: Final = ("versions", "")


class NoVersions(Rejected):
    """The service does not have the listing of versions, or refuses it."""


class Page(NamedTuple):
    versions: list[Listed]
    folders: list[str]
    is_last: bool


def histories(bucket: Service) -> Iterator[list[Listed]]:
    """Yield the versions of each key, from a service that lists keys in order. Raises: Rejected, Unavailable."""
    for _, same in groupby(listed(bucket, VERSIONS), lambda each: each.key):
        yield in_order(same)


def history(bucket: Service, key: str) -> list[Listed]:
    return in_order(versions_of(bucket, key))


def versions_of(bucket: Service, key: str, kind: tuple[str, str] = VERSIONS) -> list[Listed]:
    """Return one key's versions as they are listed."""
    found = takewhile(lambda each: each.key <= key, listed(bucket, kind, ("prefix", key)))
    return [each for each in found if each.key == key]


def in_order(as_listed: Iterable[Listed]) -> list[Listed]:
    """Return a key's versions oldest first, with increasing times. The listing decides between equal times."""
    oldest_first = reversed(list(as_listed))
    ordered = sorted(oldest_first, key=lambda each: (each.is_latest, each.modified_ms))
    return list(accumulate(ordered, _after))


def listed(bucket: Service, *query: tuple[str, str]) -> Iterator[Listed]:
    if isinstance(bucket.client, VolumeClient):
        yield from bucket.client.listed(dict(query).get("prefix"))
        return
    for page in pages(bucket, *query):
        yield from page.versions


def pages(bucket: Service, *query: tuple[str, str]) -> Iterator[Page]:
    """Yield all pages of a listing. Raises: Unavailable, Rejected, and NoVersions before the first page."""
    query = (*query, ENCODED)
    found = all_pages(lambda markers: _page(bucket, [*query, *markers]) if markers else _first_page(bucket, query))
    fetch: Callable[[], ListingPage | None] = partial(next, found, None)
    following = fetch
    try:
        while (page := following()) is not None:
            # The service lists while this page is read. A caller with a prefix rarely needs another page.
            following = fetch if page.is_last or "prefix" in dict(query) else _begun(fetch)
            yield Page([_version(each) for each in page.items()], page.folders(), page.is_last)
    except (ValueError, KeyError) as error:
        raise Rejected(f"a listing of {bucket.title} cannot be read: {error}") from None


def _after(older: Listed, newer: Listed) -> Listed:
    """Return `newer` with a time after that of `older`, because replicas are ordered by time.

    Listed times may be equal or reversed: many services list whole seconds, and date a multipart upload by its start.
    """
    return newer._replace(modified_ms=max(newer.modified_ms, older.modified_ms + 1))


def _first_page(bucket: Service, query: Pairs) -> Element:
    try:
        page = _page(bucket, query)
    except Rejected as error:
        if VERSIONS in query and (error.lacks_subresource or error.answer in (400, 403)):
            raise NoVersions(error.message, error.answer, error.remote_code) from None
        raise
    if VERSIONS in query and page.tag == "ListBucketResult":
        raise NoVersions("it answers with a listing of objects")
    return page


def _page(bucket: Service, query: Pairs) -> Element:
    if bucket.is_minio:
        with suppress(ValueError):  # MinIO makes elements of the names of metadata, even if XML forbids them
            return parse(bucket.get(query=[*query, ("metadata", "true")]).body)
    return parse(bucket.get(query=query).body)


def _begun(fetch: Callable[[], ListingPage | None]) -> Callable[[], ListingPage | None]:
    """Start a call in the background, and return a function that waits for its outcome."""
    outcome: Future[ListingPage | None] = Future()

    def run() -> None:
        try:
            outcome.set_result(fetch())
        except Exception as error:
            outcome.set_exception(error)

    def wait() -> ListingPage | None:
        while not outcome.done():
            runtime.sleep(POLL_S)
        return outcome.result()

    runtime.spawn(run)
    return wait


def _version(item: Item) -> Listed:
    element, texts = item.element, item.texts
    is_marker, properties, encryption = element.tag == "DeleteMarker", None, ""
    if "UserMetadata" in texts:
        found = {each.tag.lower(): each.text or "" for each in next(element.iterchildren("UserMetadata"))}
        tags = texts.get("UserTags", "")
        if element.tag != "Contents":  # old releases list an object's metadata, but not its tags
            properties = Properties.of(found, tags and encoded_tags(parse_qsl(tags, keep_blank_values=True)))
        has_customer_key = f"{headers.ENCRYPTION}-customer-algorithm" in found
        encryption = CUSTOMER_KEY if has_customer_key else found.get(headers.ENCRYPTION, "")
    return Listed(
        key=item.key, source_id=texts.get("VersionId", ""), modified_ms=item.modified_ms, etag=item.etag,
        size_bytes=item.size_bytes, is_marker=is_marker, is_latest=texts.get("IsLatest") != "false",
        properties=properties, encryption=encryption,
    )  # fmt: skip
