"""Tests for access logs when a process is killed between a request and the delivery of its record."""

from __future__ import annotations

import fcntl
import os
import signal
import socket
import threading
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from bleepstore.config.paths.spool import SPOOL_NAME
from tests.api.s3.access_logs.access_log_records import Record, delivered, wait_for
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S, attempts, eventually

SOURCE, TARGET = "source", "target"
LARGE_BYTES = 32 << 20


@pytest.fixture
def server(tmp_path: Path) -> Iterator[RunningServer]:
    """Run a server with two workers that seal their spool files every five minutes.

    The records of killed workers are delivered sooner.
    """
    running = RunningServer(tmp_path / "data", workers=2).start()
    try:
        yield running
    finally:
        running.kill9()


def switch_on(s3: Any, target: str = TARGET) -> None:
    for name in {SOURCE, target}:
        s3.create_bucket(Bucket=name)
    enabled = {"TargetBucket": target, "TargetPrefix": ""}
    s3.put_bucket_logging(Bucket=SOURCE, BucketLoggingStatus={"LoggingEnabled": enabled})


def request_id(answer: Any) -> str:
    found: str = answer["ResponseMetadata"]["RequestId"]
    return found


def ids(records: list[Record]) -> set[str]:
    return {record["request_id"] for record in records}


@contextmanager
def delivery_paused(server: RunningServer) -> Iterator[None]:
    """Hold the lock that a worker needs to deliver records. Enter before the server has its first record."""
    folder = server.data_dir / SPOOL_NAME
    prepared = folder.with_suffix(".prepared")
    prepared.mkdir(mode=0o700)
    with open(prepared / ".lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        prepared.rename(folder)  # workers try the lock as soon as the directory exists
        yield


def test_every_completed_request_has_exactly_one_record_after_kill_9(server: RunningServer) -> None:
    answered: set[str] = set()
    # A kill during a delivery duplicates its records. With delivery paused, each record must arrive exactly once.
    with delivery_paused(server):
        switch_on(server.client())
        for round_ in range(4):
            s3 = server.client()
            for number in range(10):
                answered.add(request_id(s3.put_object(Bucket=SOURCE, Key=f"{round_}/{number}", Body=b"x" * number)))
            answered.add(request_id(s3.get_object(Bucket=SOURCE, Key=f"{round_}/9")))
            server.restart()  # immediately after the last response
        assert delivered(server.client(), TARGET) == []
    records = wait_for(server.client(), TARGET, "", lambda records: answered <= ids(records))
    assert len(records) == len(answered)


def test_no_record_is_lost_when_the_server_is_killed_under_concurrent_writes(server: RunningServer) -> None:
    switch_on(server.client())
    answered: set[str] = set()
    stop = threading.Event()

    def write(writer: int) -> None:
        s3 = server.client()
        while not stop.is_set():
            try:
                answered.add(request_id(s3.put_object(Bucket=SOURCE, Key=f"{writer}", Body=b"x")))
            except Exception:
                return  # the server is dead

    with ThreadPoolExecutor(8) as pool:
        writers = [pool.submit(write, number) for number in range(8)]
        eventually(lambda: len(answered) > 300)
        server.kill9()
        stop.set()
    assert all(writer.exception() is None for writer in writers)
    assert len(answered) > 300
    server.start()
    wait_for(server.client(), TARGET, "", lambda records: answered <= ids(records))


def test_records_of_killed_workers_are_delivered_without_a_server_restart(server: RunningServer) -> None:
    s3 = server.client()
    switch_on(s3)
    answered = {request_id(s3.put_object(Bucket=SOURCE, Key="k", Body=b"k")) for _ in range(20)}
    for pid in server.worker_pids():
        os.kill(pid, signal.SIGKILL)
    wait_for(server.client(retries={"total_max_attempts": 10}), TARGET, "", lambda records: answered <= ids(records))


def test_a_download_that_was_cut_off_by_kill_9_has_a_record(server: RunningServer) -> None:
    s3 = server.client()
    switch_on(s3)
    s3.put_object(Bucket=SOURCE, Key="large", Body=bytes(LARGE_BYTES))
    url = s3.generate_presigned_url("get_object", {"Bucket": SOURCE, "Key": "large"})
    with socket.create_connection((server.host, server.port), timeout=PATIENCE_S) as client:
        head = f"GET {url.removeprefix(server.endpoint)} HTTP/1.1\r\nHost: {server.host}:{server.port}\r\n\r\n"
        client.sendall(head.encode())
        assert client.recv(1_000).startswith(b"HTTP/1.1 200")
        server.kill9()
    server.start()
    records = wait_for(server.client(), TARGET, "", lambda records: "REST.GET.OBJECT" in str(records))
    (read,) = [record for record in records if record["operation"] == "REST.GET.OBJECT"]
    assert (read["status"], read["bytes_sent"], read["total_time"]) == ("200", "-", "-")
    assert read["object_size"] == str(LARGE_BYTES)


def test_records_are_delivered_once_if_nothing_is_killed(tmp_path: Path) -> None:
    server = RunningServer(tmp_path / "data", workers=2, module="tests.api.s3.access_logs.access_logs_often")
    try:
        s3 = server.start().client()
        switch_on(s3)
        clients = [server.client() for _ in range(4)]
        answered = []
        for _ in attempts():
            for client in clients:
                answered.append(request_id(client.put_object(Bucket=SOURCE, Key="k", Body=b"k")))
                answered.append(request_id(client.get_object(Bucket=SOURCE, Key="k")))
            if s3.list_objects_v2(Bucket=TARGET)["KeyCount"] >= 3:
                break
        else:
            pytest.fail("there were no three deliveries")
        records = wait_for(s3, TARGET, "", lambda records: len(records) >= len(answered))
        assert Counter(record["request_id"] for record in records) == Counter(answered)
        folder = server.data_dir / SPOOL_NAME
        assert eventually(lambda: [path.name for path in folder.iterdir()] == [".lock"])
    finally:
        server.kill9()


def test_records_wait_while_the_target_bucket_is_gone(tmp_path: Path) -> None:
    server = RunningServer(tmp_path / "data", module="tests.api.s3.access_logs.access_logs_often")
    try:
        s3 = server.start().client()
        switch_on(s3)
        s3.delete_bucket(Bucket=TARGET)
        answered = {request_id(s3.put_object(Bucket=SOURCE, Key="k", Body=b"k")) for _ in range(5)}
        assert eventually(lambda: "access_logs.undeliverable" in server.log())
        s3.create_bucket(Bucket=TARGET)
        wait_for(s3, TARGET, "", lambda records: answered <= ids(records))
        assert len(delivered(s3, TARGET)) == len(answered)
    finally:
        server.kill9()
