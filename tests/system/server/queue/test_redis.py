"""The queue's modes and faults, with Redis as the broker."""

from __future__ import annotations

import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from botocore.exceptions import ClientError

from tests.conftest import StartServer
from tests.support.brokers import PASSWORD, RedisStreams
from tests.support.databases import Redis
from tests.support.gateways import BUCKET, aws_environment
from tests.support.jobs import Jobs, outcome, rows
from tests.support.plain_http import status
from tests.support.servers import RunningServer
from tests.support.waiting import eventually, takes_at_least, wait_until
from tests.system.server.queue.conftest import Channel, Node, StartNode, environment

pytestmark = pytest.mark.full


def put(node: Node, *keys: str) -> None:
    for key in keys:
        node.s3.put_object(Bucket="photos", Key=key)


def started(start_node: StartNode, redis: Channel, *flags: str, **settings: object) -> Node:
    node = start_node(*flags, **redis.settings, **settings)
    node.s3.create_bucket(Bucket="photos")
    return node


@pytest.mark.parametrize("consistency", ["write-through", "async"])
def test_an_outage_delays_events_but_no_writes(start_node: StartNode, redis: Channel, consistency: str) -> None:
    node = started(start_node, redis, workers=2, consistency=consistency, max_retries=0)
    put(node, "before")
    redis.wait_for("before")
    assert eventually(lambda: node.queue()["backlog"] == 0)
    assert (node.health()["status"], node.metric("queue_up")) == ("ok", 1)

    redis.broker.kill9()
    assert eventually(lambda: node.health()["status"] == "error"), "an idle queue notices the outage too"
    put(node, "a", "b", "c")
    assert eventually(lambda: status(node.server.port, "/health") == 503)
    assert {status(node.server.port, "/readyz") for _ in range(10)} == {200}
    assert str(redis.broker.port) not in str(node.health())
    assert eventually(lambda: node.metric("queue_up") == 0 and node.metric('feed_backlog{consumer="queue"}') == 3)
    assert node.metric('feed_failures_total{consumer="queue"}')
    printed = node.run("feed", "status").stdout
    assert "the target cannot be reached" in printed
    assert PASSWORD not in printed + node.server.log() + node.run("config").stdout

    redis.broker.start()
    assert redis.wait_for("c") == ["before", "a", "b", "c"]
    assert redis.events() == node.replayed("photos")
    assert eventually(lambda: node.health()["status"] == "ok")
    assert (node.metric('queue_published_total{type="object.created"}'), node.metric("queue_dead_letters")) == (4, 0)


def test_the_consumer_group_reads_the_stream_from_its_start(start_node: StartNode, redis: Channel) -> None:
    put(started(start_node, redis, consistency="sync", redis_consumer_group="indexers"), "a")
    assert isinstance(redis.broker, RedisStreams)
    with redis.broker.client() as client:
        [(_, entries)] = client.xreadgroup("indexers", "one", {"bleepstore:events": ">"})
    assert [fields[b"type"] for _, fields in entries] == [b"bucket.created", b"object.created"]


@pytest.mark.parametrize("engine", ["sqlite", "memory"])
def test_with_sync_the_event_arrives_before_the_response(start_node: StartNode, redis: Channel, engine: str) -> None:
    workers = 2 if engine == "sqlite" else 1
    node = started(start_node, redis, "--metadata.engine", engine, workers=workers, consistency="sync")

    def has_arrived(number: int) -> bool:
        put(node, str(number))
        return str(number) in redis.created()

    with ThreadPoolExecutor(8) as pool:
        assert all(pool.map(has_arrived, range(200)))
    node.s3.delete_object(Bucket="photos", Key="missing")  # commits nothing, and must not wait for ever
    keys = [{"Key": str(number)} for number in range(200)]
    node.s3.delete_objects(Bucket="photos", Delete={"Objects": keys})
    deletions = [each["data"]["objects"] for each in redis.events() if each["type"] == "objects.deleted"]
    assert sorted(each["key"] for objects in deletions for each in objects) == sorted(each["Key"] for each in keys)


def test_with_sync_an_outage_gives_504_for_a_committed_write(start_node: StartNode, redis: Channel) -> None:
    node = started(start_node, redis)
    redis.broker.kill9()
    node.restart(consistency="sync", sync_timeout_ms=300)
    with takes_at_least(0.3), pytest.raises(ClientError, match=r"EventNotConfirmed.*The write was committed") as raised:
        put(node, "a")
    assert raised.value.response["ResponseMetadata"]["HTTPStatusCode"] == 504
    node.s3.head_object(Bucket="photos", Key="a")
    node.s3.put_object_tagging(Bucket="photos", Key="a", Tagging={"TagSet": []})  # causes no event
    redis.broker.start()
    assert redis.wait_for("a") == ["a"]


def test_with_sync_a_dropped_event_is_not_confirmed(start_node: StartNode, redis: Channel) -> None:
    node = started(start_node, redis, consistency="sync")
    redis.broker.kill9()
    with ThreadPoolExecutor(1) as pool:
        held = pool.submit(put, node, "dropped")
        wait_until(lambda: node.queue()["backlog"], "the commit")
        assert node.run("feed", "drop", "queue").stdout == "dropped  1\n"
        with pytest.raises(ClientError, match=r"EventNotConfirmed.*may have been dropped"):
            held.result()
    redis.broker.start()
    put(node, "later")
    assert redis.created() == ["later"]
    assert node.metric('feed_dropped_total{consumer="queue"}') == 1


def test_a_queue_that_was_off_catches_up_unless_its_backlog_was_dropped(start_node: StartNode, redis: Channel) -> None:
    node = started(start_node, redis)
    node.restart(enabled=False)
    put(node, "kept")
    node.restart(enabled=True)
    redis.wait_for("kept")
    node.restart(enabled=False)
    put(node, "dropped")
    assert node.admin.ask("DELETE", "/admin/feed/consumers/queue/backlog").body["dropped"] >= 1
    assert node.feed()["consumers"] == []
    node.restart(enabled=True)
    put(node, "new")
    assert redis.wait_for("new") == ["kept", "new"]


def test_the_backlog_of_a_queue_that_is_off_is_limited(start_node: StartNode, redis: Channel) -> None:
    node = started(start_node, redis, "--feed.backlog_max", "100")
    node.restart(enabled=False)
    put(node, *map(str, range(150)))
    assert eventually(lambda: node.queue()["backlog"] == 100)
    assert eventually(lambda: node.admin.ask("GET", "/admin/events?after=0").status == 410)
    assert "are no longer kept. The feed starts after" in node.run("events", "--after", "0").stderr
    node.restart(enabled=True)
    assert redis.wait_for("149") == list(map(str, range(50, 150)))


def test_one_node_publishes_the_writes_of_all(start_server: StartServer, redis: Channel, tmp_path: Path) -> None:
    """The nodes share a key-value engine. The queue is off on one of them, and the publishing node is killed."""
    upstream = start_server()
    upstream.client().create_bucket(Bucket=BUCKET)
    with Redis.running(tmp_path) as database:
        shared = {**database.environ, **aws_environment(upstream.endpoint, upstream)}

        def start(**settings: object) -> Node:
            environ = shared | environment(**redis.settings, **settings)
            return Node(start_server("--metadata.engine", "redis", environ=environ))

        first = start(consistency="sync")
        first.s3.create_bucket(Bucket="photos")
        second, without = start(consistency="sync"), start(enabled=False)
        put(without, "a")
        put(second, "b")
        assert redis.created() == ["a", "b"]
        first.server.kill9()
        put(second, "c")
        assert redis.created() == ["a", "b", "c"]


def test_config_check_warns_about_a_wrong_password(redis: Channel, tmp_path: Path) -> None:
    def check(url: str) -> str:
        server = RunningServer(tmp_path / "data", environ=environment(redis_url=url))
        command = [sys.executable, "-m", "bleepstore", "config", "check"]
        return subprocess.run(
            command, env=server.environment(), cwd=tmp_path, capture_output=True, text=True, check=True
        ).stderr

    assert "queue" not in check(redis.broker.url)
    assert "queue.redis would wait, because the target denies access" in check(redis.broker.url.replace(PASSWORD, "x"))


def test_the_tasks_of_a_batch_job_do_not_wait_for_the_broker(start_node: StartNode, redis: Channel) -> None:
    node = started(start_node, redis, consistency="sync")
    put(node, "a")
    jobs = Jobs(node.server)
    copy = {"S3PutObjectCopy": {"TargetResource": f"arn:aws:s3:::{jobs.bucket}"}}
    request = jobs.request(copy, rows("photos", ["a"]))
    redis.broker.kill9()
    assert outcome(jobs.wait(jobs.control.create_job(**request)["JobId"])) == ("Complete", 1, 0)
