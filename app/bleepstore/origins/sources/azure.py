"""Reads a container of Azure Blob Storage. The SDK is imported by the first request's thread.

Entries have no `etag`, because a blob's Content-MD5 is whatever its writer has claimed.
"""

from __future__ import annotations

import re
from functools import cached_property
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import quote, unquote, urlencode

from bleepstore.config import Config
from bleepstore.config.values.origins import Origin
from bleepstore.domain.types import Tags
from bleepstore.origins.sources import remote
from bleepstore.origins.sources.attributes import METADATA, attributes_in, is_read_back, milliseconds, tags_in
from bleepstore.origins.sources.base import Description, ObjectChanged, Unreadable
from bleepstore.origins.sources.entry import Entry
from bleepstore.storage.remote.retry import Trouble
from bleepstore.storage.remote.upstream import Download
from bleepstore.util.lazy_import import LazyModule
from bleepstore.util.xml_reader import parse

if TYPE_CHECKING:
    from lxml.etree import _Element

    from bleepstore.storage.azure import backend, errors
    from bleepstore.storage.remote import http_pool
else:
    backend = LazyModule("bleepstore.storage.azure.backend")
    errors = LazyModule("bleepstore.storage.azure.errors")
    http_pool = LazyModule("bleepstore.storage.remote.http_pool")

_FOLDER: Final = "hdi_isfolder"  # the metadata that marks a directory
_METADATA_NAME: Final = re.compile(r"[a-z_][a-z0-9_]*")  # an identifier of C#
_TAG: Final = re.compile(r"[A-Za-z0-9 +./:=_-]*")
OBSTACLES: Final = {
    "BlobArchived": remote.ARCHIVED,
    "BlobBeingRehydrated": remote.ARCHIVED,
    "BlobUsesCustomerSpecifiedEncryption": remote.CUSTOMER_KEY,
}


class AzureSource(remote.RemoteSource):
    def __init__(self, origin: Origin, config: Config, store_id: str) -> None:
        super().__init__(origin)

    def can_hold(self, header: str, value: str) -> bool:
        name = header.removeprefix(METADATA)
        has_place = header != "expires" if name == header else name != _FOLDER and bool(_METADATA_NAME.fullmatch(name))
        return has_place and bool(value) and value.isascii() and is_read_back(header, value)

    def can_hold_tags(self, tags: Tags) -> bool:
        return self.settings.tags and all(_TAG.fullmatch(key + value) for key, value in tags)

    def _list(self, prefix: str, cursor: str, limit: int, after: str = "", delimiter: str = "") -> remote.Page:
        given = {"prefix": prefix, "marker": cursor, "maxresults": limit, "delimiter": delimiter}
        wanted = [each for each in given.items() if each[1]]
        query = f"restype=container&comp=list&include=metadata&{urlencode(wanted, quote_via=quote)}"
        page = parse(self.container.send("GET", "", query).content)
        if page.tag != "EnumerationResults":
            raise ValueError("it is not a listing")
        entries = list(filter(None, map(_listed, page.iterfind("Blobs/Blob"))))
        entries += [Entry(_name_in(each)) for each in page.iterfind("Blobs/BlobPrefix")]
        return remote.Page(entries, page.findtext("NextMarker", ""))

    def _head(self, name: str) -> Description:
        found = self._send("HEAD", name).headers
        size_bytes = int(found["content-length"])
        if _is_folder(size_bytes, found.get("x-ms-resource-type"), found.get(f"x-ms-meta-{_FOLDER}", "")):
            raise remote.NotFound
        if found.get("x-ms-access-tier") == "Archive":
            raise Unreadable(remote.ARCHIVED)
        if found.get("x-ms-copy-status") == "pending":
            raise Unreadable("it is still being copied")
        has_tags = self.settings.tags and int(found.get("x-ms-tag-count", 0))
        try:
            tags = tags_in(self._send("GET", name, "comp=tags").content) if has_tags else ()
        except remote.Forbidden:
            raise Unreadable(self._without_tags("the origin denies access to its tags")) from None
        version = found["etag"].strip('"')
        entry = remote.entry_of(name, size_bytes, milliseconds(found["last-modified"]), version)
        return Description(entry, attributes_in(found, "x-ms-meta-"), tags, None, remote.exact_token_of(entry, version))

    def _get(self, name: str, version: str, size_bytes: int, start: int, end: int) -> Download:
        headers = {"If-Match": f'"{version}"', "x-ms-range": f"bytes={start}-{end - 1}"}
        response = self._send("GET", name, "", headers).internal_response
        if response.headers.get("etag", version).strip('"') != version:
            response.close()
            raise ObjectChanged
        return http_pool.ResponseDownload(response, start)

    def _classify(self, error: Exception) -> Trouble | None:
        return errors.classify(error)

    def _send(self, method: str, name: str, query: str = "", read: dict[str, str] | None = None) -> Any:
        """Send a request for a blob. If `read` is given, add those headers and stream the response."""
        if obstacle := _obstacle_in(name):
            raise Unreadable(obstacle)
        container = self.container
        headers = {"Accept-Encoding": "identity", **(read or {})}
        try:
            return container.send(method, name, query, headers, is_stream=read is not None)
        except errors.ResponseError as error:
            if obstacle := OBSTACLES.get(errors.code_of(error), ""):
                raise Unreadable(obstacle) from None
            status = error.status_code
            if status not in (403, 404, 412, 416):
                raise
        # Raise outside the `except` block, because `classify` also inspects an error's `__context__`.
        if status == 403:
            raise remote.Forbidden
        if status == 404:
            raise remote.NotFound
        raise ObjectChanged

    @cached_property
    def container(self) -> backend.AzureUpstream:
        if self._parent:
            return self._parent.container
        return backend.AzureUpstream(self.settings.azure, is_anonymous=self.settings.anonymous)


def _listed(blob: _Element) -> Entry | None:
    name = _name_in(blob)
    found = {each.tag: each.text or "" for each in blob.iterfind("Properties/*")}
    size_bytes = int(found["Content-Length"])
    mark = next((each.text or "" for each in blob.iterfind("Metadata/*") if each.tag.lower() == _FOLDER), "")
    if _is_folder(size_bytes, found.get("ResourceType"), mark):
        return None
    obstacle = remote.CUSTOMER_KEY if found.get("CustomerProvidedKeySha256") else _obstacle_in(name)
    if found.get("AccessTier") == "Archive":
        obstacle = remote.ARCHIVED
    return remote.entry_of(
        name, size_bytes, milliseconds(found["Last-Modified"]), found["Etag"].strip('"'), "", obstacle
    )


def _name_in(listed: _Element) -> str:
    name = listed.findtext("Name", "")
    return name if listed.find("Name[@Encoded='true']") is None else unquote(name, errors="surrogateescape")


def _is_folder(size_bytes: int, resource_type: str | None, mark: str) -> bool:
    return not size_bytes and (resource_type == "directory" or mark.lower() == "true")


def _obstacle_in(name: str) -> str:
    """Return why a name cannot be read, or "". The HTTP client would resolve dot segments to another blob's path."""
    return 'its name has the segment "." or ".."' if {".", ".."} & set(name.split("/")) else ""
