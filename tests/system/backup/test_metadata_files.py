"""End-to-end tests for operators who copy or delete the metadata files, or replace them with a backup."""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess
import sys
import urllib.error
import urllib.request

import pytest

from tests import ROOT
from tests.conftest import StartServer
from tests.support.guard.long_timeouts import real_timeouts
from tests.support.servers import RunningServer, ServerDied
from tests.support.waiting import PATIENCE_S, attempts, eventually, wait_until
from tests.system.reliability.caller import Caller
from tests.system.reliability.counting import kill_one

KEYS = [f"k{number}" for number in range(40)]
HOLDS_THE_TURN = """
import os, signal, sys
from bleepstore.metadata.sqlite.write_lock import FairWriteLock
FairWriteLock(sys.argv[1]).enter()
print("held", flush=True)
os.kill(os.getpid(), signal.SIGSTOP)
"""


def put(server: RunningServer, keys: list[str]) -> list[str]:
    """Upload tiny objects, and return the keys whose writes were acknowledged."""
    with Caller(server) as caller:
        return [key for key in keys if caller.call("PUT", f"/bucket/{key}", key.encode()).status == 200]


def assert_there(server: RunningServer, keys: list[str]) -> None:
    with Caller(server) as caller:
        assert [key for key in keys if caller.call("GET", f"/bucket/{key}").body != key.encode()] == []


def filled(server: RunningServer) -> RunningServer:
    with Caller(server) as caller:
        assert caller.call("PUT", "/bucket").status == 200
    assert put(server, KEYS) == KEYS
    return server


@pytest.mark.parametrize("signal_number", [signal.SIGTERM, signal.SIGINT])
def test_after_an_orderly_stop_the_database_file_alone_has_everything(
    start_server: StartServer, signal_number: signal.Signals
) -> None:
    server = filled(start_server(workers=2))
    assert server.process is not None
    server.process.send_signal(signal_number)
    assert server.process.wait(PATIENCE_S) == 0
    database = server.data_dir / "metadata.db"
    alone = database.read_bytes()
    for path in server.data_dir.glob("metadata.db*"):
        path.unlink()
    database.write_bytes(alone)
    server.start()
    assert_there(server, KEYS)


def test_start_up_fails_with_advice_if_a_backup_replaced_a_killed_servers_database(start_server: StartServer) -> None:
    server = filled(start_server(workers=2))
    server.terminate()
    database, backup = server.data_dir / "metadata.db", server.data_dir.parent / "backup.db"
    shutil.copy(database, backup)
    server.start()
    assert put(server, ["later"]) == ["later"]
    server.kill9()
    newer = database.read_bytes()
    shutil.copy(backup, database)
    with pytest.raises(ServerDied, match=r"cannot start: .*metadata\.db was replaced.* To use .* as it is now, move"):
        server.start()
    database.write_bytes(newer)
    server.start()
    assert_there(server, [*KEYS, "later"])


@pytest.mark.parametrize("end", ["-wal", "-shm", ""])
def test_deleted_database_file_stops_writes_and_deleted_wal_or_shm_loses_nothing(
    start_server: StartServer, end: str
) -> None:
    server = filled(start_server(workers=2))
    os.unlink(server.data_dir / f"metadata.db{end}")
    assert put(server, ["a1", "a2", "a3", "a4"]) == []
    event = until_logged(server, "metadata.unwritable")
    assert f"metadata.db{end} was deleted while the server was running" in event
    if end == "-shm":
        before = set(server.worker_pids())
        kill_one(server, 0)
        (new,) = set(server.worker_pids()) - before
        for _ in attempts(PATIENCE_S):  # a worker notices only when it writes
            assert put(server, ["b1", "b2", "b3", "b4"]) == []
            if f" metadata.unwritable pid={new} " in server.log():
                break
        else:
            pytest.fail("the new worker has logged nothing")
    server.terminate()
    if end:  # if the database file itself was deleted, the objects cannot be saved
        server.start()
        assert_there(server, KEYS)


def test_wal_deleted_just_before_shutdown_loses_nothing(start_server: StartServer) -> None:
    server = filled(start_server(workers=1))
    os.unlink(server.data_dir / "metadata.db-wal")
    server.terminate()
    server.start()
    assert_there(server, KEYS)


def test_health_and_log_name_a_stopped_process_that_holds_the_write_lock(start_server: StartServer) -> None:
    server = filled(start_server(environ=real_timeouts("runtime", "metadata.sqlite.store")))
    holder = subprocess.Popen(
        [sys.executable, "-c", HOLDS_THE_TURN, str(server.data_dir / "metadata.db")], cwd=ROOT, stdout=subprocess.PIPE
    )
    try:
        assert holder.stdout is not None
        assert holder.stdout.readline() == b"held\n"
        expected = f"which is stopped: continue it (kill -CONT {holder.pid}) or end it"
        assert eventually(lambda: expected in metadata_health(server))
        assert expected in until_logged(server, "metadata.unwritable")
        assert put(server, ["refused"]) == []
        assert_there(server, KEYS)
    finally:
        holder.kill()
        holder.communicate()
    assert put(server, ["after"]) == ["after"]
    until_logged(server, "metadata.writable")


def metadata_health(server: RunningServer) -> str:
    try:
        with urllib.request.urlopen(f"{server.endpoint}/health", timeout=PATIENCE_S) as answer:
            document = json.load(answer)
    except urllib.error.HTTPError as error:
        document = json.load(error)
    return str(document["components"]["metadata"]["detail"])


def until_logged(server: RunningServer, event: str) -> str:
    """Wait for the first log line that has `event`, and return it."""

    def find() -> str | None:
        return next((line for line in server.log().splitlines() if f" {event} " in line), None)

    return wait_until(find, f"{event} in the log")
