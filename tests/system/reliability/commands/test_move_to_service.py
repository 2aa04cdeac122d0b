"""Tests for moving a bucket to a remote backend and back. The remote is a BleepStore server that may fail midway."""

from __future__ import annotations

import hashlib
import json
import subprocess
import sys
import threading
from pathlib import Path

import pytest

from tests import ROOT
from tests.api.s3.backends import MIB, blobs, body
from tests.conftest import StartServer
from tests.support.waiting import NEVER_S, PATIENCE_S
from tests.system.reliability.commands.moving import BUCKET, COPY_BLOB, OBJECTS, Traffic
from tests.system.reliability.commands.service_checks import (
    HANGING,
    ServiceCase,
    let_the_service_hang,
    use_the_main_back_end,
)
from tests.system.reliability.counting import wait_for_requests_in_flight
from tests.system.reliability.instrumented import paused_at, resume, wait_for_pause

IN_MEMORY = json.dumps({"fast": {"backend": "memory", "buckets": ["fast-*"], "memory": {"max_size_bytes": 64 * MIB}}})


@pytest.fixture
def case(start_server: StartServer, tmp_path: Path) -> ServiceCase:
    return ServiceCase(start_server, tmp_path)


def test_bucket_moves_to_a_remote_backend_and_back_under_load(start_server: StartServer, tmp_path: Path) -> None:
    case = ServiceCase(start_server, tmp_path, NEVER_S)  # only the test runs sweeps
    traffic = Traffic(case)
    with traffic:
        traffic.move_bucket(("cold", "main"), requests_min=20)
        assert case.there() < OBJECTS, "the old blobs are deleted while the clients go on"
    assert traffic.errors == []
    traffic.check()
    code, text = case.run("move-bucket", BUCKET, "main")
    assert code == 0, text
    case.sweep()
    assert case.there() == 0
    traffic.check()
    assert case.run("fsck")[0] == 0


def test_move_fails_when_the_upstream_is_unavailable_and_can_be_resumed(case: ServiceCase) -> None:
    process = case.start("move-bucket", BUCKET, "cold", environ=paused_at(COPY_BLOB, [20]))
    wait_for_pause(process)
    case.upstream.kill9()
    resume(process)
    out, errors = process.communicate(timeout=PATIENCE_S)
    assert process.returncode == 1, out + errors
    assert "run it again to continue" in errors
    case.upstream.start()
    code, text = case.run("move-bucket", BUCKET, "cold")
    assert code == 0, text
    case.check_all()
    assert case.there() >= OBJECTS + 3
    case.wait_until_empty(case.main)
    case.check_all()


def test_hanging_upstream_does_not_block_requests_to_the_main_backend(case: ServiceCase) -> None:
    let_the_service_hang(case)
    for _ in range(20):
        use_the_main_back_end(case)
    wait_for_requests_in_flight(case.server, HANGING)


def test_named_memory_backend_limits_the_server_to_one_worker_and_is_refused_by_commands(
    start_server: StartServer,
) -> None:
    server = start_server("--storage.backends", IN_MEMORY, "--workers", "2")
    command = ["fsck", "--data-dir", str(server.data_dir), "--storage.backends", IN_MEMORY]
    done = subprocess.run(
        [sys.executable, "-m", "bleepstore", *command],
        cwd=ROOT, env=server.environment(), capture_output=True, text=True, timeout=PATIENCE_S, check=False,
    )  # fmt: skip
    assert done.returncode == 2
    assert "the bytes of fast are in the memory of the server process" in done.stderr
    assert len(server.worker_pids()) == 1


def test_named_memory_backend_stores_objects_and_copies_them_to_the_main_backend(
    start_server: StartServer, tmp_path: Path
) -> None:
    server = start_server("--storage.backends", IN_MEMORY, "--storage.inline_max_bytes", "0")
    s3 = server.client()
    s3.create_bucket(Bucket="fast-1")
    s3.create_bucket(Bucket="plain")
    errors: list[str] = []

    def work(name: str) -> None:
        for number in range(20):
            data = body(number)
            s3.put_object(Bucket=name, Key=f"k{number}", Body=data)
            s3.copy_object(Bucket="plain", Key=f"c-{name}-{number}", CopySource=f"{name}/k{number}")
            answer = s3.get_object(Bucket="plain", Key=f"c-{name}-{number}")
            if answer["Body"].read() != data or hashlib.md5(data).hexdigest() != answer["ETag"].strip('"'):
                errors.append(f"{name} {number}")

    threads = [threading.Thread(target=work, args=(name,)) for name in ("fast-1", "plain")]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert errors == []
    # 20 blobs of "plain", which their copies share, and 20 copied from "fast-1".
    assert len(blobs(server.data_dir / "objects")) == 40
