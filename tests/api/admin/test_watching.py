"""`admin top` and `admin trace` on a server with several workers."""

from __future__ import annotations

import base64
import hashlib
import json
import os
import signal
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from urllib.parse import quote

import pytest

from bleepstore.watching.answering import QUEUE_MAX_BYTES, WATCHERS_MAX
from tests.api.admin.api import Admin
from tests.api.admin.callers import Caller, allow, done
from tests.conftest import StartServer
from tests.support.commands import administered as with_admin, command, start_command
from tests.support.servers import RunningServer
from tests.support.signing import Draft, presign, sign
from tests.support.waiting import NEVER_S, PATIENCE_S, wait_until
from tests.support.watchers import Trace, root_of, running, stalled_upload, top
from tests.system.server.wire import Wire, ask

pytestmark = pytest.mark.full

LONG_KEY = "k" * 1_000
ENOUGH_TO_OVERFLOW = QUEUE_MAX_BYTES // (2 * len(LONG_KEY)) + 50


@pytest.fixture
def bucket(root: Caller, name: str) -> str:
    done(root.s3("PUT", f"/{name}"))
    return name


@contextmanager
def frozen(pid: int) -> Iterator[None]:
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


def test_top_shows_requests_that_began_earlier_in_every_worker(
    administered: RunningServer, admin: Admin, root: Caller, bucket: str
) -> None:
    user, pids = root.user(allow("s3:*")), administered.worker_pids()
    with ExitStack() as uploads:
        keys = []
        for caller, other in ((user, pids[1]), (user, pids[0]), (root, pids[0])):
            with frozen(other):
                keys.append(uploads.enter_context(stalled_upload(caller, bucket)))
        found = top(administered, "--bucket", bucket)["requests"]
        assert [(each["key"], each["pid"]) for each in found] == list(
            zip(keys, [pids[0], pids[1], pids[1]], strict=True)
        )
        assert {(each["operation"], each["phase"], each["declared_bytes"]) for each in found} == {
            ("PutObject", "receiving", 10)
        }
        groups = top(administered, "--bucket", bucket, "--by", "user,bucket")["groups"]
        assert [(each["user"], each["count"]) for each in groups] == [(user.name, 2), ("root", 1)]
        assert f"/{bucket}/{keys[0]}" in command(administered, "admin", "top", "--user", user.name)[0]
        assert len(running(root, f"user={user.keys.access_key}")) == 2
        assert running(root, f"bucket={bucket}&operation=GetObject") == running(root, "min_ms=999999999") == []
        assert admin.ask("GET", "/admin/requests/running?headers=true").status == 200  # which checks the schema
    wait_until(lambda: not running(root, f"bucket={bucket}"), "the uploads to leave the list")


def test_a_download_that_its_client_does_not_read_is_shown_as_sending(root: Caller, bucket: str) -> None:
    done(root.s3("PUT", f"/{bucket}/large", bytes(32 << 20)))
    trace = Trace(root, f"bucket={bucket}&errors=true", workers=2)
    with Wire(root.port, receive_buffer=4_096) as wire:
        wire.send(sign(Draft("GET", f"/{bucket}/large"), root.keys).wire())
        wait_until(lambda: [each["phase"] for each in running(root, f"bucket={bucket}")] == ["sending"], "the download")
    assert [(each["status"], each["broken_by"]) for each in trace.wait_for(1)] == [(200, "client")]


def test_trace_prints_the_selected_requests_of_every_worker(
    administered: RunningServer, root: Caller, bucket: str
) -> None:
    user, pids = root.user(allow("s3:*")), administered.worker_pids()
    flags = ("--json", "--user", user.name, "--errors", "--count", "2")
    with start_command(administered, "admin", "trace", *flags) as process, ExitStack() as cleanup:
        cleanup.callback(process.kill)
        assert process.stderr is not None
        assert "tracing has begun. Workers: 2" in process.stderr.readline()
        for number, other in enumerate(reversed(pids)):
            with frozen(other):
                done(user.s3("PUT", f"/{bucket}/there", b"data"))
                assert root.s3("GET", f"/{bucket}/of-root").status == 404
                assert user.s3("GET", f"/{bucket}/absent-{number}").status == 404
        lines = [json.loads(each) for each in process.communicate(timeout=PATIENCE_S)[0].splitlines()]
    assert {(each["key"], each["pid"], each["code"]) for each in lines if "notices" not in each} == {
        (f"absent-{number}", pid, "NoSuchKey") for number, pid in enumerate(pids)
    }


def test_no_secret_appears(admin: Admin, root: Caller, bucket: str) -> None:
    session, customer_key = root.session("GetSessionToken"), os.urandom(32)
    hidden = {
        "cookie": "session=cookie-value",
        "referer": "http://127.0.0.1/?password=in-referer",
        "x-amz-meta-note": "user-metadata",
        "x-amz-server-side-encryption-customer-key": base64.b64encode(customer_key).decode(),
        "x-amz-server-side-encryption-customer-key-md5": base64.b64encode(hashlib.md5(customer_key).digest()).decode(),
        **dict(session.headers),
    }
    trace = Trace(root, "headers=true", workers=2)
    headers = [*hidden.items(), ("range", "bytes=0-1")]
    in_header = sign(Draft("GET", f"/{bucket}/a?versionId=null&own=parameter-value", headers), session.keys).wire()
    in_query = presign(Draft("GET", f"/{bucket}/b"), root.keys)
    signature = in_query.target.rpartition("Signature=")[2][:64]
    ask(root.port, in_header)
    ask(root.port, in_query.wire())
    root.s3("GET", quote(in_query.target))  # as a client that escapes the URL once more
    admin.ask("GET", "/admin/roles")
    wait_until(lambda: trace.poll() and len([each for each in trace.requests if each["method"] == "GET"]) >= 4, "them")
    text = json.dumps(trace.requests)
    secrets = [*hidden.values(), "parameter-value", signature, in_header.partition(b"Signature=")[2][:64].decode()]
    assert [each for each in (*secrets, admin.token) if each in text] == []
    (first,) = (each for each in trace.requests if each["key"] == "a")
    assert (first["query"], first["headers"]["range"], first["user"]) == ({"versionId": "null"}, "bytes=0-1", "root")


def test_watching_needs_its_own_action(root: Caller) -> None:
    others, tracer = root.user(allow(["admin:ServerInfo", "s3:*"])), root.user(allow("admin:ServerTrace"))
    for path in ("requests/running", f"requests/finished?watcher={'a' * 16}"):
        assert (others.admin("GET", path).status, tracer.admin("GET", path).status) == (403, 200)
    assert others.minio("GET", "trace?s3=true").status == 403


def test_wrong_parameters_are_named(root: Caller) -> None:
    for query in ("watcher=short", f"min_ms=-1&watcher={'a' * 16}", f"errors=yes&watcher={'a' * 16}"):
        assert root.admin("GET", f"requests/finished?{query}").json["message"].startswith(query.partition("=")[0])
    assert b"threshold" in root.minio("GET", "trace?s3=true&threshold=soon").body


def test_a_watcher_that_does_not_ask_is_told_how_many_records_it_has_missed(root: Caller, bucket: str) -> None:
    trace = Trace(root, f"bucket={bucket}", workers=2)
    with Wire(root.port) as wire:
        for _ in range(ENOUGH_TO_OVERFLOW):
            wire.send(sign(Draft("GET", f"/{bucket}/{LONG_KEY}"), root.keys).wire())
            assert wire.answer().status == 404
    assert len(trace.wait_for(ENOUGH_TO_OVERFLOW)) + trace.dropped == ENOUGH_TO_OVERFLOW
    assert trace.dropped >= 50
    assert any("records were dropped" in each for each in trace.notices)


def test_a_displaced_watcher_is_told_of_the_gap(root: Caller) -> None:
    first = Trace(root, workers=2)
    for _ in range(WATCHERS_MAX):
        Trace(root, workers=2)
    assert "Records may be missing" in " ".join(first.poll().notices)


def test_a_worker_that_hangs_is_named(administered: RunningServer, root: Caller) -> None:
    with frozen(pid := administered.worker_pids()[0]):
        assert f"Worker {pid} of " in " ".join(done(root.admin("GET", "requests/running")).json["problems"])


def test_top_reaches_a_worker_that_a_reload_has_replaced(start_server: StartServer) -> None:
    """Without metrics too. A trace goes on in the new workers."""
    server = start_server("--observability.metrics", "false", environ=with_admin())
    root, (old,) = root_of(server), server.worker_pids()
    done(root.s3("PUT", "/bucket"))
    trace = Trace(root, "operation=PutObject")
    with stalled_upload(root, "bucket") as key:
        os.kill(server.pid, signal.SIGHUP)
        wait_until(lambda: trace.poll() and trace.workers == 2, "the new worker")
        assert [(each["key"], each["pid"]) for each in running(root, "bucket=bucket")] == [(key, old)]
    wait_until(lambda: old not in server.worker_pids(), "the old worker to end")
    done(root.s3("PUT", "/bucket/later", b"data"))
    wait_until(lambda: trace.poll() and "later" in [each["key"] for each in trace.requests], "the new worker's request")


def test_a_stream_that_nobody_reads_does_not_delay_the_shutdown(start_server: StartServer) -> None:
    """The server would wait an hour for it. Fails without `hang_up`."""
    server = start_server("--server.shutdown_timeout_s", str(NEVER_S), environ=with_admin())
    root = root_of(server)
    with Wire(root.port, receive_buffer=4_096) as stream, Wire(root.port) as wire:
        stream.send(sign(Draft("GET", "/minio/admin/v3/trace?s3=true", region=""), root.keys).wire())
        wait_until(stream.has_input, "the stream to begin")
        for _ in range(5_000):  # far more is traced than the sockets hold
            wire.send(sign(Draft("GET", f"/absent/{LONG_KEY}?prefix={LONG_KEY}"), root.keys).wire())
            assert wire.answer().status
        assert server.terminate() == 0
    assert "stopped_unfinished" not in server.log()
