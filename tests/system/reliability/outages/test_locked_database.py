"""R-13: tests for a database that another program has locked.

Reads are unaffected, the gevent hub is not blocked, and writes either wait or get an error. tests/system/mutants proves that
these tests can fail, with a server that lets SQLite wait on the hub.
"""

from __future__ import annotations

from tests.conftest import StartServer
from tests.support.guard.long_timeouts import real_timeouts
from tests.support.waiting import eventually
from tests.system.reliability.caller import Caller
from tests.system.reliability.outages.locked_database_checks import (
    WAITING,
    ask,
    complaints,
    filled,
    held,
    refuse_writes,
)


def test_reads_continue_and_writes_wait_while_another_program_locks_the_database(start_server: StartServer) -> None:
    assert complaints(filled(start_server())) == []


def test_write_that_waits_ten_seconds_gets_slow_down_and_stores_nothing(start_server: StartServer) -> None:
    server = filled(start_server(environ=real_timeouts("runtime", "metadata.sqlite.store")))
    with held(server):
        refuse_writes(server)
        assert ask(server, "/readyz") == 503
        with Caller(server) as reader:
            assert reader.call("GET", "/bucket/inline").body == b"inline"
    with Caller(server) as caller:
        assert caller.call("PUT", "/bucket/after", b"after").status == 200
        assert [caller.call("GET", target).code for target in WAITING] == ["NoSuchKey"] * len(WAITING)
    assert eventually(lambda: ask(server, "/readyz") == 200)
