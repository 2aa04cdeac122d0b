from __future__ import annotations

from typing import Any

import pytest

from bleepstore.events.targets.base import Refused
from tests.contract.targets.contract import NEVER_S, Open, TargetContract, bodies, numbered, padded, send_all
from tests.support.brokers import Entry, Kafka

pytestmark = pytest.mark.full


class TestKafka(TargetContract):
    broker_type = Kafka
    too_large_bytes = 200_000  # below the client's own limit

    def wrong_login(self, entry: Entry) -> Entry:
        return {"password": "a-wrong-password"}

    def with_tls(self, broker: Any) -> Entry:
        return {"brokers": f"127.0.0.1:{broker.tls_port}", "tls": True, "username": None, "password": None}

    def test_a_new_producer_waits_for_its_first_record_before_it_sends_more(self, open_target: Open) -> None:
        """Otherwise the broker would accept the later records if it refused the first, whenever both are in flight."""
        target: Any = open_target(timeout_s=NEVER_S)
        for _ in range(2):
            assert [target._attempt(target._publish, numbered(3)) for _ in range(2)] == [1, 3]
            target.close()

    def test_a_buckets_messages_share_a_partition(self, open_target: Open, broker: Any, name: str) -> None:
        messages = [each._replace(ordering_key=f"bucket-{n % 10}") for n, each in enumerate(numbered(100))]
        send_all(open_target(compression="zstd"), messages)
        records = broker.records(name)
        assert len({record.partition() for record in records}) > 1
        assert len({(record.key(), record.partition()) for record in records}) == 10
        assert dict(records[0].headers()).keys() == {"id", "type"}

    def test_the_first_message_waits_for_a_new_topic(self, open_target: Open, broker: Any, name: str) -> None:
        open_target(topic=f"{name}-new").send(numbered(1))
        assert broker.received(f"{name}-new") == bodies(numbered(1))

    def test_the_key_can_name_the_object(self, open_target: Open, broker: Any, name: str) -> None:
        open_target(message_key="object").send(numbered(1))
        assert [record.key().decode() for record in broker.records(name)] == ["photos/é"]

    def test_the_leaders_acknowledgement_can_suffice(self, open_target: Open, broker: Any, name: str) -> None:
        send_all(open_target(acks=1), numbered(30))
        assert broker.received(name) == bodies(numbered(30))

    def test_a_message_above_the_clients_limit_ends_the_batch(self, open_target: Open, broker: Any, name: str) -> None:
        target, (first, last) = open_target(), numbered(2)
        assert target.send([first, padded(2_000_000), last]) == 1
        with pytest.raises(Refused, match="too large"):
            target.send([padded(2_000_000), last])
        assert broker.received(name) == [first.body]
