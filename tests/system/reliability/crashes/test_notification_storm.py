"""Notifications survive kills of the server and of the broker: each commit arrives, in order, and nothing else does.

The bucket is versioned and no version is ever removed, so its listing is the exact history of what was committed.
"""

from __future__ import annotations

import itertools
import json
import random
import threading
from collections import defaultdict
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from tests.api.s3.notified import CREATED, QUEUE_ARN, REMOVED, configure, rule
from tests.conftest import StartServer
from tests.support.brokers import Broker, Kafka, Nats, RabbitMq, RedisStreams
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S, POLL_S, attempts, let_pass, wait_until
from tests.system.reliability.caller import Caller, CutOff, NotSent

BUCKET, TARGET, LAST_KEY = "storm", "primary", "last"
WRITERS, KEYS = 16, 64  # every writer changes every key
PUT, MARKER = "ObjectCreated:Put", "ObjectRemoved:DeleteMarkerCreated"


class Change(NamedTuple):
    key: str
    version_id: str
    name: str
    etag: str


class Storm:
    def __init__(self, server: RunningServer, broker: Broker) -> None:
        self.acknowledged: list[Change] = []
        self._server, self._broker = server, broker
        self._is_over = threading.Event()
        self._writers: list[Future[None]] = []

    def run(self, kills: int, changes: int) -> None:
        """Kill the server and the broker `kills` times each, in varying order, with writes between any two steps."""
        with ThreadPoolExecutor(WRITERS) as pool:
            self._writers = [pool.submit(self._write, random.Random(seed)) for seed in range(WRITERS)]
            try:
                for number in range(kills):
                    self._wait_for_changes(changes // kills * 3 // 4 + 1)
                    if number % 2:
                        self._server.restart()  # during a delivery
                    self._broker.kill9()
                    self._wait_for_changes(changes // kills // 4 + 1)
                    if not number % 2:
                        self._server.restart()  # with a backlog
                    self._broker.start()
            finally:
                self._is_over.set()
        for writer in self._writers:
            writer.result()

    def _wait_for_changes(self, count: int) -> None:
        wanted = len(self.acknowledged) + count
        wait_until(lambda: len(self.acknowledged) >= wanted or any(map(Future.done, self._writers)), "more writes")

    def _write(self, dice: random.Random) -> None:
        with Caller(self._server) as caller:
            while not self._is_over.is_set():
                try:
                    self._change(caller, f"key-{dice.randrange(KEYS)}", dice)
                except NotSent, CutOff:
                    let_pass(5 * POLL_S)

    def _change(self, caller: Caller, key: str, dice: random.Random) -> None:
        kind, path = dice.random(), f"/{BUCKET}/{key}"
        if kind < 0.2:
            name, reply = MARKER, caller.call("DELETE", path)
        else:
            condition = {"If-None-Match": "*"} if kind < 0.3 else {}  # most of these are rejected
            name, reply = PUT, caller.call("PUT", path, dice.randbytes(16), condition)
        assert reply.status in (200, 204, 409, 412), reply
        if reply.status < 300:
            etag = reply.headers.get("etag", "").strip('"')
            self.acknowledged.append(Change(key, reply.headers["x-amz-version-id"], name, etag))


def committed(s3: Any) -> set[Change]:
    changes = set()
    for page in s3.get_paginator("list_object_versions").paginate(Bucket=BUCKET):
        changes |= {Change(v["Key"], v["VersionId"], PUT, v["ETag"].strip('"')) for v in page.get("Versions", ())}
        changes |= {Change(v["Key"], v["VersionId"], MARKER, "") for v in page.get("DeleteMarkers", ())}
    return changes


def histories(server: RunningServer) -> dict[str, list[str]]:
    """Return each key's version ids, oldest first. boto3 would separate the delete markers from the versions."""
    found: dict[str, list[str]] = defaultdict(list)
    with Caller(server) as caller:
        after, is_truncated = "", True
        while is_truncated:
            reply = caller.call("GET", f"/{BUCKET}?{after}versions=")
            for entry in reply.xml:
                if entry.tag.endswith(("}Version", "}DeleteMarker")):
                    found[entry.findtext("{*}Key")].insert(0, entry.findtext("{*}VersionId"))
            is_truncated = reply.text("IsTruncated") == "true"
            after = f"key-marker={reply.text('NextKeyMarker')}&version-id-marker={reply.text('NextVersionIdMarker')}&"
    return found


def arrivals(broker: Broker) -> list[tuple[str, Change]]:
    """Wait for the event of LAST_KEY. Return the sequencer and the change of every message, in order of arrival.

    The backlog grows with the time that the broker takes to restart, so only a standstill ends the wait.
    """
    bodies: list[bytes] = []
    while not any(f'"{LAST_KEY}"'.encode() in body for body in bodies[-1:]):
        readings = (broker.received(TARGET) for _ in attempts(PATIENCE_S, pause_s=1))
        bodies = next((each for each in readings if len(each) > len(bodies)), [])
        assert bodies, "the deliveries have stopped before the last event"
    records = itertools.chain.from_iterable(json.loads(body).get("Records", ()) for body in bodies)
    objects = [(record["eventName"], record["s3"]["object"]) for record in records]
    return [(o["sequencer"], Change(o["key"], o["versionId"], name, o.get("eTag", ""))) for name, o in objects]


def weather(start_server: StartServer, broker: Broker, kills: int, changes: int) -> list[str]:
    """Run a storm, and return the promises that were broken."""
    server = start_server(workers=2, environ={"BLEEPSTORE_NOTIFICATIONS_TARGETS": json.dumps([broker.target(TARGET)])})
    s3 = server.client()
    s3.create_bucket(Bucket=BUCKET)
    s3.put_bucket_versioning(Bucket=BUCKET, VersioningConfiguration={"Status": "Enabled"})
    configure(s3, BUCKET, rule(CREATED, REMOVED, arn=QUEUE_ARN))
    storm = Storm(server, broker)
    storm.run(kills, changes)
    assert len(storm.acknowledged) >= changes

    s3 = server.client()
    s3.put_object(Bucket=BUCKET, Key=LAST_KEY)
    messages, stored = arrivals(broker), committed(s3)
    first = list(dict.fromkeys(messages))
    arrived, by_key = {change for _, change in first}, defaultdict(list)
    for _, change in first:
        by_key[change.key].append(change.version_id)
    print(f"{len(storm.acknowledged)} acknowledged, {len(stored)} committed, {len(messages) - len(first)} repeated")
    promises = {
        "every acknowledged change arrives": arrived.issuperset(storm.acknowledged),
        "every committed change arrives": arrived >= stored,
        "only committed changes arrive": arrived <= stored,
        "each key's changes arrive in the order of its versions": by_key == histories(server),
        "the sequencers increase": all(one[0] < other[0] for one, other in itertools.pairwise(first)),
    }
    return [promise for promise, is_kept in promises.items() if not is_kept]


@pytest.mark.ci
def test_every_change_arrives_in_order_after_a_short_storm(start_server: StartServer, tmp_path: Path) -> None:
    with RedisStreams.running(tmp_path) as broker:
        assert weather(start_server, broker, kills=2, changes=1_000) == []


@pytest.mark.nightly
@pytest.mark.timeout(1_800)
@pytest.mark.parametrize("kind", [RedisStreams, RabbitMq, Kafka, Nats])
def test_every_change_arrives_in_order_after_a_long_storm(
    start_server: StartServer, tmp_path: Path, kind: type[Broker]
) -> None:
    with kind.running(tmp_path) as broker:
        assert weather(start_server, broker, kills=20, changes=20_000) == []


def test_the_storm_detects_a_lost_message(start_server: StartServer, tmp_path: Path) -> None:
    class Lossy(RedisStreams):
        def received(self, name: str) -> list[bytes]:
            bodies = super().received(name)
            lost = next((body for body in bodies if b"Records" in body), None)
            return [body for body in bodies if body != lost]

    with Lossy.running(tmp_path) as broker:
        assert "every committed change arrives" in weather(start_server, broker, kills=1, changes=100)
