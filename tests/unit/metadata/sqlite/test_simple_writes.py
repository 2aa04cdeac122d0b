"""Simple writes (simple_writes.py) produce the same rows and results as the general SQL statements."""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator
from pathlib import Path

import apsw
import pytest

from bleepstore.domain.errors import S3Error
from bleepstore.domain.object_lock import Lock
from bleepstore.domain.quotas import Limits
from bleepstore.domain.types import (
    Attributes,
    BlobRef,
    Checksum,
    Condition,
    Content,
    NewBucket,
    NewVersion,
    Published,
    Removal,
    Removed,
    Version,
    VersionChange,
    Versioning,
)
from bleepstore.domain.types.objects import ReplicationChange
from bleepstore.metadata.sql.execution import PublishRequest, RemoveRequest, Request, UpdateRequest
from bleepstore.metadata.sql.mutation import Outcome
from bleepstore.metadata.sql.schema import ROOT_ID
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.unit.metadata.sqlite.groups import as_one_group
from tests.unit.metadata.sqlite.scenarios import BUCKET, OWNER, made_store, new_version, running_writer
from tests.unit.metadata.sqlite.stores import keys_in

TABLES = ("versions", "inline_data", "garbage", "changes", "plan", "bucket_usage", "user_usage", "reminders")


class LongStore(SqliteStore):
    """A store that never uses simple writes."""

    def submit(self, request: Request) -> object:
        return super().submit(Request(request.mutation, request.params, request.op_id, request.size_bytes))


@pytest.fixture
def store(tmp_path: Path) -> Iterator[SqliteStore]:
    store = made_store(tmp_path)
    store.open()
    yield store
    store.close()


def rows_of(path: str) -> dict[str, list[object]]:
    """Return all rows by table.

    For `plan`, only the counter is returned. The rest of that row is the last decision, which is never read again.
    """
    connection = apsw.Connection(path)
    found = {table: list(connection.execute(f"SELECT * FROM {table} ORDER BY 1")) for table in TABLES}
    connection.close()
    found["plan"] = [row[1] for row in found["plan"]]
    return found


def do_anything(store: SqliteStore, seed: int) -> list[object]:
    """Make a few hundred random changes to a few keys, in buckets of every state, and return the results."""
    chance = random.Random(seed)
    answers: list[object] = []
    now = iter(range(1, 10_000))
    if seed % 2:
        store.register_consumer("somebody")
    store.condemn_orphans([BlobRef("condemned")], 1)
    for name in ("one", "two"):
        store.create_bucket(NewBucket(name, OWNER, "r", 1), "op")
    for step in range(300):
        bucket, key = chance.choice(["one", "two", "none" if step % 20 == 0 else "one"]), chance.choice("abcdé\0")
        op_id, at_ms = f"op{step}", next(now) + chance.choice([0, 0, -1_000, 5_000])
        condition = chance.choice([None, None, None, Condition(if_none_match_any=True), Condition(if_match=("e",))])
        try:
            match chance.randrange(12):
                case 0 if step > 100:
                    state = chance.choice([Versioning.ENABLED, Versioning.SUSPENDED, Versioning.UNVERSIONED])
                    store.set_versioning(bucket, state, op_id)
                case 1 | 2 | 3 | 4:
                    version_id = chance.choice([None, None, "null", "v" + str(chance.randrange(step + 1))])
                    removal = Removal(bucket, key, version_id, f"m{step}", OWNER, at_ms)
                    answers.append(store.remove(removal, condition, op_id))
                case 5 | 6 | 7:
                    blob = BlobRef(chance.choice(["condemned", "shared", f"blob{step}", f"blob{step}"]))
                    new = NewVersion(bucket, key, f"v{step}", OWNER, at_ms, 7, "e", Content(blob=blob))
                    answers.append(store.publish(new, condition, op_id))
                case _:
                    body = chance.choice([b"", b"bytes"])
                    content = Content(is_inline=True, inline=body)
                    new = NewVersion(
                        bucket, key, f"v{step}", OWNER, at_ms, len(body), "f", content,
                        chance.choice([Attributes(), Attributes(user_metadata=(("a", "b"),))]),
                        chance.choice([(), (("tag", "value"),)]),
                        checksum=chance.choice([None, Checksum("CRC32", "AAAA")]),
                    )  # fmt: skip
                    answers.append(store.publish(new, condition, op_id))
        except S3Error as error:
            answers.append(error.code)
    return answers


def replicate_anything(store: SqliteStore, seed: int) -> list[object]:
    """Add versions and replicas to many keys, change their replication states, and return the results."""
    chance = random.Random(seed)
    answers: list[object] = []
    if seed % 2:
        store.register_consumer("somebody")
    buckets = dict.fromkeys(("plain", "expiring", "limited"), Versioning.ENABLED)
    buckets |= {"suspended": Versioning.SUSPENDED, "unversioned": Versioning.UNVERSIONED}
    for name, versioning in buckets.items():
        store.create_bucket(NewBucket(name, OWNER, "r", 1, versioning=versioning), "op")
    store.put_document("expiring", "lifecycle", "[]", "op")
    store.put_document("limited", "quota", "[null,5]", "op")
    states, written = ["", "PENDING a:P", "COMPLETED a:C"], [("none", "key", "null")]
    for step in range(400):
        try:
            if chance.random() < 0.5:
                change = VersionChange(replication=ReplicationChange(chance.choice(states), chance.choice(states)))
                answers.append(store.update_version(*chance.choice(written), change, f"op{step}"))
                continue
            at = (chance.choice(list(buckets)), f"k{chance.randrange(40)}", chance.choice(["null", *[f"v{step}"] * 5]))
            is_replica = at[2] == "null" or chance.random() < 0.5
            content = chance.choice([Content(BlobRef(f"blob{step}")), Content(is_inline=True, inline=b"bytes")])
            headers = chance.choice([(), (("Content-Type", 'text/plain; name="é"'),)])
            attributes = Attributes(headers, replication=chance.choice(states))
            new = NewVersion(*at, OWNER, chance.randrange(1, 999), 5, "e", content, attributes, is_replica=is_replica)
            if is_replica and chance.random() < 0.2:
                new = new._replace(size_bytes=0, etag="", content=Content())  # a delete marker
            elif step % 3 == 0:
                new = new._replace(lock=Lock(legal_hold=True))
            written.append(at)
            answers.append(store.publish(new, None, f"op{step}"))
        except S3Error as error:
            answers.append(error.code)
    return answers


def overwrite_anything(store: SqliteStore, seed: int) -> list[object]:
    """Have users with quotas add versions to a few keys, with locks, repeated requests and a clock that goes back."""
    chance = random.Random(seed)
    answers: list[object] = []
    store.register_consumer("somebody")
    buckets = ("expiring", "limited")
    for name in buckets:
        store.create_bucket(NewBucket(name, OWNER, "r", 1, versioning=Versioning.ENABLED), "op")
    store.put_document("expiring", "lifecycle", "[]", "op")
    store.put_document("limited", "quota", "[200,2]", "op")
    store.limit_user("ann", Limits(100, 2))
    sent: list[NewVersion] = []
    for step in range(400):
        bucket, key, at_ms = chance.choice(buckets), chance.choice("abc"), step + chance.choice([1, 1, 30])
        version_id, op_id, body = f"{at_ms:016d}{step:x>16}", f"op{step}", chance.choice([b"", b"bytes"])
        try:
            match chance.randrange(10):
                case 0:
                    store.set_versioning(bucket, Versioning.ENABLED if step % 4 else Versioning.SUSPENDED, op_id)
                case 1:
                    answers.append(store.remove(Removal(bucket, key, None, version_id, OWNER, at_ms), None, op_id))
                case 2 if sent:
                    answers.append(store.publish(chance.choice(sent[-9:]), None, op_id))
                case _:
                    content = chance.choice([Content(BlobRef(f"blob{step}")), Content(is_inline=True, inline=body)])
                    new = NewVersion(
                        bucket, key, version_id, ROOT_ID, at_ms, len(body), "e", content,
                        Attributes(replication=chance.choice(["", "PENDING a:P"])),
                        lock=chance.choice([None, None, Lock("COMPLIANCE", at_ms + 20)]),
                        writer=chance.choice([None, "ann", "bob"]),
                    )  # fmt: skip
                    sent.append(new)
                    answers.append(store.publish(new, None, op_id))
        except S3Error as error:
            answers.append((error.code, error.message))
    return answers


@pytest.mark.ci
@pytest.mark.parametrize("scenario", [do_anything, replicate_anything, overwrite_anything])
@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.full) for seed in range(1, 8))])
def test_simple_and_general_writes_produce_the_same_rows_and_results(
    tmp_path: Path, seed: int, scenario: Callable[[SqliteStore, int], list[object]]
) -> None:
    found = []
    for way in (SqliteStore, LongStore):
        store = way(str(tmp_path / way.__name__ / "metadata.db"), now_ms=lambda: 1)
        store.migrate()
        store.open()
        answers = scenario(store, seed)
        assert store.verify() == []
        store.close()
        found.append((answers, rows_of(store.path)))
    assert found[0][0] == found[1][0]
    assert found[0][1] == found[1][1]
    assert sum(isinstance(answer, Published | Removed) for answer in found[0][0]) > 50


def plain(key: str, body: bytes = b"body") -> PublishRequest:
    return PublishRequest(new_version(key, body), None, "op")


def removal(key: str) -> RemoveRequest:
    return RemoveRequest(Removal(BUCKET, key, None, "m", OWNER, 1), None, "op")


def test_unconditional_writes_are_simple_writes_and_conditional_ones_are_not(store: SqliteStore) -> None:
    with running_writer(store.path) as writer:
        assert isinstance(writer.submit(plain("k")), Published)
        assert isinstance(writer.submit(plain("k")), Published)
        assert isinstance(writer.submit(removal("k")), Removed)
        assert isinstance(writer.submit(removal("k")), Removed)
        conditional = PublishRequest(new_version("k", b""), Condition(if_none_match_any=True), "op")
        assert isinstance(writer.submit(conditional), Outcome)


def test_first_versions_and_their_replication_states_are_simple_writes(store: SqliteStore) -> None:
    store.set_versioning(BUCKET, Versioning.ENABLED, "op")
    replica = new_version("replica", b"")._replace(is_replica=True)
    change = VersionChange(replication=ReplicationChange("", "COMPLETED a:C"))
    with running_writer(store.path) as writer:
        first = writer.submit(plain("k"))
        assert isinstance(first, Published)
        assert isinstance(writer.submit(UpdateRequest(BUCKET, "k", first.version_id, change, "op")), Version)
        assert isinstance(writer.submit(PublishRequest(replica, None, "op")), Published)


def test_further_versions_are_simple_writes_and_are_counted_within_one_group(store: SqliteStore) -> None:
    store.set_versioning(BUCKET, Versioning.ENABLED, "op")
    versions = [new_version("k", b"body")._replace(version_id=each, lock=Lock(legal_hold=True)) for each in "abc"]
    with running_writer(store.path) as writer:
        answers = as_one_group(store.path, writer, [PublishRequest(each, None, "op") for each in versions])
    assert [type(answer) for answer in answers] == [Published] * 3
    assert store.verify() == []


def test_a_failing_simple_write_rolls_back_only_its_own_request(store: SqliteStore) -> None:
    """The request fails on its own row after it has already deleted the row that it replaces."""
    broken = PublishRequest(new_version("a", b"new")._replace(size_bytes=1 << 70), None, "op")
    with running_writer(store.path) as writer:
        writer.submit(plain("a", b"old"))
        answers = as_one_group(store.path, writer, [plain("b"), broken, removal("b"), plain("c")])
        assert isinstance(answers[1], OverflowError)
        assert [isinstance(answer, Exception) for answer in answers] == [False, True, False, False]
        assert sorted(keys_in(store)) == ["a", "c"]
        writer.submit(plain("d"))
    version = store.look_up(BUCKET, "a", inline=True).version
    assert version is not None
    assert version.content.inline == b"old"
    assert store.verify() == []


def test_simple_and_general_writes_in_one_group_are_applied_in_queue_order(store: SqliteStore) -> None:
    """Sequence numbers are assigned in queue order, and each request sees the effects of those before it."""
    only_new = [PublishRequest(new_version(key, b"x"), Condition(if_none_match_any=True), "op") for key in "abc"]
    group = [plain("a"), only_new[0], only_new[1], plain("b"), removal("b"), only_new[1], removal("c"), only_new[2]]
    with running_writer(store.path) as writer:
        answers = as_one_group(store.path, writer, group)
    refused = [isinstance(answer, S3Error) for answer in answers]
    assert refused == [False, True, False, False, False, False, False, False]
    assert sorted(keys_in(store)) == ["a", "b", "c"]
    assert [version.key for version in store.scan_versions(0, 10)] == ["a", "b", "c"]
    assert store.verify() == []
