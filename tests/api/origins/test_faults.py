"""Servers that are killed or suspended, and origins that fail, in the middle of a scan or a copy."""

import json
import random
import shutil
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress

import pytest
from botocore.exceptions import BotoCoreError, ClientError

from bleepstore.cli.admin.client import AdminError
from tests.api.origins.conftest import behind
from tests.support import comparer, databases
from tests.support.cluster import Cluster
from tests.support.commands import command
from tests.support.fault_proxy import Fault, FaultProxy, answer, passing
from tests.support.guard.long_timeouts import TIMEOUTS, real_timeouts
from tests.support.origins import Attached, with_origins, write_files
from tests.support.waiting import LONG_PATIENCE_S, attempts, let_pass

pytestmark = pytest.mark.full

TAKES_OVER_LEASES = real_timeouts("core.leases")


def content(key, generation):
    """Return bytes in which every piece names the version, so that a mixture shows."""
    return f"{key}:{generation:03};".encode() * (200_000 if key.endswith("00") else 20)


def read_until(stop, bucket, keys):
    """Return how many complete bodies were read. Each must be one version."""
    dice, count = random.Random(2), 0
    while not (stop.is_set() and count):
        with suppress(BotoCoreError, ClientError):
            body = bucket.get(key := dice.choice(keys))
            assert body == content(key, int(body[len(key) + 1 :][:3]))
            count += 1
        let_pass(0.01)
    return count


@pytest.fixture
def postgres(tmp_path):
    with databases.Postgres.running(tmp_path / "database") as database:
        yield {"BLEEPSTORE_METADATA_ENGINE": "postgres", **database.environ}


@pytest.mark.timeout(900)
@pytest.mark.parametrize(("engine", "kills"), [("sqlite", 40), ("postgres", 10)])
def test_kills_cause_no_mixed_body_no_lost_write_and_no_returning_key(request, start_server, tmp_path, engine, kills):
    dice, keys = random.Random(1), [f"{number % 7}/{number:04}" for number in range(1_500)]
    files = {key: content(key, 0) for key in keys}
    root, staging = write_files(tmp_path / "origin", files), tmp_path / "staging"
    environ = (
        with_origins(nas=root) | TAKES_OVER_LEASES | ({} if engine == "sqlite" else request.getfixturevalue(engine))
    )
    server = start_server("--storage.garbage_grace_s", "0", environ=environ, workers=2)
    bucket, stop = Attached(server, "photos"), threading.Event()

    def change(generation, put, delete):
        for key in {*dice.sample(keys, 12), dice.choice(keys[::100])}:
            files[key] = content(key, generation)
            put(key, files[key])
        for key in dice.sample(sorted(files), 3):
            del files[key]
            delete(key)

    def kill():
        let_pass(dice.uniform(0, 0.6))
        server.restart()

    def change_origin(generation):
        change(
            generation,
            lambda key, body: (write_files(staging, {"new": body}) / "new").rename(root / key),
            lambda key: (root / key).unlink(),
        )

    bucket.call("PUT", origin="nas", copy="on-read", scan_every_s=1)
    with ThreadPoolExecutor() as pool, ExitStack() as stack:
        stack.callback(stop.set)
        reader = pool.submit(read_until, stop, bucket, keys[::20])
        for generation in range(1, kills // 2):
            change_origin(generation)
            kill()
        bucket.call("POST", "take-over")
        kill()
        assert bucket.wait_for(lambda status: not status["pending"])["state"] == "taken-over"
        bucket.call("POST", "detach")
        for generation in range(kills // 2, kills):
            change(
                generation,
                lambda key, body: bucket.s3.put_object(Bucket="photos", Key=key, Body=body),
                lambda key: bucket.s3.delete_object(Bucket="photos", Key=key),
            )
            kill()
        assert bucket.wait_for(lambda status: not status["pending"])["state"] == "detached"
    assert reader.result()

    shutil.rmtree(root)
    command(server, "sweep", "--storage.garbage_grace_s", "0")
    bucket.assert_serves(files)
    command(server, "fsck")


@pytest.mark.timeout(600)
def test_a_cluster_takes_over_while_its_scanning_node_is_suspended(tmp_path, server, s3, bucket):
    """The origin's answer about a new key reaches that node only after a client has deleted the key."""
    asked, go_on = threading.Event(), threading.Event()

    def held(exchange):
        asked.set()
        go_on.wait(LONG_PATIENCE_S)
        passing(exchange)

    for key in ("a/0100", "b", "overwritten"):
        s3.put_object(Bucket=bucket, Key=key, Body=content(key, 0), Tagging="a=b", Metadata={"name": key})
    with FaultProxy(server.endpoint) as proxy:
        cluster = Cluster(tmp_path)
        for node in cluster.nodes:
            node.environ = with_origins(old=behind(proxy, server, bucket)) | real_timeouts(*TIMEOUTS)
        with cluster.running():
            sides = [Attached(node, "photos") for node in cluster.nodes]
            for side in sides:
                side.s3 = side.server.client(retries={"total_max_attempts": 10})
                patiently(side.attach, "old")
                comparer.assert_alike(s3, bucket, side.s3, "photos")

            s3.put_object(Bucket=bucket, Key="deleted", Body=b"deleted")
            proxy.add(Fault(held, "HEAD", ("deleted",)))
            patiently(sides[0].call, "POST", "scan")
            assert asked.wait(LONG_PATIENCE_S)
            [[lease]] = cluster.leader().query("SELECT body FROM notes WHERE name LIKE 'feed.lease.origin.%'")
            pid = (json.loads(lease)["holder"] or [None, None])[1]
            awake, _, suspended = sorted(sides, key=lambda each: pid in each.server.pids())
            suspended.server.freeze()

            patiently(awake.run, "take-over")
            awake.s3.delete_object(Bucket="photos", Key="deleted")
            awake.s3.put_object(Bucket="photos", Key="overwritten", Body=b"ours")
            expected = comparer.snapshot(awake.s3, "photos")
            assert list(expected) == ["a/0100", "b", "overwritten"]
            go_on.set()
            suspended.server.thaw()
            patiently(suspended.run, "detach")
            proxy.go_away()
            for side in sides:
                comparer.assert_holds(side.s3, "photos", expected)


def patiently(call, *arguments):
    """Repeat a command, as an operator does while a cluster elects its leader."""
    for _ in attempts(LONG_PATIENCE_S, pause_s=1):
        with suppress(AdminError, AssertionError):
            return call(*arguments)
    return call(*arguments)


def test_objects_that_vanish_after_the_listing_keep_their_copies(start_server, server, s3, bucket):
    s3.put_object(Bucket=bucket, Key="key", Body=b"copied")

    def emptied(exchange):
        s3.delete_object(Bucket=bucket, Key="key")
        passing(exchange)

    with FaultProxy(server.endpoint) as proxy:
        here = Attached(start_server(environ=with_origins(old=behind(proxy, server, bucket))), "photos")
        here.attach("old", copy="all").wait_for(lambda status: status["uncopied"] == 0)
        proxy.add(Fault(emptied, "HEAD", ("/key",)))

        assert "listed, but then not found" in here.refusal("take-over")
        here.assert_serves({"key": b"copied"})


def test_an_object_that_always_fails_is_named_and_does_not_hold_up_the_others(start_server, server, s3, bucket):
    files = {f"key-{number}": b"intact" for number in range(140)}
    for key in ("broken", *files):
        s3.put_object(Bucket=bucket, Key=key, Body=b"intact")
    with FaultProxy(server.endpoint) as proxy:
        here = Attached(start_server(environ=with_origins(old=behind(proxy, server, bucket))), "photos")
        here.attach("old").run("take-over", scan="quick")
        proxy.add(Fault(answer(500), "GET", ("/broken",), times=1_000))

        assert "'broken' was not copied" in here.refusal("detach")
        proxy.go_away()
        here.s3.delete_object(Bucket="photos", Key="broken")
        here.assert_serves(files)
