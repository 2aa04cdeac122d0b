"""What a write records in the change feed."""

import json
from contextvars import copy_context
from dataclasses import replace
from types import SimpleNamespace

import pytest

from bleepstore.core.buckets import crud
from bleepstore.core.feed import descriptions
from bleepstore.core.feed.describe import REQUEST, op_id
from bleepstore.core.feed.state import FeedState
from bleepstore.core.feed.subscriptions import listen, notice_listeners, subscribe
from bleepstore.core.objects import renames, versions, write
from bleepstore.domain.payload import BytesPayload
from bleepstore.domain.types import Versioning
from tests.unit.core.world import BUCKET, OWNER, World

ETAG_OF_ABC = "900150983cd24fb0d6963f7d28e17f72"


@pytest.fixture
def world(metadata):
    return World(metadata)


def put(world, key):
    write.put_object(world.store, write.NewObject(BUCKET, key, OWNER), BytesPayload(b"abc"), None)
    return world.metadata.look_up(BUCKET, key).version


def named_events(world):
    return [event for event in descriptions.read(world.store, 0, 100) if event.name]


def test_a_write_is_not_described_while_the_feed_is_off(world):
    assert len(op_id(world.store, BUCKET, "key")) == 32
    put(world, "key")
    assert world.metadata.feed_positions().consumers == {}


def test_the_user_agent_is_stored_only_while_some_worker_has_a_listener(world):
    request = SimpleNamespace(
        request_id="", remote_address="", looked_up=None, is_replica=False, operation_name="", requester="",
        user_agent="a" * 1_000,
    )  # fmt: skip
    context = copy_context()
    context.run(REQUEST.set, request)
    subscribe(world.store, "test")
    context.run(put, world, "before")
    listen(replace(world.store, feed=FeedState()))
    notice_listeners(world.store)
    context.run(put, world, "after")
    assert [len(event.user_agent) for event in named_events(world)] == [0, descriptions.USER_AGENT_MAX_CHARS]


@pytest.mark.parametrize(("last", "read"), [("", (None, "")), (",7", (7, "")), (',7,"mc","","unknown"', (7, "mc"))])
def test_descriptions_of_earlier_and_later_releases_are_read(world, last, read):
    subscribe(world.store, "test")
    described = f'{"0" * 32}["PutBucketCors","","R","ann","::1","o",null,"","",null,false,[]{last}]'
    world.metadata.put_document(BUCKET, "cors", "[]", described)
    (event,) = descriptions.read(world.store, 0, 100)
    assert (event.principal, event.attributes_crc, event.user_agent) == ("ann", *read)


def test_an_event_keeps_its_facts_and_rules_after_its_object_and_bucket_are_gone(world):
    rules = [["a", "jpegs", ["ObjectCreated:*"], "", ".jpg"], ["b", "texts", ["ObjectCreated:*"], "", ".txt"]]
    world.metadata.put_document(BUCKET, "notification", json.dumps(rules), world.op())
    put(world, "é.jpg")  # nobody has subscribed, as after an import
    write.delete_object(world.store, BUCKET, "é.jpg", None, OWNER, None)
    crud.delete_bucket(world.store, BUCKET)
    created, removed = named_events(world)
    assert (created.name, created.key, created.size_bytes, created.etag) == (
        "ObjectCreated:Put",
        "é.jpg",
        3,
        ETAG_OF_ABC,
    )
    assert [rule.id for rule in created.rules] == ["jpegs"]
    assert (removed.name, removed.size_bytes) == ("ObjectRemoved:Delete", None)
    assert set(world.metadata.feed_positions().consumers) == {"history", "notify:a"}


@pytest.mark.parametrize("versioning", [Versioning.ENABLED, Versioning.SUSPENDED])
def test_adding_a_delete_marker_differs_from_deleting_a_version(world, versioning):
    subscribe(world.store, "test")
    world.metadata.set_versioning(BUCKET, versioning, world.op())
    versions.put_tags(world.store, put(world, "key"), (("a", "b"),))
    marker = write.delete_object(world.store, BUCKET, "key", None, OWNER, None)
    write.delete_object(world.store, BUCKET, "key", marker.version_id, OWNER, None)
    events = named_events(world)
    assert [event.name for event in events] == [
        "ObjectCreated:Put",
        "ObjectTagging:Put",
        "ObjectRemoved:DeleteMarkerCreated",
        "ObjectRemoved:Delete",
    ]
    assert events[2].version_id == events[3].version_id == marker.version_id


def test_one_commit_that_renames_several_objects_gives_each_key_its_own_event(world):
    pairs = [(put(world, key), f"new/{key}") for key in ("a", "b")[: world.metadata.renames_max]]
    world.metadata.put_document(BUCKET, "notification", json.dumps([["t", "new", ["*"], "new/", ""]]), world.op())
    renames.rename_objects(world.store, world.metadata.bucket(BUCKET), pairs, OWNER, None)
    events = [descriptions.with_content(world.store, event) for event in named_events(world)]
    assert len({event.id for event in events}) == 2 * len(pairs)
    assert {(event.name, event.key, event.size_bytes, len(event.rules)) for event in events} == {
        *(("ObjectCreated:Copy", key, 3, 1) for _, key in pairs),
        *(("ObjectRemoved:Delete", version.key, None, 0) for version, _ in pairs),
    }
