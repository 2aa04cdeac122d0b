"""Reads the pages of ListObjectsV2 or ListObjectVersions."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from datetime import datetime
from typing import TYPE_CHECKING, Final, NamedTuple
from urllib.parse import unquote_plus

if TYPE_CHECKING:
    from lxml.etree import _Element

    from bleepstore.s3_client.client import Pairs

OBJECTS: Final = ("list-type", "2")
ENCODED: Final = ("encoding-type", "url")  # XML cannot hold every key
NO_CONTINUATION: Final = "it does not say where it continues"


class Item(NamedTuple):
    """An object, a version or a delete marker. `texts` has the text of each child of `element`."""

    key: str
    modified_ms: int
    etag: str
    size_bytes: int
    texts: dict[str, str]
    element: _Element


class ListingPage:
    """`markers` is the query for the next page. A malformed page raises ValueError or KeyError (I16)."""

    def __init__(self, page: _Element, errors: str = "replace") -> None:
        """`errors` says what becomes of a key that is not UTF-8, as in `bytes.decode`."""
        self._page, self._errors = page, errors
        self._is_encoded = page.findtext("EncodingType") == "url"
        markers = {
            "key-marker": self._decode(page.findtext("NextKeyMarker", "")),
            "version-id-marker": page.findtext("NextVersionIdMarker", ""),
            "continuation-token": page.findtext("NextContinuationToken", ""),
        }
        self.markers = tuple(each for each in markers.items() if each[1])
        self.is_last = page.findtext("IsTruncated") == "false"
        if not self.is_last and not (self.markers and page.findtext("IsTruncated") == "true"):
            raise ValueError(NO_CONTINUATION)

    def items(self) -> Iterator[Item]:
        for element in self._page.iterchildren("Version", "DeleteMarker", "Contents"):
            texts = {child.tag: child.text or "" for child in element}
            modified_ms = round(datetime.fromisoformat(texts["LastModified"]).timestamp() * 1_000)
            content = (
                ("", 0) if element.tag == "DeleteMarker" else (texts.get("ETag", "").strip('"'), int(texts["Size"]))
            )
            yield Item(self._decode(texts["Key"]), modified_ms, *content, texts, element)

    def content_types(self) -> Iterator[tuple[str, str]]:
        """Yield the key and content type of each object that the caller may read, in a listing with `metadata=true`."""
        for fields in self._page.iterfind("Contents/UserMetadata"):
            yield (
                self._decode(next(fields.itersiblings("Key", preceding=True)).text or ""),
                fields.findtext("content-type", ""),
            )

    def folders(self) -> list[str]:
        return [self._decode(each.text or "") for each in self._page.iterfind("CommonPrefixes/Prefix")]

    def _decode(self, text: str) -> str:
        return unquote_plus(text, errors=self._errors) if self._is_encoded else text


def all_pages(fetch: Callable[[Pairs], _Element]) -> Iterator[ListingPage]:
    """Yield each page that `fetch` returns for the markers of the one before. Raises: ValueError if markers repeat."""
    markers: Pairs = ()
    seen = set[int]()
    while hash(markers) not in seen:
        seen.add(hash(markers))
        yield (page := ListingPage(fetch(markers)))
        if page.is_last:
            return
        markers = page.markers
    raise ValueError(NO_CONTINUATION)
