"""Tests named backends over HTTP: which backend stores a bucket's data, and that reads work with any of them."""

from __future__ import annotations

import http.client
import json
import os
import re
from pathlib import Path
from typing import Any

import pytest
from botocore.exceptions import ClientError

from tests.api.s3.backends import MIB, blobs, body, flags
from tests.conftest import StartServer
from tests.support import storages
from tests.support.data_files import blob_files
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S

pytestmark = pytest.mark.skipif(storages.VARIABLE in os.environ, reason="these servers have backends of their own")


def read(s3: Any, bucket: str, key: str, **options: Any) -> bytes:
    data: bytes = s3.get_object(Bucket=bucket, Key=key, **options)["Body"].read()
    return data


def in_location(location: str) -> dict[str, Any]:
    return {"CreateBucketConfiguration": {"LocationConstraint": location}}


def probe(server: RunningServer, path: str) -> tuple[int, Any]:
    connection = http.client.HTTPConnection(server.host, server.port, timeout=PATIENCE_S)
    try:
        connection.request("GET", path)
        answer = connection.getresponse()
        return answer.status, json.loads(answer.read())
    finally:
        connection.close()


def test_bucket_name_or_location_constraint_selects_the_backend(start_server: StartServer, tmp_path: Path) -> None:
    server = start_server(*flags(tmp_path, buckets=["archive-*"], location="deep"), workers=2)
    s3 = server.client()
    main, cold = server.data_dir / "objects", tmp_path / "cold"
    s3.create_bucket(Bucket="plain")
    s3.put_object(Bucket="plain", Key="k", Body=body(1))
    assert (blobs(main), blobs(cold)) == ([100_000], [])

    s3.create_bucket(Bucket="archive-1")
    s3.put_object(Bucket="archive-1", Key="k", Body=body(2, 200_000))
    assert (blobs(main), blobs(cold)) == ([100_000], [200_000])

    s3.create_bucket(Bucket="frozen", **in_location("deep"))
    s3.put_object(Bucket="frozen", Key="k", Body=body(3, 300_000))
    assert (blobs(main), blobs(cold)) == ([100_000], [200_000, 300_000])
    # The reported region is the server's, because clients sign with it.
    assert s3.get_bucket_location(Bucket="frozen")["LocationConstraint"] is None
    assert s3.head_bucket(Bucket="frozen")["BucketRegion"] == "us-east-1"

    assert read(s3, "plain", "k") == body(1)
    assert read(s3, "archive-1", "k") == body(2, 200_000)
    assert read(s3, "frozen", "k", Range="bytes=5-1004") == body(3, 300_000)[5:1005]
    with pytest.raises(ClientError, match="InvalidLocationConstraint"):
        s3.create_bucket(Bucket="nowhere", **in_location("nowhere"))
    with pytest.raises(ClientError, match="IllegalLocationConstraint"):
        s3.create_bucket(Bucket="elsewhere", **in_location("eu-west-1"))


@pytest.mark.full
def test_server_without_a_region_treats_non_backend_locations_as_regions(
    start_server: StartServer, tmp_path: Path
) -> None:
    server = start_server(*flags(tmp_path), "--server.region", "")
    s3 = server.client()
    s3.create_bucket(Bucket="frozen", **in_location("cold"))
    s3.create_bucket(Bucket="far", **in_location("eu-west-1"))
    for name in ("frozen", "far"):
        s3.put_object(Bucket=name, Key="k", Body=body(1))
    assert (blobs(server.data_dir / "objects"), blobs(tmp_path / "cold")) == ([100_000], [100_000])
    assert s3.get_bucket_location(Bucket="frozen")["LocationConstraint"] is None
    assert s3.get_bucket_location(Bucket="far")["LocationConstraint"] == "eu-west-1"


@pytest.mark.full
def test_default_backend_stores_buckets_that_match_no_other_backend(start_server: StartServer, tmp_path: Path) -> None:
    server = start_server(*flags(tmp_path, default=True))
    s3 = server.client()
    s3.create_bucket(Bucket="plain")
    s3.put_object(Bucket="plain", Key="k", Body=body(1))
    assert (blobs(server.data_dir / "objects"), blobs(tmp_path / "cold")) == ([], [100_000])


@pytest.mark.full
def test_small_objects_are_stored_inline_whatever_the_backend(start_server: StartServer, tmp_path: Path) -> None:
    server = start_server(*flags(tmp_path, inline_max_bytes=65_536))
    s3 = server.client()
    s3.create_bucket(Bucket="frozen", **in_location("cold"))
    s3.put_object(Bucket="frozen", Key="small", Body=b"small")
    s3.put_object(Bucket="frozen", Key="large", Body=body(1))
    assert (blobs(server.data_dir / "objects"), blobs(tmp_path / "cold")) == ([], [100_000])
    assert read(s3, "frozen", "small") == b"small"


@pytest.mark.full
def test_parts_are_stored_on_the_buckets_backend(start_server: StartServer, tmp_path: Path) -> None:
    server = start_server(*flags(tmp_path))
    s3 = server.client()
    s3.create_bucket(Bucket="frozen", **in_location("cold"))
    s3.create_bucket(Bucket="plain")
    s3.put_object(Bucket="plain", Key="source", Body=body(9))
    upload = s3.create_multipart_upload(Bucket="frozen", Key="k")["UploadId"]
    where = {"Bucket": "frozen", "Key": "k", "UploadId": upload}
    first = s3.upload_part(**where, PartNumber=1, Body=body(1, 5 * MIB))["ETag"]
    copied = s3.upload_part_copy(**where, PartNumber=2, CopySource="plain/source")["CopyPartResult"]["ETag"]
    parts = [{"PartNumber": number, "ETag": etag} for number, etag in ((1, first), (2, copied))]
    s3.complete_multipart_upload(**where, MultipartUpload={"Parts": parts})
    assert blobs(tmp_path / "cold") == [100_000, len(body(1, 5 * MIB))]
    assert read(s3, "frozen", "k") == body(1, 5 * MIB) + body(9)


@pytest.mark.ci
def test_copy_writes_a_new_blob_only_across_backends(start_server: StartServer, tmp_path: Path) -> None:
    server = start_server(*flags(tmp_path))
    s3 = server.client()
    main, cold = server.data_dir / "objects", tmp_path / "cold"
    s3.create_bucket(Bucket="plain")
    s3.create_bucket(Bucket="frozen", **in_location("cold"))
    put = s3.put_object(Bucket="plain", Key="k", Body=body(1), Metadata={"colour": "blue"}, ContentType="text/x")
    upload = s3.create_multipart_upload(Bucket="plain", Key="parts")["UploadId"]
    where = {"Bucket": "plain", "Key": "parts", "UploadId": upload}
    parts = [
        {"PartNumber": number, "ETag": s3.upload_part(**where, PartNumber=number, Body=body(number, size))["ETag"]}
        for number, size in ((1, 5 * MIB), (2, 1_000))
    ]
    s3.complete_multipart_upload(**where, MultipartUpload={"Parts": parts})
    before = blobs(main)

    copied = s3.copy_object(Bucket="frozen", Key="k", CopySource="plain/k")["CopyObjectResult"]
    assert copied["ETag"] == put["ETag"]
    assert copied["ChecksumCRC32"] == put["ChecksumCRC32"]
    answer = s3.get_object(Bucket="frozen", Key="k")
    assert (answer["Metadata"], answer["ContentType"]) == ({"colour": "blue"}, "text/x")
    assert answer["Body"].read() == body(1)

    copied = s3.copy_object(Bucket="frozen", Key="parts", CopySource="plain/parts")["CopyObjectResult"]
    assert "-" not in copied["ETag"]  # a single part, as AWS creates it
    assert read(s3, "frozen", "parts") == body(1, 5 * MIB) + body(2, 1_000)
    assert blobs(main) == before
    assert len(blobs(cold)) == 2

    # A copy within one backend copies no bytes, and keeps the parts.
    s3.copy_object(Bucket="frozen", Key="again", CopySource="frozen/k")
    s3.copy_object(Bucket="plain", Key="again", CopySource="plain/parts")
    assert (blobs(main), len(blobs(cold))) == (before, 2)
    assert "-2" in s3.head_object(Bucket="plain", Key="again")["ETag"]


@pytest.mark.ci
def test_cross_backend_copy_of_a_corrupted_source_fails(start_server: StartServer, tmp_path: Path) -> None:
    server = start_server(*flags(tmp_path))
    s3 = server.client()
    s3.create_bucket(Bucket="plain")
    s3.create_bucket(Bucket="frozen", **in_location("cold"))
    s3.put_object(Bucket="plain", Key="k", Body=body(1))
    (path,) = blob_files(server.data_dir)
    path.write_bytes(body(2))
    with pytest.raises(ClientError, match="InternalError"):
        s3.copy_object(Bucket="frozen", Key="k", CopySource="plain/k")
    assert blobs(tmp_path / "cold") == []


@pytest.mark.ci
def test_health_is_reported_separately_for_each_backend(start_server: StartServer, tmp_path: Path) -> None:
    """If a named backend cannot be opened, the server must still start and serve buckets on the other backends."""
    (tmp_path / "cold").write_bytes(b"no directory")
    server = start_server(*flags(tmp_path, buckets=["frozen"]))
    s3 = server.client()
    s3.create_bucket(Bucket="plain")
    s3.create_bucket(Bucket="frozen")
    s3.put_object(Bucket="plain", Key="k", Body=body(1))
    with pytest.raises(ClientError, match="cold cannot be used"):
        s3.put_object(Bucket="frozen", Key="k", Body=body(1))
    assert probe(server, "/readyz")[0] == 200
    status, document = probe(server, "/health")
    assert status == 503
    assert {name: part["status"] for name, part in document["components"].items()} == {
        "metadata": "ok", "storage": "ok", "storage.cold": "error",
    }  # fmt: skip


@pytest.mark.full
def test_server_is_not_ready_when_its_default_backend_fails(start_server: StartServer, tmp_path: Path) -> None:
    (tmp_path / "cold").write_bytes(b"no directory")
    server = start_server(*flags(tmp_path, default=True))
    status, document = probe(server, "/readyz")
    assert (status, document["failed"]) == (503, ["storage.cold"])


@pytest.mark.full
def test_blobs_on_an_unconfigured_backend_are_kept_and_readable_once_it_is_configured_again(
    start_server: StartServer, tmp_path: Path
) -> None:
    server = start_server(*flags(tmp_path, buckets=["frozen"]))
    server.client().create_bucket(Bucket="frozen")
    server.client().put_object(Bucket="frozen", Key="k", Body=body(1))
    server.client().put_object(Bucket="frozen", Key="kept", Body=body(3, 200_000))
    server.kill9()
    without = start_server(data_dir=server.data_dir)
    with pytest.raises(ClientError, match=r"ServiceUnavailable.*cold.*not configured"):
        read(without.client(), "frozen", "kept")
    without.client().delete_object(Bucket="frozen", Key="k")
    without.kill9()
    assert blobs(tmp_path / "cold") == [100_000, 200_000]
    server.start()
    assert read(server.client(), "frozen", "kept") == body(3, 200_000)
    server.client().put_object(Bucket="frozen", Key="k", Body=body(2))
    assert read(server.client(), "frozen", "k") == body(2)


def counts(server: RunningServer, name: str) -> dict[str, float]:
    """Return a metric's samples from /metrics, keyed by their labels."""
    connection = http.client.HTTPConnection(server.host, server.port, timeout=PATIENCE_S)
    try:
        connection.request("GET", "/metrics")
        text = connection.getresponse().read().decode()
    finally:
        connection.close()
    found = re.findall(rf"^{name}{{(.*)}} (.*)$", text, re.MULTILINE)
    return {labels: float(value) for labels, value in found}


@pytest.mark.full
def test_requests_to_each_backend_are_counted(start_server: StartServer, tmp_path: Path) -> None:
    server = start_server(*flags(tmp_path, buckets=["frozen"]), workers=2)
    s3 = server.client()
    for name in ("plain", "frozen"):
        s3.create_bucket(Bucket=name)
        for number in range(3):
            s3.put_object(Bucket=name, Key=f"k{number}", Body=body(number))
            assert read(s3, name, f"k{number}") == body(number)
    for blob in (tmp_path / "cold" / "blobs").glob("*/*/*"):
        blob.unlink()
    with pytest.raises(ClientError, match="InternalError"):
        read(s3, "frozen", "k0")
    found = counts(server, "bleepstore_backend_requests_total")
    for name in ("main", "cold"):
        for op in ("get", "put"):
            assert found[f'backend="{name}",op="{op}",outcome="ok"'] == 3
    assert found['backend="cold",op="get",outcome="missing"'] >= 1
    seconds = counts(server, "bleepstore_backend_duration_seconds_sum")
    assert seconds['backend="main",op="put"'] > 0


@pytest.mark.ci
def test_backend_is_not_instrumented_when_metrics_are_off() -> None:
    from bleepstore.config import load_config
    from bleepstore.observe.metrics import registry as metrics
    from bleepstore.registry import object_storages
    from bleepstore.storage.local.backend import LocalStorage
    from bleepstore.storage.metrics import Measured

    def kind(word: str) -> type:
        config = load_config({"observability.metrics": word}, {})
        return type(object_storages(config, getattr(metrics.for_config(config), "backend", None)))

    assert kind("true") is Measured
    assert kind("false") is LocalStorage
