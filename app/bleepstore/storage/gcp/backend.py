"""Stores blobs in a Google Cloud Storage bucket.

An object is written only if its name is unused (ifGenerationMatch=0). An object's bytes therefore never change
(invariant I1 in app/DESIGN.md), and an interrupted download can safely be resumed. If a write succeeds but its response
is lost, the service rejects the retry with status 412 because the name is taken. The backend then checks whether the
stored object is the expected one. The CRC32C that the service reports for each object is verified before the write is
acknowledged.

A large blob is sent as chunks of one resumable upload. An abandoned upload expires after a week.

The google-cloud-storage library finds the credentials and the service's address. Its methods for objects are
unsuitable: they copy an upload into one buffer, write a download to a file instead of streaming it, and fetch the
bucket's metadata in their own threads. This module therefore builds its own requests, and sends them through the
library's HTTP session.

Source: "Cloud Storage JSON API" and "Resumable uploads", Google Cloud documentation.
"""

from __future__ import annotations

from datetime import datetime
from typing import Self
from urllib.parse import quote, urlencode

import requests

from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError, chosen
from bleepstore.config.sections.storage import Gcp
from bleepstore.domain.digests import checksum_of
from bleepstore.storage.gcp import errors
from bleepstore.storage.gcp.sdk import PreconditionFailed
from bleepstore.storage.gcp.session import GcpSession
from bleepstore.storage.gcp.upload import (
    UNEXPECTED,
    ResumableUpload,
    Stored,
    begin_upload,
    require_same,
    require_success,
    stored,
    upload_whole,
)
from bleepstore.storage.remote.backend import GARBAGE_GRACE_S, RemoteStorage
from bleepstore.storage.remote.http_pool import ResponseDownload
from bleepstore.storage.remote.part_memory import PART_BYTES
from bleepstore.storage.remote.retry import Kind, Trouble, UpstreamError
from bleepstore.storage.remote.upstream import Download, Entry, Page, Upload, Upstream

OBJECT_MAX_BYTES = 5 << 40
PAGE_ENTRIES_MAX = 1_000
BYTES = "application/octet-stream"
_LISTED = "items(name,size,timeCreated),nextPageToken"

_NO_BUCKET = Trouble(Kind.REFUSED, "NoSuchBucket", "create the bucket, or set storage.gcp.bucket to an existing one")


class GcpStorage(RemoteStorage):
    name = "gcp"
    keeps_mark = True

    @classmethod
    def from_config(cls, config: Config) -> Self:
        settings, grace = config.storage.gcp, config.storage.garbage_grace_s
        if not settings.bucket:
            raise ConfigError("storage.gcp.bucket: the name of the bucket is required")
        return cls(
            lambda: GcpUpstream(settings),
            prefix=settings.prefix,
            garbage_grace_s=chosen(grace, GARBAGE_GRACE_S),
        )


class GcpUpstream(Upstream):
    """Sends requests to one Google Cloud Storage bucket."""

    parts_max = OBJECT_MAX_BYTES // PART_BYTES
    classify = staticmethod(errors.classify)

    def __init__(self, settings: Gcp) -> None:
        """Create the HTTP session without connecting. Raises: ConfigError."""
        self.session = GcpSession(settings)
        self._path = f"storage/v1/b/{quote(settings.bucket, safe='')}/o"

    def close(self) -> None:
        self.session.close()

    # -- writing -------------------------------------------------------------------------------------------------

    def put(self, name: str, content: memoryview) -> None:
        try:
            self._put(name, content, ifGenerationMatch="0")
        except PreconditionFailed:
            # An earlier attempt, whose response was lost, may have stored the object.
            require_same(self._find(name), Stored(len(content), checksum_of("CRC32C", content)))

    def replace(self, name: str, content: memoryview) -> None:
        self._put(name, content)

    def _put(self, name: str, content: memoryview, **conditions: str) -> None:
        """Upload an object in one request. Raises: GoogleAPICallError, UpstreamError."""
        url = self._url("upload/", uploadType="multipart", fields="size,crc32c", **conditions)
        upload_whole(self.session, url, {"name": name, "contentType": BYTES}, content, self._require_bucket_in)

    def begin(self, name: str) -> Upload:
        url = self._url("upload/", uploadType="resumable", ifGenerationMatch="0", fields="size,crc32c")
        session_url = begin_upload(self.session, url, {"name": name, "contentType": BYTES}, self._require_bucket_in)
        return ResumableUpload(self.session, session_url, lambda: self._find(name))

    # -- reading -------------------------------------------------------------------------------------------------

    def get(self, name: str, start: int, end: int | None) -> Download:
        headers = {"Accept-Encoding": "identity"}
        if start or end is not None:
            headers["Range"] = f"bytes={start}-{'' if end is None else end - 1}"
        response = self.session.send("GET", self._url("download/", name, alt="media"), headers, is_stream=True)
        if response.status_code not in (requests.codes.ok, requests.codes.partial_content):
            with response:
                self._require_object(response)
        return ResponseDownload(response, start)

    def size(self, name: str) -> int:
        response = self.session.send("GET", self._url("", name, fields="size,crc32c"))
        self._require_object(response)
        return stored(response).size_bytes

    def page(self, prefix: str, cursor: str | None) -> Page:
        query = {"prefix": prefix, "maxResults": str(PAGE_ENTRIES_MAX), "fields": _LISTED}
        response = self.session.send("GET", self._url("", **query, **({} if cursor is None else {"pageToken": cursor})))
        self._require_bucket_in(response)
        found = response.json()
        return Page([_entry(each) for each in found.get("items", ())], found.get("nextPageToken"))

    # -- deleting ------------------------------------------------------------------------------------------------

    def delete(self, name: str) -> None:
        response = self.session.send("DELETE", self._url("", name))
        if response.status_code == errors.MISSING:
            self._require_bucket()
        else:
            require_success(response)

    # -- response handling ---------------------------------------------------------------------------------------

    def _find(self, name: str) -> Stored | None:
        """Return an object's size and checksum, or None if it does not exist.

        Raises: GoogleAPICallError, and the same as `GcpSession.send`.
        """
        response = self.session.send("GET", self._url("", name, fields="size,crc32c"))
        if response.status_code == errors.MISSING:
            return None
        require_success(response)
        return stored(response)

    def _require_object(self, response: requests.Response) -> None:
        """Check that a request for an object succeeded.

        Raises: UpstreamError if the bucket is missing; GoogleAPICallError for any other failure.
        """
        if response.status_code == errors.MISSING:
            self._require_bucket()
        require_success(response)

    def _require_bucket(self) -> None:
        """Raise UpstreamError if the bucket is missing.

        Call this after a request for an object has returned 404, which does not show whether the object or the bucket
        is missing. A 404 is rare, so the extra request costs little. The check lists the bucket, so it needs no
        permission beyond those that the backend already requires.

        Raises: the same errors as `page()`.
        """
        self._require_bucket_in(self.session.send("GET", self._url("", maxResults="1", fields="nextPageToken")))

    def _require_bucket_in(self, response: requests.Response) -> None:
        """Check that a request succeeded. Use this when a 404 can only mean that the bucket is missing.

        Raises: UpstreamError for a 404; GoogleAPICallError for any other failure.
        """
        if response.status_code == errors.MISSING:
            raise UpstreamError(_NO_BUCKET)
        require_success(response)

    def _url(self, service: str, name: str | None = None, **query: str) -> str:
        path = self._path if name is None else f"{self._path}/{quote(name, safe='')}"
        return f"/{service}{path}?{urlencode(query)}"


def _entry(resource: dict[str, str]) -> Entry:
    """Convert an object's JSON resource to a listing entry. Raises: UpstreamError if the resource is malformed."""
    try:
        created_s = datetime.fromisoformat(resource["timeCreated"]).timestamp()
        return Entry(resource["name"], int(resource["size"]), int(created_s * 1_000))
    except (KeyError, ValueError) as error:
        raise UpstreamError(UNEXPECTED) from error
