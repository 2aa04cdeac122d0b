"""A real server on the erasure backend serves boto3 while its disks come and go."""

from __future__ import annotations

import json
import urllib.error
import urllib.request
from pathlib import Path
from random import Random
from typing import Any

import pytest
from botocore.exceptions import ClientError

from tests.conftest import StartServer
from tests.support.erasure import erasure_flags
from tests.support.pools import Disks
from tests.support.servers import RunningServer, ServerDied
from tests.support.waiting import eventually

pytestmark = pytest.mark.ci

BUCKET = "erasure"


def storage_health(server: RunningServer) -> tuple[str, str]:
    try:
        response = urllib.request.urlopen(f"{server.endpoint}/health")
    except urllib.error.HTTPError as error:
        response = error
    with response:
        found = json.load(response)["checks"]["storage"]
    return found["status"], found["detail"]


def assert_unavailable(call: Any, **arguments: Any) -> None:
    with pytest.raises(ClientError, match="ServiceUnavailable"):
        call(Bucket=BUCKET, **arguments)


def test_objects_are_read_and_written_while_disks_are_unplugged(start_server: StartServer, tmp_path: Path) -> None:
    disks, random, objects = Disks(tmp_path, 6, is_created=False), Random(1), {}
    server = start_server(*erasure_flags(disks))
    s3 = server.client()
    s3.create_bucket(Bucket=BUCKET)

    def write_and_read_all() -> None:
        for size_bytes in (100_000, 3_000_001):
            body = objects[str(len(objects))] = random.randbytes(size_bytes)
            s3.put_object(Bucket=BUCKET, Key=str(len(objects) - 1), Body=body)
        for key, body in objects.items():
            assert s3.get_object(Bucket=BUCKET, Key=key)["Body"].read() == body
            assert s3.get_object(Bucket=BUCKET, Key=key, Range="bytes=-70000")["Body"].read() == body[-70_000:]

    write_and_read_all()
    assert storage_health(server) == ("ok", "")
    assert "metadata.not_redundant" in server.log()
    for number in (0, 3):
        disks.unplug(number, is_noticed=False)
        write_and_read_all()
    assert eventually(lambda: storage_health(server) == ("ok", f"missing: {disks.paths[0]}, {disks.paths[3]}"))
    with urllib.request.urlopen(f"{server.endpoint}/metrics") as response:
        assert response.read().count(b'bleepstore_disk_free_bytes{disk="storage:') == 4

    server.restart()
    write_and_read_all()

    for number in (1, 2, 4):
        disks.unplug(number, is_noticed=False)
    assert_unavailable(s3.get_object, Key="0")
    assert_unavailable(s3.put_object, Key="new", Body=bytes(100_000))
    assert eventually(lambda: storage_health(server)[0] != "ok")

    for number in range(5):
        disks.plug(number, is_noticed=False)
    assert eventually(lambda: storage_health(server) == ("ok", ""))
    write_and_read_all()
    assert "place.unsettled" not in server.log()


def test_a_server_whose_disks_are_all_unmounted_waits_for_them(start_server: StartServer, tmp_path: Path) -> None:
    disks, body = Disks(tmp_path, 3, is_created=False), bytes(100_000)
    server = start_server(*erasure_flags(disks))
    s3 = server.client()
    s3.create_bucket(Bucket=BUCKET)
    s3.put_object(Bucket=BUCKET, Key="key", Body=body)
    server.kill9()
    for number in range(3):
        disks.unplug(number, is_noticed=False)
    server.start()
    assert "is the disk mounted" in server.log()
    assert_unavailable(s3.get_object, Key="key")
    assert_unavailable(s3.put_object, Key="new", Body=body)
    for number in range(3):
        disks.plug(number, is_noticed=False)
    assert eventually(lambda: storage_health(server) == ("ok", ""))
    assert s3.get_object(Bucket=BUCKET, Key="key")["Body"].read() == body


@pytest.mark.parametrize("is_created", [False, True])
def test_a_code_without_pyeclib_stops_the_start(start_server: StartServer, tmp_path: Path, is_created: bool) -> None:
    disks = Disks(tmp_path, 4, is_created=is_created)
    (tmp_path / "pyeclib.py").write_text("raise ImportError(name='pyeclib')")
    server = RunningServer(tmp_path / "data")
    environ = {"PYTHONPATH": f"{tmp_path}:{server.environment()['PYTHONPATH']}"}
    with pytest.raises(ServerDied, match=r"cannot start: .* the code 2\+2 needs the extra .* install 'pyeclib"):
        start_server(*erasure_flags(disks), environ=environ)
