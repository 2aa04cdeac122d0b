"""A writable origin at a service whose answers are lost or late."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest
from botocore.exceptions import ClientError

from tests.api.origins.services import new_bucket, started
from tests.support.fault_proxy import Fault, FaultProxy, passing, receive_all, swallow
from tests.support.origins import Attached, with_origins
from tests.support.servers import boto_client
from tests.support.waiting import LONG_PATIENCE_S

pytestmark = pytest.mark.full


@pytest.fixture(scope="module")
def sides(shared_server, tmp_path_factory):
    with started("bleepstore", tmp_path_factory.mktemp("origin")) as service:
        origin = new_bucket("bleepstore", service)
        with origin.proxy:
            server = shared_server(environ=with_origins(old=origin.origin({"writable": True})))
            yield Attached(server, "through").attach("old"), origin


@pytest.fixture
def bucket(sides):
    return sides[0]


@pytest.fixture
def origin(sides):
    sides[1].proxy.clear()
    return sides[1]


def served(bucket, key):
    try:
        return bucket.get(key)
    except bucket.s3.exceptions.NoSuchKey:
        return None


def test_a_small_write_costs_one_request(bucket, origin):
    bucket.put("a/b/small", b"new", IfNoneMatch="*")
    bucket.put("a/b/small", b"replaced", Metadata={"a": "b"}, Tagging="c=d")
    bucket.delete("a/b/small")
    assert [method for method, _ in origin.proxy.seen] == ["PUT", "PUT", "DELETE"]


@pytest.mark.parametrize(
    ("old", "new"), [(None, b"new"), (b"old", b"new"), (b"", b"new"), (b"old", b""), (b"old", None)]
)
def test_a_lost_answer_is_not_sent_again_and_leaves_no_wrong_row(bucket, origin, old, new):
    key = f"lost-{old!r:.5}-{new!r:.5}".replace("'", "")
    etag = None if old is None else bucket.put(key, old)
    origin.proxy.clear()
    origin.proxy.add(Fault(swallow, "PUT|DELETE"))
    operation, body = ("delete_object", {}) if new is None else ("put_object", {"Body": new})
    assert "ServiceUnavailable" in bucket.error(operation, Key=key, **body)
    assert origin.proxy.count("PUT") + origin.proxy.count("DELETE") == 1
    assert origin.get(key) == new
    if old is not None:
        assert served(bucket, key) == new
    outdated = {"IfMatch": etag} if etag else {"IfNoneMatch": "*"}
    assert bucket.error("put_object", Key=key, Body=b"x", **outdated).startswith(("PreconditionFailed", "NoSuchKey"))
    assert origin.get(key) == served(bucket, key) == new
    assert bucket.keys().count(key) == (new is not None)


@pytest.mark.parametrize("operation", ["put_object", "delete_object"])
def test_a_request_that_arrives_after_a_later_write_changes_nothing(bucket, origin, operation):
    delayed = []

    def keep(exchange):
        delayed.append((exchange, exchange.body()))
        exchange.reset()

    bucket.put(operation, b"first")
    origin.proxy.add(Fault(keep, "PUT|DELETE"))
    assert "ServiceUnavailable" in bucket.error(operation, Key=operation)
    bucket.put(operation, b"acknowledged")
    ((exchange, body),) = delayed
    with exchange.forward(body) as upstream:
        assert b"PreconditionFailed" in b"".join(receive_all(upstream))
    assert origin.get(operation) == bucket.get(operation) == b"acknowledged"


@pytest.mark.parametrize("is_overtaken", [False, True])
def test_a_slow_completion_sends_spaces_and_then_its_result_or_its_error(bucket, origin, is_overtaken):
    """The origin gets the object only when the client has got a space."""
    key, has_space, may_go_on = f"slow-{is_overtaken}", threading.Event(), threading.Event()
    named = {"Bucket": bucket.bucket, "Key": key}
    named["UploadId"] = bucket.s3.create_multipart_upload(**named)["UploadId"]
    parts = [{"PartNumber": 1, "ETag": bucket.s3.upload_part(**named, PartNumber=1, Body=b"ours")["ETag"]}]

    def hold(exchange):
        may_go_on.wait()
        passing(exchange)

    def watch(exchange):
        with exchange.forward(exchange.body()) as upstream, suppress(OSError):
            for piece in receive_all(upstream):
                exchange.client.sendall(piece)
                if b"1\r\n \r\n" in piece or piece == b" ":
                    has_space.set()

    origin.proxy.add(Fault(hold, "PUT|POST"))
    with FaultProxy(bucket.server.endpoint) as front, ThreadPoolExecutor(1) as thread:
        front.add(Fault(watch))
        s3 = boto_client(front.url, bucket.server.access_key, bucket.server.secret_key)
        answer = thread.submit(s3.complete_multipart_upload, **named, MultipartUpload={"Parts": parts}, IfNoneMatch="*")
        try:
            assert has_space.wait(LONG_PATIENCE_S)
            if is_overtaken:
                origin.put(key, b"theirs")
        finally:
            may_go_on.set()
        if is_overtaken:
            with pytest.raises(ClientError, match="PreconditionFailed"):
                answer.result()
        else:
            assert answer.result()["ETag"] == bucket.head(key)["ETag"]
    assert origin.get(key) == bucket.get(key) == (b"theirs" if is_overtaken else b"ours")


def test_a_copy_follows_a_source_that_is_replaced_again_and_again(bucket, origin):
    bodies = [b"third", b"second", b"first"]

    def replace_the_source(exchange):
        origin.put("busy", bodies.pop())
        passing(exchange)

    bucket.put("busy", b"original")
    origin.proxy.add(Fault(replace_the_source, "GET", ("/busy",), times=len(bodies)))
    bucket.s3.copy_object(Bucket=bucket.bucket, Key="copy", CopySource=f"{bucket.bucket}/busy")
    assert origin.get("copy") == b"third"
