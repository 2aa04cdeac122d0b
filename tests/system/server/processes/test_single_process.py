"""`server.workers: 0`: one process does the work of Gunicorn's master and of its worker."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
import time

import pytest

from tests import ROOT
from tests.support.commands import command
from tests.support.launchers import Configured
from tests.support.metrics import START_EARLY_S, scraped, single
from tests.support.process_tree import tree
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S, wait_until
from tests.system.reliability.counting import ask
from tests.system.server.wire import Wire, get

LARGE = bytes(range(256)) * 1_024


def with_objects(server):
    client = server.client()
    client.create_bucket(Bucket="bucket")
    client.put_object(Bucket="bucket", Key="small", Body=b"small")
    client.put_object(Bucket="bucket", Key="large", Body=LARGE)
    return server


def read(server, *keys):
    return [server.client().get_object(Bucket="bucket", Key=key)["Body"].read() for key in keys]


def test_one_process_serves_and_keeps_its_objects_through_a_kill(start_server):
    server = with_objects(start_server(workers=0))
    assert list(tree(server.pid)) == [server.pid]
    assert read(server.restart(), "small", "large") == [b"small", LARGE]


@pytest.mark.full
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT, signal.SIGQUIT])
@pytest.mark.parametrize("backend", ["local", "sqlite"])
def test_a_stop_leaves_everything_in_the_main_database_files(start_server, tmp_path, number, backend):
    server = with_objects(start_server("--storage.backend", backend, workers=0))
    os.kill(server.pid, number)
    assert server.process.wait(PATIENCE_S) == 0
    shutil.copytree(server.data_dir, tmp_path / "copy", ignore=shutil.ignore_patterns("*-wal", "*-shm"))
    copy = start_server("--storage.backend", backend, data_dir=tmp_path / "copy")
    assert read(copy, "small", "large") == [b"small", LARGE]


@pytest.mark.full
def test_sigterm_lets_an_upload_finish(start_server):
    server = with_objects(start_server(workers=0))
    request = ask(server, "PUT", "/bucket/late", b"abcd").data
    with Wire(server.port) as upload, Wire(server.port) as idle:
        upload.send(request[:-2])
        idle.send(get("/healthz"))
        assert idle.answer().status == 200
        os.kill(server.pid, signal.SIGTERM)
        assert idle.is_closed()
        upload.send(request[-2:])
        assert upload.answer("PUT").status == 200
    assert server.process.wait(PATIENCE_S) == 0
    assert read(server.start(), "late") == [b"abcd"]


@pytest.mark.full
def test_the_signals_for_a_master_do_not_end_the_server(start_server):
    server = with_objects(start_server(workers=0))
    for number in (signal.SIGTTOU, signal.SIGWINCH, signal.SIGUSR1, signal.SIGHUP, signal.SIGTTIN, signal.SIGUSR2):
        os.kill(server.pid, number)
    wait_until(lambda: server.log().count("signal.refused") == 3, "the refusals")
    assert "users need a restart" in server.log()
    assert read(server, "small") == [b"small"]
    assert list(tree(server.pid)) == [server.pid]


@pytest.mark.full
def test_metrics_show_one_worker_and_the_start_of_this_process(start_server):
    launched_s = time.time()
    samples = scraped(start_server(workers=0))
    assert single(samples, "workers") == 1
    assert single(samples, "process_start_time_seconds") >= launched_s - START_EARLY_S


@pytest.mark.full
def test_a_feature_with_its_own_process_is_refused(tmp_path):
    words = "serve", "--workers", "0", "--server.grpc_bind", "127.0.0.1:1"
    _, error = command(RunningServer(tmp_path / "data"), *words, status=2)
    assert "0 means a single process, but server.grpc_bind needs several" in error
    assert not (tmp_path / "data").exists()


@pytest.mark.full
def test_gunicorns_own_command_refuses_to_listen_without_workers(tmp_path):
    environ = RunningServer(tmp_path).environment()
    environ |= {"BLEEPSTORE_DATA_DIR": str(tmp_path), "BLEEPSTORE_SERVER_WORKERS": "0"}
    words = [sys.executable, "-m", "gunicorn", "-c", "gunicorn.conf.py", "wsgi:app"]
    ended = subprocess.run(
        words, cwd=ROOT, env=environ, capture_output=True, text=True, timeout=PATIENCE_S, check=False
    )
    assert ended.returncode == 1
    assert "works only with `bleepstore serve`" in ended.stderr


class WithoutStreams(RunningServer):
    def command(self):
        return ["sh", "-c", 'exec "$@" <&- >&- 2>&-', "sh", *super().command()]


@pytest.mark.full
@pytest.mark.parametrize("workers", [0, 1])
def test_a_server_with_closed_standard_streams_serves_and_stops_cleanly(tmp_path, workers):
    server = WithoutStreams(tmp_path / "data", workers=workers)
    try:
        assert read(with_objects(server.start()), "small") == [b"small"]
        assert server.terminate() == 0
        assert not (server.data_dir / "metadata.db-wal").exists()
    finally:
        server.kill9()


@pytest.mark.full
def test_a_reload_cannot_leave_a_master_without_workers(tmp_path):
    class FromFile(Configured):
        def environment(self):
            return {name: value for name, value in super().environment().items() if name != "BLEEPSTORE_SERVER_WORKERS"}

    server = FromFile(tmp_path / "data", workers=1)
    server.configure("ann", more="server: {workers: 1}")
    try:
        server.start()
        server.configure("ann", more="server: {workers: 0}")
        assert "a change to 0 needs a restart" in server.refuse_reload()
        assert server.answer("ann") == ""
    finally:
        server.kill9()
