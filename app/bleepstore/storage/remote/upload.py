"""Sends a blob to a storage service, either in one request or as a multipart upload with concurrent parts."""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable

from bleepstore.domain.errors import EntityTooLarge, S3Error
from bleepstore.storage.remote.part_memory import PART_BYTES
from bleepstore.storage.remote.retry import DEADLINE_S, JOIN_DEADLINE_S, Calls
from bleepstore.storage.remote.upstream import Upload, Upstream

ABORT_ATTEMPTS_MAX = 2  # if the abort fails, `clean_up` finds the upload later


class Sender:
    """Sends one blob to the service, in one request or in parts. Only one thread at a time may use it.

    `send_in_background` starts a separate thread for each part.
    """

    def __init__(self, calls: Calls, upstream: Upstream, name: str) -> None:
        self._calls = calls
        self._upstream = upstream
        self._name = name  # the object's name in the service
        self._upload: Upload | None = None  # the multipart upload in progress, if any
        self._parts = 0
        self._sent_bytes = 0  # includes parts that are still being sent
        self._in_flight: deque[_PartInFlight] = deque()
        self._is_discarded = False

    @property
    def has_begun(self) -> bool:
        return self._upload is not None

    def require_size(self, size_bytes: int) -> None:
        """Raise EntityTooLarge if a blob of this size needs more parts than the service allows."""
        limit_bytes = self._upstream.parts_max * PART_BYTES
        if size_bytes > limit_bytes:
            raise EntityTooLarge(ProposedSize=str(size_bytes), MaxSizeAllowed=str(limit_bytes))

    def put(self, content: memoryview) -> None:
        """Send the whole blob in one request. Raises: an S3 error if the request still fails after retries."""
        self._calls.run("put", self._upstream.put, self._name, content)

    def begin(self) -> None:
        """Start a multipart upload, unless one is in progress.

        Raises: an S3 error if that still fails after retries.
        """
        if self._upload is None:
            self._upload = self._calls.run("begin", self._upstream.begin, self._name)

    def wait_for_slot(self) -> None:
        """Wait until the limit on concurrent parts allows sending another. Raises: the error of a part that failed."""
        self._wait_for_parts(self._upstream.flights_max - 1)

    @property
    def has_free_slot(self) -> bool:
        """Return whether another part may be sent without waiting."""
        return len(self._in_flight) < self._upstream.flights_max or not self._in_flight[0].is_running

    def send(self, content: memoryview, *, is_last: bool = False) -> None:
        """Send the next part in the calling thread.

        Raises: EntityTooLarge, or another S3 error if the request still fails after retries.
        """
        self._next_part(content, is_last=is_last)()

    def send_in_background(self, content: memoryview, after: Callable[[], None]) -> None:
        """Send `content` as the next part in a background thread.

        The callback `after` is called when the thread no longer needs the buffer that holds `content`. Raises:
        EntityTooLarge.
        """
        self._in_flight.append(_PartInFlight(self._next_part(content), after))

    def complete(self) -> None:
        """Wait until all parts have been sent, then complete the multipart upload.

        Raises: the error of a part that failed, or an S3 error if the final request still fails after retries.
        """
        self._wait_for_parts(0)
        assert self._upload is not None, "parts have been sent"
        self._calls.run("complete", self._upload.complete, self._sent_bytes, deadline_s=JOIN_DEADLINE_S)
        self._upload = None

    def discard(self) -> None:
        """Abort the multipart upload, if there is one.

        First wait for the parts that are being sent, because the service would keep a part that arrived after the
        abort.
        """
        self._is_discarded = True
        while self._in_flight:
            self._in_flight.popleft().end()
        upload, self._upload = self._upload, None
        if upload is not None:
            try:
                self._calls.run("abort", upload.abort, attempts_max=ABORT_ATTEMPTS_MAX)
            except S3Error:
                pass  # the original error matters more; `clean_up` aborts the upload later

    def _next_part(self, content: memoryview, *, is_last: bool = False) -> Callable[[], None]:
        """Assign the next part number to `content`, and return a function that any thread may call to send the part."""
        self.require_size(self._sent_bytes + len(content))
        upload = self._upload
        assert upload is not None, "begin comes first"
        self._sent_bytes += len(content)
        self._parts += 1
        number = self._parts

        def attempt() -> None:
            if self._is_discarded:
                raise ValueError("this writer is closed")
            upload.put_part(number, content, is_last)

        # Some services assemble the object when they receive the last part, so that request takes longer.
        deadline_s = JOIN_DEADLINE_S if is_last else DEADLINE_S
        return lambda: self._calls.run("put_part", attempt, deadline_s=deadline_s)

    def _wait_for_parts(self, flights_max: int) -> None:
        """Wait until at most `flights_max` parts are being sent. Raises: the error of a part that failed."""
        while len(self._in_flight) > flights_max:
            error = self._in_flight.popleft().end()
            if error is not None:
                raise error


class _PartInFlight:
    """Sends one part in a background thread.

    The callback `after` is called when the thread finishes, even if sending failed.
    """

    def __init__(self, send: Callable[[], None], after: Callable[[], None]) -> None:
        self._error: Exception | None = None
        # Pass `send` only to the thread, and do not store it, because it refers to the part's buffer. This object
        # outlives the thread, and by then the buffer belongs to another writer.
        self._thread = threading.Thread(target=self._run, args=(send, after), name="part", daemon=True)
        try:
            self._thread.start()
        except BaseException:
            after()
            raise

    @property
    def is_running(self) -> bool:
        return self._thread.is_alive()

    def end(self) -> Exception | None:
        """Wait for the thread to finish. Return its error, or None if the part was sent."""
        self._thread.join()
        return self._error

    def _run(self, send: Callable[[], None], after: Callable[[], None]) -> None:
        try:
            send()
        except Exception as error:
            self._error = error.with_traceback(None)  # the traceback's frames would keep the buffer alive
        finally:
            after()
