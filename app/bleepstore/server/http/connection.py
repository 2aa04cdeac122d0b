"""Serves one client connection: reads a request's headers, runs the application, sends the response, and repeats.

An idle connection has no greenlet. When bytes arrive, the event loop calls `_on_readable`. That method must not wait
for I/O, so it receives the bytes and immediately starts the request in a pooled greenlet, which may wait. Most requests
never wait, and complete before `_on_readable` returns. A GET or HEAD is first tried without a greenlet, together with the
others of its loop iteration (lockstep.py). A connection's requests are served in order, one per loop iteration.

This module knows nothing about S3 operations, but it rejects bad requests with S3 errors (error_responses.py).
"""

from __future__ import annotations

import logging
import socket
from collections.abc import Callable
from functools import partial
from time import monotonic
from typing import Any

from bleepstore.domain.errors import InternalError, RequestTimeout, S3Error
from bleepstore.s3.outcome import PLAIN, CachedResponse, Protocols
from bleepstore.s3.response import BlobResponse, SentBody
from bleepstore.s3.response_cache import Found
from bleepstore.s3.routing.routed import Incoming, Routed
from bleepstore.server.http.body import NO_BODY, BodyReader, NoBody
from bleepstore.server.http.environ import make_environ
from bleepstore.server.http.error_responses import render_error
from bleepstore.server.http.head_cache import CachedHead
from bleepstore.server.http.head_template import TemplateMatcher
from bleepstore.server.http.lockstep import Job
from bleepstore.server.http.min_rate import TooSlow
from bleepstore.server.http.parser import HeadReader, RequestHead, check_arriving, method_and_path
from bleepstore.server.http.receiver import Disconnected, TimedOut
from bleepstore.server.http.response import Response, render_cached
from bleepstore.server.http.transport import Transport
from bleepstore.server.http.worker_state import Service

READING_METHODS = frozenset({"GET", "HEAD"})
_READS = frozenset({b"GET ", b"HEAD"})
HELD_MAX_BYTES = 1 << 14  # a longer body in memory is sent at once, while it is still in the CPU's cache
READABLE, WRITABLE = 1, 2  # the events of gevent's watchers

_log = logging.getLogger("bleepstore.server")


class Connection:
    """Serves the requests of one client connection.

    The constructor takes the WSGI environ entries that all requests on the listener share (`base_environ`), and the
    peer address that accept() returned (`address`).

    The attribute `idle_since` is the monotonic time at which the connection became idle, or None during a request.
    """

    __slots__ = (
        "_base_environ",
        "_early",
        "_heads",
        "_peer",
        "_protocols",
        "_service",
        "_sock",
        "_templates",
        "_transport",
        "_watcher",
        "idle_since",
        "requests_served",
    )

    def __init__(
        self,
        sock: socket.socket,
        address: Any,
        base_environ: dict[str, Any],
        service: Service,
        protocols: tuple[Protocols, Protocols] = PLAIN,
    ) -> None:
        sock.setblocking(False)
        self._sock = sock
        self._peer = (str(address[0]), str(address[1])) if isinstance(address, tuple) else ("", "")
        self._protocols = protocols  # indexed by the HTTP minor version
        self._base_environ = base_environ
        self._service = service
        self._transport = Transport(sock, service.next_tick)
        self._heads = HeadReader(service.limits)
        self._templates = TemplateMatcher()
        self._early: tuple[bytes, CachedHead] | None = None  # a request head parsed before its greenlet started
        self._watcher: Any = None
        self.idle_since: float | None = monotonic()
        self.requests_served = 0

    def start(self) -> None:
        """Register the connection and watch for its first request. Call this from an event loop callback."""
        self._service.enter(self)
        self._watch(READABLE, self._on_readable)

    def give_up(self) -> None:
        """Close the connection if it is idle and no bytes of a new request have arrived."""
        is_idle = self.idle_since is not None and self._watcher is not None
        if is_idle and not self._transport.buffered and not self._has_input():
            self._end()

    def _has_input(self) -> bool:
        """Input does not count while a TLS handshake waits to send, because nothing is about to read it."""
        return bool(self._watcher.events & READABLE) and self._transport.has_arrived()

    def _watch(self, event: int, callback: Callable[[], None]) -> None:
        if self._watcher is None:
            self._watcher = self._service.loop.io(self._sock.fileno(), event)
        elif not self._watcher.events & event:
            self._watcher.stop()
            self._watcher.events = event
        self._watcher.start(callback)

    # -- in event loop callbacks ---------------------------------------------------------------------------------

    def _on_readable(self) -> None:
        if self.idle_since is None:
            self._watcher.stop()  # The request in progress reads its own input, and restarts the watcher when it ends.
            return
        try:
            received = self._transport.receive_request()
        except Disconnected:
            received = b""
        if received is None:
            return
        if not received:
            self._end()
            return
        if received[:4] in _READS and received[-4:] == b"\r\n\r\n" and not self._transport.buffered:
            self.idle_since = None
            self._service.lockstep.add(self._read_in_steps(received))
        else:
            self._transport.put(received)
            self._begin()

    def _read_in_steps(self, received: bytes) -> Job:
        """Serve a request from the response cache, if possible without a greenlet.

        This works only if `received` is exactly one request that `FastPath.repeat` serves. Any other goes on to
        `_serve_one`, with its parsed head if there is one.
        """
        service, block = self._service, received[:-4]
        try:
            read = service.head_cache.find(block) or self._read_single(block)
            yield
            found = None if read is None else self._look_up(*read)
            yield
            cached = None if read is None else self._cached_response(read.head, found)
            if read is None or cached is None:
                yield
                self._early = None if read is None else (block, read)
                self._transport.put(received)
                self._begin()
                return
            self.requests_served += 1
            service.requests_served += 1
            head = read.head
            if isinstance(cached, BlobResponse):
                if cached.body.whole is None:
                    yield
                self._finish_in_greenlet(partial(self._send_blob, head, cached))
                return
            if is_short := len(cached.body) <= HELD_MAX_BYTES:
                yield
            data = render_cached(cached, keeps_alive=head.keeps_alive)
            sent = self._send_at_once(cached, data)
            if sent < len(data) or (not head.keeps_alive and self._transport.has_arrived()):
                self._finish_in_greenlet(partial(self._send_rest, head, cached, data, sent))
                return
            if is_short and head.keeps_alive:
                yield
            cached.finish(len(cached.body))
            if head.keeps_alive:
                self._await_next()
            else:
                self._end()
        except Disconnected as error:
            self._log_lost(error)
            self._end()
        except Exception:
            self._end()
            raise

    def _finish_in_greenlet(self, send: Callable[[], bool]) -> None:
        def finish() -> bool:
            if not (keeps := send()):
                self._linger_if_unread()
            return keeps

        self._service.greenlets.run(partial(self._serve, finish))

    def _read_single(self, block: bytes) -> CachedHead | None:
        """Parse a GET or HEAD without a body. Return None for any other request, and for an invalid request head."""
        if b"\r\n\r\n" in block:
            return None
        service = self._service
        templates = self._templates if self.requests_served else service.first_requests
        read = templates.read(block)
        if read is not None and read.routed is not None:
            self._offer_to_cache(block, read.head, read.routed)
            return read
        try:
            head = self._heads.read(block)
        except S3Error:
            return None
        if head.content_length is not None or head.is_chunked:
            return None
        routed = self._route(block, head, NO_BODY)
        if routed is not None and service.fast_path is not None:
            templates.learn(block, head, routed, service.fast_path.alike)
        return CachedHead(head, routed)

    def _begin(self) -> None:
        """Start serving the next request in a pooled greenlet.

        The request's first bytes must already be in the buffer.
        """
        self.idle_since = None
        self._service.greenlets.run(partial(self._serve, self._serve_one))

    def _await_next(self) -> None:
        """Mark the connection idle. If a pipelined request is already buffered, serve it in the next loop iteration."""
        self.idle_since = monotonic()
        self._transport.set_low_water(1)
        if self._transport.buffered:
            # Stop receiving until that request is served. Otherwise a client could fill the buffer without limit.
            self._watcher.stop()
            self._service.next_tick.call_next(self._begin_next)
        elif not self._watcher.active:
            self._watcher.start(self._on_readable)

    def _begin_next(self) -> None:
        if self.idle_since is not None and self._watcher is not None:
            self._begin()

    def _end(self) -> None:
        watcher, self._watcher = self._watcher, None
        if watcher is not None:
            watcher.stop()
            watcher.close()
        self._transport.close()
        self._service.leave(self)

    # -- in a pooled greenlet ------------------------------------------------------------------------------------

    def _serve(self, serve: Callable[[], bool | None]) -> None:
        """Call `serve`. If it returns True, wait for the next request. Otherwise close the connection."""
        keeps: bool | None = False
        try:
            keeps = serve()
            if keeps and self._service.is_retired:  # the response began before the reload
                keeps = False
                self._linger_if_unread()
        except (Disconnected, TooSlow) as error:
            if isinstance(error, TooSlow):
                self._service.note_rejected("too_slow")
            self._log_lost(error)
        finally:
            if keeps:
                self._await_next()
            else:
                self._end()

    def _log_lost(self, error: Exception) -> None:
        _log.debug("connection.lost", extra={"remote_address": self._peer[0], "reason": type(error).__name__})

    # -- one request ---------------------------------------------------------------------------------------------

    def _serve_one(self) -> bool:
        """Serve one request. Return whether the connection can be reused."""
        try:
            block = self._receive_head()
            if block is None:
                return False
            early, self._early = self._early, None
            cache_missed = early is not None and early[0] == block  # the response cache has already missed
            read = early[1] if early is not None and cache_missed else self._service.head_cache.find(block)
            head = self._heads.read(block) if read is None else read.head
        except S3Error as error:
            self._reject_head(error)
            return False
        self._transport.take(len(block) + 4)
        has_body = head.content_length is not None or head.is_chunked
        wire = BodyReader(self._transport, head, self._service.limits) if has_body else NO_BODY
        keeps = self._respond(block, head, wire, read, cache_missed=cache_missed)
        self.requests_served += 1
        self._service.requests_served += 1
        if keeps:
            wire.drop_rest()
        elif wire.is_consumed:
            self._linger_if_unread()
        else:
            self._linger()
        return keeps

    def _respond(
        self, block: bytes, head: RequestHead, wire: BodyReader | NoBody, read: CachedHead | None, *, cache_missed: bool
    ) -> bool:
        """Run the application and send its response. Return whether the connection can be reused.

        `block` is the raw request line and headers, and `head` is their parsed form. The argument `read` is a
        `CachedHead` that supplies the request's route, or None if the request still has to be routed. `cache_missed` is
        True if the caller has already checked the response cache and found nothing.
        """
        response = Response(self._transport, head, wire, self._service.limits)
        body: Any = None
        try:
            routed = self._route(block, head, wire) if read is None else read.routed
            if routed is not None and wire is NO_BODY and not cache_missed:
                cached = self._cached_response(head, self._look_up(head, routed))
                if isinstance(cached, BlobResponse):
                    return self._send_blob(head, cached)
                if cached is not None:
                    return self._send_cached(head, cached)
            body = self._run(head, wire, routed, response)
            return response.send(body, may_keep=not self._service.is_stopping)
        except (Disconnected, TooSlow):
            raise
        except Exception as error:
            # The S3 pipeline counts the request when a `SentBody` is closed.
            return self._send_failure(error, head, response, is_counted=isinstance(body, SentBody))
        finally:
            close = getattr(body, "close", None)
            if close is not None:
                close()

    def _route(self, block: bytes, head: RequestHead, wire: BodyReader | NoBody) -> Routed | None:
        """Find the S3 operation that a request addresses, so that it can bypass WSGI if eligible (the fast path).

        Return None if the fast path is disabled or cannot route the request. The WSGI application then routes it.
        """
        fast_path = self._service.fast_path
        routed = None if fast_path is None else fast_path.route(head.method, head.target, head.fields)
        if routed is not None and head.method in READING_METHODS and wire is NO_BODY:
            self._offer_to_cache(block, head, routed)
        return routed

    def _offer_to_cache(self, block: bytes, head: RequestHead, routed: Routed) -> None:
        """Pass a parsed request line and headers to `HeadCache`, so that identical requests need not be parsed again.

        Only requests that can bypass WSGI (the fast path) are passed on. The cache decides whether to keep them.
        """
        service = self._service
        if service.fast_path is not None and service.fast_path.takes(routed):
            service.head_cache.note(block, head, routed, service.fast_path.prove)

    def _run(self, head: RequestHead, wire: BodyReader | NoBody, routed: Routed | None, response: Response) -> Any:
        """Run the application and return the response body. Frequent S3 operations bypass WSGI (the fast path)."""
        service, protocols = self._service, self._protocols[head.minor_version]
        if routed is not None and service.fast_path is not None and service.fast_path.takes(routed):
            peer, is_secure = self._peer[0], service.tls is not None
            incoming = Incoming(head.method, head.target, head.fields, wire, peer, is_secure, protocols)
            return service.fast_path.respond(incoming, response.start_response, routed)
        # NO_BODY is not tied to a connection. Use a real reader, so that long work can detect a client disconnect.
        if wire is NO_BODY:
            wire = BodyReader(self._transport, head, service.limits)
        environ = make_environ(self._base_environ, head, wire, self._peer)
        environ["bleepstore.routed"], environ["bleepstore.protocols"] = routed, protocols
        return service.application(environ, response.start_response)

    def _look_up(self, head: RequestHead, routed: Routed | None) -> Found | None:
        """Find the object of a request that may get a cached response. HTTP/1.0 with keep-alive cannot."""
        fast_path = self._service.fast_path
        if fast_path is None or routed is None or (head.minor_version == 0 and head.keeps_alive):
            return None
        return fast_path.look_up(routed)

    def _cached_response(self, head: RequestHead, found: Found | None) -> CachedResponse | BlobResponse | None:
        """Return the cached response to this request, or None if there is none."""
        service = self._service
        if found is None or service.fast_path is None or service.is_stopping:
            return None
        return service.fast_path.repeat(found, head.fields, self._peer[0], service.tls is not None, self._protocols[1])

    def _send_cached(self, head: RequestHead, cached: CachedResponse) -> bool:
        """Send a cached response. Return whether the connection can be reused. Raises: TooSlow, Disconnected."""
        data = render_cached(cached, keeps_alive=head.keeps_alive)
        return self._send_rest(head, cached, data, self._send_at_once(cached, data))

    def _send_blob(self, head: RequestHead, blob: BlobResponse) -> bool:
        """Send cached headers and a blob. Return whether the connection can be reused. Raises: TooSlow, Disconnected."""
        response = Response(self._transport, head, NO_BODY, self._service.limits)
        try:
            return response.send(response.start_prepared(blob), may_keep=True)
        except (Disconnected, TooSlow):
            raise
        except Exception as error:
            return self._send_failure(error, head, response, is_counted=True)
        finally:
            blob.body.close()

    def _send_at_once(self, cached: CachedResponse, data: bytes) -> int:
        """Send as much of a cached response as the kernel accepts without waiting. Return the number of bytes sent.

        Raises: Disconnected, after recording the request as finished.
        """
        try:
            return self._transport.send_now(data)
        except Disconnected:
            cached.finish(0, has_waited=True)
            raise

    def _send_rest(self, head: RequestHead, cached: CachedResponse, data: bytes, sent: int) -> bool:
        """Send the remainder of a cached response, of which `sent` bytes have already been sent.

        Return whether the connection can be reused.
        """
        has_waited = sent < len(data)
        try:
            if has_waited:
                self._transport.send(memoryview(data)[sent:], self._service.limits.send_pace())
                sent = len(data)
        finally:
            cached.finish(max(0, sent - (len(data) - len(cached.body))), has_waited=has_waited)
        return head.keeps_alive and not self._service.is_stopping

    def _send_failure(self, error: Exception, head: RequestHead, response: Response, *, is_counted: bool) -> bool:
        """Send an error response for an application exception, unless part of another response was already sent.

        Always return False, which tells the caller that the connection cannot be reused.

        `is_counted` says whether the S3 pipeline is responsible for counting the request in the metrics. If so, this
        method does not count the request a second time.
        """
        if not isinstance(error, S3Error):
            _log.error("request.failed", extra={"method": head.method}, exc_info=error)
            error = InternalError()
        if not is_counted:
            self._service.note_rejected("failed")
        if not response.is_begun:
            self._reject(error, head.method, head.target.partition("?")[0])
        return False

    # -- the request head ----------------------------------------------------------------------------------------

    def _receive_head(self) -> bytes | None:
        """Receive the next request head (request line and headers), and return it without its final empty line.

        Return None if the client sends no more requests. The returned bytes stay in the receive buffer, and the caller
        must remove them. Raises: S3Error.
        """
        limits = self._service.limits
        deadline = 0.0
        may_skip = True  # skip one empty line, which old clients send after a body (RFC 9112 section 2.2)
        while True:
            received = self._transport.peek()
            if may_skip and received.startswith(b"\r\n"):
                self._transport.take(2)
                may_skip = False
                continue
            end = received.find(b"\r\n\r\n")
            if end >= 0:
                return received[:end]
            if received:
                check_arriving(received, limits)
            deadline = deadline or monotonic() + limits.head_timeout_ms / 1_000
            if not self._fill_before(deadline):
                return None

    def _fill_before(self, deadline: float) -> bool:
        """Receive more bytes of the request line and headers, and return True if any arrived.

        Return False if the client has disconnected, or if the deadline passes before the request has begun.

        Raises: RequestTimeout if the deadline passes while the request line and headers are only partly received.
        """
        wait_s = deadline - monotonic()
        try:
            if wait_s > 0:
                return self._transport.fill(wait_s) > 0
        except TimedOut:
            pass
        if self._transport.buffered:
            raise RequestTimeout
        return False

    # -- rejections ----------------------------------------------------------------------------------------------

    def _reject_head(self, error: S3Error) -> None:
        self._service.note_rejected("head_timeout" if isinstance(error, RequestTimeout) else "bad_request")
        method, path = method_and_path(self._transport.peek())
        self._reject(error, method, path)
        self._linger()

    def _reject(self, error: S3Error, method: str, resource: str) -> None:
        _log.info("request.refused", extra={"code": error.code, "remote_address": self._peer[0]})
        data = render_error(error, resource=resource, with_body=method != "HEAD")
        self._transport.send(data, self._service.limits.send_pace())

    def _linger_if_unread(self) -> None:
        """Closing a socket with unread input would reset the connection, and the client might lose the response."""
        if self._transport.buffered or self._transport.has_arrived():
            self._linger()

    def _linger(self) -> None:
        limits = self._service.limits
        self._transport.linger(limits.linger_timeout_ms / 1_000, limits.linger_max_bytes)
