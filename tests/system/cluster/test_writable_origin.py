"""Three nodes write through to one service. Their locks can expire, so only the service's conditions decide."""

from __future__ import annotations

import os
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager

import pytest
from botocore.exceptions import ClientError

from tests.api.origins.services import new_bucket, started
from tests.support.cluster import Cluster
from tests.support.commands import administered
from tests.support.fault_proxy import Fault, receive_all
from tests.support.guard.long_timeouts import real_timeouts
from tests.support.origins import Attached, with_origins
from tests.support.process_tree import is_stopped
from tests.support.waiting import LONG_PATIENCE_S, wait_until

pytestmark = [pytest.mark.full, pytest.mark.timeout(900)]

BUCKET, WRITERS = "through", 16


@pytest.fixture(scope="module")
def sides(tmp_path_factory):
    """MinIO ignores the condition of a delete."""
    with ExitStack() as stack:
        origins = {}
        for kind in ("bleepstore", "minio"):
            origins[kind] = new_bucket(kind, stack.enter_context(started(kind, tmp_path_factory.mktemp(kind))))
            stack.enter_context(origins[kind].proxy)
        environ = with_origins(**{kind: each.origin({"writable": True}) for kind, each in origins.items()})
        cluster = Cluster(tmp_path_factory.mktemp("cluster"), environ=environ | real_timeouts("core.leases"))
        for node in cluster.nodes:
            node.environ |= administered()
        stack.enter_context(cluster.running())
        bucket = Attached(cluster.nodes[0], BUCKET).attach("bleepstore")
        for each in (Attached(node, BUCKET) for node in cluster.nodes):
            each.wait_for(lambda status: not status["write_error"])
        bucket.put("first")
        yield cluster.nodes, origins


def attempt(node, key, body, **condition):
    """Return the body if it was written."""
    try:
        node.client(read_timeout=LONG_PATIENCE_S).put_object(Bucket=BUCKET, Key=key, Body=body, **condition)
    except ClientError as error:
        if error.response["Error"]["Code"] != "PreconditionFailed":
            raise
        return None
    return body


def race(nodes, key, count, **condition):
    """Return the bodies of the winners."""
    with ThreadPoolExecutor(count) as threads:
        bodies = [f"{number} if {condition}".encode() for number in range(count)]
        racers = [
            threads.submit(attempt, nodes[n % len(nodes)], key, each, **condition) for n, each in enumerate(bodies)
        ]
    return [each.result() for each in racers if each.result()]


def assert_everywhere(nodes, origin, key, body):
    """The listing comes first, because a read would correct a wrong row."""
    etags = {node.client().list_objects_v2(Bucket=BUCKET, Prefix=key)["Contents"][0]["ETag"] for node in nodes}
    assert etags == {origin.s3.head_object(Bucket=origin.name, Key=key)["ETag"]}
    assert {origin.get(key), *(Attached(node, BUCKET).get(key) for node in nodes)} == {body}


@contextmanager
def stopped_holder(node, origin, key, *, has_written):
    """Stop a node's workers while one holds the key's lock, before or after its write. Yield the future of `attempt`."""
    has_arrived, may_go_on = threading.Event(), threading.Event()

    def hold(exchange):
        def answer():
            with exchange.forward(body) as upstream:
                return b"".join(receive_all(upstream))

        body = exchange.body()
        early = has_written and answer()
        has_arrived.set()
        may_go_on.wait()
        exchange.client.sendall(early or answer())

    origin.proxy.add(Fault(hold, "PUT", (key,)))
    workers = node.worker_pids()
    with ThreadPoolExecutor(1) as thread:
        try:
            holder = thread.submit(attempt, node, key, b"of the holder", IfNoneMatch="*")
            assert has_arrived.wait(LONG_PATIENCE_S)
            for pid in workers:
                os.kill(pid, signal.SIGSTOP)
            wait_until(lambda: all(map(is_stopped, workers)), "the workers to stop")
            yield holder
        finally:
            may_go_on.set()
            for pid in workers:
                os.kill(pid, signal.SIGCONT)


def test_one_of_sixteen_conditional_writers_wins(sides):
    nodes, origin = sides[0], sides[1]["bleepstore"]
    condition = {"IfNoneMatch": "*"}
    for _ in range(3):
        (winner,) = race(nodes, "raced", WRITERS, **condition)
        assert_everywhere(nodes, origin, "raced", winner)
        condition = {"IfMatch": Attached(nodes[0], BUCKET).head("raced")["ETag"]}


@pytest.mark.parametrize("has_written", [False, True])
def test_one_writer_wins_although_the_lock_of_a_stopped_one_expires(sides, has_written):
    nodes, origin, key = sides[0], sides[1]["bleepstore"], f"expired-{has_written}"
    with stopped_holder(nodes[0], origin, key, has_written=has_written) as holder:
        winners = race(nodes[1:], key, WRITERS - 1, IfNoneMatch="*")
    (winner,) = filter(None, [*winners, holder.result()])
    assert (winner == b"of the holder") == has_written
    assert_everywhere(nodes, origin, key, winner)


def test_a_stopped_writer_does_not_commit_its_row_over_that_of_a_later_write(sides):
    nodes, origin = sides[0], sides[1]["bleepstore"]
    with stopped_holder(nodes[0], origin, "overtaken", has_written=True) as holder:
        assert attempt(nodes[1], "overtaken", b"later", Metadata={"of": "later"})
    assert holder.result()
    assert_everywhere(nodes, origin, "overtaken", b"later")
    assert Attached(nodes[0], BUCKET).head("overtaken")["Metadata"] == {"of": "later"}


def test_a_service_that_ignores_a_condition_is_only_read(sides):
    nodes, origin = sides[0], sides[1]["minio"]
    origin.put("theirs", b"theirs")
    bucket = Attached(nodes[0], "lenient").attach("minio")
    bucket.wait_for(lambda status: "needs every condition" in (status["write_error"] or ""))
    for each in (Attached(node, "lenient") for node in nodes):
        for operation in ("put_object", "delete_object"):
            assert "ServiceUnavailable" in each.error(operation, Key="theirs")
        assert each.get("theirs") == origin.get("theirs") == b"theirs"
