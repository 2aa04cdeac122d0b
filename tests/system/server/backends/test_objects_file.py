"""With `storage.backend: sqlite`, a copy of the database file alone has every object after a clean shutdown."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from bleepstore.storage.sqlite.backend import SqliteStorage
from tests.contract.storage_contract import read_all
from tests.support.servers import RunningServer

BODY = os.urandom(100_000)


@pytest.mark.ci
def test_database_file_alone_has_every_object_after_a_clean_shutdown(tmp_path: Path) -> None:
    server = RunningServer(tmp_path / "data", args=("--storage.backend", "sqlite"))
    try:
        client = server.start().client()
        client.create_bucket(Bucket="bucket")
        for number in range(3):
            client.put_object(Bucket="bucket", Key=f"{number}", Body=BODY)
        server.terminate()
    finally:
        server.kill9()
    assert not (server.data_dir / "objects.db-wal").exists()
    copy = tmp_path / "copy.db"
    copy.write_bytes((server.data_dir / "objects.db").read_bytes())
    storage = SqliteStorage(str(copy))
    storage.open()
    assert [read_all(storage.read(blob.ref)) for blob in storage.scan(1 << 60)] == [BODY] * 3
    storage.close()
