"""The events that each operation causes, as `bleepstore admin events` replays them. No broker is running."""

from __future__ import annotations

import json
import secrets
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from bleepstore.config import ConfigError, load_config
from bleepstore.config.values.queue_target import EVENT_TYPES
from bleepstore.domain.events import Event
from bleepstore.events.queue.envelope import OBJECTS_MAX_BYTES, OPERATIONS, encode, envelopes
from bleepstore.s3.views import all_rules
from tests.api.admin.conftest import user_with
from tests.support.components import require_python
from tests.support.ports import free_port
from tests.support.servers import RunningServer
from tests.system.server.queue.conftest import Node, StartNode, environment, variables


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    require_python("redis")
    environ = environment(redis_url=f"redis://127.0.0.1:{free_port()}")
    server = RunningServer(tmp_path_factory.mktemp("queue") / "data", environ=environ)
    try:
        yield Node(server.start())
    finally:
        server.kill9()


@pytest.fixture
def bucket(node: Node) -> str:
    name = f"b{secrets.token_hex(6)}"
    node.s3.create_bucket(Bucket=name, ObjectOwnership="ObjectWriter")
    return name


def test_each_operation_causes_its_event(node: Node, bucket: str) -> None:
    s3, at = node.s3, {"Bucket": bucket, "Key": "a b/ü"}
    expected: list[tuple[str, str, dict[str, Any]]] = []

    def expect(kind: str, answer: Any, **data: object) -> Any:
        expected.append((kind, answer["ResponseMetadata"]["RequestId"], data))
        return answer

    expect("bucket.acl.updated", s3.put_bucket_acl(Bucket=bucket, ACL="public-read"), operation="PutBucketAcl")
    put = s3.put_object(**at, Body=b"12345")
    expect("object.created", put, key="a b/ü", size=5, etag=put["ETag"].strip('"'), operation="PutObject")
    s3.put_object_tagging(**at, Tagging={"TagSet": [{"Key": "no", "Value": "event"}]})
    expect("object.acl.updated", s3.put_object_acl(**at, ACL="public-read"), key="a b/ü")
    expect("object.created", s3.copy_object(Bucket=bucket, Key="copy", CopySource=at), key="copy", size=5)
    for is_completed in (True, False):
        created = s3.create_multipart_upload(**at)
        upload, named = {**at, "UploadId": created["UploadId"]}, {"key": "a b/ü", "upload_id": created["UploadId"]}
        expect("multipart.created", created, **named)
        part = expect("part.uploaded", s3.upload_part(**upload, PartNumber=7, Body=b"123"), **named, part_number=7)
        parts = {"Parts": [{"PartNumber": 7, "ETag": part["ETag"]}]}
        if is_completed:
            expect(
                "multipart.completed", s3.complete_multipart_upload(**upload, MultipartUpload=parts), **named, size=3
            )
        else:
            expect("multipart.aborted", s3.abort_multipart_upload(**upload), **named)
    expect("object.deleted", s3.delete_object(**at), key="a b/ü", delete_marker=False)
    deleted = s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "copy"}]})
    expect("objects.deleted", deleted, objects=[{"key": "copy", "version_id": "null", "delete_marker": False}])
    expect("bucket.deleted", s3.delete_bucket(Bucket=bucket), principal="root")

    first, *events = node.replayed(bucket)
    assert first["type"] == "bucket.created"
    assert [(each["type"], each["request_id"]) for each in events] == [each[:2] for each in expected]
    for event, (_, _, data) in zip(events, expected, strict=True):
        assert {name: event["data"].get(name) for name in data} == data
    assert {each["type"] for each in (first, *events)} == set(EVENT_TYPES)
    assert len({each["id"] for each in events}) == len(events)
    assert node.replayed(bucket) == [first, *events]


def test_an_append_does_not_look_like_a_multipart_upload(node: Node, bucket: str) -> None:
    node.s3.put_object(Bucket=bucket, Key="log", Body=b"one")
    node.s3.put_object(Bucket=bucket, Key="log", Body=b"two", WriteOffsetBytes=3)
    events = node.replayed(bucket)[1:]
    assert [(each["type"], each["data"]["size"]) for each in events] == [("object.created", 3), ("object.created", 6)]


def test_versions_delete_markers_and_renames(node: Node, bucket: str) -> None:
    s3 = node.s3
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    version = s3.put_object(Bucket=bucket, Key="a")["VersionId"]
    marker = s3.delete_object(Bucket=bucket, Key="a")["VersionId"]
    s3.delete_object(Bucket=bucket, Key="a", VersionId=marker)
    s3.rename_object(Bucket=bucket, Key="b", RenameSource="a")
    data = [each["data"] for each in node.replayed(bucket)[1:]]
    seen = [(each["version_id"], each.get("delete_marker")) for each in data[:3]]
    assert seen == [(version, None), (marker, True), (marker, False)]
    assert {(each["key"], each.get("delete_marker")) for each in data[3:]} == {("a", True), ("b", None)}


def removal(position: int, bucket: str = "one", key: str = "k", request_id: str = "R") -> Event:
    return Event(position, f"id{position}", "remove", bucket, key, "null", 0, "DeleteObjects", "", request_id)


def test_removals_form_one_event_unless_that_would_break_the_order_within_the_bucket() -> None:
    put = Event(4, "id4", "publish", "one", "k", "null", 0, "PutObject")
    changes = [removal(1), removal(2, "two", request_id="S"), removal(3), put, removal(5), removal(6, request_id="T")]
    grouped = [[change.position for change in each.changes] for each in envelopes(changes)]
    assert grouped == [[1, 3], [2], [4], [5], [6]]
    assert envelopes(changes[:1])[0].id != envelopes(changes)[0].id, "a reader would skip the larger group"


def test_the_size_of_an_event_is_limited() -> None:
    events = envelopes([removal(number, key="\x01" * 1_024) for number in range(1_000)])
    assert sum(len(each.changes) for each in events) == 1_000
    assert max(len(encode(each.document("bleepstore/x", 0))) for each in events) < OBJECTS_MAX_BYTES + 1_000


@pytest.mark.full
def test_an_import_announces_objects_but_no_uploads(start_node: StartNode, tmp_path: Path) -> None:
    """The two versions of the appended object share an upload, for which the import needs a placeholder version."""
    node = start_node(redis_url=f"redis://127.0.0.1:{free_port()}")
    node.s3.create_bucket(Bucket="photos", ObjectLockEnabledForBucket=True)  # which enables versioning
    for offset in range(3):
        node.s3.put_object(Bucket="photos", Key="log", Body=b"x", WriteOffsetBytes=offset)
    before = len(node.replayed("photos"))
    node.server.terminate()
    for arguments in (
        ("export", str(tmp_path / "export")),
        ("import", "--replace", str(tmp_path / "export")),
    ):
        command = [sys.executable, "-m", "bleepstore", *arguments, "--data-dir", str(node.server.data_dir)]
        subprocess.run(command, env=node.server.environment(), check=True)
    node.restart()
    types = [each["type"] for each in node.replayed("photos")[before:]]
    assert types == [*["object.deleted"] * 3, "bucket.deleted", "bucket.created", *["object.created"] * 3]


def test_the_operations_that_wait_for_the_broker_exist() -> None:
    assert {rule.operation for rule in all_rules()} >= OPERATIONS


def test_the_replay_starts_after_a_position_and_rejects_wrong_ones(node: Node, bucket: str) -> None:
    for key in "ab":
        node.s3.put_object(Bucket=bucket, Key=key)
    _, first, second = node.replayed(bucket)
    page = node.admin.ask("GET", f"/admin/events?after={first['position']}").body
    assert page == {"events": [second], "position": second["position"], "more": False}
    for after, words in ((second["position"] + 1, "The feed ends at position"), (-1, "whole number")):
        assert words in node.admin.ask("GET", f"/admin/events?after={after}").body["message"]


def test_reading_events_and_dropping_them_need_different_permissions(node: Node) -> None:
    policy = {"Statement": {"Effect": "Allow", "Action": "admin:ReadEvents"}, "Version": "2012-10-17"}
    node.admin.ask("PUT", "/admin/policies/reader", policy)
    keys = user_with(node.admin, "reader", "reader")
    assert node.admin.ask("GET", "/admin/events", keys=keys).status == 200
    assert node.admin.ask("DELETE", "/admin/feed/consumers/queue/backlog", keys=keys).status == 403
    for name in ("history", "nobody"):
        assert node.admin.ask("DELETE", f"/admin/feed/consumers/{name}/backlog").status == 404


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({}, "queue.redis.url is missing"),
        ({"redis_url": "http://:hidden@host"}, "queue.redis.url: expected a URL that starts with redis://"),
        ({"backend": "kafka", "kafka_brokers": "host"}, "queue.kafka.brokers: expected HOST:PORT"),
        ({"backend": "kafka", "kafka_brokers": "h:1", "kafka_topic_prefix": "a b"}, "queue.kafka.topic_prefix: "),
        ({"backend": "kafka", "kafka_acks": "0", "consistency": "sync"}, "Kafka confirms nothing"),
    ],
)
def test_wrong_settings_are_refused_with_the_cause(settings: dict[str, object], message: str) -> None:
    with pytest.raises(ConfigError, match=message) as raised:
        load_config({}, variables({"enabled": True} | settings))
    assert "hidden" not in str(raised.value)


@pytest.mark.full
def test_the_command_follows_the_feed(node: Node, bucket: str) -> None:
    after = str(node.replayed(bucket)[0]["position"])
    command = node.command("events", "--after", after, "--follow")
    with subprocess.Popen(command, env=node.server.environment(), stdout=subprocess.PIPE) as process:
        try:
            assert process.stdout is not None
            for key in "ab":
                node.s3.put_object(Bucket=bucket, Key=key)
                assert json.loads(process.stdout.readline())["data"]["key"] == key
        finally:
            process.kill()
    assert [json.loads(line) for line in node.run("events", "--after", after).stdout.splitlines()] == node.replayed(
        bucket
    )[1:]


@pytest.mark.full
def test_a_server_without_consumers_says_that_its_feed_is_off(start_node: StartNode) -> None:
    node = start_node(enabled=False)
    assert node.run("feed", "status").stdout == "The change feed is off.\n"
    done = node.run("events")
    assert (done.returncode, "The change feed is off" in done.stderr) == (1, True)
    assert node.metric("queue_up") is None
