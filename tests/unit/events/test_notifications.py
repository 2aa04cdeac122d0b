"""A target's events when its dead letters are full, and when the store is read-only."""

from __future__ import annotations

from contextlib import closing
from dataclasses import replace

import pytest

from bleepstore.config.sections.server import Server
from bleepstore.core import restore_hold
from bleepstore.core.feed.consumer import DeliveryFailed
from bleepstore.domain.errors import InvalidRequest, ServiceUnavailable
from bleepstore.domain.events import Event, EventRule
from bleepstore.events.notifications import origin, targets
from bleepstore.events.notifications.config import consumer_name, send_test
from bleepstore.events.notifications.notifier import REFUSALS_MAX, Notifier
from bleepstore.events.queue import dead_letters
from tests.api.s3.notified import MINIO_ARN, rule, webhooks
from tests.support.stores import mode_in
from tests.support.webhooks import Receiver
from tests.support.workspaces import declare_bucket, in_memory

TARGET = "primary:webhook"


@pytest.fixture
def hook():
    with Receiver() as receiver:
        yield receiver


@pytest.fixture
def store(hook):
    with in_memory(webhooks(primary=hook)) as space:
        declare_bucket(space, "abc", notifications={"QueueConfigurations": [rule(arn=MINIO_ARN, rule_id="all")]})
        yield space.store


def test_a_refused_event_waits_until_there_is_room_for_its_dead_letter(store, hook, monkeypatch):
    hook.answer = lambda request: 422 if b"poison" in request.body else 200
    rules = (EventRule(TARGET, "all", ("ObjectCreated:*",)),)
    event = Event(1, "id", "publish", "abc", "poison", "null", 0, "PutObject", rules=rules)
    monkeypatch.setattr(dead_letters, "DEAD_LETTERS_MAX", 0)
    with closing(Notifier(store, TARGET)) as notifier:
        for _ in range(REFUSALS_MAX):
            with pytest.raises(DeliveryFailed):
                notifier.deliver([event])
        with pytest.raises(DeliveryFailed, match="no room"):
            notifier.deliver([event])
        monkeypatch.setattr(dead_letters, "DEAD_LETTERS_MAX", 1)
        assert notifier.deliver([event]) == 1
    assert dead_letters.find(store.metadata, event.position, consumer_name(TARGET))


def test_an_event_waits_while_its_target_is_moved_and_removed(store, hook):
    hook.answer = lambda request: 422 if b"poison" in request.body or "new" in request.path else 200
    rules = (EventRule("moved:webhook", "all", ("ObjectCreated:*",)),)
    event = Event(1, "id", "publish", "abc", "poison", "null", 0, "PutObject", rules=rules)
    with closing(Notifier(store, "moved:webhook")) as notifier:
        for url in [hook.url] * REFUSALS_MAX + [f"{hook.url}/new"]:
            targets.declare(store, "moved:webhook", {"name": "moved", "type": "webhook", "url": url})
            with pytest.raises(DeliveryFailed):
                notifier.deliver([event])
        hook.answer = 200
        targets.declare(store, "moved:webhook", None)
        with pytest.raises(DeliveryFailed):
            notifier.deliver([event])
        targets.declare(store, "moved:webhook", {"name": "moved", "type": "webhook", "url": hook.url})
        assert notifier.deliver([event]) == 1


@pytest.mark.parametrize(
    ("server", "url"),
    [(Server(host="::1"), "http://[::1]:9000"), (Server(public_url="https://s3.example/"), "https://s3.example")],
)
def test_the_origin_comes_from_the_configuration(server, url):
    assert origin.endpoint(server) == url


def test_a_restored_store_sends_no_test_event(store, hook):
    hook.requests.clear()
    restore_hold.start(store.metadata)
    with pytest.raises(InvalidRequest, match="confirm-restore"):
        send_test(store, store.metadata.bucket("abc"), "all", "request")
    assert hook.requests == []


def test_a_read_only_store_sends_no_test_event(store, hook):
    """The console asks for this event as a read, so the pipeline does not refuse it."""
    hook.requests.clear()
    with pytest.raises(ServiceUnavailable, match="read-only"):
        send_test(replace(store, mode=mode_in()), store.metadata.bucket("abc"), "all", "request")
    assert hook.requests == []
