"""A running server sweeps by itself, and a restart cleans up the files that a kill left behind."""

from __future__ import annotations

import http.client
import io
import os
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import pytest

from tests.conftest import StartServer
from tests.support.components import require_python
from tests.support.data_files import blob_files, temporary_files
from tests.support.erasure import erasure_flags
from tests.support.pools import Disks
from tests.support.waiting import PATIENCE_S, eventually
from tests.system.reliability.counting import samples, scrape

LARGE = os.urandom(300_000)  # above any inline limit


def test_server_sweeps_overwritten_deleted_and_aborted_blobs_and_keeps_the_rest(start_server: StartServer) -> None:
    server = start_server("--storage.garbage_grace_s", "1", workers=2)
    client = server.client()
    client.create_bucket(Bucket="bucket")
    for key in ("kept", "overwritten", "deleted"):
        client.put_object(Bucket="bucket", Key=key, Body=LARGE)
    client.put_object(Bucket="bucket", Key="overwritten", Body=LARGE[::-1])
    client.delete_object(Bucket="bucket", Key="deleted")
    upload = client.create_multipart_upload(Bucket="bucket", Key="aborted")
    where = {"Bucket": "bucket", "Key": "aborted", "UploadId": upload["UploadId"]}
    for number in (1, 2, 3):
        client.upload_part(**where, PartNumber=number, Body=LARGE)
    client.abort_multipart_upload(**where)
    assert eventually(lambda: len(blob_files(server.data_dir)) == 2)
    assert client.get_object(Bucket="bucket", Key="kept")["Body"].read() == LARGE
    assert client.get_object(Bucket="bucket", Key="overwritten")["Body"].read() == LARGE[::-1]


def test_restart_removes_temporary_files_of_killed_uploads(start_server: StartServer) -> None:
    server = start_server()
    client = server.client(signature_version="s3v4")
    client.create_bucket(Bucket="bucket")
    client.put_object(Bucket="bucket", Key="kept", Body=LARGE)
    url = client.generate_presigned_url("put_object", Params={"Bucket": "bucket", "Key": "lost"})
    connection = http.client.HTTPConnection(server.host, server.port, timeout=PATIENCE_S)
    connection.putrequest("PUT", url.removeprefix(server.endpoint))
    connection.putheader("Content-Length", str(64 << 20))
    connection.endheaders(bytes(32 << 20))
    assert eventually(lambda: any(path.stat().st_size > 1 << 20 for path in temporary_files(server.data_dir)))
    server.kill9()
    connection.close()
    assert temporary_files(server.data_dir)
    server.start()
    assert eventually(lambda: not temporary_files(server.data_dir))
    assert [each["Key"] for each in server.client().list_objects_v2(Bucket="bucket")["Contents"]] == ["kept"]
    assert len(blob_files(server.data_dir)) == 1


@pytest.mark.parametrize(
    "backend", [pytest.param("local", marks=pytest.mark.ci), pytest.param("erasure", marks=pytest.mark.full)]
)
def test_a_download_outlives_the_grace_period_of_its_replaced_object(
    start_server: StartServer, tmp_path: Path, backend: str
) -> None:
    """Garbage from after the overwrite is swept while the download waits."""
    disks = erasure_flags(Disks(tmp_path, 3, is_created=False)) if backend == "erasure" else []
    server = start_server("--storage.garbage_grace_s", "20", "--server.limits.body_stall_timeout_s", "3600", *disks)
    client, body = server.client(), os.urandom(40 << 20)
    client.create_bucket(Bucket="bucket")
    client.upload_fileobj(io.BytesIO(body), "bucket", "k")
    download = client.get_object(Bucket="bucket", Key="k")["Body"]
    client.put_object(Bucket="bucket", Key="k", Body=LARGE)
    client.put_object(Bucket="bucket", Key="k", Body=b"new")

    def deleted() -> float:
        counts = samples(scrape(server), "bleepstore_background_actions_total")
        return counts.get((("action", "blobs_deleted"), ("task", "sweep")), 0)

    assert eventually(deleted)
    assert deleted() == 1
    assert download.read() == body


@pytest.mark.ci
@pytest.mark.parametrize("engine", ["sqlite", "rocksdb"])
def test_an_idle_server_returns_the_space_of_small_objects(start_server: StartServer, engine: str) -> None:
    if engine == "rocksdb":
        require_python("rocksdict")
    server, keys = start_server("--metadata.engine", engine), [f"k{number}" for number in range(400)]
    client = server.client()
    client.create_bucket(Bucket="bucket")
    with ThreadPoolExecutor(8) as threads:
        list(threads.map(lambda key: client.put_object(Bucket="bucket", Key=key, Body=LARGE[:60_000]), [*keys, "kept"]))

    def size_bytes() -> int:
        with suppress(FileNotFoundError):  # a compaction has just deleted a file
            files = [path for path in server.data_dir.rglob("*") if path.suffix != ".ballast"]
            return sum(path.stat().st_size for path in files)
        return 1 << 30

    assert size_bytes() > 24_000_000
    client.delete_objects(Bucket="bucket", Delete={"Objects": [{"Key": key} for key in keys]})
    assert eventually(lambda: size_bytes() < 6_000_000)
    server.kill9()
    server.start()
    assert server.client().get_object(Bucket="bucket", Key="kept")["Body"].read() == LARGE[:60_000]
