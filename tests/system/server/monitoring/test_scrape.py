"""Tests for metrics that are read at scrape time: store usage is always exact, and only live workers are reported."""

from __future__ import annotations

import contextlib
import os
import re
import shutil
import signal
import threading
import time
from pathlib import Path
from random import Random
from typing import Any

import pytest
from botocore.exceptions import BotoCoreError, ClientError

from tests.conftest import StartServer
from tests.support.metrics import START_EARLY_S, WITH_NAMES, Sample, scraped, single
from tests.support.process_tree import cpu_s
from tests.support.servers import RunningServer
from tests.support.waiting import eventually

IN_MEMORY = ("--metadata.engine", "memory", "--storage.backend", "memory")


def of_bucket(samples: dict[Sample, float], bucket: str) -> tuple[float, float, float]:
    """Return a bucket's numbers of objects, versions and bytes."""
    values = [samples[f"bucket_{name}", (("bucket", bucket),)] for name in ("objects", "versions", "bytes")]
    return values[0], values[1], values[2]


@pytest.mark.ci
@pytest.mark.parametrize("engine", ["sqlite", pytest.param("memory", marks=pytest.mark.full)])
def test_usage_is_exact_after_every_request(start_server: StartServer, engine: str) -> None:
    server = start_server(
        *WITH_NAMES, *(IN_MEMORY if engine == "memory" else ()), workers=1 if engine == "memory" else 2
    )
    s3 = server.client()

    def has(*expected: float, bucket: str = "photos") -> bool:
        return found(bucket) == expected

    def found(bucket: str) -> tuple[float, float, float] | None:
        samples = scraped(server)
        return of_bucket(samples, bucket) if ("bucket_bytes", (("bucket", bucket),)) in samples else None

    assert single(scraped(server), "buckets_total") == 0
    s3.create_bucket(Bucket="photos")
    assert has(0, 0, 0)
    s3.put_object(Bucket="photos", Key="a", Body=bytes(1_000))
    s3.put_object(Bucket="photos", Key="b", Body=bytes(100_000))
    assert has(2, 2, 101_000)
    s3.put_object(Bucket="photos", Key="a", Body=bytes(10))
    s3.copy_object(Bucket="photos", Key="c", CopySource="photos/b")
    assert has(3, 3, 200_010)
    s3.delete_objects(Bucket="photos", Delete={"Objects": [{"Key": "a"}, {"Key": "c"}, {"Key": "never"}]})
    assert has(1, 1, 100_000)
    s3.put_bucket_versioning(Bucket="photos", VersioningConfiguration={"Status": "Enabled"})
    first = s3.put_object(Bucket="photos", Key="b", Body=bytes(5))["VersionId"]
    s3.put_object(Bucket="photos", Key="b", Body=bytes(7))
    assert has(1, 3, 100_012)
    marker = s3.delete_object(Bucket="photos", Key="b")["VersionId"]
    assert has(0, 3, 100_012), "a delete marker is no version that has bytes"
    s3.delete_object(Bucket="photos", Key="b", VersionId=marker)
    s3.delete_object(Bucket="photos", Key="b", VersionId=first)
    assert has(1, 2, 100_007)
    s3.create_bucket(Bucket="films")
    upload = s3.create_multipart_upload(Bucket="films", Key="m")["UploadId"]
    part = s3.upload_part(Bucket="films", Key="m", UploadId=upload, PartNumber=1, Body=bytes(300_000))
    assert has(0, 0, 0, bucket="films")
    samples = scraped(server)
    assert single(samples, "multipart_uploads_open") == 1
    apart = ("noncurrent_versions", "noncurrent_bytes", "uploads", "upload_bytes")
    assert [[samples[f"bucket_{name}", (("bucket", each),)] for name in apart] for each in ("photos", "films")] == [
        [1, 100_000, 0, 0],
        [0, 0, 1, 300_000],
    ]
    s3.complete_multipart_upload(
        Bucket="films", Key="m", UploadId=upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]}
    )
    assert has(1, 1, 300_000, bucket="films")
    samples = scraped(server)
    assert [single(samples, name) for name in ("buckets_total", "objects_total", "multipart_uploads_open")] == [2, 2, 0]
    s3.delete_object(Bucket="films", Key="m")
    s3.delete_bucket(Bucket="films")
    assert single(scraped(server), "buckets_total") == 1
    assert found("films") is None


@pytest.mark.full
def test_only_the_largest_buckets_have_labels_and_the_rest_are_summed(start_server: StartServer) -> None:
    server = start_server(*WITH_NAMES, "--observability.bucket_labels_max", "2")
    s3 = server.client()
    for number, name in enumerate(("one", "two", "three", "four"), 1):
        s3.create_bucket(Bucket=f"{name}-bucket")
        s3.put_object(Bucket=f"{name}-bucket", Key="k", Body=bytes(100 * number))
    s3.put_object(Bucket="one-bucket", Key="more", Body=b"")
    samples = scraped(server)
    assert {labels[0][1] for name, labels in samples if name == "bucket_bytes"} == {
        "four-bucket",
        "three-bucket",
        "__other__",
    }
    assert of_bucket(samples, "__other__") == (3, 3, 300)
    assert (single(samples, "buckets_total"), single(samples, "objects_total")) == (4, 5)


@pytest.mark.full
def test_database_file_sizes_and_disk_usage_are_reported(start_server: StartServer) -> None:
    server = start_server()
    server.client().create_bucket(Bucket="photos")
    for metric, name in (("sqlite_db_bytes", "metadata.db"), ("sqlite_wal_bytes", "metadata.db-wal")):
        file = server.data_dir / name  # background work may write to it between the two readings
        assert eventually(lambda metric=metric, file=file: single(scraped(server), metric) == file.stat().st_size > 0)
    before = shutil.disk_usage(server.data_dir).free
    samples = scraped(server)
    least, most = sorted((before, shutil.disk_usage(server.data_dir).free))
    for disk in ("metadata", "storage"):
        free = samples["disk_free_bytes", (("disk", disk),)]
        assert least - (1 << 30) < free < most + (1 << 30)  # other tests use the same disk
        assert samples["disk_size_bytes", (("disk", disk),)] > free
        assert samples["inodes", (("disk", disk),)] >= samples["inodes_free", (("disk", disk),)]


@pytest.mark.full
def test_memory_engine_reports_no_sqlite_file_metrics(start_server: StartServer) -> None:
    names = {name for name, _ in scraped(start_server(*IN_MEMORY))}
    assert not names & {"sqlite_db_bytes", "sqlite_wal_bytes"}
    assert "buckets_total" in names


@pytest.mark.full
def test_process_metrics_describe_the_live_workers(start_server: StartServer) -> None:
    launched_s = time.time()
    server = start_server(workers=2)
    assert eventually(lambda: single(scraped(server), "workers") == 2 and any(map(cpu_s, server.worker_pids())))
    before = server.worker_pids()
    cpu_before_s = sum(map(cpu_s, before))
    samples = scraped(server)
    cpu_told_s = sum(samples["process_cpu_seconds_total", (("worker", worker),)] for worker in ("0", "1"))
    assert 0 < round(cpu_before_s, 2) <= round(cpu_told_s, 2) <= round(sum(map(cpu_s, before)), 2)
    peak_bytes = max(map(_peak_bytes, before))
    for worker in ("0", "1"):
        # The kernel's two counters are approximate. The factor allows for that, but still catches a wrong unit.
        assert 10e6 < samples["process_resident_memory_bytes", (("worker", worker),)] < 2 * peak_bytes
        assert 5 < samples["process_open_fds", (("worker", worker),)] < 200
    began_s = single(samples, "process_start_time_seconds")
    assert launched_s - START_EARLY_S <= began_s <= time.time()
    os.kill(before[0], signal.SIGKILL)
    assert eventually(lambda: len(server.worker_pids()) == 2 and before[0] not in server.worker_pids())
    assert eventually(lambda: single(scraped(server), "workers") == 2)
    samples = scraped(server)
    assert {labels for name, labels in samples if name == "process_open_fds"} == {
        (("worker", "0"),),
        (("worker", "1"),),
    }
    assert single(samples, "process_start_time_seconds") == began_s, "a new worker is no new server"


def _peak_bytes(pid: int) -> int:
    (kib,) = re.findall(r"^VmHWM:\s+(\d+) kB", Path(f"/proc/{pid}/status").read_text(), re.MULTILINE)
    return int(kib) << 10


@pytest.mark.full
def test_concurrent_scrapes_succeed_and_do_not_block_requests(start_server: StartServer) -> None:
    server = start_server()
    server.client().create_bucket(Bucket="photos")
    answers: list[dict[Sample, float]] = []
    threads = [threading.Thread(target=lambda: answers.append(scraped(server))) for _ in range(40)]
    for thread in threads:
        thread.start()
    server.client().put_object(Bucket="photos", Key="k", Body=b"x")
    for thread in threads:
        thread.join()
    assert len(answers) == 40
    assert all(("buckets_total", ()) in answer for answer in answers)
    assert single(scraped(server), "objects_total") == 1


@pytest.mark.full
def test_failure_to_read_one_metric_does_not_affect_the_others(start_server: StartServer) -> None:
    server = start_server()
    server.client().create_bucket(Bucket="photos")
    (server.data_dir / "objects").rename(server.data_dir / "gone")
    samples: dict[Any, float] = scraped(server)
    assert ("disk_free_bytes", (("disk", "storage"),)) not in samples
    assert ("disk_free_bytes", (("disk", "metadata"),)) in samples
    assert single(samples, "buckets_total") == 1


@pytest.mark.full
def test_usage_matches_the_listing_after_concurrent_writes_and_worker_kills(start_server: StartServer) -> None:
    """Two workers write to the same buckets, and are killed one after another while they commit."""
    server = start_server(*WITH_NAMES, workers=2)
    s3 = server.client()
    for name in ("plain-bucket", "kept-bucket"):
        s3.create_bucket(Bucket=name)
    s3.put_bucket_versioning(Bucket="kept-bucket", VersioningConfiguration={"Status": "Enabled"})
    acknowledged: list[int] = []
    over = threading.Event()
    threads = [threading.Thread(target=_write, args=(server, number, acknowledged, over)) for number in range(8)]
    for thread in threads:
        thread.start()
    try:
        for _ in range(5):
            before = len(acknowledged)
            assert eventually(lambda before=before: len(acknowledged) > before + 200)
            assert eventually(lambda: len(server.worker_pids()) == 2)
            os.kill(server.worker_pids()[0], signal.SIGKILL)
    finally:
        over.set()
        for thread in threads:
            thread.join()
    assert eventually(lambda: len(server.worker_pids()) == 2)
    samples, objects = scraped(server), 0.0
    for name in ("plain-bucket", "kept-bucket"):
        pages = s3.get_paginator("list_object_versions").paginate(Bucket=name)
        versions = [version for page in pages for version in page.get("Versions", ())]
        current = sum(version["IsLatest"] for version in versions)
        assert len(versions) > 20
        assert of_bucket(samples, name) == (current, len(versions), sum(version["Size"] for version in versions))
        objects += current
    assert single(samples, "objects_total") == objects


def _write(server: RunningServer, number: int, acknowledged: list[int], over: threading.Event) -> None:
    """Put, overwrite and delete a few keys that other threads also write, and ignore failed requests."""
    s3, random = server.client(), Random(number)
    while not over.is_set():
        name, key = random.choice(("plain-bucket", "kept-bucket")), f"k{random.randrange(60)}"
        with contextlib.suppress(ClientError, BotoCoreError):
            if random.random() < 0.7:
                s3.put_object(Bucket=name, Key=key, Body=bytes(random.choice((0, 10, 5_000, 100_000))))
            else:
                s3.delete_object(Bucket=name, Key=key)
            acknowledged.append(number)
