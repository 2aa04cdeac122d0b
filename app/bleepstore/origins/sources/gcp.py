"""Reads a bucket of Google Cloud Storage through its JSON API. The SDK is imported by the first request's thread."""

from __future__ import annotations

import re
from base64 import b64decode
from datetime import datetime
from functools import cached_property
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import quote, urlencode

from bleepstore.config import Config
from bleepstore.config.values.origins import Origin
from bleepstore.domain.digests import is_checksum, is_supported
from bleepstore.domain.types import Checksum
from bleepstore.origins.sources import remote
from bleepstore.origins.sources.attributes import METADATA, attributes_in, is_read_back
from bleepstore.origins.sources.base import Description, ObjectChanged
from bleepstore.origins.sources.entry import Entry
from bleepstore.storage.remote.retry import Kind, Trouble, UpstreamError
from bleepstore.storage.remote.upstream import Download
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.storage.gcp import errors, sdk, session
    from bleepstore.storage.remote import http_pool
else:
    errors = LazyModule("bleepstore.storage.gcp.errors")
    sdk = LazyModule("bleepstore.storage.gcp.sdk")
    session = LazyModule("bleepstore.storage.gcp.session")
    http_pool = LazyModule("bleepstore.storage.remote.http_pool")

_LISTED: Final = "kind,nextPageToken,prefixes,items(name,size,updated,generation,md5Hash,customerEncryption)"
HEADERS: Final = {
    "cacheControl": "cache-control", "contentDisposition": "content-disposition", "contentType": "content-type",
    "contentEncoding": "content-encoding", "contentLanguage": "content-language",
}  # fmt: skip
_METADATA: Final = "x-goog-meta-"
_MEDIA_TYPE: Final = re.compile(r"""[\w.+-]+/[\w.+-]+( ?; ?[\w.+-]+=([\w.+-]+|"[ !#-\[\]-~]*"))*""", re.ASCII)
NO_BUCKET: Final = Trouble(Kind.REFUSED, "NoSuchBucket", "check storage.gcp.bucket")


class GcpSource(remote.RemoteSource):
    def __init__(self, origin: Origin, config: Config, store_id: str) -> None:
        super().__init__(origin)
        self.path = f"/storage/v1/b/{quote(origin.gcp.bucket, safe='')}/o"

    def can_hold(self, header: str, value: str) -> bool:
        if not is_read_back(header, value):
            return False
        if header.startswith(METADATA):
            return _as_sent(as_text(value)) == value
        if header == "content-type":
            return bool(_MEDIA_TYPE.fullmatch(value))
        return header in HEADERS.values() and value.isascii()

    def _list(self, prefix: str, cursor: str, limit: int, after: str = "", delimiter: str = "") -> remote.Page:
        query = {"prefix": prefix, "maxResults": limit, "fields": _LISTED} | ({"pageToken": cursor} if cursor else {})
        query |= {"startOffset": after} if after else {}
        query |= {"delimiter": delimiter} if delimiter else {}
        response = self.http.send("GET", f"{self.path}?{urlencode(query)}")
        if response.status_code != 200:
            raise UpstreamError(NO_BUCKET) if response.status_code == 404 else sdk.from_http_response(response)
        page = response.json()
        if not isinstance(page, dict) or page.get("kind") != "storage#objects":
            raise ValueError("it is not a listing")
        entries = [*map(entry_in, page.get("items", ())), *map(Entry, page.get("prefixes", ()))]
        return remote.Page(entries, page.get("nextPageToken", ""))

    def _head(self, name: str) -> Description:
        found = _checked(self.http.send("GET", f"{self.path}/{quote(name, safe='')}")).json()
        texts = {header: found.get(field) for field, header in HEADERS.items()}
        texts |= {_METADATA + key: value for key, value in (found.get("metadata") or {}).items()}
        attributes = attributes_in({_as_sent(key): _as_sent(value or "") for key, value in texts.items()}, _METADATA)
        entry = entry_in(found)
        crc = found.get("crc32c", "")
        checksum = Checksum("CRC32C", crc) if is_checksum("CRC32C", crc) and is_supported("CRC32C") else None
        entry = entry if self.settings.verify_etags else entry._replace(etag="")
        return Description(entry, attributes, (), checksum, remote.exact_token_of(entry, str(found["generation"])))

    def _get(self, name: str, version: str, size_bytes: int, start: int, end: int) -> Download:
        url = f"/download{self.path}/{quote(name, safe='')}?alt=media&ifGenerationMatch={quote(version)}"
        # Unless the request accepts gzip, the service unpacks a gzip-encoded object.
        headers = {"Accept-Encoding": "gzip", "Range": f"bytes={start}-{end - 1}"}
        response = _checked(self.http.send("GET", url, headers, is_stream=True))
        if response.headers.get("x-goog-generation", version) != version:
            response.close()
            raise ObjectChanged
        return http_pool.ResponseDownload(response, start)

    def _classify(self, error: Exception) -> Trouble | None:
        return errors.classify(error)

    @cached_property
    def http(self) -> session.GcpSession:
        if self._parent:
            return self._parent.http
        scope = session.SCOPE if self.settings.writable else session.READ_SCOPE
        return session.GcpSession(self.settings.gcp, scope, is_anonymous=self.settings.anonymous)


def _checked(response: Any) -> Any:
    """Return the response to a request for an object, or close it and raise its error."""
    status = response.status_code
    if status in (200, 206):
        return response
    with response:
        error = sdk.from_http_response(response)
    if status in (412, 416):
        raise ObjectChanged
    if status == 404:
        raise remote.NotFound
    # A rate limit can have the status 403 too, and an anonymous request is refused with 401.
    if status in (401, 403):
        trouble = errors.classify(error)
        if trouble and trouble.kind is Kind.REFUSED:
            raise remote.Forbidden
    raise error


def entry_in(found: dict[str, Any]) -> Entry:
    modified_ms = int(datetime.fromisoformat(found["updated"]).timestamp() * 1_000)
    md5 = found.get("md5Hash", "")
    etag = b64decode(md5).hex() if is_checksum("MD5", md5) else ""
    obstacle = remote.CUSTOMER_KEY if found.get("customerEncryption") else ""
    return remote.entry_of(found["name"], int(found["size"]), modified_ms, str(found["generation"]), etag, obstacle)


def as_text(value: str) -> str:
    """Return the text that a header's value has in UTF-8."""
    return value.encode("latin-1").decode(errors="replace")


def _as_sent(text: str) -> str:
    return text.encode(errors="replace").decode("latin-1")
