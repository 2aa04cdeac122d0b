"""Tests for the messages that the operator gets when an import cannot restore everything."""

from __future__ import annotations

from pathlib import Path

import pytest

from bleepstore.backup.export.file_reader import ImportRefused
from bleepstore.backup.export.importer import Importer
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.conftest import StartServer
from tests.contract.metadata.exchange import load, whole, written
from tests.contract.metadata.importing import CutOff
from tests.support.servers import RunningServer
from tests.system.reliability.aftermath import run, sweep


@pytest.mark.full
def test_bucket_with_swept_blobs_is_rejected_before_the_import_begins(
    start_server: StartServer, tmp_path: Path
) -> None:
    """The test is known to fail if only `--replace` checks for the blobs.

    The import then cannot finish, and no server can start.
    """
    server = start_server("--storage.inline_max_bytes", "0")
    s3, file = server.client(), tmp_path / "file"
    s3.create_bucket(Bucket="photos")
    s3.put_object(Bucket="photos", Key="k", Body=b"old")
    run(server, "export", str(file))
    s3.delete_object(Bucket="photos", Key="k")
    s3.delete_bucket(Bucket="photos")
    server.kill9()
    sweep(server)
    with pytest.raises(AssertionError, match="does not have the bytes of 'photos/k'"):
        run(server, "import", str(file))
    assert server.start().client().list_buckets()["Buckets"] == []

    server.kill9()
    metadata = SqliteStore(str(server.data_dir / "metadata.db"))
    metadata.open()
    try:  # as with a backend that cannot be checked beforehand
        with pytest.raises(ImportRefused, match="this store has deleted.*--abandon"):
            load(metadata, file.read_text().splitlines(keepends=True))
    finally:
        metadata.close()


@pytest.mark.full
def test_abandoning_an_import_warns_that_a_bucket_may_be_incomplete(tmp_path: Path) -> None:
    """The test is known to fail if `--abandon` does not read the import's system property."""
    server = RunningServer(tmp_path / "data")
    server.data_dir.mkdir(exist_ok=True)
    metadata = SqliteStore(str(server.data_dir / "metadata.db"))
    metadata.migrate()
    metadata.open()
    try:
        with written(whole()) as file, pytest.raises(KeyboardInterrupt):
            Importer(CutOff(metadata, 1), file).run()  # type: ignore[arg-type]
    finally:
        metadata.close()
    assert "may be incomplete" in run(server, "import", "--abandon")
