"""The queue with each broker: delivery while server and broker are killed, and events that the broker refuses."""

from __future__ import annotations

import json
import secrets
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import count

import pytest
from botocore.exceptions import BotoCoreError, ClientError

from bleepstore.events.queue.dead_letters import DEAD_LETTERS_MAX
from tests.support.brokers import MESSAGE_MAX_BYTES, Broker, Kafka, RabbitMq, RedisStreams
from tests.support.waiting import eventually, let_pass, wait_until
from tests.system.server.queue.conftest import Channel, Node, StartNode, checked

pytestmark = pytest.mark.full

WRITERS = 4
WRITES_BETWEEN_KILLS = 60


@pytest.fixture(scope="module", params=[RedisStreams, RabbitMq, Kafka], ids=["redis", "rabbitmq", "kafka"])
def broker(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Broker]:
    with request.param.running(tmp_path_factory.mktemp("broker")) as running:
        yield running


@pytest.fixture
def channel(broker: Broker) -> Channel:
    broker.start()
    return Channel(broker, f"p{secrets.token_hex(4)}")


def only(*brokers: type[Broker]) -> pytest.MarkDecorator:
    return pytest.mark.parametrize("broker", brokers, indirect=True, ids=lambda each: each.__name__.lower())


def test_every_acknowledged_write_arrives_in_order_despite_kills(start_node: StartNode, channel: Channel) -> None:
    node = start_node(workers=2, **channel.settings)
    s3, is_over = node.server.client(), threading.Event()
    acknowledged: dict[str, list[str]] = {f"bucket{number}": [] for number in range(WRITERS)}
    for bucket in acknowledged:
        s3.create_bucket(Bucket=bucket)

    def write(bucket: str) -> None:
        for key in map("{:06}".format, count()):
            if is_over.is_set():
                return
            with suppress(BotoCoreError):
                s3.put_object(Bucket=bucket, Key=key)
                acknowledged[bucket].append(key)
            let_pass(0.03)

    def let_them_write() -> None:
        goal = sum(map(len, acknowledged.values())) + WRITES_BETWEEN_KILLS
        wait_until(lambda: sum(map(len, acknowledged.values())) >= goal, "more writes")

    with ThreadPoolExecutor(WRITERS) as pool:
        writers = [pool.submit(write, bucket) for bucket in acknowledged]
        try:
            for step in (node.restart, channel.broker.kill9, node.restart, channel.broker.start, node.restart):
                let_them_write()
                step()
            let_them_write()
        finally:
            is_over.set()
    for writer in writers:
        writer.result()

    assert eventually(lambda: node.queue()["backlog"] == 0)
    events = [checked(each) for each in channel.events() if each["type"] == "object.created"]
    for bucket, keys in acknowledged.items():
        pages = node.s3.get_paginator("list_objects_v2").paginate(Bucket=bucket)
        committed = [each["Key"] for page in pages for each in page["Contents"]]
        arrived = [each["data"]["key"] for each in events if each["data"]["bucket"] == bucket]
        assert arrived == committed
        assert set(keys) <= set(arrived)
    assert node.feed()["dead_letters"] == 0


@only(RabbitMq, Kafka)
def test_an_event_that_is_too_large_becomes_a_dead_letter(start_node: StartNode, channel: Channel) -> None:
    """The server starts without its queue, so that the whole DeleteObjects request certainly forms one event."""
    node = start_node(**channel.settings, max_retries=2)
    node.s3.create_bucket(Bucket="photos")
    keys = [f"{number:01000}" for number in range(MESSAGE_MAX_BYTES // 1_000 + 10)]
    for key in keys:
        node.s3.put_object(Bucket="photos", Key=key)
    node.restart(enabled=False)
    node.s3.delete_objects(Bucket="photos", Delete={"Objects": [{"Key": key} for key in keys]})
    node.restart(enabled=True)
    node.s3.put_object(Bucket="photos", Key="later")
    channel.wait_for("later")
    assert node.metric('queue_errors_total{reason="refused"}') == 3

    node.restart()
    [letter] = node.admin.ask("GET", "/admin/dead-letters").body["dead-letters"]
    assert [each["key"] for each in checked(letter["event"])["data"]["objects"]] == keys
    assert letter["reason"].startswith("the target refuses the message")
    assert node.admin.ask("POST", f"/admin/dead-letters/{letter['position']}/resend").status == 502
    assert eventually(lambda: node.metric("queue_dead_letters") == 1)
    assert node.admin.ask("DELETE", f"/admin/dead-letters/{letter['position']}").status == 204
    assert node.admin.ask("DELETE", f"/admin/dead-letters/{letter['position']}").status == 404
    assert node.feed()["dead_letters"] == 0


def without_queue(start_node: StartNode, channel: Channel, **settings: object) -> Node:
    """Start a server whose exchange routes to no queue, so that RabbitMQ returns every event."""
    return start_node(**channel.settings | {"rabbitmq_queue_prefix": "", "max_retries": 0} | settings)


def bind(channel: Channel, key: str) -> None:
    assert isinstance(channel.broker, RabbitMq)
    with channel.broker.channel() as amqp:
        amqp.queue_bind(channel.name, channel.prefix, key)


@only(RabbitMq)
def test_a_dead_letter_is_not_confirmed_and_can_be_sent_again(start_node: StartNode, channel: Channel) -> None:
    node = without_queue(start_node, channel, consistency="sync")
    with pytest.raises(ClientError, match=r"EventNotConfirmed.*refused by the broker"):
        node.s3.create_bucket(Bucket="photos")
    bind(channel, "object.*")
    node.s3.put_object(Bucket="photos", Key="a")
    assert "bucket.created  photos" in node.run("dead-letters", "list").stdout
    failed = node.run("dead-letters", "resend", "--all")
    assert (failed.returncode, "no queue is bound" in failed.stderr) == (1, True)

    bind(channel, "bucket.*")
    assert node.run("dead-letters", "resend", "--all").stdout == "resent  1\n"
    assert channel.events() == node.replayed("photos")[::-1]
    assert json.loads(node.run("dead-letters", "list", "--json").stdout) == []


@only(RabbitMq)
def test_the_queue_waits_when_there_is_no_room_for_dead_letters(start_node: StartNode, channel: Channel) -> None:
    node = without_queue(start_node, channel)
    node.s3.create_bucket(Bucket="photos")
    for number in range(DEAD_LETTERS_MAX):
        node.s3.put_object(Bucket="photos", Key=str(number))
    wait_until(lambda: "no room" in (node.queue()["error"] or ""), "the dead letters to fill up", 240)
    assert node.feed()["dead_letters"] == DEAD_LETTERS_MAX
    assert node.queue()["backlog"] > 0  # it counts positions, which have gaps
    assert len(json.loads(node.run("dead-letters", "list", "--json").stdout)) == DEAD_LETTERS_MAX
    bind(channel, "#")
    channel.wait_for(str(DEAD_LETTERS_MAX - 1))
    assert node.run("dead-letters", "discard", "--all").stdout == f"discarded  {DEAD_LETTERS_MAX}\n"


@only(RabbitMq)
@pytest.mark.parametrize("exchange_type", ["direct", "fanout"])
def test_the_server_declares_its_exchange_and_queue(
    start_node: StartNode, channel: Channel, exchange_type: str
) -> None:
    names = {"rabbitmq_exchange": channel.prefix, "rabbitmq_queue_prefix": channel.prefix}
    node = start_node(
        backend="rabbitmq", rabbitmq_url=channel.broker.url, rabbitmq_exchange_type=exchange_type, consistency="sync",
        rabbitmq_durable=exchange_type == "direct", **names,
    )  # fmt: skip
    node.s3.create_bucket(Bucket="photos")
    node.s3.put_object(Bucket="photos", Key="a")
    assert [each["type"] for each in channel.events()] == ["bucket.created", "object.created"]
