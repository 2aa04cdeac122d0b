"""Writes to a bucket of Google Cloud Storage. The SDK is imported by the first request's thread."""

from __future__ import annotations

import re
from functools import partial
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import quote, urlencode

from bleepstore.domain.errors import S3Error
from bleepstore.origins.sources import buffering_writer
from bleepstore.origins.sources.attributes import METADATA
from bleepstore.origins.sources.base import ObjectChanged
from bleepstore.origins.sources.entry import Entry
from bleepstore.origins.sources.gcp import HEADERS, NO_BUCKET, GcpSource, as_text, entry_in
from bleepstore.origins.sources.remote_writer import ABSENT, Unsupported, denied, refused
from bleepstore.origins.sources.writing import Outgoing
from bleepstore.storage.remote.retry import Kind, UpstreamError
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.storage.gcp import errors, sdk, upload
else:
    errors = LazyModule("bleepstore.storage.gcp.errors")
    sdk = LazyModule("bleepstore.storage.gcp.sdk")
    upload = LazyModule("bleepstore.storage.gcp.upload")

_DEFAULT_TYPE: Final = "binary/octet-stream"


class GcpWriter(buffering_writer.BufferingWriter[GcpSource]):
    _bad_names = (
        (re.compile(r"[\r\n]"), "its name has a line break"),
        (re.compile(r"^\.well-known/acme-challenge/"), "Google reserves its name"),
    )

    def _put_whole(self, name: str, new: Outgoing, version: str | None) -> Entry:
        url, resource = self._upload_url("multipart", version), self._resource(name, new)

        def put(content: memoryview) -> Entry:
            return entry_in(upload.upload_whole(self._source.http, url, resource, content, _require_bucket).json())

        return self._send(put, new, 0, new.size_bytes, is_final=True)

    def _put_pieces(self, name: str, new: Outgoing, version: str | None) -> Entry:
        """Send a resumable upload. Its last piece creates the object, and an unfinished one expires by itself."""
        url, resource = self._upload_url("resumable", version), self._resource(name, new)
        written: list[Entry] = []

        def check(response: Any) -> None:
            if response.status_code == 412:
                raise ObjectChanged
            if response.status_code in (200, 201):
                written.append(entry_in(response.json()))

        def begin() -> upload.ResumableUpload:
            session_url = upload.begin_upload(self._source.http, url, resource, _require_bucket)
            return upload.ResumableUpload(self._source.http, session_url, lambda: None, check)

        resumable = self._in_thread(begin, is_final=False)
        step = buffering_writer.PIECE_BYTES
        for number, start in enumerate(range(0, new.size_bytes, step), 1):
            is_last = start + step >= new.size_bytes
            self._send(partial(resumable.put_part, number, is_last=is_last), new, start, step, is_final=is_last)
        return written[-1]

    def _delete(self, name: str, version: str | None) -> None:
        url = f"{self._source.path}/{quote(name, safe='')}?{urlencode(_condition(version))}"

        def delete() -> bool:
            response = self._source.http.send("DELETE", url)
            if response.status_code != 404:
                upload.require_success(response)
            return response.status_code != 404

        if not self._in_thread(delete, is_final=True):
            self._find(name.removeprefix(self._source.prefix))  # which fails if the bucket is missing
            raise ObjectChanged

    def _refusal(self, error: Exception) -> S3Error | None:
        if not isinstance(error, sdk.GoogleAPICallError):
            return None
        if error.code == 412:
            return ObjectChanged()
        if error.code == 501:
            return Unsupported()
        trouble = errors.classify(error)
        if trouble is None or trouble.kind is not Kind.REFUSED:
            return None
        if error.code == 403:
            return denied()
        return refused(trouble.code) if trouble.code == "400 invalid" else None

    def _version(self, key: str, token: str | None) -> str:
        version = super()._version(key, token)
        if version != ABSENT and not version.isdecimal():  # the token is from another kind of service
            raise ObjectChanged
        return version

    def _upload_url(self, kind: str, version: str | None) -> str:
        return f"/upload{self._source.path}?{urlencode({'uploadType': kind} | _condition(version))}"

    def _resource(self, name: str, new: Outgoing) -> dict[str, Any]:
        held = dict(self._held(new.attributes))
        fields = {field: held[header] for field, header in HEADERS.items() if header in held}
        metadata = {key.removeprefix(METADATA): as_text(held[key]) for key in held if key.startswith(METADATA)}
        return {"name": name, "contentType": _DEFAULT_TYPE, **fields, "metadata": metadata}


def _condition(version: str | None) -> dict[str, str]:
    return {} if version is None else {"ifGenerationMatch": "0" if version == ABSENT else version}


def _require_bucket(response: Any) -> None:
    if response.status_code == 404:
        raise UpstreamError(NO_BUCKET)
    upload.require_success(response)
