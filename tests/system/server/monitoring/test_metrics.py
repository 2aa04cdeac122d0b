"""Tests for the metrics that a running server counts, as scraped from any worker, across kills and reloads."""

from __future__ import annotations

import os
import re
import signal
import subprocess
import time
import urllib.request
from collections.abc import Callable, Iterator

import pytest

from bleepstore.observe.metrics.families import FAMILIES, PREFIX
from tests.support.components import require_promtool
from tests.support.servers import RunningServer
from tests.support.waiting import NEVER_S, PATIENCE_S, eventually, wait_until
from tests.system.reliability.counting import ask, samples, scrape
from tests.system.server.conftest import connect_with
from tests.system.server.monitoring.worker_checks import lags_with_one_halted, wait_for_workers
from tests.system.server.wire import Wire, get

StartServer = Callable[..., RunningServer]

MIB = 1 << 20


def _one(text: str, family: str) -> float:
    (value,) = samples(text, f"{PREFIX}{family}").values()
    return value


def _labelled(text: str, family: str, **labels: str) -> float:
    return samples(text, f"{PREFIX}{family}").get(tuple(sorted(labels.items())), 0.0)


@pytest.fixture
def server(start_server: StartServer) -> RunningServer:
    return start_server(workers=2)


@pytest.fixture(scope="module")
def unused(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    """A server that is only scraped."""
    found = RunningServer(tmp_path_factory.mktemp("unused") / "data", workers=2)
    try:
        yield found.start()
    finally:
        found.kill9()


def _wait_for_count(server: RunningServer, operation: str, count: int) -> None:
    """Wait until an operation's counter reaches `count`.

    A request may be counted after its response, and another worker may serve the scrape.
    """
    labels = {"operation": operation, "status": "200"}
    wait_until(lambda: _labelled(scrape(server), "s3_operations_total", **labels) >= count, f"{count} of {operation}")


@pytest.mark.full
def test_typical_workload_is_reflected_in_the_metrics(start_server: StartServer) -> None:
    launched_s = time.time()
    server = start_server(workers=2)
    client = server.client()
    client.create_bucket(Bucket="counted")
    client.put_object(Bucket="counted", Key="small", Body=b"x" * 1_000)
    client.put_object(Bucket="counted", Key="large", Body=b"x" * 3 * MIB)
    for _ in range(3):
        client.get_object(Bucket="counted", Key="small")["Body"].read()
    client.get_object(Bucket="counted", Key="large")["Body"].read()
    client.copy_object(Bucket="counted", Key="copy", CopySource="counted/large")
    upload = client.create_multipart_upload(Bucket="counted", Key="parts")["UploadId"]
    named = {"Bucket": "counted", "Key": "parts", "UploadId": upload}
    etag = client.upload_part(**named, PartNumber=1, Body=b"x" * 5 * MIB)["ETag"]
    client.complete_multipart_upload(**named, MultipartUpload={"Parts": [{"ETag": etag, "PartNumber": 1}]})
    _wait_for_count(server, "CompleteMultipartUpload", 1)
    text = scrape(server)
    assert _labelled(text, "s3_requests_total", operation="GetObject", code="200", bucket="counted") == 4
    assert _labelled(text, "s3_request_duration_seconds_count", operation="GetObject") == 4
    assert _labelled(text, "s3_time_to_first_byte_seconds_count", operation="GetObject") == 4
    assert _one(text, "bytes_sent_total") >= 3 * 1_000 + 3 * MIB
    assert _one(text, "bytes_received_total") >= 1_000 + 8 * MIB
    assert _one(text, "object_size_bytes_count") == 4  # parts do not count as objects
    assert _one(text, "object_size_bytes_sum") == 1_000 + 3 * MIB + 3 * MIB + 5 * MIB
    assert _one(text, "sqlite_commit_batch_size_sum") >= 6
    assert _one(text, "sqlite_commit_duration_seconds_count") >= 6
    assert eventually(lambda: _labelled(scrape(server), "background_runs_total", task="sweep", outcome="ok")), (
        "no sweep"
    )
    last = _labelled(scrape(server), "background_last_run_timestamp_seconds", task="sweep")
    assert int(launched_s) <= last <= time.time()


@pytest.mark.full
def test_unfinished_request_is_counted_as_in_flight(server: RunningServer) -> None:
    server.client().create_bucket(Bucket="counted")
    asked = ask(server, "PUT", "/counted/slow", b"abcd").data
    wire = Wire(server.port)
    wire.send(asked[:-2])
    assert eventually(lambda: _one(scrape(server), "s3_requests_in_flight") == 1), "not in flight"
    wire.send(asked[-2:])
    assert wire.answer("PUT").status == 200
    assert eventually(lambda: _one(scrape(server), "s3_requests_in_flight") == 0), "still in flight"
    wire.close()


@pytest.mark.full
def test_rejections_are_counted_by_reason(start_server: StartServer) -> None:
    server = start_server("--server.limits.header_timeout_s", "1")
    bad = connect_with(server, b"GET / HTTP/1.1\r\nBad header\r\n\r\n")
    with bad, connect_with(server, b"GET / HT") as silent:
        assert bad.answer().status == silent.answer().status == 400
    with connect_with(server, get("/metrics")) as scraper:
        text = scraper.answer().body.decode()
    assert _labelled(text, "s3_rejected_total", reason="bad_request") == 1
    assert _labelled(text, "s3_rejected_total", reason="head_timeout") == 1
    assert _labelled(text, "s3_rejected_total", reason="failed") == 0


@pytest.mark.full
def test_reaching_the_connection_limit_is_counted(start_server: StartServer) -> None:
    server = start_server("--server.limits.worker_connections", "2", "--server.limits.header_timeout_s", str(NEVER_S))
    begin, end = b"GET /metrics HTTP/1.1\r\n", b"Host: localhost\r\n\r\n"
    with Wire(server.port) as scraper, Wire(server.port) as other:

        def refusals() -> float:
            scraper.send(end + begin)
            return _labelled(scraper.answer().body.decode(), "s3_rejected_total", reason="connection_limit")

        for wire in (scraper, other):  # both always have a request in progress, so neither is closed as idle
            wire.send(begin + end + begin)
            assert wire.answer().status == 200
        before = refusals()
        with Wire(server.port):
            assert eventually(lambda: refusals() > before), "nothing counted"


@pytest.mark.full
def test_anonymous_requests_cannot_create_arbitrary_labels(server: RunningServer) -> None:
    """Anonymous clients send arbitrary methods, paths and bucket names."""
    wire = Wire(server.port)
    for number in range(150):
        for line in (
            f"GET /bucket-{number}/key HTTP/1.1",
            f"PUT /bucket-{number} HTTP/1.1\r\nContent-Length: 0",
            f"M{number} /bucket-{number}/key HTTP/1.1",
            f"GET /.bleepstore/{number} HTTP/1.1",
            f"GET /minio/health/{number} HTTP/1.1",
        ):
            wire.send(f"{line}\r\nHost: localhost\r\n\r\n".encode())
            if wire.answer().header("connection") == "close":
                wire.close()
                wire = Wire(server.port)
    wire.close()
    text = scrape(server)
    assert {dict(labels)["bucket"] for labels in samples(text, "bleepstore_s3_requests_total")} == {""}
    http = [dict(labels) for labels in samples(text, "bleepstore_http_requests_total")]
    known = {"/", "/{bucket}", "/{bucket}/{key}", "/.bleepstore/", "/healthz", "/metrics"}
    assert {each["path"] for each in http} <= known
    assert {each["method"] for each in http} <= {"GET", "HEAD", "PUT", "POST", "DELETE", "OPTIONS", "OTHER"}
    assert len(http) < 20


@pytest.mark.full
def test_buckets_beyond_the_label_limit_share_the_other_label(start_server: StartServer) -> None:
    server = start_server("--observability.bucket_labels_max", "3", workers=2)
    client = server.client()
    for number in range(8):
        client.create_bucket(Bucket=f"counted-{number}")
        for _ in range(3):
            server.client().list_objects_v2(Bucket=f"counted-{number}")  # on new connections, to reach any worker
        _wait_for_count(server, "ListObjectsV2", 3 * (number + 1))
    text = scrape(server)
    found = samples(text, "bleepstore_s3_requests_total")
    named = {
        dict(labels)["bucket"]: value for labels, value in found.items() if "ListObjectsV2" in dict(labels).values()
    }
    assert named == {"counted-0": 3, "counted-1": 3, "counted-2": 3, "__other__": 15}


@pytest.mark.full
def test_dead_workers_gauges_are_dropped_and_its_counters_are_kept(server: RunningServer) -> None:
    client = server.client()
    client.create_bucket(Bucket="counted")
    wait_for_workers(server)
    _wait_for_count(server, "CreateBucket", 1)
    before = samples(scrape(server), "bleepstore_s3_requests_total")
    for pid in server.worker_pids():
        os.kill(pid, signal.SIGSTOP)  # as if each were in the middle of a request
    dead, left = server.worker_pids()
    os.kill(dead, signal.SIGKILL)
    os.kill(left, signal.SIGCONT)
    assert eventually(lambda: dead not in server.worker_pids() and len(server.worker_pids()) == 2), "no successor"
    assert eventually(lambda: len(samples(scrape(server), "bleepstore_hub_lag_seconds")) == 2), "no successor's gauge"
    lags = samples(scrape(server), "bleepstore_hub_lag_seconds")
    assert sorted(dict(labels)["worker"] for labels in lags) == ["0", "1"]
    assert samples(scrape(server), "bleepstore_s3_requests_total") == before


@pytest.mark.full
def test_hub_lag_grows_for_a_paused_worker(server: RunningServer) -> None:
    """A stopped worker cannot report anything, but its lag must still grow, while the other worker's does not."""
    lags_with_one_halted(server)


@pytest.mark.full
def test_counters_never_decrease_across_reloads_and_worker_kills(server: RunningServer) -> None:
    client = server.client(retries={"max_attempts": 4})
    client.create_bucket(Bucket="counted")
    before = _counters(scrape(server))
    for turn, disturb in enumerate((signal.SIGHUP, None, signal.SIGHUP), 1):
        for _ in range(5):
            client.list_objects_v2(Bucket="counted")
        _wait_for_count(server, "ListObjectsV2", 5 * turn)
        _replace(server, by=disturb)
        after = _counters(scrape(server))
        assert {key: value for key, value in before.items() if after.get(key, -1.0) < value} == {}
        before = after
    assert _labelled(scrape(server), "s3_operations_total", operation="ListObjectsV2", status="200") == 15


def _replace(server: RunningServer, by: signal.Signals | None) -> None:
    """Replace one worker with SIGKILL if `by` is None. Otherwise replace all by sending that signal to the master."""
    pids = server.worker_pids()
    if by is None:
        os.kill(pids[0], signal.SIGKILL)
        assert eventually(lambda: pids[0] not in server.worker_pids()), "it lives"
    else:
        os.kill(server.pid, by)
        assert eventually(lambda: not set(pids) & set(server.worker_pids())), "no reload"
    server.wait_until_ready()


def _counters(text: str) -> dict[str, float]:
    found = re.findall(r"^(bleepstore_\S+_(?:total|count|sum|bucket)(?:\{.*\})?) (\S+)$", text, re.MULTILINE)
    gauges = ("bleepstore_process", "bleepstore_bucket", "bleepstore_objects", "bleepstore_disk")
    return {name: float(value) for name, value in found if not name.startswith(gauges)}


def test_every_metric_family_is_exposed_from_startup(unused: RunningServer) -> None:
    text = scrape(unused)
    for family in FAMILIES:
        kind, name = family.kind, PREFIX + family.name
        assert f"# TYPE {name} {kind}\n" in text
        assert re.search(rf"^# HELP {name} \S", text, re.MULTILINE), name


@pytest.mark.full
def test_every_family_is_well_formed(unused: RunningServer) -> None:
    text = scrape(unused)
    checked = subprocess.run([require_promtool(), "check", "metrics"], input=text, capture_output=True, text=True)
    ours = [line for line in checked.stderr.splitlines() if any(PREFIX + each.name in line for each in FAMILIES)]
    assert checked.returncode in (0, 3), checked.stderr  # 3: parsed completely, but with naming suggestions
    assert ours == []


def test_openmetrics_format_is_returned_on_request(unused: RunningServer) -> None:
    asked = urllib.request.Request(
        f"{unused.endpoint}/metrics", headers={"Accept": "application/openmetrics-text; version=1.0.0"}
    )
    with urllib.request.urlopen(asked, timeout=PATIENCE_S) as answer:
        assert answer.headers["Content-Type"].startswith("application/openmetrics-text")
        text = answer.read().decode()
    assert text.endswith("# EOF\n")
    assert "# TYPE bleepstore_http_requests counter\n" in text


@pytest.mark.full
def test_stages_of_authentication_are_sampled(start_server: StartServer) -> None:
    server = start_server()
    client = server.client()
    client.create_bucket(Bucket="counted")
    for _ in range(130):
        client.list_objects_v2(Bucket="counted")
    found = samples(scrape(server), "bleepstore_auth_duration_seconds_count")
    assert {dict(labels)["stage"]: value for labels, value in found.items()} == dict.fromkeys(
        ("parse", "key", "canonical", "compare"), 2
    )
