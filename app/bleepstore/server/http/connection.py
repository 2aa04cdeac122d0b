"""Serves one client connection: reads a request's headers, runs the application, sends the response, and repeats.

An idle connection has no greenlet. When bytes arrive, the event loop calls `_on_readable`. That method must not wait
for I/O, so it receives the bytes and immediately starts the request in a pooled greenlet, which may wait. Most requests
never wait, and complete before `_on_readable` returns. A GET or HEAD shares its greenlet with the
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

from bleepstore.config.values.addresses import unmapped
from bleepstore.domain.errors import InternalError, RequestTimeout, S3Error
from bleepstore.domain.types import Lookup
from bleepstore.s3.fast_path import HOT_OPERATIONS
from bleepstore.s3.outcome import PLAIN, Protocols, RequestTracker
from bleepstore.s3.request import S3Response
from bleepstore.s3.response import SentBody
from bleepstore.s3.routing.routed import Incoming, Routed
from bleepstore.s3.wsgi_adapter import Closable
from bleepstore.server.http.body import NO_BODY, BodyReader, NoBody
from bleepstore.server.http.environ import make_environ
from bleepstore.server.http.error_responses import render_error
from bleepstore.server.http.head_cache import CachedHead
from bleepstore.server.http.head_template import TemplateMatcher
from bleepstore.server.http.lockstep import Job
from bleepstore.server.http.min_rate import TooSlow
from bleepstore.server.http.parser import HeadReader, RequestHead, check_arriving, method_and_path
from bleepstore.server.http.receiver import Disconnected, TimedOut
from bleepstore.server.http.response import Response, blame, render_head
from bleepstore.server.http.transport import Transport
from bleepstore.server.http.worker_state import Service
from bleepstore.util.frozen import new_tuple

READING_METHODS = frozenset({"GET", "HEAD"})
_READS = frozenset({b"GET ", b"HEAD"})
SHORT_MAX_BYTES = 1 << 14  # a body up to this size may wait for its step, and is joined with the headers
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
        self._peer = (unmapped(address[0]), str(address[1])) if isinstance(address, tuple) else ("", "")
        self._protocols = protocols  # indexed by the HTTP minor version
        self._base_environ = base_environ
        self._service = service
        self._transport = Transport(sock, service.next_tick)
        self._heads = HeadReader(service.limits)
        self._templates = TemplateMatcher(service.templates)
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

    def _read_in_steps(self, received: bytes) -> Job:
        """Serve what begins like a GET or HEAD. Unless it is exactly one such request, `_serve_one` does."""
        service, block = self._service, received[:-4]
        try:
            read, fast_path = service.head_cache.find(block) or self._read_single(block), service.fast_path
            yield
            if read is None or fast_path is None:
                self._transport.put(received)
                serve: Callable[[], bool] = self._serve_one
            elif not (
                fast_path.takes(read.routed)
                if read.routed
                else fast_path.takes_unrouted(read.head.target, read.head.fields)
            ):
                serve = partial(self._read_by_wsgi, read.head, read.routed)
            else:
                head, routed = read.head, read.routed
                looked_up = fast_path.look_up(routed) if routed else None
                yield
                response, tracker = fast_path.handle(self._incoming(head, NO_BODY, looked_up), routed)
                if (response.content_length or 0) <= SHORT_MAX_BYTES:
                    yield
                serve = partial(self._finish_read, head, response, tracker)
        except Exception:
            self._end()
            raise
        self._serve(serve)

    def _read_single(self, block: bytes) -> CachedHead | None:
        """Parse a GET or HEAD without a body. Return None for any other request, and for an invalid request head."""
        service, templates = self._service, self._templates
        read = templates.read(block)
        if read is not None and read.routed is not None:
            self._offer_to_cache(block, read.head, read.routed)
            return read
        if b"\r\n\r\n" in block:
            return None
        try:
            head = self._heads.read(block)
        except S3Error:
            return None
        # Some clients send Content-Length: 0 with every request.
        if head.content_length or head.is_chunked or (head.content_length == 0 and head.expects_continue):
            return None
        routed = self._route(block, head, NO_BODY)
        if routed is not None and service.fast_path is not None:
            templates.learn(block, head, routed, service.fast_path.template_router)
        return CachedHead(head, routed)

    def _finish_read(self, head: RequestHead, response: S3Response, tracker: RequestTracker) -> bool:
        keeps = self._send(head, NO_BODY, response, tracker)
        self.requests_served += 1
        self._service.requests_served += 1
        if not keeps:
            self._linger_if_unread()
        return keeps

    def _read_by_wsgi(self, head: RequestHead, routed: Routed | None) -> bool:
        return self._finish(NO_BODY, keeps=self._respond_by_wsgi(head, NO_BODY, routed))

    def _log_lost(self, error: Exception) -> None:
        _log.debug("connection.lost", extra={"remote_address": self._peer[0], "reason": type(error).__name__})

    # -- one request ---------------------------------------------------------------------------------------------

    def _serve_one(self) -> bool:
        """Serve one request. Return whether the connection can be reused."""
        try:
            block = self._receive_head()
            if block is None:
                return False
            read = self._service.head_cache.find(block)
            head = self._heads.read(block) if read is None else read.head
        except S3Error as error:
            self._reject_head(error)
            return False
        self._transport.take(len(block) + 4)
        has_body = head.content_length is not None or head.is_chunked
        wire = BodyReader(self._transport, head, self._service.limits) if has_body else NO_BODY
        return self._finish(wire, keeps=self._respond(block, head, wire, read))

    def _finish(self, wire: BodyReader | NoBody, *, keeps: bool) -> bool:
        self.requests_served += 1
        self._service.requests_served += 1
        if keeps:
            wire.drop_rest()
        elif wire.is_consumed:
            self._linger_if_unread()
        else:
            self._linger()
        return keeps

    def _respond(self, block: bytes, head: RequestHead, wire: BodyReader | NoBody, read: CachedHead | None) -> bool:
        """Run the application and send its response. Return whether the connection can be reused.

        `block` is the raw request line and headers, and `head` is their parsed form. The argument `read` is a
        `CachedHead` that supplies the request's route, or None if the request still has to be routed.
        """
        fast_path = self._service.fast_path
        routed = self._route(block, head, wire) if read is None else read.routed
        if fast_path is not None and (
            fast_path.takes(routed) if routed else fast_path.takes_unrouted(head.target, head.fields)
        ):
            handled, tracker = fast_path.handle(self._incoming(head, wire, None), routed)
            return self._send(head, wire, handled, tracker)
        return self._respond_by_wsgi(head, wire, routed)

    def _respond_by_wsgi(self, head: RequestHead, wire: BodyReader | NoBody, routed: Routed | None) -> bool:
        service = self._service
        response = Response(self._transport, head, wire, service.limits)
        body: Any = None
        closables: list[Closable] = []
        try:
            # NO_BODY is not tied to a connection. Use a real reader, so that long work can detect a client disconnect.
            reader = BodyReader(self._transport, head, service.limits) if wire is NO_BODY else wire
            environ = make_environ(self._base_environ, head, reader, self._peer)
            environ["bleepstore.routed"], environ["bleepstore.protocols"] = routed, self._protocols[head.minor_version]
            closables = environ["bleepstore.closables"]
            body = service.application(environ, response.start_response)
            keeps = response.send(body, may_keep=not service.is_stopping)
            if not isinstance(body, SentBody):
                for each in closables:
                    each.conclude()
            return keeps
        except Exception as error:
            for each in closables:
                each.conclude(*blame(error))
            if isinstance(error, Disconnected | TooSlow):
                raise
            # The S3 pipeline counts the request when its body is closed.
            is_counted = bool(closables) or isinstance(body, SentBody)
            return self._send_failure(error, head, is_begun=response.is_begun, is_counted=is_counted)
        finally:
            try:
                if hasattr(body, "close"):
                    body.close()
            finally:
                while closables:
                    closables.pop().close()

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

        The cache decides whether to keep them.
        """
        service = self._service
        if service.fast_path is not None and routed.rule.operation in HOT_OPERATIONS:
            service.head_cache.note(block, head, routed, service.fast_path.with_parsed_signature)

    def _incoming(self, head: RequestHead, wire: BodyReader | NoBody, looked_up: Lookup | None) -> Incoming:
        is_secure, protocols = self._service.tls is not None, self._protocols[head.minor_version]
        return new_tuple(
            Incoming,
            (head.method, head.target, head.fields, wire, self._peer[0], is_secure, protocols, looked_up, None),
        )

    def _send(
        self, head: RequestHead, wire: BodyReader | NoBody, response: S3Response, tracker: RequestTracker
    ) -> bool:
        """Send the pipeline's response. Return whether the connection can be reused. Raises: TooSlow, Disconnected."""
        service, body = self._service, response.body
        keeps = head.keeps_alive and not service.is_stopping
        if keeps and wire is not NO_BODY:
            keeps = wire.can_be_finished(service.limits.rest_max_bytes)
        rendered = render_head(head, response, keeps_alive=keeps)
        if (
            rendered is None
            or not isinstance(body, bytes)
            or (size_bytes := len(body)) > SHORT_MAX_BYTES
            or (size_bytes != response.content_length and head.method != "HEAD")
        ):
            return self._send_long(head, wire, response, tracker, rendered, keeps)
        data, sent_bytes, sent = rendered + body, 0, None
        try:
            tracker.begin(size_bytes)
            if (sent := self._transport.send_now(data)) < len(data):
                self._transport.send(memoryview(data)[sent:], service.limits.send_pace())
            sent_bytes = size_bytes
            return keeps
        except Exception as error:
            tracker.fail(*blame(error))
            if isinstance(error, Disconnected | TooSlow):
                raise
            return self._send_failure(error, head, is_begun=sent is not None, is_counted=True)
        finally:
            tracker.end(sent_bytes)

    def _send_long(
        self,
        head: RequestHead,
        wire: BodyReader | NoBody,
        response: S3Response,
        tracker: RequestTracker,
        rendered: bytes | None,
        keeps: bool,
    ) -> bool:
        sender, body = (
            Response(self._transport, head, wire, self._service.limits),
            SentBody(response, tracker, tracker.begin),
        )
        try:
            return sender.send_own(response, body, rendered, keeps_alive=keeps)
        except Disconnected, TooSlow:
            raise
        except Exception as error:
            return self._send_failure(error, head, is_begun=sender.is_begun, is_counted=True)
        finally:
            body.close()

    def _send_failure(self, error: Exception, head: RequestHead, *, is_begun: bool, is_counted: bool) -> bool:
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
        if not is_begun:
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
