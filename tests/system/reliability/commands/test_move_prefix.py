"""Tests for `bleepstore mv` on a live server: each object is under exactly one of its keys, even after a kill."""

from __future__ import annotations

import subprocess
import sys
import threading
from collections.abc import Iterator, Mapping
from typing import Any

import pytest

from tests import ROOT
from tests.api.s3.naming import refusal
from tests.conftest import StartServer
from tests.support.exchange import exchange
from tests.support.servers import RunningServer
from tests.support.signing import Draft, Keys, sign
from tests.support.waiting import PATIENCE_S, let_pass
from tests.system.reliability.aftermath import without_progress
from tests.system.reliability.instrumented import INSTRUMENTED, paused_at, resume, wait_for_pause

BUCKET = "moving"
COMMIT = "bleepstore.core.objects.rename_prefix.rename_objects"


@pytest.fixture
def server(start_server: StartServer) -> RunningServer:
    server: RunningServer = start_server(workers=2)
    server.client().create_bucket(Bucket=BUCKET)
    return server


def start(server: RunningServer, *arguments: str, environ: Mapping[str, str] | None = None) -> subprocess.Popen[str]:
    return subprocess.Popen(
        [sys.executable, "-m", INSTRUMENTED, "mv", "--data-dir", str(server.data_dir), *arguments],
        cwd=ROOT, env={**server.environment(), **(environ or {})},
        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
    )  # fmt: skip


def run(server: RunningServer, *arguments: str) -> tuple[int, str]:
    process = start(server, *arguments)
    out, errors = process.communicate(timeout=PATIENCE_S)
    return process.returncode, out + without_progress(errors)


def fill(server: RunningServer, prefix: str, count: int) -> None:
    signer = Keys(server.access_key, server.secret_key)
    drafts = [Draft("PUT", f"/{BUCKET}/{prefix}{n:05}", body=b"%d" % n) for n in range(count)]
    answers = exchange(server.port, [("PUT", sign(draft, signer).wire()) for draft in drafts])
    assert {answer.status for answer in answers} == {200}


def keys(s3: Any, prefix: str = "") -> Iterator[str]:
    for page in s3.get_paginator("list_objects_v2").paginate(Bucket=BUCKET, Prefix=prefix):
        yield from (each["Key"] for each in page.get("Contents", []))


def body(s3: Any, key: str) -> bytes:
    read: bytes = s3.get_object(Bucket=BUCKET, Key=key)["Body"].read()
    return read


def test_every_key_under_the_prefix_is_renamed(server: RunningServer) -> None:
    s3 = server.client()
    fill(server, "old/", 1_100)
    s3.put_object(Bucket=BUCKET, Key="old/deep/er", Body=b"l" * 400_000)
    s3.put_object(Bucket=BUCKET, Key="older", Body=b"stays")
    assert body(s3, "old/00042") == b"42", "and is in the server's memory now"
    code, text = run(server, f"s3://{BUCKET}/old/", f"s3://{BUCKET}/new/er/")
    assert (code, text) == (0, f"mv: renamed 1101, bytes renamed {400_000 + 3_290}, kept 0\n")
    assert list(keys(s3)) == [*(f"new/er/{n:05}" for n in range(1_100)), "new/er/deep/er", "older"]
    assert refusal(s3.get_object, Bucket=BUCKET, Key="old/00042") == (404, "NoSuchKey")
    assert body(s3, "new/er/00042") == b"42"
    assert body(s3, "new/er/deep/er") == b"l" * 400_000
    assert run(server, f"{BUCKET}/old/", f"{BUCKET}/new/") == (0, "mv: renamed 0, bytes renamed 0, kept 0\n")


def test_existing_keys_are_replaced_only_with_overwrite(server: RunningServer) -> None:
    s3 = server.client()
    fill(server, "old/", 5)
    s3.put_object(Bucket=BUCKET, Key="new/00003", Body=b"mine")
    code, text = run(server, f"{BUCKET}/old/", f"{BUCKET}/new/")
    assert code == 1
    assert "old/00003 stays, because new/00003 exists already\n" in text
    assert "mv: renamed 4, bytes renamed 4, kept 1\n" in text
    assert list(keys(s3, "old/")) == ["old/00003"]
    assert body(s3, "new/00003") == b"mine"
    code, text = run(server, f"{BUCKET}/old/", f"{BUCKET}/new/", "--overwrite")
    assert (code, text) == (0, "mv: renamed 1, bytes renamed 1, kept 0\n")
    assert body(s3, "new/00003") == b"3"


def test_invalid_arguments_change_nothing(server: RunningServer) -> None:
    s3 = server.client()
    s3.put_object(Bucket=BUCKET, Key="a/b/b/x", Body=b"x")
    s3.put_object(Bucket=BUCKET, Key="a/b/y", Body=b"y")
    for source, target, code, said in (
        (f"{BUCKET}/a/", f"{BUCKET}/a/c/", 1, "cannot be moved to itself"),
        (f"{BUCKET}/a/b/", f"{BUCKET}/a/", 1, "a/b/b/x would again be below a/b/"),
        (f"{BUCKET}/a", f"{BUCKET}/b", 2, "with a slash at the end"),
        (f"{BUCKET}/a/", "other/a/", 2, "in different buckets"),
        ("no-such-bucket/a/", "no-such-bucket/b/", 1, "does not exist"),
        (f"{BUCKET}/a/", f"{BUCKET}/{'x' * 1_021}/", 1, "stays, because"),
    ):
        status, text = run(server, source, target)
        assert (status, said in text) == (code, True), text
    assert list(keys(s3)) == ["a/b/b/x", "a/b/y"]
    assert run(server, f"{BUCKET}/a/b/b/", f"{BUCKET}/")[0] == 0
    assert list(keys(s3)) == ["a/b/y", "x"]


def test_versioned_bucket_keeps_old_versions_under_the_old_keys(server: RunningServer) -> None:
    s3 = server.client()
    s3.put_bucket_versioning(Bucket=BUCKET, VersioningConfiguration={"Status": "Enabled"})
    fill(server, "old/", 30)
    assert run(server, f"{BUCKET}/old/", f"{BUCKET}/new/")[0] == 0
    assert list(keys(s3)) == [f"new/{n:05}" for n in range(30)]
    listed = s3.list_object_versions(Bucket=BUCKET)
    assert (len(listed["Versions"]), len(listed["DeleteMarkers"])) == (60, 30)


def test_killed_run_leaves_each_object_under_exactly_one_key_and_can_be_resumed(server: RunningServer) -> None:
    s3, count = server.client(), 1_200
    fill(server, "old/", count)
    is_done, seen = threading.Event(), set()

    def look() -> None:
        """Keep recording the top-level prefixes. Each listing is a single page, and therefore one snapshot."""
        while not is_done.is_set():
            page = s3.list_objects_v2(Bucket=BUCKET, MaxKeys=1_000, Delimiter="/")
            seen.add(tuple(each["Prefix"] for each in page["CommonPrefixes"]))

    looking = threading.Thread(target=look)
    looking.start()
    try:
        # The first run is killed between two commits. The second is killed at some point during the next commit.
        for call, possible in ((2, {1_000}), (1, {1_000, count})):
            process = start(server, f"{BUCKET}/old/", f"{BUCKET}/new/", environ=paused_at(COMMIT, [call]))
            wait_for_pause(process)
            if count in possible:
                resume(process)
                let_pass(0.005)
            process.kill()
            process.communicate()
            names = [key.partition("/")[2] for key in keys(s3)]
            assert sorted(names) == [f"{n:05}" for n in range(count)]
            assert len(list(keys(s3, "new/"))) in possible, "a thousand in each commit"
        code, text = run(server, f"{BUCKET}/old/", f"{BUCKET}/new/")
        assert code == 0, text
    finally:
        is_done.set()
        looking.join()
    assert list(keys(s3)) == [f"new/{n:05}" for n in range(count)]
    assert seen <= {("old/",), ("new/", "old/"), ("new/",)}
    assert body(s3, "new/01199") == b"1199"
