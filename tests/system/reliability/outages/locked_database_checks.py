"""R-13: locks a server's database from another process, and checks its reads and writes meanwhile."""

from __future__ import annotations

import http.client
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any

from tests.api.s3.raw import Reply
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S, takes_at_least
from tests.system.reliability.caller import Caller
from tests.system.reliability.counting import wait_for_requests_in_flight

WAIT_MAX_S = 10.0  # how long a write waits for the write lock
WAITING = [f"/bucket/waiting{number}" for number in range(4)]
BODY = b"waited"
_HOLDER = """
import sys, apsw
connection = apsw.Connection(sys.argv[1], flags=apsw.SQLITE_OPEN_READWRITE)
connection.set_busy_timeout(60_000)
connection.execute("PRAGMA wal_autocheckpoint = 0")
connection.execute("BEGIN IMMEDIATE")
print("held", flush=True)
sys.stdin.read()
connection.execute("ROLLBACK")
"""


def filled(server: RunningServer) -> RunningServer:
    """Create the objects that the checks read. Use one worker, so that all requests share a hub and a writer."""
    with Caller(server) as caller:
        assert caller.call("PUT", "/bucket").status == 200
        assert caller.call("PUT", "/bucket/inline", b"inline").status == 200
        assert caller.call("PUT", "/bucket/blob", bytes(200_000)).status == 200
    return server


def complaints(server: RunningServer) -> list[str]:
    """Return the problems with reads and writes while the database is locked.

    The server must be configured so that its writes never time out.
    """
    with ThreadPoolExecutor(len(WAITING)) as pool, held(server), Caller(server) as caller:
        writes = {target: pool.submit(put, server, target) for target in WAITING}
        try:
            wait_for_requests_in_flight(server, len(writes))
            for _ in range(20):
                assert caller.call("GET", "/bucket/inline").status == 200
                assert caller.call("GET", "/bucket/blob").status == 200
                assert ask(server, "/healthz") == 200
        except TimeoutError:
            return ["the hub stood still"]
        wrong = [f"{target} was answered too early" for target, write in writes.items() if write.done()]
    with Caller(server) as caller:
        for target, write in writes.items():
            if write.result().status != 200:
                wrong.append(f"{target} ended with {write.result()}")
            elif caller.call("GET", target).body != BODY:
                wrong.append(f"{target} was acknowledged and is not there")
    return wrong


def refuse_writes(server: RunningServer) -> None:
    """Check that writes wait and are then rejected with SlowDown. Call this while the database is locked."""

    def refuse(target: str) -> None:
        with takes_at_least(WAIT_MAX_S - 0.5):
            reply = put(server, target)
        assert (reply.status, reply.code) == (503, "SlowDown")

    with ThreadPoolExecutor(len(WAITING)) as pool:
        list(pool.map(refuse, WAITING))


def put(server: RunningServer, target: str) -> Reply:
    with Caller(server) as caller:
        return caller.call("PUT", target, BODY)


def ask(server: RunningServer, path: str) -> int:
    """Return the status of an unsigned GET."""
    connection = http.client.HTTPConnection(server.host, server.port, timeout=PATIENCE_S)
    try:
        connection.request("GET", path)
        return connection.getresponse().status
    finally:
        connection.close()


@contextmanager
def held(server: RunningServer) -> Iterator[None]:
    """Hold a write transaction on the server's database from another process."""
    holder: Any = subprocess.Popen(
        [sys.executable, "-c", _HOLDER, str(server.data_dir / "metadata.db")],
        stdin=subprocess.PIPE, stdout=subprocess.PIPE,
    )  # fmt: skip
    with holder:
        assert holder.stdout.readline() == b"held\n"
        yield
        holder.stdin.close()
        assert holder.wait(PATIENCE_S) == 0
