"""Batched look-ups on a real rqlite node, and the cache of the levels `bounded` and `eventual`."""

# ruff: noqa: F811 - tests take the imported fixtures as parameters

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor
from contextvars import Context
from functools import partial
from typing import Any

import pytest

from bleepstore.domain.errors import NoSuchBucket, PreconditionFailed
from bleepstore.domain.types import Condition, ListQuery, Versioning, VersionQuery
from bleepstore.metadata.base import MetadataUnavailable
from bleepstore.metadata.rqlite.cache import LIFETIME_S, RecentReads
from bleepstore.metadata.rqlite.store import RqliteStore
from bleepstore.metadata.sql.look_ups import TRUSTED_S, LookUps, Wanted
from tests.conftest import StartServer
from tests.contract.metadata.scene import Scene, inline
from tests.support.databases import Rqlite
from tests.support.fault_proxy import Exchange, Fault, receive_all
from tests.support.waiting import PATIENCE_S, eventually, wait_until
from tests.unit.metadata.engines.rqlite_scenes import QUERY, Rig, as_a_get, node, rig  # noqa: F401 - fixtures

pytestmark = [pytest.mark.ci, pytest.mark.usefixtures("as_a_get")]


def body_of(store: RqliteStore, bucket: str) -> bytes | None:
    version = store.look_up(bucket, "k", inline=True).version
    return None if version is None else version.content.inline


def hold_next_response(rig: Rig) -> tuple[threading.Event, threading.Event]:
    """Return an event that is set once rqlite has answered the next query, and one that releases the answer."""
    has_read, proceed = threading.Event(), threading.Event()

    def hold(exchange: Exchange) -> None:
        with exchange.forward(exchange.body()) as upstream:
            response = b"".join(receive_all(upstream))
        has_read.set()
        proceed.wait(PATIENCE_S)
        exchange.client.sendall(response)

    rig.proxy.add(Fault(hold, contains=(QUERY,)))
    return has_read, proceed


def test_one_query_serves_look_ups_of_every_kind(rig: Rig) -> None:
    scene, store = rig.scene, rig.store
    plain, versioned = scene.bucket(), scene.bucket(Versioning.ENABLED)
    store.put_document(plain, "policy", '{"a": "é"}', scene.op())
    scene.put(plain, "k", inline(b"\0\xff"))
    scene.put(plain, "empty", inline(b""))
    old, new = (scene.put(versioned, "k", inline(body)).version_id for body in (b"old", b"new"))
    wanted = [
        Wanted(plain, "k", None, True), Wanted(plain, "k"), Wanted(plain, "empty", None, True),
        Wanted(versioned, "k", old, True), Wanted(versioned, "k", new, True), Wanted(plain, "k", None, True),
        Wanted(versioned, "k", "null"), Wanted(plain, "other"), Wanted(plain), Wanted("missing", "k"),
    ]  # fmt: skip
    queries = rig.proxy.count(contains=QUERY)
    *found, missing = store._reader.batcher.call_all(wanted)
    assert rig.proxy.count(contains=QUERY) == queries + 1
    assert [each.version.content.inline for each in found[:6]] == [b"\0\xff", None, b"", b"old", b"new", b"\0\xff"]
    assert [each.version for each in found[6:]] == [None] * 3
    assert [each.bucket.name for each in found] == [each.bucket for each in wanted[:-1]]
    assert found[0].bucket.documents == {"policy": '{"a": "é"}'}
    assert isinstance(missing, NoSuchBucket)


def test_a_look_up_carries_a_bucket_only_if_it_has_changed_or_was_read_long_ago(rig: Rig) -> None:
    scene, store, now_s = rig.scene, rig.store, [0.0]
    bucket, look_ups, rules = scene.bucket(), LookUps(lambda: now_s[0]), "r" * 10_000
    store.put_document(bucket, "lifecycle", rules, scene.op())

    def look_up() -> tuple[Any, bool]:
        def read(sql: str, named: Any) -> list[Any]:
            sent.extend(store.query(sql, named))
            return sent

        sent: list[Any] = []
        found, _ = look_ups.run(read, [Wanted(bucket, "k"), Wanted(bucket)])
        return found if isinstance(found, Exception) else found.bucket.documents, rules in str(sent)

    assert [look_up(), look_up()] == [({"lifecycle": rules}, True), ({"lifecycle": rules}, False)]
    store.put_document(bucket, "policy", "new", scene.op())
    assert look_up() == ({"lifecycle": rules, "policy": "new"}, True)
    rig.client.execute([("UPDATE bucket_documents SET body = 'restored' WHERE kind = 'policy'", {})])
    now_s[0] += TRUSTED_S
    assert look_up() == ({"lifecycle": rules, "policy": "restored"}, True)
    scene.delete_bucket(bucket)
    assert isinstance(look_up()[0], NoSuchBucket)
    assert look_ups.last_seen(bucket) is None


def test_one_query_serves_the_parts_of_several_downloads(rig: Rig) -> None:
    scene, store = rig.scene, rig.store
    bucket = scene.bucket()
    objects = [scene.multipart(bucket, f"k{count}", count) for count in (1, 2, 3, 4)]

    queries = rig.proxy.count(contains=QUERY)
    has_read, proceed = hold_next_response(rig)
    with ThreadPoolExecutor(len(objects)) as pool:
        calls = []
        for manifest, _ in objects:
            calls.append(pool.submit(store.parts, manifest.upload_id, 1, 9, 25))
            assert has_read.wait(PATIENCE_S)
        wait_until(lambda: store._points._depth() == len(objects) - 1, "the other calls")
        proceed.set()
        assert [[part.blob for part in each.result()] for each in calls] == [blobs for _, blobs in objects]
    assert rig.proxy.count(contains=QUERY) == queries + 2


def test_a_query_that_fails_in_a_batch_fails_only_its_own_download(rig: Rig) -> None:
    failing = ("SELECT json('[')", {})
    failed, whole = rig.store._points.call_all([failing, ("SELECT 1", {})])
    assert isinstance(failed, MetadataUnavailable)
    assert whole == [(1,)]
    with pytest.raises(MetadataUnavailable):
        rig.store.query(*failing)


def test_a_damaged_row_fails_only_its_own_look_up(rig: Rig) -> None:
    bucket = rig.scene.bucket()
    for key in ("damaged", "whole"):
        rig.scene.put(bucket, key)
    rig.client.execute([("UPDATE versions SET tags = '[' WHERE key = 'damaged'", {})])
    damaged, whole = rig.store._reader.batcher.call_all([Wanted(bucket, "damaged"), Wanted(bucket, "whole")])
    assert isinstance(damaged, ValueError)
    assert whole.version.key == "whole"


def test_a_look_up_does_not_share_the_result_of_a_query_that_was_sent_before_it(rig: Rig) -> None:
    """C-08. The first response is held back until the key has changed and the second look-up waits."""
    scene = Scene(rig.another())
    bucket = scene.bucket()
    scene.put(bucket, "k", inline(b"old"))

    has_read, proceed = hold_next_response(rig)
    with ThreadPoolExecutor(2) as pool:
        first = pool.submit(body_of, rig.store, bucket)
        assert has_read.wait(PATIENCE_S)
        scene.put(bucket, "k", inline(b"new"))
        second = pool.submit(body_of, rig.store, bucket)
        wait_until(lambda: second.done() or rig.store._reader.batcher._depth(), "the second look-up")
        proceed.set()
        assert (first.result(), second.result()) == (b"old", b"new")


@pytest.mark.parametrize("consistency", ["session", "leader", "linearizable", "strong"])
def test_the_stricter_levels_cache_nothing(rig: Rig, consistency: str) -> None:
    """C-08"""
    reader, bucket = rig.another(consistency, cache_max_bytes=1 << 20), rig.scene.bucket()
    for body in (b"old", b"new"):
        rig.scene.put(bucket, "k", inline(body))
        assert body_of(reader, bucket) == body
        assert reader.known(bucket, "k", inline=True) is None


def cached(rig: Rig, now_s: list[float]) -> RqliteStore:
    store = rig.another("bounded")
    store._cache = store._recent = RecentReads(1 << 20, lambda: now_s[0])
    return store


def test_a_write_by_another_machine_is_seen_within_a_second(rig: Rig) -> None:
    """C-08. Fails if the cache does not expire."""
    now_s, bucket = [0.0], rig.scene.bucket()
    reader = cached(rig, now_s)
    rig.scene.put(bucket, "k", inline(b"old"))
    found, _ = reader.look_up(bucket, "k", inline=True), reader.bucket(bucket)
    rig.scene.put(bucket, "k", inline(b"new"))
    rig.scene.enable(bucket)
    now_s[0] += 0.9 * LIFETIME_S
    assert reader.known(bucket, "k", inline=True) is found
    assert (body_of(reader, bucket), reader.bucket(bucket).versioning) == (b"old", Versioning.UNVERSIONED)
    now_s[0] = LIFETIME_S
    assert reader.known(bucket, "k", inline=True) is None
    assert (body_of(reader, bucket), reader.bucket(bucket).versioning) == (b"new", Versioning.ENABLED)


def test_only_the_look_ups_of_a_get_use_the_cache(rig: Rig) -> None:
    bucket, store = rig.scene.bucket(), cached(rig, [0.0])
    rig.scene.put(bucket, "k", inline(b"old"))

    def seen() -> tuple[bytes | None, Versioning]:
        return body_of(store, bucket), store.bucket(bucket).versioning

    before = seen()
    rig.scene.put(bucket, "k", inline(b"new"))
    rig.scene.enable(bucket)
    assert Context().run(seen) == (b"new", Versioning.ENABLED)
    assert seen() == before


@pytest.mark.parametrize("consistency", ["eventual", "bounded", "session"])
def test_background_work_reads_nothing_from_a_follower(rig: Rig, consistency: str) -> None:
    """A stale lifecycle rule would delete objects, and an export from a stale listing would lack some."""
    bucket, store = rig.scene.bucket(), rig.another(consistency, url=rig.proxy.url)
    rig.scene.put(bucket, "k")
    reads = (
        partial(store.bucket, bucket),
        partial(store.look_up, bucket, "k"),
        partial(store.list_current, ListQuery(bucket)),
        partial(store.list_versions, VersionQuery(bucket)),
    )
    stale_reads = partial(rig.proxy.count, contains="level=none")
    for read in reads:
        before = stale_reads()
        Context().run(read)
        assert stale_reads() == before
        read()
        assert stale_reads() > before


@pytest.mark.full
@pytest.mark.parametrize("consistency", ["bounded", "session"])
def test_a_write_depends_on_nothing_that_a_follower_has_read(
    rig: Rig, node: Rqlite, start_server: StartServer, consistency: str
) -> None:
    """A stale read would skip the bucket's default retention, or copy the previous version of the source."""
    environ = {
        **node.environ,
        "BLEEPSTORE_METADATA_RAFT_URLS": rig.proxy.url,
        "BLEEPSTORE_CLUSTER_READ_CONSISTENCY": consistency,
    }
    client = start_server(environ=environ).client()
    client.create_bucket(Bucket="bucket")
    look_ups = partial(rig.proxy.count, contains="level=none")
    before = look_ups()
    client.put_object(Bucket="bucket", Key="k", Body=b"one")
    client.put_object(Bucket="bucket", Key="k", Body=b"two", WriteOffsetBytes=3)
    client.copy_object(Bucket="bucket", Key="copy", CopySource="bucket/k")
    client.put_object_tagging(Bucket="bucket", Key="copy", Tagging={"TagSet": []})
    assert look_ups() == before
    assert client.get_object(Bucket="bucket", Key="copy")["Body"].read() == b"onetwo"
    assert look_ups() > before
    before = look_ups()
    assert client.list_objects_v2(Bucket="bucket")["KeyCount"] == 2
    assert look_ups() > before


def test_a_slow_read_is_not_cached_for_a_second_from_its_end(rig: Rig) -> None:
    now_s, bucket = [0.0], rig.scene.bucket()
    rig.scene.put(bucket, "k")
    recent = RecentReads(1 << 20, lambda: now_s[0])

    def read_slowly(wanted: Wanted) -> Any:
        now_s[0] += LIFETIME_S
        return rig.store.look_up(bucket, "k")

    recent.look_up(bucket, "k", False, read_slowly)
    assert recent.known(bucket, "k", False) is None


def test_every_write_through_this_machine_invalidates_the_cache_at_once(rig: Rig) -> None:
    """C-08. Fails without `_after_write`."""
    bucket, store = rig.scene.bucket(), cached(rig, [0.0])
    scene = Scene(store)
    scene._numbers = rig.scene._numbers
    for body in (b"one", b"two"):
        scene.put(bucket, "k", inline(body))
        assert body_of(store, bucket) == body
    rig.scene.put(bucket, "k", inline(b"elsewhere"))
    with pytest.raises(PreconditionFailed):  # the caller is about to read the key again
        scene.put(bucket, "k", condition=Condition(if_match=("two",)))
    assert body_of(store, bucket) == b"elsewhere"
    scene.enable(bucket)
    assert store.look_up(bucket, "k").bucket.versioning is Versioning.ENABLED
    store.remove_all([(scene.removal(bucket, "k", "null"), None, scene.op())])
    assert store.look_up(bucket, "k").version is None


@pytest.mark.full
def test_workers_repeat_responses_from_the_cache_and_see_each_other_s_writes(
    rig: Rig,
    node: Rqlite,
    start_server: StartServer,
) -> None:
    """Each client has a connection of its own, so the two workers share the requests."""
    environ = {
        **node.environ,
        "BLEEPSTORE_METADATA_RAFT_URLS": rig.proxy.url,
        "BLEEPSTORE_CLUSTER_READ_CONSISTENCY": "bounded",
    }
    server = start_server(environ=environ, workers=2)
    clients = [server.client() for _ in range(6)]
    clients[0].create_bucket(Bucket="bucket")

    def get(client: Any) -> bytes:
        return client.get_object(Bucket="bucket", Key="k")["Body"].read()

    for number, writer in enumerate(clients):
        writer.put_object(Bucket="bucket", Key="k", Body=b"%d" % number)
        assert {get(client) for client in clients * 2} == {b"%d" % number}

    def needs_no_query() -> bool:
        queries = rig.proxy.count(contains="level=none")
        get(clients[0])
        return rig.proxy.count(contains="level=none") == queries

    assert eventually(needs_no_query)
