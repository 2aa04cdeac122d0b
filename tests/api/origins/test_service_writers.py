"""The writers of S3, Google and Azure, on real services and emulators (specs/origin-services.md)."""

import hashlib
import json
import random
import re
import select
import socket
import subprocess
import sys
import threading
from contextlib import ExitStack, suppress
from dataclasses import replace
from functools import cache
from urllib.parse import parse_qs, urlsplit

import pytest

from bleepstore.domain.config.origins import Conditions
from bleepstore.domain.errors import AccessDenied, DamagedData
from bleepstore.domain.names import READER_HEADER
from bleepstore.domain.types import Attributes
from bleepstore.origins.sources import aws_writer, buffering_writer, remote_writer
from bleepstore.origins.sources.attributes import headers_of
from bleepstore.origins.sources.base import ObjectChanged, OriginUnavailable
from bleepstore.origins.sources.writing import Outgoing, Unwritable
from bleepstore.s3_client import client
from bleepstore.s3_client.errors import Rejected
from bleepstore.storage.remote import retry
from tests import ROOT
from tests.api.origins.services import listed, new_bucket, read, started
from tests.contract.patience import lift
from tests.support.fault_proxy import (
    ALWAYS,
    Exchange,
    Fault,
    answer,
    cut_upload,
    passing,
    receive_body,
    receive_head,
    spoil_upload,
    swallow,
)
from tests.support.resumable import resumable_proxy
from tests.support.waiting import PATIENCE_S

# A writer keeps its connections for as long as its process runs.
pytestmark = [pytest.mark.full, pytest.mark.filterwarnings("ignore:unclosed:ResourceWarning")]

MIB = 1 << 20
PIECE_BYTES = 5 * MIB
LARGE = random.Random(1).randbytes(2 * PIECE_BYTES + 5)
MARK = "0123abcd"
WRITES = "PUT|POST|DELETE"
KINDS = ("minio", "bleepstore", "gcp", "azure")
ATTRIBUTES = Attributes(
    (("Content-Type", "text/plain; charset=utf-8"), ("Cache-Control", "no-cache")),
    (("colour", "dark red"),),
    storage_class="GLACIER",
    website_redirect="/elsewhere",
)
TAGS = (("a b", "c+d=e"), ("empty", ""))

sizes = pytest.mark.parametrize("body", [b"new", LARGE], ids=["whole", "pieces"])


def on(*kinds):
    return pytest.mark.parametrize("old", kinds, indirect=True)


@pytest.fixture(scope="module")
def service(tmp_path_factory):
    with ExitStack() as stack:
        yield cache(lambda kind: stack.enter_context(started(kind, tmp_path_factory.mktemp(kind))))


@pytest.fixture
def old(request, service, monkeypatch):
    bucket = new_bucket(request.param, service(request.param))
    lift(monkeypatch, retry, "CONNECT_TIMEOUT_S", "READ_TIMEOUT_S")
    monkeypatch.setattr(retry, "FIRST_PAUSE_S", 0.001)
    if bucket.kind == "gcp":
        monkeypatch.setattr("bleepstore.storage.gcp.session._TIMEOUTS_S", None)
    if bucket.kind == "azure":
        monkeypatch.setattr("bleepstore.storage.azure.backend.READ_TIMEOUT_S", retry.READ_TIMEOUT_S)
    monkeypatch.setattr(aws_writer, "PART_MIN_BYTES", PIECE_BYTES)
    monkeypatch.setattr(aws_writer, "WHOLE_MAX_BYTES", 2 * PIECE_BYTES)
    monkeypatch.setattr(buffering_writer, "PIECE_BYTES", PIECE_BYTES)
    with bucket.proxy:
        yield bucket


def opened(old, options=(), **settings):
    source = old.source({"writable": True, **dict(options)}, **settings)
    return source, source.writer(MARK)


def outgoing(body, key="thing", **more):
    def chunks(start, length):
        for at in range(start, start + length, MIB):
            yield body[at : min(at + MIB, start + length)]

    return Outgoing(key, len(body), chunks, md5_hex=hashlib.md5(body).hexdigest())._replace(**more)


def put(writer, body=b"new", token=None, *, is_conditional=True, **more):
    return writer.put(outgoing(body, **more), token, is_conditional=is_conditional)


def recorded(old):
    """Return a list that receives each request that may change something."""
    requests = []
    old.proxy.add(Fault(lambda exchange: (requests.append(exchange), passing(exchange)), WRITES, times=ALWAYS))
    return requests


def condition_of(exchange):
    generation = parse_qs(urlsplit(exchange.target).query).get("ifGenerationMatch", [""])[0]
    return generation or exchange.header("if-none-match") or exchange.header("if-match").strip('"')


def at_commit(old, body, action, **options):
    """Add a fault for the request that makes an object visible."""
    if body is not LARGE:
        return old.proxy.add(Fault(action, WRITES, **options))
    method, contains, skip = {"aws": ("POST", "uploadId", 0), "gcp": ("PUT", "", 2), "azure": ("PUT", "blocklist", 0)}[
        old.backend
    ]
    return old.proxy.add(Fault(action, method, (contains,), skip=skip, **options))


def error(status, code):
    return answer(status, f"<Error><Code>{code}</Code></Error>".encode())


def google_error(status, reason):
    return answer(status, json.dumps({"error": {"errors": [{"reason": reason}]}}).encode(), "application/json")


def has_uploads(old):
    return old.backend == "aws" and bool(old.s3.list_multipart_uploads(Bucket=old.name).get("Uploads"))


# -- objects -----------------------------------------------------------------------------------------------------


@on(*KINDS, "garage")
@pytest.mark.parametrize("body", [b"", b"new", LARGE[:PIECE_BYTES], LARGE], ids=["empty", "small", "whole", "pieces"])
def test_a_written_object_is_listed_and_described_as_it_was_returned(old, body):
    source, writer = opened(old, prefix="in/")
    key = "a b/ü+%41?#&.txt"
    entry = put(writer, body, key=key, attributes=ATTRIBUTES)
    assert (len(old.proxy.seen) == 1) == (body is not LARGE)
    assert old.keys() == [f"in/{key}"]
    assert old.get(f"in/{key}") == body
    assert old.details(f"in/{key}") == ("text/plain; charset=utf-8", "no-cache", {"colour": "dark red"})
    shown, found = listed(source)[key], source.describe(key)
    assert entry._replace(modified_ms=0) == shown._replace(modified_ms=0)
    assert entry.modified_ms // 1_000 >= shown.modified_ms // 1_000 - (body is LARGE) * PATIENCE_S
    assert found.entry.token == entry.token
    assert found.attributes == Attributes(ATTRIBUTES.headers, ATTRIBUTES.user_metadata)
    assert not body or read(source, entry) == body
    writer.delete(key, entry.token, is_conditional=True)
    assert old.keys() == []


@on("minio")
def test_a_body_with_an_md5_goes_whole_where_one_without_goes_in_parts(old):
    _, writer = opened(old)
    body = LARGE[: PIECE_BYTES + 1]
    assert put(writer, body).etag == hashlib.md5(body).hexdigest()
    assert put(writer, body, key="joined", md5_hex="").etag.endswith("-2")
    assert old.get("joined") == body


@on(*KINDS)
@sizes
def test_a_write_needs_the_state_that_its_token_names(old, body):
    source, writer = opened(old)
    first = put(writer, b"first")
    old.put("thing", b"foreign")
    for token in (None, first.token, "0:", "5-17"):
        with pytest.raises(ObjectChanged):
            put(writer, body, token)
    assert old.get("thing") == b"foreign"
    assert not has_uploads(old)
    put(writer, body, source.describe("thing").entry.token)
    assert old.get("thing") == body


@on("minio")
def test_minio_ignores_the_token_of_a_deleted_object(old):
    _, writer = opened(old)
    entry = put(writer)
    old.delete("thing")
    put(writer, b"newer", entry.token)
    assert old.get("thing") == b"newer"


@on("bleepstore", "gcp", "azure")
@sizes
def test_a_deleted_object_is_not_replaced(old, body):
    _, writer = opened(old)
    entry = put(writer)
    old.delete("thing")
    with pytest.raises(ObjectChanged):
        put(writer, body, entry.token)
    with suppress(ObjectChanged):
        writer.delete("thing", entry.token, is_conditional=True)
    assert old.keys() == []


@on("bleepstore", "azure")
def test_a_changed_object_is_not_deleted(old):
    _, writer = opened(old)
    entry = put(writer)
    old.put("thing", b"foreign")
    with pytest.raises(ObjectChanged):
        writer.delete("thing", entry.token, is_conditional=True)
    assert old.get("thing") == b"foreign"


@on("garage", "gcp", "azure")
@sizes
def test_only_a_conditional_change_sends_a_condition(old, body):
    _, writer = opened(old)
    requests = recorded(old)
    first = put(writer, body)
    second = put(writer, body[1:], first.token)
    writer.delete("thing", second.token, is_conditional=True)
    versions = [each.token.partition(":")[2] for each in (first, second)]
    assert list(filter(None, map(condition_of, requests))) == ["0" if old.kind == "gcp" else "*", *versions]
    requests.clear()
    old.put("thing")
    put(writer, body, first.token, is_conditional=False)
    writer.delete("thing", first.token, is_conditional=False)
    assert not any(map(condition_of, requests))
    assert old.keys() == []


@on(*KINDS)
def test_an_empty_object_has_an_exact_token(old):
    source, writer = opened(old)
    assert put(writer, b"").token == "0:"
    exact = source.describe("thing").exact_token
    old.proxy.clear()
    put(writer, b"new", exact)
    assert len(old.proxy.seen) == 1
    assert source.describe("thing").exact_token == ""
    with pytest.raises(ObjectChanged):
        put(writer, b"newer", exact)
    old.put("thing", b"")
    writer.delete("thing", source.describe("thing").exact_token, is_conditional=True)
    assert old.keys() == []


@on("garage")
def test_an_object_with_a_constant_etag_is_compared_by_size_and_time(old):
    def with_constant_etag(exchange):
        with exchange.forward(exchange.body()) as upstream:
            head, rest = exchange.answer_head(upstream)
            whole = head + rest + b"".join(receive_body(upstream, head, rest))
        exchange.client.sendall(
            re.sub(rb'(etag: "|<ETag>&quot;)\w{32}', rb"\g<1>" + b"0" * 32, whole, flags=re.IGNORECASE)
        )

    source, writer = opened(old)
    old.proxy.add(Fault(with_constant_etag, times=ALWAYS))
    entry = put(writer)
    assert "@" in entry.token
    assert entry.token == source.describe("thing").entry.token
    old.put("thing", b"foreign")
    with pytest.raises(ObjectChanged):
        put(writer, b"newer", entry.token)
    with pytest.raises(ObjectChanged):
        writer.delete("thing", entry.token, is_conditional=True)
    put(writer, b"newer", source.describe("thing").entry.token)
    assert old.get("thing") == b"newer"


@on("azure")
def test_two_uploads_of_one_blob_do_not_mix_their_blocks(old):
    _, writer = opened(old)
    other = LARGE[::-1]

    def overtake(exchange):
        old.proxy.add(Fault(error(400, "InvalidMetadata"), contains=("blocklist",)))
        with pytest.raises(Unwritable):
            put(opened(old)[1], other)
        passing(exchange)

    at_commit(old, LARGE, overtake)
    put(writer, LARGE)
    assert old.get("thing") == LARGE
    assert old.proxy.count("DELETE") == 0


@on("azure")
def test_a_lease_or_a_snapshot_refuses_the_change(old):
    _, writer = opened(old)
    entry = put(writer)
    blob = old.container.get_blob_client("thing")
    blob.create_snapshot()
    with pytest.raises(Unwritable, match="SnapshotsPresent"):
        writer.delete("thing", entry.token, is_conditional=True)
    blob.acquire_lease()
    with pytest.raises(Unwritable, match="LeaseIdMissing"):
        put(writer, b"newer", entry.token)
    assert old.get("thing") == b"new"


# -- failures ----------------------------------------------------------------------------------------------------


@on("minio", "gcp", "azure")
@sizes
@pytest.mark.parametrize("action", [swallow, error(500, "InternalError"), answer(503)], ids=["lost", "500", "503"])
def test_a_write_is_not_sent_again_after_an_unknown_outcome(old, body, action):
    _, writer = opened(old)
    fault = at_commit(old, body, action, times=ALWAYS)
    with pytest.raises(OriginUnavailable) as raised:
        put(writer, body)
    assert fault.met == 1
    assert old.get("thing") == (body if action is swallow else None)
    assert not has_uploads(old)
    assert "cannot be written" in raised.value.reason
    assert "127.0.0.1" not in raised.value.message + raised.value.reason


@on("minio", "gcp", "azure")
def test_a_delete_is_not_sent_again_after_an_unknown_outcome(old):
    _, writer = opened(old)
    entry = put(writer)
    fault = old.proxy.add(Fault(swallow, "DELETE", times=ALWAYS))
    with pytest.raises(OriginUnavailable):
        writer.delete("thing", entry.token, is_conditional=True)
    assert (fault.met, old.keys()) == (1, [])


def keeping_alive(exchange):
    with exchange.forward(exchange.body()) as upstream:
        head, rest = exchange.answer_head(upstream)
        whole = head + rest + b"".join(receive_body(upstream, head, rest))
    exchange.client.sendall(whole.replace(b"Connection: close\r\n", b"", 1))


@on("minio", "gcp", "azure")
def test_a_write_is_not_sent_again_when_a_reused_connection_breaks(old, monkeypatch):
    def lose_second_answer(exchange):
        keeping_alive(exchange)
        swallow(Exchange(exchange.client, exchange.proxy, *receive_head(exchange.client)))

    lift(monkeypatch, client, "ONCE_IDLE_MAX_S")
    _, writer = opened(old)
    old.proxy.add(Fault(lose_second_answer))
    entry = put(writer)
    with pytest.raises(OriginUnavailable):
        put(writer, b"newer", entry.token)
    assert (len(old.proxy.seen), old.get("thing")) == (1, b"newer")


@on("minio", "gcp", "azure")
def test_a_connection_that_was_closed_while_idle_fails_no_write(old, monkeypatch):
    is_idle, is_closed = threading.Event(), threading.Event()

    def close_later(exchange):
        keeping_alive(exchange)
        is_idle.wait(PATIENCE_S)
        exchange.client.shutdown(socket.SHUT_WR)
        is_closed.set()
        select.select([exchange.client], [], [], PATIENCE_S)

    lift(monkeypatch, client, "ONCE_IDLE_MAX_S")
    _, writer = opened(old)
    old.proxy.add(Fault(close_later))
    entry = put(writer)
    is_idle.set()
    assert is_closed.wait(PATIENCE_S)
    put(writer, b"newer", entry.token)
    assert old.get("thing") == b"newer"


@on("minio", "gcp", "azure")
def test_a_throttled_write_is_sent_again(old):
    _, writer = opened(old)
    busy = {"aws": error(503, "SlowDown"), "gcp": answer(429), "azure": error(503, "ServerBusy")}[old.backend]
    fault = old.proxy.add(Fault(busy, times=2))
    put(writer)
    assert (fault.met, old.get("thing")) == (2, b"new")


@on("garage")
def test_a_wrong_region_is_corrected(old):
    _, writer = opened(old, region="elsewhere")
    region = b"<Error><Code>AuthorizationHeaderMalformed</Code><Region>us-east-1</Region></Error>"
    old.proxy.add(Fault(answer(400, region)))
    put(writer)
    assert old.get("thing") == b"new"


@on("gcp")
def test_a_broken_resumable_upload_is_resumed(old, service):
    with resumable_proxy(service("gcp")) as strict:
        strict.breaks[1] = MIB
        put(opened(old, endpoint_url=strict.endpoint)[1], LARGE)
    assert ("bytes */*" in strict.requests, old.get("thing")) == (True, LARGE)


@on("minio", "azure")
def test_a_broken_piece_is_sent_again(old):
    _, writer = opened(old)
    fault = old.proxy.add(Fault(cut_upload(MIB), "PUT", least_bytes=MIB, skip=1))
    put(writer, LARGE)
    assert (fault.met, old.get("thing")) == (1, LARGE)


@on("minio", "azure")
@sizes
def test_bytes_that_are_damaged_on_the_way_are_not_stored(old, body):
    _, writer = opened(old)
    old.proxy.add(Fault(spoil_upload, "PUT", times=ALWAYS))
    with pytest.raises(OriginUnavailable):
        put(writer, body)
    assert old.keys() == []
    assert not has_uploads(old)


@on("minio", "gcp", "azure")
@pytest.mark.parametrize("size_bytes", [3, 2 * MIB, len(LARGE)])
def test_nothing_appears_if_the_last_chunk_fails(old, size_bytes):
    whole = outgoing(LARGE[:size_bytes])

    def chunks(start, length):
        *first, last = whole.chunks(start, length)
        yield from first
        if start + length == size_bytes:
            raise DamagedData
        yield last

    with pytest.raises(DamagedData):
        opened(old)[1].put(whole._replace(chunks=chunks), None, is_conditional=True)
    assert old.keys() == []
    assert not has_uploads(old)


@on("minio")
@pytest.mark.parametrize(
    ("action", "expected"),
    [
        (error(409, "ConditionalRequestConflict"), ObjectChanged),
        (error(404, "NoSuchKey"), ObjectChanged),
        (error(200, "PreconditionFailed"), ObjectChanged),
        (error(200, "InternalError"), OriginUnavailable),
        (error(404, "NoSuchUpload"), OriginUnavailable),
        (error(403, "AccessDenied"), AccessDenied),
        (error(403, "SignatureDoesNotMatch"), OriginUnavailable),
        (error(400, "EntityTooLarge"), Unwritable),
    ],
)
def test_the_answers_of_s3_are_told_apart(old, action, expected):
    fault = at_commit(old, LARGE, action, times=ALWAYS)
    with pytest.raises(expected):
        put(opened(old)[1], LARGE)
    assert fault.met == 1
    assert not has_uploads(old)


@on("gcp", "azure")
def test_missing_permissions_are_reported_as_such(old):
    denial = google_error(403, "forbidden") if old.kind == "gcp" else error(403, "AuthorizationPermissionMismatch")
    old.proxy.add(Fault(denial))
    with pytest.raises(AccessDenied):
        put(opened(old)[1])


@on("gcp")
def test_a_condition_may_fail_at_the_end_of_a_resumable_upload(old):
    at_commit(old, LARGE, google_error(412, "conditionNotMet"))
    with pytest.raises(ObjectChanged):
        put(opened(old)[1], LARGE)


@on(*KINDS, "garage")
def test_a_missing_bucket_is_no_changed_object(old):
    _, writer = opened(old)
    entry = put(writer)
    old.delete("thing")
    old.remove()
    changes = (
        lambda: put(writer),
        lambda: put(writer, LARGE),
        lambda: writer.delete("thing", entry.token, is_conditional=True),
        writer.is_marked,
        writer.create_mark,
    )
    for change in changes:
        with pytest.raises(OriginUnavailable):
            change()


@on("minio")
@sizes
def test_every_request_names_the_store(old, body):
    _, writer = opened(old)
    requests = recorded(old)
    writer.delete("thing", put(writer, body).token, is_conditional=True)
    assert {each.header(READER_HEADER) for each in requests} == {"another-store"}
    old.proxy.clear()
    old.proxy.add(Fault(error(409, "OriginIsThisStore")))
    with pytest.raises(OriginUnavailable) as raised:
        put(writer, body)
    assert "this very store" in raised.value.reason


@on("minio")
def test_an_origin_that_is_not_writable_has_a_client_that_only_reads(old):
    with pytest.raises(Rejected, match="only reads"):
        old.source().client.request("PUT", "thing")
    assert old.proxy.seen == []


@on("gcp", "azure", "minio")
def test_a_worker_loads_no_writer_until_it_writes_and_then_writes_on_its_hub(old):
    script = """
import json, sys
from bleepstore import runtime
from bleepstore.config import load_config
from bleepstore.origins.sources.factory import source_for
runtime.enable_gevent()
config = load_config({}, environ={"BLEEPSTORE_STORAGE_ORIGINS": sys.argv[1]})
source = source_for(config.storage.origins[0], config, "")
assert source.describe("0") is None
assert not [name for name in sys.modules if name.startswith("bleepstore.origins") and name.endswith("_writer")]
from bleepstore.origins.sources.writing import Outgoing
def chunks(start, length):
    assert runtime.own_hub()
    yield b"x" * length
writer = source.writer("mark")
sizes = [17 << 20] + [1 << 20] * 10
new = [Outgoing(str(number), size, chunks) for number, size in enumerate(sizes)]
runtime.gather([lambda each=each: writer.put(each, None, is_conditional=True) for each in new], len(new))
"""
    origins = json.dumps({"old": old.origin({"writable": True})})
    subprocess.run([sys.executable, "-c", script, origins], check=True, cwd=ROOT / "app", timeout=PATIENCE_S * 3)
    assert (len(old.keys()), old.get("0")) == (11, b"x" * (17 * MIB))


# -- metadata, tags and names ------------------------------------------------------------------------------------


@on(*KINDS, "garage")
@sizes
def test_a_service_returns_just_the_headers_that_it_is_said_to_hold(old, body):
    source, writer = opened(old)
    stored = {
        "Content-Type": "text/html", "Content-Encoding": "br", "Content-Language": "de, en",
        "Content-Disposition": 'attachment; filename="a b"', "Expires": "Wed, 21 Oct 2037 07:28:00 GMT",
    }  # fmt: skip
    metadata = {
        "a_1": "x", "a1": "y", "with-dash": "x", "1st": "x", "empty": "", "hdi_isfolder": "true", "per%cent": "x",
        "utf8": "ü".encode().decode("latin-1"), "latin1": "ü", "control": "a\x01b", "spaces": "a  b",
    }  # fmt: skip
    attributes = Attributes(tuple(stored.items()), tuple(metadata.items()))
    put(writer, body, attributes=attributes)
    held = {each for each in headers_of(attributes) if source.can_hold(*each)}
    assert set(headers_of(source.describe("thing").attributes)) == held
    left_out = {name.removeprefix("x-amz-meta-") for name, _ in set(headers_of(attributes)) - held}
    assert (
        left_out - {"per%cent", "latin1", "control"}
        == {
            "aws": {"utf8", "spaces"},
            "gcp": {"expires"},
            "azure": {"expires", "with-dash", "1st", "empty", "hdi_isfolder", "utf8"},
        }[old.backend]
    )


@on("minio")
def test_classes_and_redirects_are_not_sent(old):
    requests = recorded(old)
    source, writer = opened(old)
    put(writer, attributes=ATTRIBUTES)
    assert not re.search(
        rb"storage-class|redirect|acl", requests[0].head.replace(old.name.encode(), b"").split(b"authorization")[0]
    )
    assert not any(source.can_hold(*each) for each in (("x-amz-website-redirect-location", "/"), ("expires", "0")))


@on("minio", "bleepstore", "azure")
@sizes
def test_tags_are_written_and_replaced_without_changing_the_token(old, body):
    source, writer = opened(old)
    entry = put(writer, body, tags=TAGS)
    assert old.tags("thing") == dict(TAGS)
    foreign = (("größe", "1"),)
    assert not source.can_hold_tags(foreign)
    for tags, expected in (((("k", "v"),), {"k": "v"}), (foreign, {}), (TAGS[:1], dict(TAGS[:1])), ((), {})):
        writer.set_tags("thing", tags)
        assert old.tags("thing") == expected
    assert source.describe("thing").entry.token == entry.token
    put(writer, body, entry.token, tags=foreign)
    assert old.tags("thing") == {}
    with pytest.raises(ObjectChanged):
        writer.set_tags("missing", TAGS)


@on("minio", "gcp", "azure")
def test_nothing_about_tags_is_sent_where_they_are_off(old):
    source, writer = opened(old, {"tags": old.kind == "gcp"})
    requests = recorded(old)
    put(writer, tags=TAGS)
    writer.set_tags("thing", TAGS)
    assert not source.can_hold_tags(())
    assert len(old.proxy.seen) == 1
    assert requests[0].header("x-amz-tagging") == requests[0].header("x-ms-tags") == ""


@on("garage")
def test_a_service_without_tagging_holds_no_tags_once_it_has_described_an_object(old):
    put(opened(old)[1], tags=TAGS)
    source, _ = opened(old)
    assert source.describe("thing").tags == ()
    assert not source.can_hold_tags(TAGS)
    opened(old)[1].set_tags("thing", TAGS)
    assert old.proxy.count("PUT") == 1


@on("minio")
def test_a_service_that_rejects_tags_gets_the_object_without_them(old):
    source, writer = opened(old)
    old.proxy.add(Fault(error(501, "NotImplemented")))
    put(writer, tags=TAGS)
    assert (old.get("thing"), old.tags("thing"), source.can_hold_tags(TAGS)) == (b"new", {}, False)


@on("minio")
def test_tags_are_not_sent_to_a_service_that_would_take_them_for_the_object(old):
    _, writer = opened(old)
    put(writer)
    old.proxy.add(Fault(answer(200, b"new"), "GET", ("tagging",)))
    with pytest.raises(OriginUnavailable):
        writer.set_tags("thing", TAGS)
    assert old.proxy.count("PUT") == 1


@on("minio", "gcp", "azure")
def test_a_name_that_could_become_another_is_refused_without_a_request(old):
    _, writer = opened(old, prefix="in/")
    keys = ["", ".", "..", "../out", "a/../../out", "a/./b", "a/..", "x" * 1_022]
    keys += {
        "aws": ["/a", "a//b", "..\\out", "a__XLDIR__"],
        "gcp": ["a\nb", "a\r"],
        "azure": ["/a", "a//b", "..\\out", "a.", "a./b", "a/", "a\x85", "a\ufffe", "a/" * 253 + "b"],
    }[old.backend]
    for key in keys:
        with pytest.raises(Unwritable):
            put(writer, key=key)
        with pytest.raises(Unwritable):
            writer.delete(key, "1:1", is_conditional=False)
    with pytest.raises(Unwritable):
        opened(old, prefix="in/./")[1].check_key("a")
    assert old.proxy.seen == []
    writer.check_key("x" * 1_021)
    accepted = ["%2e%2e/out", "..a/.b", "a%2Fb", " a /b "] + (["folder/"] if old.kind != "azure" else [])
    for key in accepted:
        put(writer, b"", key=key)
    assert old.keys() == sorted(f"in/{key}" for key in accepted)


# -- the mark, the probe and folders -----------------------------------------------------------------------------


@on(*KINDS, "garage")
def test_the_probe_finds_the_conditions_and_leaves_only_the_mark(old):
    _, writer = opened(old, prefix="in/")
    old.put(f"in/.bleepstore/{MARK}0")
    assert not writer.is_marked()
    old.delete(f"in/.bleepstore/{MARK}0")
    writer.create_mark()
    writer.create_mark()
    assert writer.is_marked()
    lacks_delete, has_all = Conditions(True, True, False), Conditions(True, True, True)
    assert writer.probe() == {"minio": lacks_delete, "gcp": lacks_delete, "garage": Conditions()}.get(old.kind, has_all)
    assert (old.keys(), old.get(f"in/.bleepstore/{MARK}")) == ([f"in/.bleepstore/{MARK}"], b"")
    assert not has_uploads(old)


@on("bleepstore")
@pytest.mark.parametrize(
    "refusal", [error(501, "NotImplemented"), error(412, "PreconditionFailed")], ids=["501", "412"]
)
@pytest.mark.parametrize(
    ("method", "header", "lacking"),
    [("PUT", "if-none-match", "create"), ("PUT", "if-match", "replace"), ("DELETE", "if-match", "delete")],
)
def test_a_condition_that_is_always_refused_is_lacking(old, refusal, method, header, lacking):
    _, writer = opened(old)
    old.proxy.add(Fault(lambda each: (refusal if each.header(header) else passing)(each), method, times=ALWAYS))
    assert writer.probe() == Conditions(True, True, True)._replace(**{lacking: False})
    assert old.keys() == []


@on("bleepstore")
def test_a_condition_that_multipart_uploads_lack_is_lacking(old):
    old.proxy.add(Fault(error(501, "NotImplemented"), "POST", ("uploadId",), times=ALWAYS))
    assert opened(old)[1].probe() == Conditions(delete=True)


@on("minio")
def test_a_service_without_conditions_gets_its_mark(old):
    old.proxy.add(Fault(error(501, "NotImplemented"), "PUT"))
    opened(old)[1].create_mark()
    assert old.keys() == [f".bleepstore/{MARK}"]


@on("bleepstore")
def test_a_probe_that_may_not_delete_writes_no_second_object(old):
    _, writer = opened(old)
    old.proxy.add(Fault(error(403, "AccessDenied"), "DELETE", (".bleepstore/probe-" + MARK,), times=ALWAYS))
    with pytest.raises(AccessDenied):
        writer.probe()
    writes = old.proxy.count("PUT")
    with pytest.raises(AccessDenied):
        writer.probe()
    assert (len(old.keys()), old.proxy.count("PUT")) == (1, writes)
    old.proxy.clear()
    assert (writer.probe(), old.keys()) == (Conditions(True, True, True), [])


@on("minio")
def test_what_an_interrupted_probe_has_left_is_removed_once_it_is_old(old, monkeypatch):
    _, writer = opened(old)
    writer.create_mark()
    old.proxy.add(Fault(answer(503), "DELETE", times=ALWAYS))
    with pytest.raises(OriginUnavailable):
        writer.probe()
    old.proxy.clear()
    writer.tidy()
    assert len(old.keys()) == 2
    monkeypatch.setattr(remote_writer, "PROBE_MAX_MS", -60_000)
    writer.tidy()
    assert old.keys() == [f".bleepstore/{MARK}"]


@on(*KINDS, "garage")
def test_folders_are_listed_created_and_removed(old):
    source, top = opened(old, prefix="in/")
    top.create_mark()
    for key in ("in/file", "in/full/a/b", "in/new-er/a", "outside/a"):
        old.put(key)
    before = old.keys()
    assert [top.create_folder(each) for each in ("file", "full", "new")] == [False, False, True]

    def below(folder):
        section = replace(getattr(source.settings, old.backend), prefix=f"in/{folder}/")
        return source.below(replace(source.settings, **{old.backend: section}), folder)

    inner = below("new")
    writer = inner.writer(MARK)
    writer.create_mark()
    entry = put(writer, b"")
    assert set(listed(inner)) == {f".bleepstore/{MARK}", "thing"}
    assert sorted(each.key for each in top.folders(10)) == ["full", "new", "new-er"]
    assert len(top.folders(2)) == 2
    assert top.is_taken("new")
    assert not top.remove_folder("new")
    assert writer.is_marked()
    writer.delete("thing", entry.token, is_conditional=True)
    old.put("in/new/", b"")
    assert top.remove_folder("new")
    assert old.keys() == before
    assert inner.threads is source.threads
    shared = {"aws": "client", "gcp": "http", "azure": "container"}[old.backend]
    assert getattr(inner, shared) is getattr(source, shared)
