"""Uploads an object to Google Cloud Storage, in one request or as a resumable upload.

Google assigns each resumable upload a session URL. These are the requests to that URL, with their responses:

    PUT   Content-Range: bytes 0-8388607/*                  308, Range: bytes=0-8388607
    PUT   Content-Range: bytes 8388608-16777215/*           308, Range: bytes=0-16777215
    PUT   Content-Range: bytes 16777216-16777220/16777221   200, the object's size and CRC32C
    PUT   Content-Range: bytes */*                          a status query: any of the responses above

After a failure, it is unknown how much of a chunk has arrived, so the upload queries the service and resumes from the
reported position. Anyone who has the session URL can write to the upload, so that URL is never logged.

Source: "Resumable uploads", Google Cloud documentation.
"""

from __future__ import annotations

import json
import re
import secrets
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

import requests

from bleepstore.domain.digests import Digests, checksum_of
from bleepstore.storage.gcp.sdk import GoogleAPICallError, PreconditionFailed, from_http_response
from bleepstore.storage.gcp.session import GcpSession
from bleepstore.storage.remote.http_pool import BodyChunks
from bleepstore.storage.remote.retry import Kind, Trouble, UpstreamError
from bleepstore.storage.remote.upstream import Upload

_RESUME = 308
_ABORTED = 499
_GONE = frozenset({404, 410})
_RANGE = re.compile(r"bytes=0-(\d+)", re.ASCII)
UNEXPECTED = Trouble(Kind.WRONG, "UnexpectedAnswer")
_DIFFERS = Trouble(Kind.WRONG, "StoredBytesDiffer")
_GOES_BACK = Trouble(Kind.WRONG, "UploadGoesBack")
_UNFINISHED = Trouble(Kind.WRONG, "UploadUnfinished")
_LOST = Trouble(Kind.AWAY, "UploadLost")

Check = Callable[[requests.Response], object]  # sees a response first, and may raise


class Stored(NamedTuple):
    """An object's size and checksum, as the service reports them. `crc32c` is big-endian, in base64."""

    size_bytes: int
    crc32c: str


def require_success(response: requests.Response) -> None:
    """Raise GoogleAPICallError unless the status is 2xx."""
    if not 200 <= response.status_code < 300:
        raise from_http_response(response)


def stored(response: requests.Response) -> Stored:
    """Return the size and checksum from a response with an object's JSON resource. Raises: UpstreamError."""
    resource = response.json()
    try:
        return Stored(int(resource["size"]), str(resource["crc32c"]))
    except (KeyError, ValueError) as error:
        raise UpstreamError(UNEXPECTED) from error


def require_same(found: Stored | None, wanted: Stored) -> None:
    """Raise UpstreamError unless the stored object has the expected size and checksum."""
    if found != wanted:
        raise UpstreamError(_DIFFERS)


def upload_whole(
    session: GcpSession, url: str, resource: Mapping[str, Any], content: memoryview, check: Check
) -> requests.Response:
    """Upload an object in one request, and verify it. `resource` has its name, its type and any other metadata."""
    wanted = Stored(len(content), checksum_of("CRC32C", content))
    boundary = secrets.token_hex(16)
    described = json.dumps({**resource, "crc32c": wanted.crc32c})
    head = (
        f"--{boundary}\r\nContent-Type: application/json\r\n\r\n{described}\r\n"
        f"--{boundary}\r\nContent-Type: {resource['contentType']}\r\n\r\n"
    )
    body = BodyChunks((head.encode(), content, f"\r\n--{boundary}--".encode()))
    response = session.send("POST", url, {"Content-Type": f"multipart/related; boundary={boundary}"}, body)
    check(response)
    require_same(stored(response), wanted)
    return response


def begin_upload(session: GcpSession, url: str, resource: Mapping[str, Any], check: Check) -> str:
    """Begin a resumable upload, and return its session URL."""
    headers = {"Content-Type": "application/json", "X-Upload-Content-Type": resource["contentType"]}
    response = session.send("POST", url, headers, json.dumps(resource).encode())
    check(response)
    session_url = response.headers.get("Location")
    if session_url is None:
        raise UpstreamError(UNEXPECTED)
    return session.reachable(session_url)


class ResumableUpload(Upload):
    """Sends a blob's parts in order through one upload session. Only one thread at a time may use it."""

    def __init__(
        self,
        session: GcpSession,
        session_url: str,
        find_object: Callable[[], Stored | None],
        check: Check = lambda _: None,
    ) -> None:
        self._check = check
        self._session = session
        self._find_object = find_object
        self._session_url = session_url
        self._digests = Digests(("CRC32C",))
        self._number = 0  # number of the current or most recent part
        self._start = 0  # offset of that part in the blob
        self._end = 0
        self._is_finished = False

    def put_part(self, number: int, content: memoryview, is_last: bool) -> None:
        if number == self._number:
            position = self._query_position(is_last)  # this is a retry, so query how much has arrived
        else:
            self._number, self._start, self._end = number, self._end, self._end + len(content)
            self._digests.update_others(content)
            position = self._start
        while not self._is_finished and position < self._end:
            next_position = self._send(content[position - self._start :], position, is_last)
            if not self._is_finished and next_position <= position:
                raise UpstreamError(_GOES_BACK)
            position = next_position
        if self._is_finished != is_last:
            raise UpstreamError(_UNFINISHED)

    def complete(self, size_bytes: int) -> None:
        """Do nothing, because the service created the object when it received the last part."""
        assert self._is_finished, "the last part was sent"
        assert size_bytes == self._end, "the size matches the bytes sent"

    def abort(self) -> None:
        response = self._session.send("DELETE", self._session_url)
        if response.status_code != _ABORTED and response.status_code not in _GONE:
            require_success(response)

    # -- one request ---------------------------------------------------------------------------------------------

    def _send(self, content: memoryview, position: int, is_last: bool) -> int:
        """Send `content`, the remainder of the current part, starting at the offset `position` in the blob.

        Return the offset of the next byte that the service expects.
        """
        headers = {"Content-Range": f"bytes {position}-{self._end - 1}/{self._end if is_last else '*'}"}
        if is_last:
            headers["X-Goog-Hash"] = f"crc32c={self._crc32c}"
        return self._position(self._session.send("PUT", self._session_url, headers, content), is_last)

    def _query_position(self, is_last: bool) -> int:
        headers = {"Content-Range": f"bytes */{self._end if is_last else '*'}"}
        position = self._position(self._session.send("PUT", self._session_url, headers), is_last)
        if position < self._start:
            raise UpstreamError(_GOES_BACK)
        return position

    def _position(self, response: requests.Response, is_last: bool) -> int:
        """Read an upload response, and return the offset of the next byte that the service expects.

        Raises: GoogleAPICallError, UpstreamError.
        """
        self._check(response)
        if response.status_code == _RESUME:
            received = _RANGE.fullmatch(response.headers.get("Range", ""))
            return int(received[1]) + 1 if received else 0
        try:
            require_success(response)
            found = stored(response) if is_last else None
        except PreconditionFailed:
            # An earlier attempt may have stored the object, but lost its response.
            found = self._find_object()
        except GoogleAPICallError as error:
            if error.code not in _GONE:
                raise
            found = self._find_object() if is_last else None
            if found is None:
                raise UpstreamError(_LOST) from error
        require_same(found, Stored(self._end, self._crc32c))
        self._is_finished = True
        return self._end

    @property
    def _crc32c(self) -> str:
        return self._digests.checksum("CRC32C")
