"""A client for rqlite's HTTP API, with transactional writes and reads that see every acknowledged write.

The client sends writes directly to the leader, because a follower that forwards a write may send it twice. A response
with status 200 can still contain errors, for the whole request or for individual statements. Source: "Data API" and
"Read consistency", rqlite documentation.
"""

from __future__ import annotations

import base64
import json
import math
import time
from collections.abc import Mapping, Sequence
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from random import random
from threading import Lock
from typing import Any, Final, NamedTuple
from urllib.parse import urlsplit

from bleepstore.metadata.base import MetadataUnavailable, OutcomeUnknown

REPLY_MAX_S: Final = 10.0
CHECK_MAX_S: Final = 0.8  # per node
NEARBY_MAX_S: Final = 2.0  # timeout for a read that another node could serve instead
DEADLINE_S: Final = 8.0  # time for retries after a request first fails; electing a leader takes up to 5 s
SILENT_S: Final = 30.0  # after a node has timed out, it is tried last for this long
PAUSE_S: Final = 0.05
REDIRECTS_MAX: Final = 3
IDLE_MAX: Final = 32  # idle connections kept per node

# To respond to /nodes, a node first contacts all other nodes. The default timeout for that is 30 seconds.
_NODES: Final = "/nodes?ver=2&timeout=300ms"

# A linearizable read waits until the last entry in the Raft log has been applied to the database. An entry for a node
# joining or leaving is never applied, so the read times out. A strong read gives the same guarantee and appends an
# entry, which also unblocks later linearizable reads.
_LINEARIZABLE: Final = "/db/query?level=linearizable&linearizable_timeout=500ms"
_NOT_APPLIED: Final = "timeout waiting for fsm"
_STRONG: Final = "/db/query?level=strong"

# These errors prove that the write was not applied.
_NOT_WRITTEN: Final = ("leader not found", "not leader", "store not open", "Connection refused")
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


class _Response(NamedTuple):
    status: int
    location: str
    body: bytes


class RqliteClient:
    """A thread-safe client for an rqlite cluster. `urls` may list any number of its nodes."""

    def __init__(self, urls: Sequence[str], username: str = "", password: str = "") -> None:
        self._nodes = [url.rstrip("/") for url in urls]
        self._leader = self._nodes[0]
        self._headers = {"Content-Type": "application/json"}
        if username:
            self._headers["Authorization"] = f"Basic {base64.b64encode(f'{username}:{password}'.encode()).decode()}"
        self._idle: dict[str, list[HTTPConnection]] = {}
        self._silent_until_s: dict[str, float] = {}
        self._lock = Lock()
        self._is_unavailable = False  # the cluster did not respond last time, so requests are not retried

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
        path = _LINEARIZABLE if level == "linearizable" else f"/db/query?level={level}"
        try:
            (result,), _ = self._request(path, [(sql, named)])
        except OutcomeUnknown as error:
            raise MetadataUnavailable("rqlite does not respond.") from error
        if "error" in result:
            raise MetadataUnavailable(f"rqlite cannot read the metadata: {result['error']}")
        return result.get("values") or []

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
            except (OSError, HTTPException):
                continue
            if results is not None and not any("error" in each for each in results):
                return [each.get("values") or [] for each in results]
        return None

    def is_ready(self) -> bool:
        """Return whether any node is ready, which means that it knows the cluster's leader."""
        for node in self._in_order():
            try:
                if self._send(node, "GET", "/readyz", None, CHECK_MAX_S).status == 200:
                    self._is_unavailable = False
                    return True
            except (OSError, HTTPException):
                continue
        self._is_unavailable = True
        return False

    def close(self) -> None:
        for node in list(self._idle):
            self._close_idle(node)

    def _request(self, path: str, statements: Sequence[Query]) -> tuple[list[dict[str, Any]], bool]:
        """Send statements to the leader, with retries, and return (results, is_in_doubt).

        `is_in_doubt` is true if an earlier attempt failed with an unknown outcome, so the statements may have run
        twice. Retries continue for DEADLINE_S. There are no retries if the cluster is already known to be down.

        Raises: MetadataUnavailable if no attempt was applied, OutcomeUnknown if an attempt may have been applied.
        """
        body, is_unknown = _body(statements), False
        allowed_s = 0.0 if self._is_unavailable else DEADLINE_S
        until_s = math.inf
        while True:
            try:
                reason, results = _results(self._post(self._leader, path, body))
            except (OSError, HTTPException) as error:
                reason, results = str(error) or type(error).__name__, None
            except MetadataUnavailable as error:
                if is_unknown:
                    raise OutcomeUnknown from error
                raise
            if results is not None:
                self._is_unavailable = False
                return results, is_unknown
            if path == _LINEARIZABLE and _NOT_APPLIED in reason:
                path = _STRONG
                continue
            is_unknown = is_unknown or not any(each in reason for each in _NOT_WRITTEN)
            until_s = min(until_s, time.monotonic() + allowed_s)
            self._find_leader()
            if time.monotonic() > until_s:
                break
            time.sleep(PAUSE_S * (1 + random()))
        self._is_unavailable = True
        if is_unknown:
            raise OutcomeUnknown
        raise MetadataUnavailable(f"rqlite: {reason}")

    def _post(self, node: str, path: str, body: bytes) -> _Response:
        """Send a request to a node, following its redirects to the leader."""
        for _ in range(REDIRECTS_MAX):
            reply = self._send(node, "POST", path, body)
            if reply.status not in (301, 307) or not reply.location:
                break
            parts = urlsplit(reply.location)
            node = self._leader = f"{parts.scheme}://{parts.netloc}"
        return reply

    def _find_leader(self) -> None:
        """Update the cached address of the leader by querying the nodes one after another.

        If no node reports a leader, move the cached address on to the next node in the configured list, as a guess.
        """
        for node in self._in_order():
            try:
                reply = self._send(node, "GET", _NODES, None, CHECK_MAX_S)
                nodes = json.loads(reply.body)["nodes"]
            except (OSError, HTTPException, ValueError, KeyError, TypeError):
                continue
            leader = next((each.get("api_addr") for each in nodes if each.get("leader")), None)
            if leader:
                self._leader = leader
                return
        self._leader = (
            self._nodes[(self._nodes.index(self._leader) + 1) % len(self._nodes)]
            if (self._leader in self._nodes)
            else self._nodes[0]
        )

    def _in_order(self) -> list[str]:
        """Return the nodes in their configured order, with those that timed out recently at the end."""
        now_s = time.monotonic()
        return sorted(self._nodes, key=lambda node: self._silent_until_s.get(node, 0.0) > now_s)

    def _send(
        self, node: str, method: str, path: str, body: bytes | None, wait_max_s: float = REPLY_MAX_S
    ) -> _Response:
        connection = self._borrow(node)
        connection.timeout = wait_max_s
        if connection.sock is not None:
            connection.sock.settimeout(wait_max_s)
        try:
            connection.request(method, path, body, self._headers)
            response = connection.getresponse()
            reply = _Response(response.status, response.headers.get("Location", ""), response.read())
        except BaseException as error:
            connection.close()
            # The idle connections may be dead too, and a write sent on a dead connection has an unknown outcome.
            self._close_idle(node)
            if isinstance(error, TimeoutError):
                self._silent_until_s[node] = time.monotonic() + SILENT_S
            raise
        with self._lock:
            idle = self._idle.setdefault(node, [])
            if len(idle) < IDLE_MAX:
                idle.append(connection)
                return reply
        connection.close()
        return reply

    def _close_idle(self, node: str) -> None:
        with self._lock:
            idle = self._idle.pop(node, [])
        for connection in idle:
            connection.close()

    def _borrow(self, node: str) -> HTTPConnection:
        with self._lock:
            idle = self._idle.get(node)
            if idle:
                return idle.pop()
        parts = urlsplit(node)
        kind = HTTPSConnection if parts.scheme == "https" else HTTPConnection
        return kind(parts.hostname or "", parts.port)


def _body(statements: Sequence[Query]) -> bytes:
    return json.dumps([[sql, named] if named else [sql] for sql, named in statements]).encode()


def _results(reply: _Response) -> tuple[str, list[dict[str, Any]] | None]:
    """Parse an rqlite response. Return ("", results) on success, and (error message, None) otherwise."""
    if reply.status in (401, 403):
        raise MetadataUnavailable("rqlite rejects the user in metadata.raft.username.")
    try:
        parsed = json.loads(reply.body)
    except ValueError:
        return reply.body.decode(errors="replace").strip()[:200] or f"status {reply.status}", None
    if "error" in parsed or "results" not in parsed:
        return str(parsed.get("error", f"status {reply.status}")), None
    return "", parsed["results"]


__all__ = ["RqliteClient", "StatementFailed"]
