"""A client for rqlite's HTTP API, with transactional writes and reads that see every acknowledged write.

The client sends writes directly to the leader, because a follower that forwards a write may send it twice. A response
with status 200 can still contain errors, for the whole request or for individual statements. Source: "Data API" and
"Read consistency", rqlite documentation.

A frozen leader accepts connections but never responds. While a request waits, the client therefore asks the other nodes
who leads. As soon as they name another node, it sends the request there.
"""

from __future__ import annotations

import json
import math
import time
from collections.abc import Callable, Mapping, Sequence
from random import random
from threading import Lock
from typing import Any, Final
from urllib.parse import urlsplit

from bleepstore import runtime
from bleepstore.metadata.base import MetadataUnavailable, OutcomeUnknown
from bleepstore.metadata.rqlite.connections import (
    Dialer,
    NotSent,
    Response,
    RqliteConnection,
    leader_in,
)
from bleepstore.util.voter_flags import DAMAGE_ERRORS

REPLY_MAX_S: Final = 10.0  # timeout for a node that the other nodes still name as their leader
CHECK_MAX_S: Final = 0.8  # per node
NEARBY_MAX_S: Final = 2.0  # timeout for a read that another node could serve instead
CONNECT_MAX_S: Final = 1.5  # for the connection, and again for the TLS handshake
SUSPECT_S: Final = 1.0  # after this time without a response, the client asks the other nodes who leads
DEADLINE_S: Final = 4.5  # how long requests wait for a leader; an election usually takes two to three seconds
SILENT_S: Final = 30.0  # after a node has timed out, it is tried last for this long
PAUSE_S: Final = 0.05
REDIRECTS_MAX: Final = 3
DIALS_MAX: Final = 4  # connections that the greenlets of a process open at a time
IDLE_MAX: Final = 32  # idle connections kept per node

# To respond to /nodes, a node first contacts all other nodes. The default timeout for that is 30 seconds.
_NODES: Final = "/nodes?ver=2&timeout=300ms"
_READY: Final = "/readyz?timeout=500ms"  # a follower first contacts the leader

# A linearizable read waits until the last entry in the Raft log has been applied to the database. An entry for a node
# joining or leaving is never applied, so the read times out. A strong read gives the same guarantee and appends an
# entry, which also unblocks later linearizable reads.
_LINEARIZABLE: Final = "/db/query?redirect&level=linearizable&linearizable_timeout=500ms"
_NOT_APPLIED: Final = "timeout waiting for fsm"
_STRONG: Final = "/db/query?redirect&level=strong"

# These errors prove that the write was not applied.
_NOT_WRITTEN: Final = ("leader not found", "not leader", "store not open")
# Statement errors that are the same on every node. After any other error, such as a full disk, the transaction is still
# in the Raft log. Other nodes may have applied it, and this node may apply it at its next start.
_REJECTIONS: Final = (
    "constraint failed", "no such ", "already exists", "duplicate column name", "syntax error", "integer overflow",
    "malformed JSON", "string or blob too big",
)  # fmt: skip

Query = tuple[str, Mapping[str, Any]]


class StatementFailed(Exception):
    """A statement failed and its transaction was rolled back. The message comes from SQLite.

    If `is_in_doubt` is true, the failed attempt was a retry, and the outcome of an earlier attempt is unknown. The
    earlier attempt may have committed, or may still be in flight.
    """

    def __init__(self, message: str, *, is_in_doubt: bool) -> None:
        super().__init__(message)
        self.is_in_doubt = is_in_doubt


class RqliteClient:
    """A client for an rqlite cluster, which any greenlet or thread may use. `urls` may list any number of its nodes.

    The client follows the leader to addresses that are not in `urls`. `Dialer` describes the other arguments.

    Raises: OSError if `ca_file` cannot be read or has no certificate.
    """

    def __init__(
        self,
        urls: Sequence[str],
        username: str = "",
        password: str = "",
        *,
        ca_file: str = "",
        tls_server_name: str = "",
    ) -> None:
        self.on_damage: Callable[[], None] = lambda: None  # called when a node reports a corrupt database
        self._nodes = [url.rstrip("/") for url in urls]
        self._leader = self._nodes[0]  # where the next request goes
        self._confirmed = ""  # the last node that served a request as the leader or was named as the leader
        self._dialer = Dialer(username, password, ca_file, tls_server_name)
        self._dialling = runtime.Threads(DIALS_MAX)  # looking up a name blocks
        self._idle: dict[str, list[RqliteConnection]] = {}
        self._silent_until_s: dict[str, float] = {}
        self._lock = Lock()
        self._down_since_s = math.inf  # the time of the first failure since the cluster last responded

    def execute(self, statements: Sequence[Query]) -> list[dict[str, Any]]:
        """Run statements in one transaction, and return the result of each.

        A write is resent if its response is lost, so the statements must be safe to send twice. Raises:
        StatementFailed, MetadataUnavailable, OutcomeUnknown.
        """
        results, is_in_doubt = self._request("/db/execute?transaction&redirect&norwrandom&norwtime", statements)
        for number, result in enumerate(results, start=1):
            if "error" in result:
                # If more results follow the error, rqlite continued instead of rolling back.
                if number == len(results) and any(each in result["error"] for each in _REJECTIONS):
                    raise StatementFailed(result["error"], is_in_doubt=is_in_doubt)
                raise OutcomeUnknown(f"The outcome is unknown: {result['error']}")
        return results

    def query(self, sql: str, named: Mapping[str, Any], level: str = "linearizable") -> list[Any]:
        """Run a query on the leader, and return its rows. Raises: MetadataUnavailable."""
        return rows_in(self.query_all([(sql, named)], level)[0])

    def query_all(self, queries: Sequence[Query], level: str) -> list[dict[str, Any]]:
        """Run queries on the leader, in order. Pass each result to `rows_in`. Raises: MetadataUnavailable."""
        path = _LINEARIZABLE if level == "linearizable" else f"/db/query?redirect&level={level}"
        try:
            return self._request(path, queries)[0]
        except OutcomeUnknown as error:
            raise MetadataUnavailable("rqlite does not respond.") from error

    def query_nearby(self, queries: Sequence[Query], *, is_fresh: bool) -> list[list[Any]] | None:
        """Run queries on the first node that can serve them, which need not be the leader.

        Return the rows of each query, or None if no node can serve them. If `is_fresh` is true, a node may serve the
        queries only if it has heard from the leader within the last second.
        """
        body = _body(queries)
        path = "/db/query?level=none" + ("&freshness=1s&freshness_strict" if is_fresh else "")
        for node in self._in_order():
            try:
                _, results = _results(self._send(node, "POST", path, body, NEARBY_MAX_S))
            except OSError:
                continue
            if results is not None and not any("error" in each for each in results):
                return [each.get("values") or [] for each in results]
            self._notice_damage(results or [])
        return None

    def is_ready(self) -> bool:
        """Return whether any node is ready, which means that it knows the cluster's leader."""
        for node in self._in_order():
            try:
                if self._send(node, "GET", _READY, None, CHECK_MAX_S).status == 200:
                    self._down_since_s = math.inf
                    return True
            except OSError:
                continue
        self._down_since_s = min(self._down_since_s, time.monotonic())
        return False

    def close(self) -> None:
        for node in list(self._idle):
            self._close_idle(node)

    def _request(self, path: str, statements: Sequence[Query]) -> tuple[list[dict[str, Any]], bool]:
        """Send statements to the leader, with retries, and return (results, is_in_doubt).

        `is_in_doubt` is true if an earlier attempt failed with an unknown outcome, so the statements may have run
        twice. Retries continue for DEADLINE_S. That time counts from the start of an outage, so that requests fail at
        once while the cluster is down.

        Raises: MetadataUnavailable if no attempt was applied, OutcomeUnknown if an attempt may have been applied.
        """
        body, is_unknown, is_first = _body(statements), False, True
        began_s = time.monotonic()
        until_s = min(began_s, self._down_since_s) + DEADLINE_S
        while True:
            node, is_sent, has_timed_out = self._leader, True, False
            try:
                reason, results = _results(self._post(node, path, body, until_s))
            except OSError as error:
                reason, results, is_sent = str(error) or type(error).__name__, None, not isinstance(error, NotSent)
                has_timed_out = isinstance(error, TimeoutError)
            except MetadataUnavailable as error:
                if is_unknown:
                    raise OutcomeUnknown from error
                raise
            if results is not None:
                self._down_since_s, self._confirmed = math.inf, self._leader
                self._notice_damage(results)
                return results, is_unknown
            if path == _LINEARIZABLE and _NOT_APPLIED in reason:
                path = _STRONG
                continue
            is_unknown = is_unknown or (is_sent and not any(each in reason for each in _NOT_WRITTEN))
            self._down_since_s = min(self._down_since_s, began_s)
            # A search takes a second for each frozen node, so a request that has used up its time leaves it to the next.
            is_spent = time.monotonic() > began_s + DEADLINE_S and (has_timed_out or not is_first)
            has_leader = self._leader != node or (not is_spent and self._find_leader())
            # A leader gets a second attempt even after the deadline, because the outage may have ended long ago.
            if time.monotonic() > until_s and not (has_leader and is_first):
                raise OutcomeUnknown if is_unknown else MetadataUnavailable(f"rqlite: {reason}")
            is_first = False
            runtime.sleep(PAUSE_S * (1 + random()))

    def _notice_damage(self, results: list[dict[str, Any]]) -> None:
        if any(text in each["error"] for each in results if "error" in each for text in DAMAGE_ERRORS):
            self.on_damage()

    def _post(self, node: str, path: str, body: bytes, until_s: float) -> Response:
        """Send a request to a node, following its redirects to the leader."""
        for _ in range(REDIRECTS_MAX):
            reply = self._send(node, "POST", path, body, on_silence=self._watcher(node, until_s))
            if reply.status not in (301, 307) or not reply.location:
                return reply
            parts = urlsplit(reply.location)
            node = self._leader = self._confirmed = f"{parts.scheme}://{parts.netloc}"
        raise NotSent("the nodes do not agree on a leader")

    def _watcher(self, node: str, until_s: float) -> Callable[[], None]:
        """Return a function that raises TimeoutError when a request should stop waiting for a silent node.

        The wait ends if there is a new leader, or if the other nodes have no leader at the time `until_s`. The new
        leader may be the silent node itself: as a follower, it asked the frozen leader for an address to redirect to.
        """
        from_s, was_leader = time.monotonic() + SUSPECT_S, node == self._confirmed
        has_leader = True

        def watch() -> None:
            nonlocal was_leader, has_leader
            others = [each for each in self._in_order() if each != node]
            if time.monotonic() < from_s or not others:
                return
            leader = self._ask_for_leader(others) if has_leader or time.monotonic() <= until_s else ""
            has_leader = bool(leader)
            if not leader:
                was_leader = False
                if time.monotonic() > until_s:
                    raise TimeoutError(f"{node} does not respond, and no other node knows a leader")
            elif leader != node or not was_leader:
                self._leader = leader
                raise TimeoutError(f"{node} did not respond before {leader} became the leader")

        return watch

    def _find_leader(self) -> bool:
        """Update the cached address of the leader, and return whether any node knows a leader.

        If none does, move the cached address on to the next configured node that is not silent, as a guess.
        """
        leader, nodes = self._ask_for_leader(self._in_order()), self._nodes
        position = nodes.index(self._leader) if self._leader in nodes else -1
        self._leader = leader or min([*nodes[position + 1 :], *nodes[: position + 1]], key=self._is_silent)
        return bool(leader)

    def _ask_for_leader(self, nodes: Sequence[str]) -> str:
        """Return the address of the first leader that one of these nodes names and can reach, or ""."""
        has_response = False
        for node in nodes:
            if has_response and self._is_silent(node):
                break
            try:
                leader = leader_in(self._send(node, "GET", _NODES, None, CHECK_MAX_S).body)
            except OSError:
                continue
            has_response = True
            if leader:
                self._confirmed = leader
                return leader
        return ""

    def _in_order(self) -> list[str]:
        """Return the nodes in their configured order, with those that timed out recently at the end."""
        return sorted(self._nodes, key=self._is_silent)

    def _is_silent(self, node: str) -> bool:
        return self._silent_until_s.get(node, 0.0) > time.monotonic()

    def _send(
        self,
        node: str,
        method: str,
        path: str,
        body: bytes | None,
        wait_max_s: float = REPLY_MAX_S,
        *,
        on_silence: Callable[[], None] | None = None,
    ) -> Response:
        connection = None
        try:
            connection = self._borrow(node, min(wait_max_s, CONNECT_MAX_S))
            reply = connection.exchange(f"{method} {path}", body or b"", wait_max_s, on_silence)
        except BaseException as error:
            if connection is not None:
                connection.abort()
            # The idle connections may be dead too, and a write sent on a dead connection has an unknown outcome.
            self._close_idle(node)
            if isinstance(error, TimeoutError) or isinstance(error.__cause__, TimeoutError):
                self._silent_until_s[node] = time.monotonic() + SILENT_S
            raise
        self._silent_until_s.pop(node, None)
        with self._lock:
            idle = self._idle.setdefault(node, [])
            if connection.is_reusable and len(idle) < IDLE_MAX:
                idle.append(connection)
                return reply
        connection.close()
        return reply

    def _close_idle(self, node: str) -> None:
        with self._lock:
            idle = self._idle.pop(node, [])
        for connection in idle:
            connection.close()

    def _borrow(self, node: str, wait_max_s: float) -> RqliteConnection:
        with self._lock:
            idle = self._idle.get(node)
            if idle:
                return idle.pop()
        return self._dialling.offload(self._dialer.connect, node, wait_max_s)


def rows_in(result: dict[str, Any]) -> list[Any]:
    """Return the rows of a query. Raises: MetadataUnavailable if it has failed."""
    if "error" in result:
        raise MetadataUnavailable(f"rqlite cannot read the metadata: {result['error']}")
    return result.get("values") or []


def _body(statements: Sequence[Query]) -> bytes:
    return json.dumps([[sql, named] if named else [sql] for sql, named in statements]).encode()


def _results(reply: Response) -> tuple[str, list[dict[str, Any]] | None]:
    """Parse an rqlite response. Return ("", results) on success, and (error message, None) otherwise."""
    if reply.status in (401, 403):
        raise MetadataUnavailable("rqlite rejects the user in metadata.raft.username.")
    try:
        parsed = json.loads(reply.body)
    except ValueError:
        return reply.body.decode(errors="replace").strip()[:200] or f"status {reply.status}", None
    if not isinstance(parsed, dict):
        return f"status {reply.status}", None
    if "error" in parsed or "results" not in parsed:
        return str(parsed.get("error", f"status {reply.status}")), None
    return "", parsed["results"]
