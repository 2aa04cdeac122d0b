"""The audit log's file rotates, and its targets get every record or have it counted."""

from __future__ import annotations

import json
import os
from itertools import count
from pathlib import Path

import pytest

from bleepstore.config.values.targets import parse_target
from bleepstore.events.audit import Sender
from bleepstore.events.targets.base import Unreachable
from bleepstore.observe import audit_file
from bleepstore.observe.audit_file import AuditFile, rotated_files
from tests.api.admin.api import Admin
from tests.support.audit_log import audit_records
from tests.support.brokers import Kafka, Nats, RedisStreams
from tests.support.metrics import scraped
from tests.support.ports import free_port
from tests.support.waiting import eventually, wait_until
from tests.support.webhooks import Receiver

TOKEN = "token-of-the-operator-0123456789"


def lines_in(path):
    return [line for each in (path, *rotated_files(str(path))) for line in Path(each).read_bytes().splitlines()]


def test_rotation_by_several_writers_loses_no_line(tmp_path):
    path, clock = tmp_path / "audit[1].log", count()
    writers = [AuditFile(str(path), 1_000, monotonic=lambda: next(clock) / 3) for _ in range(3)]
    written = [b"%099d" % number for number in range(200)]
    for number, line in enumerate(written):
        writers[number % 3](line + b"\n")
    assert rotated_files(str(path))
    assert sorted(lines_in(path)) == written


def test_only_the_oldest_rotated_files_are_deleted(tmp_path):
    path, clock = tmp_path / "audit.log", count()
    older = [tmp_path / f"audit.log.2020010{day}T000000.000Z" for day in (1, 2, 3)]
    foreign = [tmp_path / name for name in ("audit.log.1", f"{older[0].name}.gz")]
    for each in (*older, *foreign):
        each.touch()
    file = AuditFile(str(path), 1, keep_files=2, monotonic=lambda: next(clock))
    file(b"first\n")
    file(b"second\n")
    assert eventually(lambda: rotated_files(str(path))[1:] == [str(older[2])])
    assert (lines_in(path), [each.exists() for each in foreign]) == ([b"second", b"first"], [True, True])


def test_link_is_not_rotated(tmp_path):
    (link := tmp_path / "stdout").symlink_to(tmp_path / "real")
    file = AuditFile(str(link), 1, monotonic=count().__next__)
    file(b"a\n")
    file(b"b\n")
    assert (link.read_bytes(), rotated_files(str(link))) == (b"a\nb\n", [])


def test_sender_counts_exactly_what_it_drops():
    with Receiver() as receiver:
        dropped = []
        sender = Sender(parse_target({"name": "a", "type": "webhook", "url": receiver.url}), dropped.append, 10)
        for number in range(7):
            sender(b"%d\n" % number)
        receiver.answer = 503
        with pytest.raises(Unreachable):
            sender.send_waiting()
        assert sum(dropped) == 2
        receiver.answer = lambda request: 400 if 1 in request.json() else 200
        sender.send_waiting()
        assert ([each for request in receiver.accepted for each in request.json()], sum(dropped)) == ([0, 2, 3, 4], 3)


def test_a_refused_record_is_found_by_halving_and_holds_up_no_other():
    with Receiver() as receiver:
        dropped = []
        sender = Sender(parse_target({"name": "a", "type": "webhook", "url": receiver.url}), dropped.append)
        receiver.answer = lambda request: 400 if 400 in request.json() else 200
        for number in range(500):
            sender(b"%d\n" % number)
        sender.send_waiting()
        assert [each for request in receiver.accepted for each in request.json()] == [*range(400), *range(401, 500)]
        assert (sum(dropped), len(receiver.requests) < 20) == (1, True)


def test_a_pipe_that_nobody_reads_costs_only_the_lines_beyond_the_queue(tmp_path, monkeypatch):
    monkeypatch.setattr(audit_file, "QUEUE_MAX_BYTES", 10)
    os.mkfifo(path := tmp_path / "pipe")
    lost = []
    file = AuditFile(str(path), count_lost=lost.append)
    file.start()
    for number in range(7):
        file(b"%d\n" % number)
    with path.open("rb") as reader:
        assert (reader.read(10), sum(lost)) == (b"0\n1\n2\n3\n4\n", 2)


@pytest.mark.ci
def test_a_paused_reader_of_the_file_stops_no_request_and_then_gets_all(start_server, tmp_path):
    os.mkfifo(path := tmp_path / "pipe")
    with open(os.open(path, os.O_RDWR), "rb") as reader:
        s3, keys = start_server("--observability.audit_file", str(path)).client(), [f"{n:0900}" for n in range(200)]
        s3.create_bucket(Bucket="audited")
        s3.delete_objects(
            Bucket="audited", Delete={"Objects": [{"Key": key} for key in keys]}
        )  # far more than a pipe holds
        s3.put_object(Bucket="audited", Key="later")
        records = [json.loads(reader.readline()) for _ in range(len(keys) + 3)]
        assert sorted(each["key"] for each in records if "key" in each) == [*keys, "later"]


def audited(start_server, tmp_path, receiver, *flags):
    targets = json.dumps([{"name": "siem", "type": "webhook", "url": receiver.url}])
    path = tmp_path / "audit.log"
    return path, start_server("--observability.audit_targets", targets, "--observability.audit_file", str(path), *flags)


@pytest.mark.full
def test_target_that_hangs_or_is_away_stops_no_request_and_then_gets_all(start_server, tmp_path):
    with Receiver() as receiver:
        path, server = audited(start_server, tmp_path, receiver, "--workers", "2")
        s3 = server.client()
        with receiver.hanging():
            s3.create_bucket(Bucket="audited")
            wait_until(lambda: receiver.requests, "the first delivery")
            for number in range(20):
                s3.put_object(Bucket="audited", Key=f"k{number}")
        receiver.stop()
        s3.delete_objects(Bucket="audited", Delete={"Objects": [{"Key": f"k{number}"} for number in range(20)]})
        wait_until(lambda: "audit.target_failed" in server.log(), "the failure")
        receiver.start()
        wait_until(lambda: len(audit_records(path)) == 42, "the file's records")

        def canonical(records):
            return {json.dumps(each, sort_keys=True) for each in records}

        assert eventually(
            lambda: (
                canonical(each for request in receiver.accepted for each in request.json())
                == canonical(audit_records(path))
            )
        )
        assert scraped(server)["audit_dropped_total", (("kind", "target"),)] == 0


@pytest.mark.full
@pytest.mark.parametrize("kind", [Kafka, Nats, RedisStreams])
def test_broker_gets_a_message_for_each_record_also_after_it_was_killed(kind, start_server, tmp_path):
    with kind.running(tmp_path) as broker:
        path, targets = tmp_path / "audit.log", json.dumps([broker.target("audit")])
        s3 = start_server("--observability.audit_targets", targets, "--observability.audit_file", str(path)).client()
        s3.create_bucket(Bucket="audited")
        wait_until(lambda: broker.received("audit"), "the first delivery")
        broker.kill9()
        s3.delete_objects(Bucket="audited", Delete={"Objects": [{"Key": f"k{number}"} for number in range(20)]})
        broker.start()
        wait_until(lambda: len(audit_records(path)) == 22, "the file's records")
        assert eventually(lambda: set(broker.received("audit")) == set(path.read_bytes().splitlines()))


@pytest.mark.full
def test_records_that_a_stop_loses_are_reported(start_server, tmp_path):
    with Receiver() as receiver:
        receiver.answer = 503
        _, server = audited(start_server, tmp_path, receiver)
        server.client().list_buckets()
        assert server.terminate() == 0
        assert "audit.dropped target=siem:webhook records=1" in server.log()


@pytest.mark.full
def test_pages_continue_in_rotated_files(start_server, tmp_path):
    path, admin = tmp_path / "audit.log", Admin(free_port(), TOKEN)
    for day in (1, 2):
        lines = (json.dumps({"key": "old", "n": 10 * day + n}) for n in range(3))
        Path(f"{path}.2020010{day}T000000.000Z").write_text("\n".join(lines) + "\n")
    flags = ("--server.admin_bind", f"127.0.0.1:{admin.port}", "--auth.admin_token", TOKEN)
    start_server(*flags, "--observability.audit_file", str(path), "--observability.audit_file_max_bytes", "1")
    path.touch()
    found, after = [], ""
    while after is not None:
        page = admin.ask("GET", f"/admin/audit?text=old&limit=2&after={after}").body
        found, after = found + [each["n"] for each in page["entries"]], page["next"]
    assert found == [22, 21, 20, 12, 11, 10]
