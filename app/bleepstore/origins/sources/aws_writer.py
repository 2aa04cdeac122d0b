"""Writes to a bucket at AWS or any S3 service. A body is read while it is sent."""

from __future__ import annotations

import re
from functools import partial
from typing import Final
from urllib.parse import quote, urlencode

from bleepstore import runtime
from bleepstore.domain.dates import parse_date
from bleepstore.domain.digests import checksum_of
from bleepstore.domain.errors import S3Error
from bleepstore.domain.multipart import PART_NUMBER_MAX
from bleepstore.domain.types import Tags
from bleepstore.domain.xml_text import document, tag_elements
from bleepstore.origins.sources import remote
from bleepstore.origins.sources.aws import CONSTANT, S3Source
from bleepstore.origins.sources.base import ObjectChanged, OriginUnavailable
from bleepstore.origins.sources.entry import Entry
from bleepstore.origins.sources.remote_writer import (
    BACKSLASH,
    EMPTY_SEGMENT,
    RemoteWriter,
    Unsupported,
    condition_headers,
    denied,
    refused,
)
from bleepstore.origins.sources.writing import Outgoing
from bleepstore.s3_client.bodies import with_md5
from bleepstore.s3_client.client import Client, Pairs, Response, Stream
from bleepstore.s3_client.errors import Rejected, Unavailable
from bleepstore.storage.remote import retry

WHOLE_MAX_BYTES: Final = 256 << 20  # for an object with an MD5, which one request keeps as its ETag
PART_MIN_BYTES: Final = 16 << 20

_CHANGED: Final = ("PreconditionFailed", "ConditionalRequestConflict", "NoSuchKey")
_ABOUT_OBJECT: Final = frozenset({
    "EntityTooLarge", "InvalidArgument", "InvalidRequest", "InvalidTag", "InvalidURI", "KeyTooLongError",
    "MetadataTooLarge", "RequestHeaderSectionTooLarge", "XMinioInvalidObjectName", "XMinioObjectExistsAsDirectory",
    "XMinioParentIsObject", "ExistingObjectIsDirectory", "ExistingObjectIsFile",
})  # fmt: skip


class S3Writer(RemoteWriter[S3Source]):
    def __init__(self, source: S3Source, mark: str) -> None:
        super().__init__(source, mark)
        if source.settings.aws.endpoint_url:  # services that store files may turn such a name into another
            self._bad_names = (
                EMPTY_SEGMENT,
                BACKSLASH,
                (re.compile(r"__XLDIR__(/|\Z)"), "MinIO takes __XLDIR__ for a slash"),
            )

    def put(self, new: Outgoing, token: str | None, *, is_conditional: bool) -> Entry:
        try:
            return super().put(new, token, is_conditional=is_conditional)
        except Unsupported:
            if not (new.tags and self._source.can_hold_tags(new.tags)):
                raise
        entry = super().put(new._replace(tags=()), token, is_conditional=is_conditional)
        self._source.has_tagging = False
        return entry

    def _fits_request(self, new: Outgoing) -> bool:
        return new.size_bytes <= (WHOLE_MAX_BYTES if new.md5_hex else PART_MIN_BYTES)

    def _put_whole(self, name: str, new: Outgoing, version: str | None) -> Entry:
        body, md5 = _body(new, 0, new.size_bytes)
        headers = [*self._headers(new), *condition_headers(version).items(), ("content-md5", md5)]
        response = self._request("PUT", name, (), headers, body)
        return self._entry(new, response, response.headers.get("etag", ""))

    def _put_pieces(self, name: str, new: Outgoing, version: str | None) -> Entry:
        step = max(PART_MIN_BYTES, -(-new.size_bytes // PART_NUMBER_MAX))

        def put_part(start: int, query: Pairs) -> Response:
            body, md5 = _body(new, start, min(step, new.size_bytes - start))
            return self._request("PUT", name, query, [("content-md5", md5)], body)

        parts = {number: partial(put_part, start) for number, start in enumerate(range(0, new.size_bytes, step), 1)}
        condition = [*condition_headers(version).items()]
        response = self._source.client.upload_parts(
            name, (), parts, first=self._headers(new), last=condition, abort_headers=(), request=self._request
        )
        return self._entry(new, response, response.text("ETag"))

    def _delete(self, name: str, version: str | None) -> None:
        self._request("DELETE", name, (), [*condition_headers(version).items()], b"")

    def _set_tags(self, name: str, tags: Tags) -> None:
        if self._source.has_tagging:
            body = document("Tagging", f"<TagSet>{tag_elements(tags)}</TagSet>")
            self._request("PUT", name, [("tagging", "")], [("content-md5", checksum_of("MD5", body))], body)

    def _refusal(self, error: Exception) -> S3Error | None:
        if not isinstance(error, Rejected | Unavailable):
            return None
        code = error.remote_code
        if error.answer == 412 or code in _CHANGED:
            return ObjectChanged()
        if error.answer == 501 or code == "NotImplemented":
            return Unsupported()
        if code == "AccessDenied":
            return denied()
        return refused(code) if code in _ABOUT_OBJECT else None

    def _version(self, key: str, token: str | None) -> str:
        version = super()._version(key, token)
        if not (constant := CONSTANT.fullmatch(version)):
            return version
        found = self._source.describe(key)  # If-Match cannot compare the size and time that identify such an object
        if found is None or token not in (found.entry.token, found.exact_token):
            raise ObjectChanged
        return constant[1]

    def _headers(self, new: Outgoing) -> Pairs:
        tagging = [("x-amz-tagging", urlencode(new.tags, quote_via=quote))] if new.tags else []
        return [*self._held(new.attributes), *tagging]

    def _entry(self, new: Outgoing, response: Response, etag: str) -> Entry:
        version = etag.strip('"')
        time_s = parse_date(response.headers.get("date", ""))
        modified_ms = runtime.now_ms() if time_s is None else time_s * 1_000
        entry = remote.entry_of(new.key, new.size_bytes, modified_ms, version, version.lower())
        if entry.token and not CONSTANT.fullmatch(version):
            return entry
        listed = self._find(new.key)
        if listed is None or listed.obstacle or listed.size_bytes != new.size_bytes:
            raise OriginUnavailable(f"the origin {self._source.settings.name} does not identify what it has written")
        return listed

    def _request(self, method: str, name: str, query: Pairs, headers: Pairs, body: bytes | Stream) -> Response:
        asked = dict(query)
        is_completion = method == "POST" and "uploadId" in asked
        is_final = is_completion or not asked.keys() & {"uploads", "uploadId"}
        silence_max_s = retry.JOIN_TIMEOUT_S if is_completion or isinstance(body, Stream) else retry.READ_TIMEOUT_S

        def send(client: Client, sent: Pairs) -> Response:
            return (client.without_resending() if is_final else client).request(method, name, query, sent, body)

        return self._run(partial(self._source.exchange, send, headers, silence_max_s), is_final=is_final)


def _body(new: Outgoing, start: int, length: int) -> tuple[bytes | Stream, str]:
    if not length:
        return b"", checksum_of("MD5", b"")
    return with_md5(Stream(length, partial(new.chunks, start, length)), new.md5_hex if length == new.size_bytes else "")
