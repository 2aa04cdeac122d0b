"""RocksDB's files after a crash, with a damaged byte, in use by another process, and on a slow or failing disk."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import IO, Any

import pytest

from bleepstore.domain.errors import SlowDown
from bleepstore.metadata.base import MetadataUnavailable, OutcomeUnknown
from bleepstore.metadata.kv.keyspace import Batch, Keyspace
from tests.conftest import StartServer
from tests.support.components import require, require_python
from tests.support.waiting import NEVER_S, PATIENCE_S, eventually, takes_at_least

S = b"scope"
WAIT_MAX_S = "bleepstore.metadata.engines.rocksdb.WAIT_MAX_S"
KEYS = [b"k%03d" % number for number in range(100)]


def opened(folder: Path) -> Keyspace:
    require_python("rocksdict")
    from bleepstore.metadata.engines.rocksdb import RocksKeyspace

    keyspace = RocksKeyspace(str(folder))
    keyspace.open()
    return keyspace


def crash_after(tmp_path: Path, *sizes_bytes: int) -> Path:
    """Return the log of a killed process, which has committed one value of each size."""
    with closing(opened(tmp_path / "running")) as keyspace:
        for key, size_bytes in zip(KEYS, sizes_bytes, strict=False):
            keyspace.commit(S, Batch({}, {key: b"x" * size_bytes}))
        (log,) = shutil.copytree(tmp_path / "running", tmp_path / "crashed").glob("*.log")
    return log


@pytest.fixture
def crashed(tmp_path: Path) -> Path:
    return crash_after(tmp_path, *[1_000] * len(KEYS)).parent


def damage(path: Path) -> None:
    data = bytearray(path.read_bytes())
    data[len(data) // 2] ^= 0xFF
    path.write_bytes(data)


def test_a_truncated_last_commit_is_dropped(crashed: Path) -> None:
    (log,) = crashed.glob("*.log")
    os.truncate(log, log.stat().st_size - 100)
    with closing(opened(crashed)) as keyspace:
        assert [key for key, _ in keyspace.scan(S, b"k", b"l", 1_000)] == KEYS[:-1]


def zero(log: Path, start: int, end: int) -> None:
    data = log.read_bytes()
    log.write_bytes(data[:start] + bytes(end - start) + data[end:])


@pytest.mark.parametrize("page", [0, 1, 7, 8, 9, 16, 19])  # RocksDB's blocks have eight pages
def test_a_last_commit_that_lost_a_page_in_a_power_cut_is_dropped_with_a_warning_and_a_copy(
    tmp_path: Path, page: int, caplog: pytest.LogCaptureFixture
) -> None:
    synced_bytes = crash_after(tmp_path / "before", 1_000).stat().st_size
    log = crash_after(tmp_path, 1_000, 80_000)
    zero(log, max(page * 4_096, synced_bytes), min((page + 1) * 4_096, log.stat().st_size))
    torn = log.read_bytes()
    for count in (1, 2):
        with closing(opened(log.parent)) as keyspace:
            assert [key for key, _ in keyspace.scan(S, b"k", b"l", 1_000)] == KEYS[:count]
            keyspace.commit(S, Batch({}, {KEYS[count]: b"later"}))
    (warning,) = [vars(each) for each in caplog.records if each.msg == "rocksdb.commit_dropped"]
    assert [Path(each).read_bytes() for each in warning["kept"]] == [torn]


@pytest.mark.parametrize("page", [0, 1, 8, 17])
def test_a_lost_page_before_the_last_commit_prevents_opening(tmp_path: Path, page: int) -> None:
    log = crash_after(tmp_path, 80_000, 10)
    zero(log, page * 4_096, (page + 1) * 4_096)
    with pytest.raises(MetadataUnavailable):
        opened(log.parent)


def test_a_changed_byte_in_the_last_commit_prevents_opening(tmp_path: Path) -> None:
    damage(log := crash_after(tmp_path, 1_000, 80_000))
    with pytest.raises(MetadataUnavailable):
        opened(log.parent)


def test_a_damaged_log_prevents_opening_and_is_left_unchanged(crashed: Path) -> None:
    (log,) = crashed.glob("*.log")
    damage(log)
    before = log.read_bytes()
    with pytest.raises(MetadataUnavailable) as refused:
        opened(crashed)
    assert "Corruption" in refused.value.advice
    assert log.read_bytes() == before


def test_a_damaged_table_is_an_error_and_not_a_short_listing(crashed: Path) -> None:
    opened(crashed).close()  # flushes the log to a table
    (table,) = crashed.glob("*.sst")
    damage(table)
    with closing(opened(crashed)) as keyspace:
        with pytest.raises(MetadataUnavailable) as refused:
            keyspace.scan(S, b"k", b"l", 1_000)
        assert table.name in refused.value.advice
        with pytest.raises(MetadataUnavailable):
            [keyspace.get(S, key) for key in KEYS]
        with pytest.raises(MetadataUnavailable):
            keyspace.get_many(S, KEYS)


def table_and_log_bytes(folder: Path) -> int:
    with suppress(FileNotFoundError):  # a compaction has just deleted a file
        return sum(path.stat().st_size for path in folder.iterdir() if path.suffix in (".sst", ".log"))
    return 1 << 30


def test_a_compaction_in_the_middle_of_a_deletion_is_followed_by_one_for_the_rest(tmp_path: Path) -> None:
    """The rest is only a few keys, but they take nearly all the space."""
    small = [b"small%04d" % number for number in range(2_000)]
    with closing(opened(tmp_path)) as keyspace:
        keyspace.commit(S, Batch({}, dict.fromkeys(small, b"x") | {key: os.urandom(60_000) for key in KEYS}))
        for deleted in (small, KEYS[1:]):
            keyspace.commit(S, Batch({}, dict.fromkeys(deleted)))
            keyspace.release_space()
        assert eventually(lambda: table_and_log_bytes(tmp_path) < 200_000)
        assert [key for key, _ in keyspace.scan(S, b"a", b"z", 1_000)] == KEYS[:1]


@pytest.mark.parametrize(("size_bytes", "deletes"), [(100, 99), (60_000, 40)], ids=["small", "mostly in use"])
def test_a_database_with_little_to_return_is_not_compacted(tmp_path: Path, size_bytes: int, deletes: int) -> None:
    with closing(opened(tmp_path)) as keyspace:
        keyspace.commit(S, Batch({}, {key: os.urandom(size_bytes) for key in KEYS}))
        keyspace.commit(S, Batch({}, dict.fromkeys(KEYS[:deletes])))
        keyspace.release_space()
        assert not list(tmp_path.glob("*.sst"))


@contextmanager
def syncs_with(fault: str) -> Iterator[IO[bytes]]:
    """Inject a fault into this process's syncs, and yield strace's output."""
    command = [require("strace"), "-f", "-e", "trace=fdatasync", "-e", f"inject=fdatasync:{fault}", f"-p{os.getpid()}"]
    with subprocess.Popen(command, stderr=subprocess.PIPE, bufsize=0) as tracer:
        try:
            assert tracer.stderr is not None
            assert b"attached" in tracer.stderr.readline()
            yield tracer.stderr
        finally:
            tracer.terminate()


@pytest.mark.full
def test_a_pending_sync_blocks_only_reads_of_the_keys_being_committed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """I8: if the sync held the GIL, this thread could not continue. I9: no reader sees data that is not durable."""
    with closing(opened(tmp_path)) as keyspace, ThreadPoolExecutor(2) as threads:
        keyspace.commit(S, Batch({}, {b"changed": b"old", b"deleted": b"old", b"other": b"old"}))
        with syncs_with(f"delay_enter={PATIENCE_S:.0f}s") as trace:
            commit = threads.submit(keyspace.commit, S, Batch({}, {b"changed": b"new", b"deleted": None}))
            said = b""
            while b"fdatasync(" not in said:
                said += trace.read(1) or pytest.fail("strace has ended")
            assert keyspace.get(S, b"other") is not None
            assert len(keyspace.scan(S, b"o", b"p", 10)) == 1
            monkeypatch.setattr(WAIT_MAX_S, 0.01)
            for key in (b"changed", b"deleted"):
                with pytest.raises(MetadataUnavailable):
                    keyspace.get(S, key)
                with pytest.raises(MetadataUnavailable):
                    keyspace.get_many(S, [b"other", key])
                with pytest.raises(MetadataUnavailable):
                    keyspace.scan(S, key, key + b"\0", 10)
            monkeypatch.setattr(WAIT_MAX_S, NEVER_S)
            read = threads.submit(keyspace.scan, S, b"a", b"z", 10)
            assert not commit.done()
        commit.result(PATIENCE_S)
        assert [entry.value for _, entry in read.result(PATIENCE_S)] == [b"new", b"old"]


@pytest.mark.full
def test_a_commit_whose_sync_failed_has_an_unknown_outcome_and_cannot_be_read(tmp_path: Path) -> None:
    keyspace = opened(tmp_path)
    with syncs_with("error=EIO"), pytest.raises(OutcomeUnknown):
        keyspace.commit(S, Batch({}, {b"key": b"value"}))
    with pytest.raises(MetadataUnavailable):
        keyspace.get(S, b"key")
    with suppress(Exception):  # RocksDB reports the failure once more
        keyspace.close()


def test_a_stalled_write_times_out_with_slow_down(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """RocksDB's own write stall would hold the GIL.

    The test configures a single table to stop all writes without triggering a compaction.
    """
    keyspace: Any = opened(tmp_path)
    with closing(keyspace):
        keyspace.commit(S, Batch({}, {b"first": b""}))
        keyspace._database.flush()
        keyspace._database.set_options({"level0_stop_writes_trigger": "1"})
        monkeypatch.setattr(WAIT_MAX_S, 0.05)
        with takes_at_least(0.05), pytest.raises(SlowDown):
            keyspace.commit(S, Batch({}, {b"second": b""}))
        keyspace._database.set_options({"level0_stop_writes_trigger": "36"})
        assert keyspace.get(S, b"second") is None
        keyspace.commit(S, Batch({b"second": None}, {b"second": b""}))


@pytest.mark.full
def test_a_command_run_alongside_the_server_fails_with_advice_to_stop_the_server(start_server: StartServer) -> None:
    require_python("rocksdict")
    server = start_server(environ={"BLEEPSTORE_METADATA_ENGINE": "rocksdb"})
    command = [*server.command()[:3], "sweep", "--data-dir", str(server.data_dir)]
    done = subprocess.run(command, env=server.environment(), capture_output=True, text=True, timeout=120)
    folder = server.data_dir / "metadata.rocksdb"
    assert done.returncode == 2
    assert done.stderr == f"bleepstore: another process uses the metadata in {folder}. Stop the server first.\n"
