"""A client of rqlite's HTTP API: transactions for writes, and reads that see every acknowledged write.

The client sends writes to the leader itself, because a follower that forwards a write may send it twice. An answer with
the status 200 can hold errors, of the whole request and of each statement. Source: "Data API" and "Read consistency",
rqlite's documentation.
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

ANSWER_MAX_S: Final = 10.0
CHECK_MAX_S: Final = 0.8  # for each node
NEARBY_MAX_S: Final = 2.0  # for a read that the next node can answer as well
DEADLINE_S: Final = 8.0  # for all attempts after a request's first failure; a new leader takes up to five
SILENT_S: Final = 30.0  # for how long a node that has not answered in time is asked last
PAUSE_S: Final = 0.05
REDIRECTS_MAX: Final = 3
IDLE_MAX: Final = 32  # connections that are kept for each node

# A node asks all others before it answers, by default for half a minute.
_NODES: Final = "/nodes?ver=2&timeout=300ms"

# A linearizable read waits until the last entry of Raft's log was applied to the database. The entry for a node that joins
# or leaves never is. A strong read promises the same, and ends that wait for all later reads: it adds an entry.
_LINEARIZABLE: Final = "/db/query?level=linearizable&linearizable_timeout=500ms"
_NOT_APPLIED: Final = "timeout waiting for fsm"
_STRONG: Final = "/db/query?level=strong"

# The write was not applied.
_CERTAIN: Final = ("leader not found", "not leader", "store not open", "Connection refused")
# Errors of a statement that are the same on every node. After any other, such as a full disk, the transaction is still in
# Raft's log: other nodes may have applied it, and this one may at its next start.
_REFUSALS: Final = (
    "constraint failed", "no such ", "already exists", "duplicate column name", "syntax error", "integer overflow",
    "malformed JSON", "string or blob too big",
)  # fmt: skip

Query = tuple[str, Mapping[str, Any]]


class Refusal(Exception):
    """A statement of a transaction failed, and nothing of it has happened. The message is SQLite's.

    `is_in_doubt`: an earlier attempt got no answer. It may have happened, or may still be on its way.
    """

    def __init__(self, message: str, *, is_in_doubt: bool) -> None:
        super().__init__(message)
        self.is_in_doubt = is_in_doubt


class _Answer(NamedTuple):
    status: int
    location: str
    body: bytes


class RqliteClient:
    """`urls` are those of any number of nodes. Safe in several threads."""

    def __init__(self, urls: Sequence[str], username: str = "", password: str = "") -> None:
        self._nodes = [url.rstrip("/") for url in urls]
        self._leader = self._nodes[0]
        self._headers = {"Content-Type": "application/json"}
        if username:
            self._headers["Authorization"] = f"Basic {base64.b64encode(f'{username}:{password}'.encode()).decode()}"
        self._idle: dict[str, list[HTTPConnection]] = {}
        self._silent_until_s: dict[str, float] = {}
        self._lock = Lock()
        self._is_away = False  # the last request had no answer, so others do not wait

    def execute(self, statements: Sequence[Query]) -> list[dict[str, Any]]:
        """Run statements in one transaction, and return the result of each.

        A write whose answer is lost is sent again. So it must be one that can happen only once.
        Raises: Refusal, MetadataUnavailable, OutcomeUnknown.
        """
        results, is_in_doubt = self._ask("/db/execute?transaction&redirect&norwrandom&norwtime", statements)
        for number, result in enumerate(results, start=1):
            if "error" in result:
                # If further results follow, rqlite has gone on instead of rolling back.
                if number == len(results) and any(each in result["error"] for each in _REFUSALS):
                    raise Refusal(result["error"], is_in_doubt=is_in_doubt)
                raise OutcomeUnknown(f"The outcome is unknown: {result['error']}")
        return results

    def query(self, sql: str, named: Mapping[str, Any], level: str = "linearizable") -> list[Any]:
        """Return the rows of a query, from the leader. Raises: MetadataUnavailable."""
        path = _LINEARIZABLE if level == "linearizable" else f"/db/query?level={level}"
        try:
            (result,), _ = self._ask(path, [(sql, named)])
        except OutcomeUnknown as error:
            raise MetadataUnavailable("rqlite does not answer.") from error
        if "error" in result:
            raise MetadataUnavailable(f"rqlite cannot read the metadata: {result['error']}")
        return result.get("values") or []

    def query_nearby(self, queries: Sequence[Query], *, is_fresh: bool) -> list[list[Any]] | None:
        """Return the rows of each query as the first node that answers has them. None if none does.

        `is_fresh`: that node has heard of the leader within a second.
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
        """Return whether some node knows the leader."""
        for node in self._in_order():
            try:
                if self._send(node, "GET", "/readyz", None, CHECK_MAX_S).status == 200:
                    self._is_away = False
                    return True
            except (OSError, HTTPException):
                continue
        self._is_away = True
        return False

    def close(self) -> None:
        for node in list(self._idle):
            self._close_idle(node)

    def _ask(self, path: str, statements: Sequence[Query]) -> tuple[list[dict[str, Any]], bool]:
        """Send a request until the leader answers. While the cluster is known to be away, try only once.

        Return the results, and whether the outcome of an earlier attempt is unknown.
        Raises: MetadataUnavailable (nothing has happened), OutcomeUnknown.
        """
        body, is_unknown = _body(statements), False
        allowed_s = 0.0 if self._is_away else DEADLINE_S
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
                self._is_away = False
                return results, is_unknown
            if path == _LINEARIZABLE and _NOT_APPLIED in reason:
                path = _STRONG
                continue
            is_unknown = is_unknown or not any(each in reason for each in _CERTAIN)
            until_s = min(until_s, time.monotonic() + allowed_s)
            self._find_leader()
            if time.monotonic() > until_s:
                break
            time.sleep(PAUSE_S * (1 + random()))
        self._is_away = True
        if is_unknown:
            raise OutcomeUnknown
        raise MetadataUnavailable(f"rqlite: {reason}")

    def _post(self, node: str, path: str, body: bytes) -> _Answer:
        """Send a request to a node, or to the leader to which it points."""
        for _ in range(REDIRECTS_MAX):
            answer = self._send(node, "POST", path, body)
            if answer.status not in (301, 307) or not answer.location:
                break
            parts = urlsplit(answer.location)
            node = self._leader = f"{parts.scheme}://{parts.netloc}"
        return answer

    def _find_leader(self) -> None:
        """Ask the nodes in turn who leads. Without an answer, the next node is tried."""
        for node in self._in_order():
            try:
                answer = self._send(node, "GET", _NODES, None, CHECK_MAX_S)
                nodes = json.loads(answer.body)["nodes"]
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
        """Return the nodes as they are configured, except that those which were silent lately come last."""
        now_s = time.monotonic()
        return sorted(self._nodes, key=lambda node: self._silent_until_s.get(node, 0.0) > now_s)

    def _send(self, node: str, method: str, path: str, body: bytes | None, wait_max_s: float = ANSWER_MAX_S) -> _Answer:
        connection = self._borrow(node)
        connection.timeout = wait_max_s
        if connection.sock is not None:
            connection.sock.settimeout(wait_max_s)
        try:
            connection.request(method, path, body, self._headers)
            response = connection.getresponse()
            answer = _Answer(response.status, response.headers.get("Location", ""), response.read())
        except BaseException as error:
            connection.close()
            self._close_idle(node)  # they may be dead too, and each would leave a write in doubt
            if isinstance(error, TimeoutError):
                self._silent_until_s[node] = time.monotonic() + SILENT_S
            raise
        with self._lock:
            idle = self._idle.setdefault(node, [])
            if len(idle) < IDLE_MAX:
                idle.append(connection)
                return answer
        connection.close()
        return answer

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


def _results(answer: _Answer) -> tuple[str, list[dict[str, Any]] | None]:
    """Return the results of an answer, or the reason why there are none."""
    if answer.status in (401, 403):
        raise MetadataUnavailable("rqlite refuses the user of metadata.raft.username.")
    try:
        said = json.loads(answer.body)
    except ValueError:
        return answer.body.decode(errors="replace").strip()[:200] or f"status {answer.status}", None
    if "error" in said or "results" not in said:
        return str(said.get("error", f"status {answer.status}")), None
    return "", said["results"]


__all__ = ["Refusal", "RqliteClient"]
