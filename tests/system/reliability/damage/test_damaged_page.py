"""The repairs of docs/operate/integrity.md on one disk: a damaged page of SQLite, and the blob of a version that must stay."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path
from random import Random

import pytest
from botocore.exceptions import ClientError

from tests.conftest import StartServer
from tests.support.advice import advised
from tests.support.damage import download, flip, put_damaged
from tests.support.servers import RunningServer


def run(server: RunningServer, *arguments: str, data_dir: Path | None = None) -> tuple[int, str]:
    command = [*server.command()[:3], *arguments, "--data-dir", str(data_dir or server.data_dir)]
    done = subprocess.run(command, cwd=server.cwd, env=server.environment(), capture_output=True, text=True)
    return done.returncode, done.stdout + done.stderr


def test_the_advice_for_a_damaged_page_costs_only_the_damaged_object(start_server: StartServer, tmp_path: Path) -> None:
    server, bodies = start_server(), {f"k{number}": Random(number).randbytes(300) for number in range(40)}
    s3, database = server.client(), server.data_dir / "metadata.db"
    s3.create_bucket(Bucket="small")
    for key, body in bodies.items():
        s3.put_object(Bucket="small", Key=key, Body=body)
    server.terminate()
    flip(database, database.read_bytes().rindex(bodies.pop("k20")))
    server.start()
    with pytest.raises(ClientError, match="--renew-checksums"):
        s3.delete_object(Bucket="small", Key="k20")
    assert "--renew-checksums" in run(server, "backup", str(tmp_path / "backup"))[1]
    status, output = run(server, "scrub")
    assert status == 3
    server.terminate()
    for _ in range(2):
        assert "small/k20" in run(server, *advised(output, "fsck"))[1]
    server.start()
    assert download(s3, "small", "k20") is None
    s3.delete_object(Bucket="small", Key="k20")
    assert {key: download(s3, "small", key) for key in bodies} == bodies
    assert run(server, "scrub")[0] == run(server, "backup", str(tmp_path / "backup"))[0] == 0


def test_a_blob_is_put_back_from_a_restored_backup(start_server: StartServer, tmp_path: Path) -> None:
    server, body = start_server(), Random(0).randbytes(200_000)
    s3, place = server.client(), str(tmp_path / "backup")
    s3.create_bucket(Bucket="large")
    blob = put_damaged(s3, server.data_dir, Bucket="large", Key="kept", Body=body)
    flip(blob)  # intact for the backup
    assert run(server, "backup", place)[0] == 0
    flip(blob)
    assert download(s3, "large", "kept") is None
    assert run(server, "restore", place, data_dir=tmp_path / "restored")[0] == 0
    shutil.copyfile(next((tmp_path / "restored").rglob(blob.name)), blob)
    assert download(s3, "large", "kept") == body
    assert run(server, "scrub")[0] == 0
