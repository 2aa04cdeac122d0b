"""R-34: a server that starts on foreign, missing or outdated data loses nothing, and tells the operator what to do.

tests/unit/core/ownership/test_monitor.py shows why each check is needed: without it, the same scenarios lose blobs.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any

import pytest
from botocore.exceptions import ClientError

from tests.conftest import StartServer
from tests.support.servers import RunningServer, ServerDied
from tests.support.waiting import PATIENCE_S, eventually, let_pass
from tests.system.reliability.sweep.operating import LARGE, command, put, read

AT_ONCE = ("--storage.garbage_grace_s", "0", "--storage.orphan_grace_s", "1", "--storage.orphan_keep_s", "0")


def refusal(start_server: StartServer, *args: str, **fields: Any) -> str:
    """Start a server that must refuse to start, and return its error message."""
    with pytest.raises(ServerDied) as died:
        start_server(*args, **fields)
    return str(died.value)


def get(server: RunningServer, path: str) -> tuple[int, Any]:
    try:
        with urllib.request.urlopen(server.endpoint + path, timeout=PATIENCE_S) as answer:
            return answer.status, json.load(answer)
    except urllib.error.HTTPError as error:
        return error.code, json.load(error)


@pytest.fixture(params=["local", "sqlite", "aws"])
def place(request: pytest.FixtureRequest, tmp_path: Path) -> list[str]:
    """Return the flags for a backend whose blobs are outside the data directory."""
    if request.param == "local":
        return ["--storage.local.root_dir", str(tmp_path / "place")]
    if request.param == "sqlite":
        return ["--storage.backend", "sqlite", "--storage.sqlite.path", str(tmp_path / "place.db")]
    endpoint = request.getfixturevalue("moto")
    import boto3

    bucket = f"place-{os.urandom(6).hex()}"
    keys = {"aws_access_key_id": "key", "aws_secret_access_key": "secret", "region_name": "us-east-1"}
    boto3.client("s3", endpoint_url=endpoint, **keys).create_bucket(Bucket=bucket)
    return [
        "--storage.backend", "aws", "--storage.aws.bucket", bucket, "--storage.aws.endpoint_url", endpoint,
        "--storage.aws.use_path_style", "true", "--storage.aws.region", "us-east-1",
        "--storage.aws.access_key_id", "key", "--storage.aws.secret_access_key", "secret",
    ]  # fmt: skip


def test_server_refuses_to_start_on_another_servers_storage_location(
    start_server: StartServer, place: list[str]
) -> None:
    """The server has new metadata, but its storage location belongs to another server."""
    first = start_server(*place, *AT_ONCE)
    put(first, "a", "b")
    first.terminate()
    for engine in ("sqlite", "memory"):
        said = refusal(start_server, *place, *AT_ONCE, "--metadata.engine", engine)
        assert "holds blobs that this metadata does not know" in said
        assert str(first.data_dir / "metadata.db") in said
    first.start()
    assert read(first, "a") == LARGE + b"a"


def test_the_refusal_of_another_servers_empty_location_claims_no_blobs(start_server: StartServer) -> None:
    first, second = start_server(), start_server()
    put(first, "a")
    put(second, "a")
    for server in (first, second):
        server.terminate()
    shutil.rmtree(first.data_dir / "objects")
    shutil.rmtree(second.data_dir / "objects/blobs")
    shutil.move(second.data_dir / "objects", first.data_dir)
    assert "belongs to other metadata, and has none of the blobs" in refusal(start_server, data_dir=first.data_dir)


def test_blobs_can_be_recovered_into_lost_and_found_after_the_database_is_lost(
    start_server: StartServer, place: list[str]
) -> None:
    first = start_server(*place, *AT_ONCE)
    put(first, "a")
    first.terminate()
    shutil.rmtree(first.data_dir)
    said = refusal(start_server, *place, *AT_ONCE)
    token = re.findall(r"--storage\.adopt (\w+)", said)[0]
    second = start_server(*place, *AT_ONCE, environ={"BLEEPSTORE_STORAGE_ADOPT": token})
    put(second, "new")
    let_pass(1.5)  # longer than any grace period in this test
    status, said = command(second, "sweep")
    assert (status, "fsck --adopt" in said) == (1, True)
    status, said = command(second, "fsck", "--adopt")
    assert (status, "salvaged 1" in said) == (0, True), said
    s3 = second.client()
    (found,) = s3.list_objects_v2(Bucket="lost-and-found")["Contents"]
    assert s3.get_object(Bucket="lost-and-found", Key=found["Key"])["Body"].read() == LARGE + b"a"
    assert command(second, "sweep")[0] == 0
    assert read(second, "new") == LARGE + b"new"


def test_restoring_old_metadata_suspends_deletes_and_keeps_newer_blobs(start_server: StartServer) -> None:
    server = start_server(*AT_ONCE)
    files = [server.data_dir / name for name in ("metadata.db", "metadata.db-wal")]
    put(server, "old")
    server.terminate()
    backup = {file: file.read_bytes() for file in files if file.exists()}
    server.start()
    put(server, "new")
    server.terminate()
    for file in server.data_dir.glob("metadata.db*"):
        file.unlink()
    for file, content in backup.items():
        file.write_bytes(content)
    server.start()
    let_pass(1.5)
    assert "older than the blobs" in command(server, "sweep")[1]
    said = command(server, "fsck")[1]
    assert "warning place back end main" in said
    assert "orphans 1" in said
    assert "nothing is deleted here" in get(server, "/health")[1]["components"]["storage"]["detail"]
    status, said = command(server, "fsck", "--adopt")
    assert (status, "salvaged 1" in said) == (0, True), said
    assert command(server, "sweep")[0] == 0
    assert read(server, "old") == LARGE + b"old"


def test_importing_an_old_export_keeps_blobs_that_were_written_just_before_a_kill(
    start_server: StartServer, place: list[str], tmp_path: Path
) -> None:
    """No heartbeat has copied the counter of the newer write into the marker."""
    first = start_server(*place, *AT_ONCE)
    put(first, "old")
    assert command(first, "export", export := str(tmp_path / "export"))[0] == 0
    put(first, "new")
    first.kill9()
    shutil.rmtree(first.data_dir)
    assert command(first, "import", export)[0] == 0
    first.start()
    assert "restored or imported" in command(first, "sweep")[1]


def test_unmounted_disk_is_treated_as_unavailable_rather_than_empty(start_server: StartServer, tmp_path: Path) -> None:
    """The disk is missing both while serving and at start-up.

    The server is not ready, writes nothing to the mount point, and recovers by itself when the disk returns.
    """
    disk, elsewhere = tmp_path / "disk", tmp_path / "unplugged"
    server = start_server("--storage.local.root_dir", str(disk), *AT_ONCE)
    put(server, "a")

    def is_refused() -> None:
        assert eventually(lambda: get(server, "/readyz")[0] == 503)
        assert "may not be mounted" in get(server, "/health")[1]["components"]["storage"]["detail"]
        for attempt in (lambda: put(server, "b"), lambda: read(server, "a")):
            with pytest.raises(ClientError, match="ServiceUnavailable"):
                attempt()
        assert list(disk.iterdir()) == []

    disk.rename(elsewhere)
    disk.mkdir()
    is_refused()
    server.terminate()
    server.start()
    is_refused()
    disk.rmdir()
    elsewhere.rename(disk)
    assert eventually(lambda: get(server, "/readyz")[0] == 200)
    put(server, "b")
    assert (read(server, "a"), read(server, "b")) == (LARGE + b"a", LARGE + b"b")


def test_named_backend_with_foreign_blobs_is_unavailable_while_other_backends_serve(
    start_server: StartServer, tmp_path: Path
) -> None:
    other = start_server()
    put(other, "a")
    other.terminate()
    entry = {"cold": {"backend": "local", "buckets": ["cold*"], "local": {"root_dir": str(other.data_dir / "objects")}}}
    server = start_server("--storage.backends", json.dumps(entry), *AT_ONCE)
    put(server, "b")
    s3 = server.client()
    s3.create_bucket(Bucket="cold-one")
    with pytest.raises(ClientError, match="ServiceUnavailable"):
        s3.put_object(Bucket="cold-one", Key="k", Body=LARGE)
    assert get(server, "/readyz")[0] == 200
    assert get(server, "/health")[1]["components"]["storage.cold"]["status"] == "error"
    assert read(server, "b") == LARGE + b"b"
    server.terminate()
    other.start()
    assert read(other, "a") == LARGE + b"a"
