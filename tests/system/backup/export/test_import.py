"""End-to-end tests for `bleepstore import`: its input sources, and the operations that an unfinished import blocks."""

from __future__ import annotations

import gzip
import subprocess
import sys
from pathlib import Path

import pytest

from bleepstore.backup.export.file_reader import ImportRefused, open_checked
from bleepstore.backup.export.importer import Importer
from bleepstore.core.gc.sweep import Sweeper
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.sqlite.store import SqliteStore
from tests import ROOT
from tests.conftest import StartServer
from tests.contract.metadata.exchange import load, whole, written
from tests.contract.metadata.importing import BRANCHED, CutOff, appended
from tests.support.servers import RunningServer, ServerDied
from tests.system.reliability.aftermath import COMMAND_TIMEOUT_S, run, sweep
from tests.unit.core.world import World

TEXT = "".join(appended(BRANCHED)).encode()


def begin_an_import(metadata: MetadataStore) -> None:
    with written(whole()) as file, pytest.raises(KeyboardInterrupt):
        Importer(CutOff(metadata, 1), file).run()  # type: ignore[arg-type]


@pytest.mark.ci
@pytest.mark.parametrize(
    ("path", "data"),
    [
        pytest.param("-", gzip.compress(TEXT), id="gzip"),
        pytest.param("/dev/stdin", TEXT, id="named", marks=pytest.mark.full),
    ],
)
def test_import_can_read_from_a_pipe(tmp_path: Path, path: str, data: bytes) -> None:
    """The test is known to fail if the pipe is not copied to a file."""
    target = RunningServer(tmp_path / "data")
    done = subprocess.run(
        [sys.executable, "-m", "bleepstore", "import", "--data-dir", str(target.data_dir), path],
        input=data, cwd=ROOT, env=target.environment(), capture_output=True, timeout=COMMAND_TIMEOUT_S,
    )  # fmt: skip
    assert b"1 buckets, 4 versions" in done.stdout, done.stderr


@pytest.mark.parametrize("data", [TEXT, gzip.compress(TEXT)], ids=["plain", "gzip"])
def test_truncated_file_is_rejected(tmp_path: Path, data: bytes) -> None:
    path = tmp_path / "file"
    path.write_bytes(data)
    with open_checked(str(path)) as file:
        assert file.lines == TEXT.count(b"\n")
    for length in (*range(0, len(data) - 2, 17), len(data) - 2):
        path.write_bytes(data[:length])
        with pytest.raises(ImportRefused), open_checked(str(path)):
            pass


def test_a_sweep_that_is_running_deletes_nothing_until_the_import_is_finished() -> None:
    """The test is known to fail if `DeleteGuard` does not check for a running import."""
    world = World()
    sweeper = Sweeper(world.store, "test")
    sweeper.run_once()
    blobs = {world.blob(b"of a line that is not loaded yet"), world.put("garbage", b"deleted")}
    world.delete("garbage")
    begin_an_import(world.metadata)
    world.later(4_000)
    with pytest.raises(ServiceUnavailable, match="an import into this metadata store is under way"):
        sweeper.run_once()
    assert world.blobs() == blobs
    load(world.metadata, whole())
    sweeper.run_once()
    assert world.blobs() < blobs


@pytest.mark.full
def test_unfinished_import_blocks_startup_export_and_backup(start_server: StartServer, tmp_path: Path) -> None:
    """The test is known to fail without the check at start-up."""
    server = start_server()
    server.kill9()
    metadata = SqliteStore(str(server.data_dir / "metadata.db"))
    metadata.open()
    try:
        with written(appended(BRANCHED)) as file, pytest.raises(KeyboardInterrupt):
            Importer(CutOff(metadata, 1), file).run()  # type: ignore[arg-type]
    finally:
        metadata.close()
    with pytest.raises(ServerDied, match="cannot start: .*an import into this metadata store"):
        server.start()
    for command in ("export", "backup"):
        with pytest.raises(AssertionError, match="an import into this metadata store"):
            run(server, command, str(tmp_path / command))
    assert "given up" in run(server, "import", "--abandon")
    server.start()


@pytest.mark.full
def test_import_with_replace_is_rejected_if_its_blobs_were_swept(start_server: StartServer, tmp_path: Path) -> None:
    server = start_server("--storage.inline_max_bytes", "0")
    s3, where = server.client(), {"Bucket": "photos", "Key": "k"}
    s3.create_bucket(Bucket="photos")
    s3.put_object(**where, Body=b"old")
    run(server, "export", str(tmp_path / "file"))
    s3.put_object(**where, Body=b"new")
    server.kill9()
    sweep(server)
    with pytest.raises(AssertionError, match="does not have the bytes of 'photos/k'"):
        run(server, "import", "--replace", str(tmp_path / "file"))
    assert server.start().client().get_object(**where)["Body"].read() == b"new"
