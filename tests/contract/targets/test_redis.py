from __future__ import annotations

import json
from typing import Any

import pytest

from bleepstore.events.targets.base import Message, Unreachable
from tests.contract.targets.contract import Open, TargetContract, bodies, numbered, send_all
from tests.support.brokers import RedisStreams

pytestmark = pytest.mark.full


def record(event: str, key: str) -> dict[str, Any]:
    return {"eventName": event, "eventTime": "now", "s3": {"bucket": {"name": "photos"}, "object": {"key": key}}}


def notification(*records: dict[str, Any]) -> Message:
    return Message("id", json.dumps({"Records": records} if records else {"Event": "s3:TestEvent"}).encode(), "photos")


class TestRedis(TargetContract):
    broker_type = RedisStreams
    failing = {"password": "a-wrong-password"}

    def test_nothing_passes_a_refused_message(self, open_target: Open, broker: Any, name: str) -> None:
        """Redis does not judge single messages. When it is out of memory, it refuses the whole transaction."""
        target = open_target()
        with broker.client() as client:
            client.config_set("maxmemory", 1)
            with pytest.raises(Unreachable, match="maxmemory") as raised:
                target.send(numbered(3))
            client.config_set("maxmemory", 0)
        assert "id-0" not in raised.value.reason
        send_all(target, numbered(3))
        assert broker.received(name) == bodies(numbered(3))

    def test_a_consumer_group_reads_from_the_first_entry(self, open_target: Open, broker: Any, name: str) -> None:
        first, second = numbered(2)
        open_target(consumer_group="workers").send([first])
        open_target(consumer_group="workers").send([second])
        with broker.client() as client:
            ((_, entries),) = client.xreadgroup("workers", "one", {name: ">"})
        assert [fields for _, fields in entries] == [
            {b"id": each.id.encode(), b"body": each.body, b"type": b"object.created"} for each in (first, second)
        ]

    @pytest.mark.parametrize("rights", ["+@read +@write +@connection", "+@all -exec"])
    def test_a_user_without_transactions_adds_each_message_once(
        self, open_target: Open, broker: Any, name: str, rights: str
    ) -> None:
        with broker.client() as client:
            client.execute_command("ACL", "SETUSER", name, "on", ">narrow", "~*", *rights.split())
        send_all(open_target(username=name, password="narrow"), numbered(5))
        assert broker.received(name) == bodies(numbered(5))

    def test_maxlen_trims_the_oldest_entries(self, open_target: Open, broker: Any, name: str) -> None:
        send_all(open_target(maxlen=100), numbered(1_000))
        kept = broker.received(name)
        assert 100 <= len(kept) <= 200
        assert kept == bodies(numbered(1_000))[-len(kept) :]

    def test_a_key_of_another_type_is_reported(self, open_target: Open, broker: Any, name: str) -> None:
        with broker.client() as client:
            client.set(name, "text")
        with pytest.raises(Unreachable, match="is not a stream"):
            open_target().check()
        with pytest.raises(Unreachable, match="WRONGTYPE"):
            open_target().send(numbered(2))

    def test_the_namespace_format_mirrors_the_objects(self, open_target: Open, broker: Any, name: str) -> None:
        kept = record("s3:ObjectCreated:Put", "a%2Fb+c")
        changes = [kept, record("s3:ObjectCreated:Put", "gone"), record("s3:ObjectRemoved:Delete", "gone")]
        send_all(open_target(format="namespace"), [notification(), *map(notification, changes)])
        with broker.client() as client:
            found = {field: json.loads(value) for field, value in client.hgetall(name).items()}
        assert found == {b"photos/a/b c": {"Records": [kept]}}

    def test_the_access_format_appends_to_a_list(self, open_target: Open, broker: Any, name: str) -> None:
        changes = [record("s3:ObjectCreated:Put", "a"), record("s3:ObjectRemoved:Delete", "a")]
        send_all(open_target(format="access"), list(map(notification, changes)))
        with broker.client() as client:
            found = [json.loads(each) for each in client.lrange(name, 0, -1)]
        assert found == [[{"Event": [each], "EventTime": "now"}] for each in changes]
