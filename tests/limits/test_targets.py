"""Measures how fast each driver delivers messages of 1 kB to a broker on the same machine."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from bleepstore.config.values.targets import parse_target
from bleepstore.events.targets.factory import build_target
from loadtests.support import sink
from tests.contract.targets.contract import numbered, padded, send_all
from tests.limits.conftest import Figure
from tests.support.brokers import Broker, Entry, Kafka, Nats, RabbitMq, RedisStreams

MESSAGES = 3_000


def rate_per_s(entry: Entry) -> float:
    """Send the messages in calls of at most 500, as a consumer of the feed does."""
    body = padded(1_000).body
    messages = [each._replace(id=f"{time.time_ns()}-{each.id}", body=body) for each in numbered(MESSAGES + 1)]
    target = build_target(parse_target(entry))
    try:
        target.send([messages.pop()])
        began_s = time.monotonic()
        for first in range(0, MESSAGES, 500):
            send_all(target, messages[first : first + 500])
        return MESSAGES / (time.monotonic() - began_s)
    finally:
        target.close()


def test_a_webhook_keeps_up_with_the_writes(figure: Figure) -> None:
    with sink.running() as receiver:
        entry = {"name": "a", "type": "webhook", "url": receiver.url, "signing_secret": f"whsec_{'A' * 32}"}
        figure("signed webhook requests", rate_per_s(entry), "/s", at_least=5_000)


@pytest.mark.parametrize(
    ("broker_type", "minimums"),
    [
        (RedisStreams, {0: 10_000}),
        (Kafka, {0: 3_000}),
        (RabbitMq, {0: 400, 100: 3_000}),
        (Nats, {0: 1_500, 100: 3_000}),
    ],
)
def test_brokers(broker_type: type[Broker], minimums: dict[int, int], tmp_path: Path, figure: Figure) -> None:
    """The keys of `minimums` are values of batch_max, with 0 for the default."""
    with broker_type.running(tmp_path) as broker:
        entry = broker.target("events")
        for batch_max, minimum in minimums.items():
            rate = rate_per_s(entry | ({"batch_max": batch_max} if batch_max else {}))
            figure(f"messages to {entry['type']}, batch_max {batch_max or 'default'}", rate, "/s", at_least=minimum)
