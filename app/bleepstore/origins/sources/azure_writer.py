"""Writes block blobs to a container of Azure Blob Storage. The SDK is imported by the first request's thread."""

from __future__ import annotations

import re
import secrets
from functools import partial
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import quote, urlencode

from bleepstore import runtime
from bleepstore.domain.digests import checksum_of
from bleepstore.domain.errors import S3Error
from bleepstore.domain.types import Tags
from bleepstore.domain.xml_text import HEAD, tag_elements
from bleepstore.origins.sources import buffering_writer, remote
from bleepstore.origins.sources.attributes import METADATA, milliseconds
from bleepstore.origins.sources.azure import OBSTACLES, AzureSource
from bleepstore.origins.sources.base import ObjectChanged
from bleepstore.origins.sources.entry import Entry
from bleepstore.origins.sources.remote_writer import (
    BACKSLASH,
    EMPTY_SEGMENT,
    Unsupported,
    condition_headers,
    denied,
    refused,
)
from bleepstore.origins.sources.writing import Outgoing, Unwritable
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.storage.azure import backend, errors
else:
    backend = LazyModule("bleepstore.storage.azure.backend")
    errors = LazyModule("bleepstore.storage.azure.errors")

NAME_MAX_CHARS: Final = 1_024  # in UTF-16
SEGMENTS_MAX: Final = 254
BLOCKS_AT_ONCE: Final = 2
BLOCK_ID_RANDOM_BYTES: Final = 40  # with the block's number, an id then has the usual length of 48 bytes

# The service answers InvalidBlockList if another writer's commit has discarded our blocks.
_CHANGED: Final = ("ConditionNotMet", "BlobAlreadyExists", "BlobNotFound", "InvalidBlockList")
_DENIED: Final = (
    "AuthorizationPermissionMismatch", "AuthorizationResourceTypeMismatch", "InsufficientAccountPermissions",
    "UnauthorizedBlobOverwrite",
)  # fmt: skip
_ABOUT_BLOB: Final = frozenset({
    "BlobImmutableDueToLegalHold", "BlobImmutableDueToPolicy", "BlobOperationNotSupported",
    "BlockCountExceedsLimit", "DirectoryIsNotEmpty",
    "FeatureNotYetSupportedForHierarchicalNamespaceAccounts", "InvalidBlobOrBlock", "InvalidBlobType",
    "InvalidHeaderValue", "InvalidMetadata", "InvalidResourceName", "InvalidTag", "InvalidUri", "LeaseIdMissing",
    "MetadataTooLarge", "OutOfRangeInput", "PathConflict", "PendingCopyOperation", "SnapshotsPresent",
})  # fmt: skip
_PLANE_ENDS: Final = "".join(chr(plane << 16 | last) for plane in range(1, 17) for last in (0xFFFE, 0xFFFF))


class AzureWriter(buffering_writer.BufferingWriter[AzureSource]):
    _bad_names = (
        EMPTY_SEGMENT,
        BACKSLASH,
        (re.compile(r"\.(/|\Z)"), "a segment of its name ends with a dot"),
        (re.compile(r"/\Z"), "its name ends with a slash"),
        (
            re.compile(f"[\x00-\x1f\x7f-\x9f\ue000-\uf8ff\ufdd0-\ufdef\ufff0-\uffff{_PLANE_ENDS}]"),
            "its name has a character that Azure does not allow",
        ),
    )

    def _is_too_long(self, name: str) -> bool:
        return len(name.encode("utf-16-le")) > 2 * NAME_MAX_CHARS or name.count("/") >= SEGMENTS_MAX

    def _put_whole(self, name: str, new: Outgoing, version: str | None) -> Entry:
        headers = {"x-ms-blob-type": "BlockBlob", **self._headers(new, version)}
        return self._send(
            lambda content: _entry(new, self._put(name, "", headers, content)), new, 0, new.size_bytes, is_final=True
        )

    def _put_pieces(self, name: str, new: Outgoing, version: str | None) -> Entry:
        """Send blocks, and commit them. After a failure they expire, because only a commit could discard them."""
        prefix = secrets.token_bytes(BLOCK_ID_RANDOM_BYTES)  # another writer's blocks share the blob's list
        blocks = self._in_thread(lambda: backend.Blocks(self._source.container, name, prefix), is_final=False)
        step = max(buffering_writer.PIECE_BYTES, -(-new.size_bytes // backend.BLOCKS_MAX))
        sends = [
            partial(self._send, partial(blocks.put, number), new, start, step, is_final=False)
            for number, start in enumerate(range(0, new.size_bytes, step), 1)
        ]
        runtime.gather(sends, BLOCKS_AT_ONCE)
        headers = self._headers(new, version)
        return self._in_thread(lambda: _entry(new, blocks.commit(len(sends), headers)), is_final=True)

    def _delete(self, name: str, version: str | None) -> None:
        headers = condition_headers(version)
        self._in_thread(lambda: self._source.container.send("DELETE", name, "", headers), is_final=True)

    def _set_tags(self, name: str, tags: Tags) -> None:
        content = memoryview(f"{HEAD}<Tags><TagSet>{tag_elements(tags)}</TagSet></Tags>".encode())
        self._in_thread(
            partial(self._put, name, "comp=tags", {"Content-Type": "application/xml"}, content), is_final=True
        )

    def _refusal(self, error: Exception) -> S3Error | None:
        if not isinstance(error, errors.ResponseError):
            return None
        code = errors.code_of(error)
        if code in _CHANGED:
            return ObjectChanged()
        if code in _DENIED:
            return denied()
        if code in OBSTACLES:
            return Unwritable(OBSTACLES[code])
        if error.status_code == 501 or code == "ConditionHeadersNotSupported":
            return Unsupported()
        return refused(code) if code in _ABOUT_BLOB else None

    def _headers(self, new: Outgoing, version: str | None) -> dict[str, str]:
        headers = {"x-ms-blob-content-type": "binary/octet-stream", **condition_headers(version)}
        for header, value in self._held(new.attributes):
            name = header.removeprefix(METADATA)
            headers[f"x-ms-blob-{name}" if name == header else f"x-ms-meta-{name}"] = value
        return headers | ({"x-ms-tags": urlencode(new.tags, quote_via=quote)} if new.tags else {})

    def _put(self, name: str, query: str, headers: dict[str, str], content: memoryview) -> Any:
        return self._source.container.send("PUT", name, query, headers, content, checksum_of("MD5", content))


def _entry(new: Outgoing, response: Any) -> Entry:
    found = response.headers
    return remote.entry_of(new.key, new.size_bytes, milliseconds(found["last-modified"]), found["etag"].strip('"'))
