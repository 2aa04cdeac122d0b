"""Checks that a leader serves a linearizable read only after a quorum of voters has answered a later heartbeat."""

from __future__ import annotations

import socketserver
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager, suppress

from tests.support.components import require_python
from tests.support.ports import free_port
from tests.support.waiting import eventually, wait_until
from tests.system.power.lone_rqlited import APPEND_ENTRIES, TIMEOUT_NOW, Lone

# The leader never steps down, and sends a heartbeat only for a read.
PATIENT = "-raft-timeout 1h -raft-election-timeout 1h -raft-leader-lease-timeout 1h"
WATCH_S = 3


class Member(socketserver.ThreadingTCPServer):
    """A Raft member that agrees to everything. While it `is_slow`, it answers only as many heartbeats as it `may`."""

    daemon_threads = allow_reuse_address = True

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", free_port()), _Answers)
        self.address = f"127.0.0.1:{self.server_address[1]}"
        self.is_slow = False
        self.may = threading.Semaphore(0)
        self.heartbeats = 0
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def catch_up(self) -> None:
        self.is_slow = False
        self.may.release()

    def server_close(self) -> None:
        self.catch_up()
        self.shutdown()
        super().server_close()


class _Answers(socketserver.StreamRequestHandler):
    rbufsize = 0
    server: Member

    def handle(self) -> None:
        msgpack, member = require_python("msgpack"), self.server
        values = msgpack.Unpacker(self.rfile, raw=True)
        with suppress(OSError):
            next(values, None)  # the byte that selects Raft on rqlite's shared port
            for kind, request in zip(values, values, strict=False):
                if member.is_slow and kind == APPEND_ENTRIES and not request[b"PrevLogEntry"]:
                    member.heartbeats += 1
                    member.may.acquire()
                answer = {"Term": request[b"Term"], "Success": True, "Granted": True}
                self.wfile.write(msgpack.packb("") + msgpack.packb(answer))


def a_non_voter_confirms_no_read(lone: Lone) -> None:
    with Member() as voter, Member() as non_voter, _leading(lone, voter, non_voter.address) as begin_read:
        read = begin_read()
        assert not eventually(read.done, WATCH_S), "served a read without a voter"
        voter.catch_up()
        assert read.result() == ["ok"]


def a_delayed_answer_confirms_no_read(lone: Lone) -> None:
    with Member() as voter, _leading(lone, voter) as begin_read:
        first = begin_read()
        wait_until(lambda: voter.heartbeats, "the heartbeat of the first read")
        second = begin_read()
        assert not eventually(second.done, WATCH_S), "served a read on the answer to an earlier heartbeat"
        voter.may.release()
        assert not eventually(second.done, WATCH_S), "served a read on the answer to an earlier heartbeat"
        voter.catch_up()
        assert (first.result(), second.result()) == (["ok"], ["ok"])


@contextmanager
def _leading(lone: Lone, voter: Member, non_voter: str = "") -> Iterator[Callable[[], Future[list[object]]]]:
    """Make the node the leader of these members, and the voter slow. Yield a function that begins a read."""
    lone.start().write()
    lone.kill()
    lone.force_members(voter.address, non_voter=non_voter)
    lone.start("/readyz?noleader", *PATIENT.split())
    with lone.raft_request(TIMEOUT_NOW, voter.address):
        wait_until(lambda: lone.rows([]) == ["ok"], "the election")
    assert lone.rows([], "linearizable") == ["ok"]
    voter.is_slow = True
    with ThreadPoolExecutor() as readers:
        try:
            yield lambda: readers.submit(lone.rows, [], "linearizable")
        finally:
            voter.catch_up()
