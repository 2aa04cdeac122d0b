"""RocksDB's files after a crash, with a damaged byte, and in use by another process."""

from __future__ import annotations

import os
import shutil
import subprocess
from contextlib import closing
from pathlib import Path

import pytest

from bleepstore.metadata.base import MetadataUnavailable
from bleepstore.metadata.kv.keyspace import Batch, Keyspace
from tests.components import require_python
from tests.conftest import StartServer

S = b"scope"
KEYS = [b"k%03d" % number for number in range(100)]


def opened(folder: Path) -> Keyspace:
    require_python("rocksdict")
    from bleepstore.metadata.kv.rocksdb import RocksKeyspace

    keyspace = RocksKeyspace(str(folder))
    keyspace.open()
    return keyspace


@pytest.fixture
def crashed(tmp_path: Path) -> Path:
    """The folder of a process that was killed: all commits are in the log."""
    with closing(opened(tmp_path / "running")) as keyspace:
        for key in KEYS:
            keyspace.commit(S, Batch({}, {key: os.urandom(1_000)}))
        return shutil.copytree(tmp_path / "running", tmp_path / "crashed")


def damage(path: Path) -> None:
    data = bytearray(path.read_bytes())
    data[len(data) // 2] ^= 0xFF
    path.write_bytes(data)


def test_a_commit_that_was_cut_off_is_dropped(crashed: Path) -> None:
    (log,) = crashed.glob("*.log")
    os.truncate(log, log.stat().st_size - 100)
    with closing(opened(crashed)) as keyspace:
        assert [key for key, _ in keyspace.scan(S, b"k", b"l", 1_000)] == KEYS[:-1]


def test_a_damaged_log_is_refused_and_left_as_it_is(crashed: Path) -> None:
    (log,) = crashed.glob("*.log")
    damage(log)
    before = log.read_bytes()
    with pytest.raises(MetadataUnavailable) as refused:
        opened(crashed)
    assert "Corruption" in refused.value.advice
    assert log.read_bytes() == before


def test_a_damaged_table_is_an_error_and_not_a_short_listing(crashed: Path) -> None:
    opened(crashed).close()  # writes the log into a table
    (table,) = crashed.glob("*.sst")
    damage(table)
    with closing(opened(crashed)) as keyspace:
        with pytest.raises(MetadataUnavailable) as refused:
            keyspace.scan(S, b"k", b"l", 1_000)
        assert table.name in refused.value.advice
        with pytest.raises(MetadataUnavailable):
            [keyspace.get(S, key) for key in KEYS]


@pytest.mark.full
def test_a_command_beside_the_server_is_told_to_stop_it(start_server: StartServer) -> None:
    require_python("rocksdict")
    server = start_server(environ={"BLEEPSTORE_METADATA_ENGINE": "rocksdb"})
    command = [*server.command()[:3], "sweep", "--data-dir", str(server.data_dir)]
    done = subprocess.run(command, env=server.environment(), capture_output=True, text=True, timeout=120)
    folder = server.data_dir / "metadata.rocksdb"
    assert done.returncode == 2
    assert done.stderr == f"bleepstore: another process uses the metadata in {folder}. Stop the server first.\n"
