"""Clients that read, write and delete a few keys through all nodes, and record a history for linearizability.py."""

from __future__ import annotations

import hashlib
import math
import random
import threading
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress

from tests.api.s3.raw import Reply
from tests.support.cluster import Cluster, RunningNode
from tests.support.waiting import PATIENCE_S, let_pass, wait_until
from tests.system.cluster.faults import Fault
from tests.system.cluster.linearizability import ABSENT, Operation, first_violation
from tests.system.cluster.load import RESPONSE_MAX_S, RETRY_S, create_bucket
from tests.system.reliability.caller import Caller, CutOff, NotSent
from tests.system.reliability.ticks import tick

BUCKET = "registers"
CLIENTS = 6
KEYS = [f"/{BUCKET}/{number}" for number in range(20)]
KEY_SHARES = [10, 10, *[1] * 18]  # half of the requests meet on two keys
KIND_SHARES = {"get": 8, "put": 3, "create": 3, "replace": 4, "delete": 2}
SIZES_BYTES = (100, 100, 10_000)  # the last is too large to be inline


class Registers:
    """`outcomes` counts the responses by the kind of request and the status, which is 0 if none arrived."""

    def __init__(self, cluster: Cluster) -> None:
        self.outcomes = Counter[tuple[str, int]]()
        self._cluster = cluster
        self._histories: dict[str, list[Operation]] = {key: [] for key in KEYS}
        self._answered = Counter[str]()  # by node
        self._errors: list[str] = []
        self._is_over = False

    def run(self, plan: Sequence[Fault], requests_each: int) -> list[str]:
        """Cause the faults in turn, and return the violations. Each node that can answers `requests_each` in between."""
        nodes = self._cluster.nodes
        create_bucket(nodes[0], BUCKET)
        threads = [threading.Thread(target=self._work, args=(number,)) for number in range(CLIENTS)]
        for thread in threads:
            thread.start()
        try:
            self._wait_for(requests_each, nodes)
            for fault in plan:
                with fault(self._cluster) as victims:
                    self._wait_for(requests_each, [each for each in nodes if each not in victims])
                self._wait_for(requests_each, nodes)
        except BaseException:
            self._cluster.kill9()  # a client may be waiting for a frozen node
            raise
        finally:
            self._is_over = True
            for thread in threads:
                thread.join()
        found = {key: first_violation(history) for key, history in self._histories.items()}
        return self._errors + [f"not linearizable: {key} at {each}" for key, each in found.items() if each]

    def _wait_for(self, count: int, nodes: Sequence[RunningNode]) -> None:
        goals = {node.name: self._answered[node.name] + count for node in nodes}
        wait_until(
            lambda: self._errors or all(self._answered[name] >= goal for name, goal in goals.items()),
            f"responses from {', '.join(goals)}",
            2 * PATIENCE_S,
        )

    def _work(self, number: int) -> None:
        node, dice = self._cluster.nodes[number % len(self._cluster.nodes)], random.Random(number)
        last_seen: dict[str, str] = {}
        is_up = True
        with Caller(node, RESPONSE_MAX_S) as caller:
            while not self._is_over:
                (key,) = dice.choices(KEYS, KEY_SHARES)
                # An unanswered write can explain almost anything, so a client only reads until its node is back.
                (kind,) = dice.choices(list(KIND_SHARES), list(KIND_SHARES.values())) if is_up else ("get",)
                try:
                    operation = self._send(caller, kind, key, dice.randbytes(dice.choice(SIZES_BYTES)), last_seen)
                except Exception as error:
                    self._errors.append(f"unexpected: {kind} {key} through {node.name}: {error!r}")
                    return
                if operation is not None:
                    self._histories[key].append(operation)
                is_up = operation is not None and operation.end < math.inf
                self._answered[node.name] += is_up
                if not is_up:
                    let_pass(RETRY_S)

    def _send(self, caller: Caller, kind: str, key: str, body: bytes, last_seen: dict[str, str]) -> Operation | None:
        """Send a request, and return its operation, or None if it has had no effect and has revealed nothing."""
        method = {"get": "GET", "delete": "DELETE"}.get(kind, "PUT")
        leaves = {"get": None, "delete": ABSENT}.get(kind, hashlib.md5(body).hexdigest())
        finds = {"create": ABSENT, "replace": last_seen.get(key) or "0" * 32}.get(kind)
        headers = {"create": {"If-None-Match": "*"}, "replace": {"If-Match": f'"{finds}"'}}.get(kind)
        start, reply = tick(), Reply(0, {}, b"")
        try:
            with suppress(CutOff):
                reply = caller.call(method, key, body if method == "PUT" else b"", headers)
        except NotSent:
            return None
        end = tick()
        self.outcomes[kind, reply.status] += 1
        match kind, reply.status:
            case "get", 0 | 503:
                return None
            case _, 0 | 503:
                return Operation(start, finds=finds, leaves=leaves)
            case "get", 200:
                last_seen[key] = hashlib.md5(reply.body).hexdigest()
                return Operation(start, end, last_seen[key])
            case "get" | "replace", 404 if reply.code == "NoSuchKey":
                return Operation(start, end, ABSENT)
            case "create" | "replace", 412:
                return Operation(start, end, finds_none_of=(ABSENT, finds or ABSENT))
            case _, 200 | 204:
                last_seen[key] = leaves or ABSENT
                return Operation(start, end, finds, leaves=leaves)
        raise AssertionError(reply)
