"""Downloads a blob from a storage service, verifies its length, and resumes after a broken connection."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping

from bleepstore.domain.errors import InternalError
from bleepstore.runtime.transfer_memory import BUDGET
from bleepstore.storage.remote.retry import Attempts, Calls, Kind, Trouble, UpstreamError
from bleepstore.storage.remote.upstream import Download

# Time limit for a whole chunk. The read timeout alone would not stop a service that sends a few bytes at a time.
CHUNK_TIMEOUT_S = 60.0

_TOO_SLOW = Trouble(Kind.AWAY, "TooSlow")
ENDS_EARLY = Trouble(Kind.WRONG, "EndsEarly")
UNEXPECTED_RANGE = Trouble(Kind.WRONG, "UnexpectedRange")
_CONTENT_RANGE = re.compile(r"bytes (\d+)-\d+/(\d+)", re.ASCII)


def size_of_object(status: int, headers: Mapping[str, str], start: int) -> int | None:
    """Return the size of the whole object, or None if a response's body does not begin at the offset `start`."""
    if status == 206:
        match = _CONTENT_RANGE.match(headers.get("content-range", ""))
        return int(match[2]) if match and int(match[1]) == start else None
    length = headers.get("content-length", "")
    return int(length) if status == 200 and not start and length.isascii() and length.isdigit() else None


class RemoteBody:
    """An iterator over exactly the bytes [start, end) of one blob, in chunks of at most CHUNK_MAX_BYTES.

    The constructor starts the download. If the download breaks or ends early, it is resumed at the same position. Only
    a limited number of attempts is allowed, but the count starts again with each chunk. Different threads may use the
    iterator, but only one at a time.
    """

    def __init__(
        self, calls: Calls, open_range: Callable[[int, int | None], Download], start: int, end: int | None
    ) -> None:
        """Start downloading the byte range [start, end) of a blob.

        If `end` is None, the download continues to the end of the blob. Otherwise `end` must be greater than `start`.

        Raises: BlobMissing, InternalError (the blob is shorter than the range), and the errors of `Calls.run()`.
        """
        self._calls = calls
        self._open_range = open_range
        self._attempts = Attempts(calls, "get")
        self._position = start
        self._stream: Download | None = calls.run("get", open_range, start, end)
        self._end = size_bytes = self._stream.size_bytes
        if end is not None and end <= size_bytes:
            self._end = end
        elif end is not None:
            self.close()
            raise InternalError(f"A blob has {size_bytes} bytes, asked for [{start}, {end}).")

    @property
    def left_bytes(self) -> int:
        return self._end - self._position

    def __iter__(self) -> RemoteBody:
        return self

    def __next__(self) -> bytes:
        """Return the next chunk.

        Raises: InternalError if the response repeatedly ends early; ServiceUnavailable if the service is too slow.
        """
        wanted = min(BUDGET.chunk_bytes(), self.left_bytes)
        if not wanted:
            self.close()
            raise StopIteration
        self._attempts.renew()
        until_s = self._calls.monotonic() + CHUNK_TIMEOUT_S
        chunks: list[bytes] = []
        while wanted:
            if self._calls.monotonic() > until_s:
                self.close()
                self._calls.refuse("get", _TOO_SLOW, 1)
            chunk = self._read(wanted)
            chunks.append(chunk)
            wanted -= len(chunk)
            self._position += len(chunk)
        if not self.left_bytes:
            self._finish()
        return chunks[0] if len(chunks) == 1 else b"".join(chunks)

    def close(self) -> None:
        self._drop()
        self._end = self._position

    def _read(self, count: int) -> bytes:
        while True:
            try:
                if self._stream is None:
                    self._stream = self._calls.once("get", self._open_range, self._position, self._end)
                chunk = self._stream.read(count)
                if not chunk:
                    raise UpstreamError(ENDS_EARLY)
                return chunk
            except Exception as error:
                self._drop()
                self._attempts.after(error)

    def _drop(self) -> None:
        stream, self._stream = self._stream, None
        if stream is not None:
            stream.close()

    def _finish(self) -> None:
        """Read to the end of the response, so that its connection can be reused. Ignores service failures."""
        stream = self._stream
        if stream is not None:
            try:
                stream.read(1)
            except Exception as error:
                if self._calls.trouble(error) is None:
                    raise
        self._drop()
