"""Helpers for the tests of `admin top`, `admin trace` and `mc admin trace`."""

from __future__ import annotations

import json
import secrets
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from bleepstore.watching.following import Batch, Follower, requests_in
from tests.api.admin.callers import Caller, done
from tests.support.commands import command
from tests.support.servers import RunningServer
from tests.support.signing import Draft, Keys, sign
from tests.support.waiting import wait_until
from tests.system.server.wire import Wire


def root_of(server: RunningServer) -> Caller:
    admin_port = int(server.environ["BLEEPSTORE_SERVER_ADMIN_BIND"].rpartition(":")[2])
    return Caller(server.port, admin_port, "root", Keys(server.access_key, server.secret_key))


def running(caller: Caller, query: str = "") -> list[dict[str, Any]]:
    return requests_in(done(caller.admin("GET", f"requests/running?{query}")).json)


def top(server: RunningServer, *flags: str) -> Any:
    return json.loads(command(server, "admin", "top", "--json", *flags)[0])


@contextmanager
def stalled_upload(caller: Caller, bucket: str) -> Iterator[str]:
    """Yield the key of an upload that a worker has begun to receive. It is completed after the block."""
    key = secrets.token_hex(8)
    request = sign(Draft("PUT", f"/{bucket}/{key}", [("expect", "100-continue")], b"0123456789"), caller.keys)
    with Wire(caller.port) as wire:
        wire.send(request.head())
        assert wire.answer().status == 100
        yield key
        wire.send(b"0123456789")
        assert wire.answer().status == 200


class Trace:
    """A watcher that polls only when it is told to. It has begun once `workers` have answered."""

    def __init__(self, caller: Caller, query: str = "", workers: int = 1) -> None:
        self.requests: list[dict[str, Any]] = []
        self.notices: list[str] = []
        self.dropped = 0
        self._caller, self._query, self._follower = caller, query, Follower()
        wait_until(lambda: self.poll() and self.workers >= workers, "all workers to answer")

    def poll(self) -> Batch:
        path = f"requests/finished?watcher={self._follower.watcher}&{self._query}"
        answer = done(self._caller.admin("GET", path)).json
        batch, self.workers = self._follower.take(answer), len(answer["workers"])
        self.requests += batch.requests
        self.notices += batch.notices
        self.dropped += batch.dropped
        return batch

    def wait_for(self, count: int) -> list[dict[str, Any]]:
        """Return the requests, once this many have arrived or were dropped."""
        wait_until(lambda: self.poll() and len(self.requests) + self.dropped >= count, f"{count} traced requests")
        return self.requests
