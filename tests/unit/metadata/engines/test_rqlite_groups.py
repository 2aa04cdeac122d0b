"""Group commit on a real rqlite node. `submit_all` queues its requests at once, so that they form one group."""

# ruff: noqa: F811 - tests take the imported fixtures as parameters

from __future__ import annotations

import random
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from itertools import pairwise
from pathlib import Path

import pytest

from bleepstore.domain import errors, quotas
from bleepstore.domain.config.names import READ_ONLY
from bleepstore.domain.errors import InternalError, S3Error
from bleepstore.domain.object_lock import Lock
from bleepstore.domain.quotas import ROOT_ID, Limits
from bleepstore.domain.types import Condition, Content, NewVersion, VersionChange, Versioning
from bleepstore.metadata.base import BlobCondemned, MetadataUnavailable
from bleepstore.metadata.batching import BATCH_MAX
from bleepstore.metadata.rqlite.store import VERSION_NOTE, RqliteStore
from bleepstore.metadata.sql import group_commit, operations, rows, triggers
from bleepstore.metadata.sql.execution import PublishRequest, RemoveRequest, Request, UpdateRequest
from bleepstore.metadata.sql.mutation import Outcome
from bleepstore.metadata.sql.schema import SCHEMA_VERSION
from tests.contract.metadata.scene import OTHER, OWNER, START_MS, Scene, inline
from tests.support.databases import drop_tables
from tests.support.fault_proxy import Action, Exchange, Fault, answer, passing, receive_all, swallow
from tests.unit.metadata.engines.rqlite_scenes import EXECUTE, Rig, node, rig  # noqa: F401 - fixtures
from tests.unit.metadata.sqlite.scenarios import made_store

pytestmark = pytest.mark.ci

ABSENT = Condition(if_none_match_any=True)


def put(scene: Scene, bucket: str, key: str, condition: Condition | None = None, **changed: object) -> Request:
    return PublishRequest(scene.new(bucket, key)._replace(**changed), condition, scene.op())


def kinds(results: list[object]) -> list[type]:
    return [type(each) for each in results]


def test_rejected_writes_get_their_own_errors_and_the_others_share_one_commit(rig: Rig) -> None:
    """Fails if a rejection aborts the group, does not skip its row, or keeps its sequence number."""
    scene, store = rig.scene, rig.store
    bucket, small, condemned = scene.bucket(), scene.bucket(), scene.blob()
    store.put_document(small, quotas.DOCUMENT, quotas.dump(Limits(None, 1)), scene.op())
    store.limit_user("ann", Limits(15, None))
    store.condemn_orphans([condemned], START_MS)
    expected = {
        put(scene, bucket, "a", ABSENT): Outcome,
        put(scene, bucket, "a", ABSENT): errors.PreconditionFailed,
        put(scene, "missing", "a"): errors.NoSuchBucket,
        put(scene, small, "a"): Outcome,
        put(scene, small, "b"): errors.QuotaExceeded,
        put(scene, small, "a", ABSENT, size_bytes=99, writer="ann"): errors.PreconditionFailed,
        put(scene, bucket, "b", writer="ann"): Outcome,
        put(scene, bucket, "c", writer="ann"): errors.UserQuotaExceeded,
        put(scene, bucket, "d", content=Content(condemned)): BlobCondemned,
        put(scene, bucket, "e", content=inline(b""), size_bytes=0): Outcome,
    }
    commits = rig.proxy.count(contains=EXECUTE)
    results = store.submit_all(list(expected))
    assert kinds(results) == list(expected.values())
    assert rig.proxy.count(contains=EXECUTE) == commits + 1
    versions = store.scan_versions(0, 100)
    assert [(each.bucket, each.key) for each in versions] == [(bucket, "a"), (small, "a"), (bucket, "b"), (bucket, "e")]
    assert [each.sequence for each in versions] == [each.found.sequence for each in results if type(each) is Outcome]
    assert {second.sequence - first.sequence for first, second in pairwise(versions)} == {1}
    assert store.usage(10) == scene.counted()
    assert store.verify() == []


def test_a_group_of_different_kinds_returns_each_result_to_its_caller(rig: Rig) -> None:
    scene, store = rig.scene, rig.store
    bucket = scene.bucket()
    scene.put(bucket, "old")
    requests = [
        put(scene, bucket, "a"),
        RemoveRequest(scene.removal(bucket, "never"), None, scene.op()),
        put(scene, bucket, "a", ABSENT),
        RemoveRequest(scene.removal(bucket, "old"), None, scene.op()),
    ]
    writer = store._writer
    results = writer._batcher.call_all([group_commit._Write(each, writer.view_of(each)) for each in requests])
    assert [each.rejection for each in results] == [None, "nothing_to_do", "precondition_failed", None]
    assert [each.key for each in store.scan_versions(0, 10)] == ["a"]


def random_history(scene: Scene, seed: int) -> list[object]:
    """Write at random, singly and in groups. Return every result, and everything that the store then contains."""
    dice, store, results = random.Random(seed), scene.store, []
    buckets = [scene.bucket() for _ in range(3)]
    start, condemned = store.register_consumer("feed"), scene.blob()
    store.condemn_orphans([condemned], START_MS)

    def new() -> NewVersion:
        content = dice.choice([None, None, inline(dice.randbytes(dice.randrange(3))), Content(condemned)])
        version = scene.new(dice.choice(buckets), dice.choice(["a", "x'ab'", "\0é", scene.op()]), content)
        lock = Lock(legal_hold=True) if dice.random() < 0.03 else None
        return version._replace(owner_id=dice.choice([ROOT_ID] * 4 + [OWNER]), lock=lock)

    def attempt(call: Callable[..., object], *args: object) -> None:
        try:
            results.append(call(*args))
        except S3Error as error:
            results.append(type(error))

    for lock in (Lock(legal_hold=True), None):
        attempt(store.publish, scene.new(buckets[0], "held")._replace(owner_id=ROOT_ID, lock=lock), None, scene.op())
    for step in range(80):
        scene.later(dice.choice([-500, 1_000]))
        if step == 30:
            scene.enable(buckets[1])
            store.put_document(buckets[2], quotas.DOCUMENT, quotas.dump(Limits(15, None)), scene.op())
        if step % 8 == 7:
            removals = [(scene.removal(each.bucket, each.key), None, scene.op()) for each in (new(), new(), new())]
            results += [type(each) if isinstance(each, S3Error) else each for each in store.remove_all(removals)]
            attempt(store.publish_all, [new() for _ in range(3)])
        else:
            attempt(store.publish, new(), None, scene.op())
    assert store.verify() == []
    changes = [(each.sequence, each.kind, each.key, each.version_id) for each in store.changes(start, 1_000)]
    contents = [*store.scan_versions(0, 1_000, inline=True), *store.garbage(2 * START_MS, 1_000), *changes]
    return [*results, *contents, store.usage(10), store.user_quota(OWNER)]


def versioned_history(scene: Scene, seed: int) -> list[object]:
    """Apply seeded writes by several users to versioned buckets, and return everything that can be observed."""
    dice, store = random.Random(seed), scene.store
    buckets = [scene.bucket(Versioning.ENABLED) for _ in range(4)]
    store.condemn_orphans([condemned := scene.blob()], START_MS)
    results: list[object] = []
    sent: list[NewVersion] = []
    for step in range(120):
        scene.later(dice.choice([-500, 1_000]))
        if step == 40:
            scene.suspend(buckets[0])
            store.put_document(buckets[1], quotas.DOCUMENT, quotas.dump(Limits(15, None)), scene.op())
            store.put_document(buckets[2], READ_ONLY, "1", scene.op())
        if step == 80:
            store.limit_user(OTHER, Limits(1, None))
        content = dice.choice([None, None, inline(dice.randbytes(dice.randrange(3))), Content(condemned)])
        new = scene.new(dice.choice([*buckets, buckets[3]]), dice.choice("ab"), content)
        sent.append(new._replace(owner_id=dice.choice([ROOT_ID, OWNER]), writer=dice.choice([None, OTHER])))
        try:
            if step % 8 == 7:
                results.append(scene.delete(new.bucket, new.key))
            else:
                results.append(store.publish(dice.choice(sent[-3:]), None, scene.op()))
        except S3Error as error:
            results.append(type(error))
    assert store.verify() == []
    return [
        *results,
        *store.scan_versions(0, 1_000, inline=True),
        store.usage(10),
        *map(store.user_quota, (OWNER, OTHER)),
    ]


@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.full) for seed in range(1, 6))])
@pytest.mark.parametrize("history", [random_history, versioned_history])
def test_groups_and_simple_writes_have_the_same_effect_as_in_sqlite(
    rig: Rig, tmp_path: Path, history: Callable[[Scene, int], list[object]], seed: int
) -> None:
    """Fails if a short trigger ignores versioning, a quota, a lock, a user's object or a condemned blob."""
    with closing(made_store(tmp_path)) as embedded:
        embedded.open()
        embedded.delete_bucket("bucket", "setup", START_MS)
        rig.client.execute([("UPDATE plan SET sequence = :last", {"last": embedded.progress()})])
        assert history(Scene(rig.another()), seed) == history(Scene(embedded), seed)


def test_a_versioned_bucket_gets_the_short_trigger_until_a_quota_applies(rig: Rig) -> None:
    scene = rig.scene
    bucket = scene.bucket(Versioning.ENABLED)

    def commits_of_a_put() -> int:
        before = rig.store.newest
        scene.put(bucket, "k")
        return (rig.store.newest - before) // 2

    assert commits_of_a_put() == 1
    rig.client.execute([(triggers.PUBLISH.create[0], {})])
    assert commits_of_a_put() == 1
    assert not rig.store.query("SELECT 1 FROM sqlite_master WHERE name = :name", {"name": triggers.PUBLISH.name})
    rig.store.migrate()
    rig.store.limit_user(OWNER, Limits(1_000, None))
    assert [commits_of_a_put() for _ in range(3)] == [2, 1, 1]


def twice(exchange: Exchange) -> None:
    """Deliver the request twice, and return the second response."""
    exchange.rest = exchange.body()
    with exchange.forward(exchange.rest) as upstream:
        list(receive_all(upstream))
    passing(exchange)


def applied_but(action: Action) -> Action:
    def act(exchange: Exchange) -> None:
        exchange.rest = exchange.body()
        with exchange.forward(exchange.rest) as upstream:
            list(receive_all(upstream))
        action(exchange)

    return act


MISHAPS = {
    "delivered twice": twice,
    "reset": swallow,
    "timeout": applied_but(answer(504)),
    "error": applied_but(answer(200, b'{"results": [], "error": "leadership lost while committing log"}')),
    "never delivered": answer(504),
}


@pytest.mark.parametrize("mishap", MISHAPS)
def test_a_group_is_applied_exactly_once_and_reports_its_first_results(rig: Rig, mishap: str) -> None:
    """C-02, C-03. A second run would accept the rejected write. Fails without the group's row in `operations`."""
    scene, store = rig.scene, rig.store
    bucket = scene.bucket(Versioning.ENABLED)
    start, present = store.register_consumer("feed"), Condition(if_match=("*",))
    requests = [put(scene, bucket, "k", present), put(scene, bucket, "k"), put(scene, bucket, "k")]
    fault = rig.proxy.add(Fault(MISHAPS[mishap], contains=(EXECUTE,)))
    results = store.submit_all(requests)
    assert fault.met == 1
    assert kinds(results) == [errors.NoSuchKey, Outcome, Outcome]
    assert [each.op_id for each in store.changes(start, 10)] == [each.op_id for each in requests[1:]]
    assert scene.ids(bucket, "k") == [each.found.version_id for each in reversed(results[1:])]


@pytest.mark.parametrize("mishap", [None, "delivered twice"])
def test_changes_of_tags_share_a_commit_and_each_gets_its_own_version(rig: Rig, mishap: str | None) -> None:
    scene, store = rig.scene, rig.store
    bucket = scene.bucket()
    scene.put(bucket, "k")
    changes = [(key, (("to", value),)) for key, value in (("k", "first"), ("missing", "none"), ("k", "last"))]
    requests = [UpdateRequest(bucket, key, None, VersionChange(tags=tags), scene.op()) for key, tags in changes]
    commits = rig.proxy.count(contains=EXECUTE)
    if mishap:
        rig.proxy.add(Fault(MISHAPS[mishap], contains=(EXECUTE,)))
    first, missing, last = store.submit_all(requests)
    assert rig.proxy.count(contains=EXECUTE) == commits + 1
    assert isinstance(missing, errors.NoSuchKey)
    assert [rows.version(bucket, "k", each.rows[0]).tags for each in (first, last)] == [changes[0][1], changes[2][1]]
    assert store.submit(requests[0]).rows == first.rows


def test_a_late_copy_of_a_group_does_not_apply_a_write_that_was_rejected(rig: Rig) -> None:
    """C-02. The first attempt arrives after its condition has become true."""
    scene, held = rig.scene, []
    bucket = scene.bucket()
    scene.put(bucket, "k")

    def hold(exchange: Exchange) -> None:
        exchange.rest = exchange.body()
        held.append(exchange)
        answer(504)(exchange)

    rig.proxy.add(Fault(hold, contains=(EXECUTE,)))
    with pytest.raises(errors.PreconditionFailed):
        scene.put(bucket, "k", condition=ABSENT)
    scene.delete(bucket, "k")
    with held[0].forward(held[0].rest) as upstream:
        assert b"operations.op_id" in b"".join(receive_all(upstream))
    assert scene.current(bucket, "k") is None


def test_a_repeated_or_invalid_write_does_not_fail_its_group(rig: Rig) -> None:
    scene, store = rig.scene, rig.store
    bucket = scene.bucket()
    repeated = put(scene, bucket, "repeated")
    first = store.submit(repeated)
    before, again, after = store.submit_all([put(scene, bucket, "a"), repeated, put(scene, bucket, "b")])
    assert again.found == first.found
    assert [before.found.sequence, after.found.sequence] == [first.found.sequence + 1, first.found.sequence + 2]
    results = store.submit_all([put(scene, bucket, "c"), put(scene, bucket, "d", etag=None), put(scene, bucket, "e")])
    assert [isinstance(each, InternalError) for each in results] == [False, True, False]
    assert [each.key for each in store.scan_versions(0, 10)] == ["repeated", "a", "b", "c", "e"]


def test_a_repeated_conditional_write_gets_its_first_result(rig: Rig) -> None:
    scene, store = rig.scene, rig.store
    bucket = scene.bucket()
    new, op = scene.new(bucket, "k"), scene.op()
    assert store.publish(new, ABSENT, op) == store.publish(new, ABSENT, op)
    removal, op = scene.removal(bucket, "k"), scene.op()
    assert store.remove(removal, None, op) == store.remove(removal, None, op)


def test_nothing_is_committed_if_a_statement_in_the_middle_cannot_be_compiled(rig: Rig) -> None:
    """C-04. Fails if the client uses /db/request, which skips such a statement."""
    scene, store = rig.scene, rig.store
    bucket = scene.bucket()
    state = "SELECT (SELECT count(*) FROM operations), (SELECT count(*) FROM versions), sequence FROM plan"
    rig.client.execute([("DROP TABLE garbage", {})])
    before = rig.client.query(state, {})
    results = store.submit_all([put(scene, bucket, "a"), put(scene, bucket, "b")])
    assert all(isinstance(each, InternalError) and "garbage" in each.message for each in results)
    assert rig.client.query(state, {}) == before


def test_a_write_creates_the_views_if_they_are_missing(rig: Rig) -> None:
    """A restored backup may be from a release that had other views or none."""
    scene, store = rig.scene, rig.store
    bucket = scene.bucket()
    rig.client.execute([(f"DROP VIEW {view.name}", {}) for view in triggers.ALL_VIEWS])
    assert kinds(store.submit_all([put(scene, bucket, "a"), put(scene, bucket, "b")])) == [Outcome] * 2
    assert len(store._views()) == len(triggers.ALL_VIEWS)


def test_a_large_group_is_split_into_commits_of_limited_size(rig: Rig) -> None:
    scene, store, sizes = rig.scene, rig.store, []
    bucket = scene.bucket()

    def measure(exchange: Exchange) -> None:
        sizes.append(int(exchange.header("content-length")))
        passing(exchange)

    rig.proxy.add(Fault(measure, contains=(EXECUTE,), times=100))
    bodies = [random.Random(number).randbytes(store.inline_max_bytes) for number in range(40)]
    store.publish_all([scene.new(bucket, f"{at}", inline(body)) for at, body in enumerate(bodies)])
    assert len(sizes) == 3
    assert max(sizes) < 2.2 * group_commit.GROUP_MAX_BYTES  # the bytes are hex-encoded
    assert [each.content.inline for each in store.scan_versions(0, 100, inline=True)] == bodies


def test_a_consumer_reads_every_write_of_sixteen_writers_once_and_in_order(rig: Rig) -> None:
    """C-13. Fails if the trigger logs rejected writes, or does not log."""
    bucket, stores = rig.scene.bucket(), [rig.another(), rig.another()]
    consumer, read = rig.another(), []
    position = consumer.register_consumer("feed")

    def write(writer: int) -> list[tuple[int, str]]:
        store, written = stores[writer % 2], []
        for number in range(8):
            new, op_id = rig.scene.new(bucket, f"{number}")._replace(owner_id=ROOT_ID), f"{writer}-{number}"
            written.append((store.publish(new, None, op_id).sequence, op_id))
            with pytest.raises(errors.PreconditionFailed):
                store.publish(new, ABSENT, f"{op_id}-rejected")
        return written

    with ThreadPoolExecutor(16) as pool:
        writers = [pool.submit(write, writer) for writer in range(16)]
        while True:
            is_over = all(each.done() for each in writers)
            page = consumer.changes(position, 25)
            if is_over and not page:
                break
            read += [(each.sequence, each.op_id) for each in page]
            position = page[-1].sequence if page else position
            consumer.acknowledge("feed", position)
    assert read == sorted(each for writer in writers for each in writer.result())


def test_the_table_of_operations_stays_between_its_limits_whatever_the_clock_says(
    rig: Rig, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(operations, "OPERATIONS_KEPT_MIN", 50)
    monkeypatch.setattr(operations, "OPERATIONS_KEPT_MAX", 100)
    scene, count = rig.scene, "SELECT count(*) FROM operations"
    bucket = scene.bucket()
    rig.store.publish_all([scene.new(bucket, "k") for _ in range(3 * BATCH_MAX)])
    assert rig.client.query(count, {}) == [[100 + 1 + BATCH_MAX]]  # the last group adds its rows after trimming
    rig.client.execute([("UPDATE operations SET committed_ms = 0", {})])
    rig.client.execute(operations.housekeeping(START_MS, 1_000))
    assert rig.client.query(count, {}) == [[50]]


def test_a_newer_schema_is_usable_only_while_it_admits_this_release(rig: Rig) -> None:
    scene, store = rig.scene, rig.store
    bucket = scene.bucket()
    store.put_note(VERSION_NOTE, str(SCHEMA_VERSION + 1), str(SCHEMA_VERSION))
    with pytest.raises(MetadataUnavailable):
        store.migrate()
    store.put_note(operations.OLDEST_NOTE, str(SCHEMA_VERSION), None)
    store.migrate()
    scene.put(bucket, "k")
    store.put_note(operations.OLDEST_NOTE, str(SCHEMA_VERSION + 1), str(SCHEMA_VERSION))
    for use in (store.migrate, scene.bucket, lambda: scene.delete(bucket, "k")):
        with pytest.raises(MetadataUnavailable) as refused:
            use()
        assert "newer release" in refused.value.advice
    assert scene.current(bucket, "k") is not None


def test_a_server_that_loses_the_race_to_create_the_tables_starts_normally(rig: Rig) -> None:
    def let_another_win(exchange: Exchange) -> None:
        winner.migrate()
        passing(exchange)

    winner: RqliteStore = rig.another()
    drop_tables(rig.client)
    fault = rig.proxy.add(Fault(let_another_win, contains=(EXECUTE,)))
    rig.store.migrate()
    assert fault.met == 1
