from __future__ import annotations

from typing import Any

import pytest

from bleepstore.events.targets.base import Refused, Unreachable
from tests.contract.targets.contract import Open, TargetContract, bodies, numbered, send_all
from tests.support.brokers import RabbitMq
from tests.support.waiting import let_pass

pytestmark = pytest.mark.full


class TestRabbitMq(TargetContract):
    broker_type = RabbitMq
    too_large_bytes = 200_000
    stream_length = 500

    def test_an_unroutable_message_is_refused(self, open_target: Open, broker: Any, name: str) -> None:
        target, (routable, other) = open_target(binding_keys=["object.*"]), numbered(2)
        with pytest.raises(Refused, match="no queue is bound .* 'bucket.created'"):
            target.send([other._replace(topic="bucket.created"), routable])
        assert broker.received(name) == []
        assert target.send([routable]) == 1

    def test_a_missing_queue_is_created_and_gets_persistent_messages(
        self, open_target: Open, broker: Any, name: str
    ) -> None:
        open_target(queue=f"{name}-new", exchange_type="direct", routing_key="").send(numbered(1))
        with broker.channel() as channel:
            channel.queue_declare(f"{name}-new", durable=True)  # fails if the queue is not durable
            method, properties, _ = channel.basic_get(f"{name}-new")
        assert method.routing_key == ""
        assert (properties.message_id, properties.type, properties.delivery_mode) == ("id-0", "object.created", 2)

    @pytest.mark.parametrize("kind", ["direct", "fanout", "topic", "headers"])
    @pytest.mark.parametrize("exists", [False, True])
    def test_the_queue_gets_every_event_once_from_any_exchange(
        self, open_target: Open, broker: Any, name: str, kind: str, exists: bool
    ) -> None:
        if exists:
            with broker.channel() as channel:
                channel.exchange_declare(name, kind)
        messages = [each._replace(topic=f"s3:Event{n % 2}") for n, each in enumerate(numbered(4))]
        send_all(open_target(exchange_type=None if exists else kind, batch_max=3), messages)
        assert broker.received(name) == bodies(messages)

    def test_without_an_exchange_messages_go_to_the_queue(self, open_target: Open, broker: Any, name: str) -> None:
        target = open_target(exchange=None, exchange_type=None, batch_max=50)
        target.check()
        send_all(target, numbered(120))
        assert broker.received(name) == bodies(numbered(120))

    def test_a_missing_exchange_is_reported(self, open_target: Open) -> None:
        with pytest.raises(Unreachable, match="no exchange 'missing'"):
            open_target(exchange="missing", exchange_type=None, queue=None).check()

    def test_a_full_queue_is_not_a_confirmation(self, open_target: Open, broker: Any, name: str) -> None:
        small, messages = f"{name}-small", numbered(3)
        with broker.channel() as channel:
            channel.queue_declare(small, durable=True, arguments={"x-max-length": 2, "x-overflow": "reject-publish"})
        target = open_target(queue=small)
        send_all(target, messages[:2])
        with pytest.raises(Unreachable, match="full"):
            target.send(messages[2:])
        assert broker.received(small) == bodies(messages[:2])
        assert target.send(messages[2:]) == 1

    def test_an_idle_connection_outlives_the_brokers_heartbeat(self, open_target: Open, broker: Any) -> None:
        """The broker proposes a heartbeat of one second, and logs each connection that misses it."""
        target = open_target()
        target.send(numbered(1))
        let_pass(4)
        assert target.send(numbered(1, first=1)) == 1
        assert "missed heartbeats" not in (broker.folder / "log").read_text()
