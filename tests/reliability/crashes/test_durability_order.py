"""R-05: for every request, strace must show fsync(blob) < rename < fsync(directory) < WAL sync < reply."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from tests import ROOT
from tests.conftest import StartServer
from tests.reliability.caller import Caller
from tests.reliability.crashes.durability_child import REPLY_FIRST, REQUESTS
from tests.reliability.crashes.strace_order import attach, command, parse, violations
from tests.reliability.instrumented import INSTRUMENTED, NO_BACKGROUND
from tests.support.components import require
from tests.support.servers import RunningServer

pytestmark = pytest.mark.ci

ROUNDS = 40  # five requests each
SERVER_KINDS = ("put", "put", "commit", "commit", "put", "commit", "commit", "commit")
SERVER_ROUNDS = 25
LARGE = bytes(300_000)  # above any inline limit
# A commit or sync by background work would be attributed to the request in progress.
ONLY_REQUESTS: dict[str, Any] = {"module": INSTRUMENTED, "environ": NO_BACKGROUND}


def test_every_request_of_the_engines_is_durable_before_its_reply(tmp_path: Path) -> None:
    assert watch(tmp_path, "none", ROUNDS) == []


def test_every_request_of_a_server_is_durable_before_its_reply(tmp_path: Path, start_server: StartServer) -> None:
    assert watch_server(tmp_path, start_server(**ONLY_REQUESTS), SERVER_ROUNDS) == []


def test_server_that_does_not_sync_its_wal_is_detected(tmp_path: Path, start_server: StartServer) -> None:
    wrong = watch_server(tmp_path, start_server("--metadata.sqlite.synchronous", "normal", **ONLY_REQUESTS), 2)
    assert len(wrong) == 2 * len(SERVER_KINDS)
    assert all(sentence.endswith("the WAL was not synced between the commit and the reply") for sentence in wrong), (
        wrong
    )


@pytest.mark.parametrize(
    ("mutant", "expected"),
    [
        ("no directory sync", "its directory was not synced after the move"),
        ("directory sync before the move", "its directory was not synced after the move"),
        ("write after sync", "the blob was not synced between its last write and its move"),
        (REPLY_FIRST, "nothing was committed between the bytes and the reply"),
    ],
)
def test_missing_durability_step_is_detected(tmp_path: Path, mutant: str, expected: str) -> None:
    """The checker can fail, and reports the missing step for every PUT."""
    wrong = watch(tmp_path, mutant, 2)
    assert [sentence for sentence in wrong if "(put)" in sentence and expected in sentence], wrong
    assert len([sentence for sentence in wrong if "(put)" in sentence]) == 2 * REQUESTS.count("put")


def watch_server(directory: Path, server: RunningServer, rounds: int) -> list[str]:
    """Trace a worker, and return a message for each request whose system calls are in the wrong order."""
    client = server.client()
    client.create_bucket(Bucket="bucket")
    (worker,) = server.worker_pids()
    output = directory / "trace"
    watching = attach(require("strace"), output, worker)
    try:
        for number in range(rounds):
            one_round(client, f"k{number}")
        # A client can get a response before strace has recorded it. The worker cannot send another until strace has, so
        # one more request ensures that the trace is complete.
        with Caller(server) as caller:
            assert caller.call("GET", "/bucket/missing").status == 404
    finally:
        watching.terminate()
        watching.wait()
    calls = parse(output.read_text(errors="replace").splitlines())
    blobs, wal = str(server.data_dir / "objects" / "blobs"), str(server.data_dir / "metadata.db-wal")
    return violations(list(calls), SERVER_KINDS * rounds, blobs, wal)


def one_round(client: Any, key: str) -> None:
    """Send the requests of SERVER_KINDS: blob PUTs, an inline PUT, a multipart upload and deletes."""
    client.put_object(Bucket="bucket", Key=key, Body=LARGE)
    client.put_object(Bucket="bucket", Key=key, Body=LARGE)
    client.put_object(Bucket="bucket", Key="small", Body=b"inline")
    upload = client.create_multipart_upload(Bucket="bucket", Key=key)
    where = {"Bucket": "bucket", "Key": key, "UploadId": upload["UploadId"]}
    part = client.upload_part(**where, PartNumber=1, Body=LARGE)
    client.complete_multipart_upload(**where, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]})
    client.delete_object(Bucket="bucket", Key=key)
    client.delete_object(Bucket="bucket", Key="small")


def watch(directory: Path, mutant: str, rounds: int) -> list[str]:
    """Trace durability_child.py, and return a message for each request whose system calls are in the wrong order."""
    output = directory / "trace"
    child = [sys.executable, "-m", "tests.reliability.crashes.durability_child", str(directory), mutant, str(rounds)]
    subprocess.run([*command(require("strace"), output), *child], cwd=ROOT, check=True, timeout=120)
    calls = parse(output.read_text(errors="replace").splitlines())
    blobs, wal = str(directory / "objects" / "blobs"), str(directory / "metadata.db-wal")
    return violations(list(calls), REQUESTS * rounds, blobs, wal)
