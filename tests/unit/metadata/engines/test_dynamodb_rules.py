"""DynamoDB's rules: transactions that share an item cancel each other, sizes are limited, and tables have states."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from functools import partial
from itertools import count

import pytest

from bleepstore.backup.export.file_reader import ImportRefused
from bleepstore.domain.errors import MetadataTooLarge
from bleepstore.metadata.base import MetadataUnavailable
from bleepstore.metadata.engines import dynamodb as engine, dynamodb_guards as guards
from bleepstore.metadata.engines.dynamodb import DynamoKeyspace
from bleepstore.metadata.engines.memory import MemoryStore
from bleepstore.metadata.features.identities import IDENTITY_EDITS_MAX, IdentityEdit
from bleepstore.metadata.kv import base as plumbing, layout
from bleepstore.metadata.kv.keyspace import Batch, Conflict, Transaction
from bleepstore.metadata.kv.layout import BUCKET
from bleepstore.metadata.kv.store import KeyValueStore
from bleepstore.metadata.kv.usage_delta import SHARDS, Tally
from tests.contract.metadata.exchange import export, load
from tests.contract.metadata.scene import Scene, inline
from tests.contract.patience import lift
from tests.support import emulators
from tests.support.waiting import wait_until

pytestmark = pytest.mark.full

S = layout.bucket_scope(1)
_tables = count()


class Table:
    """A new table, with helpers that manipulate the record of the bucket in scope S."""

    def __init__(self, url: str) -> None:
        self.keyspace = DynamoKeyspace(f"table-{next(_tables)}", "us-east-1", url)
        self.control = partial(emulators.control, url)
        self.scene = Scene(KeyValueStore(self.keyspace, inline_max_bytes=1, sleep=lambda _: None))

    def begun(self, key: bytes, value: bytes | None = b"1") -> Transaction:
        """Return a transaction that has read the bucket's record and writes one key."""
        tx = Transaction(self.keyspace, S)
        tx.get(BUCKET)
        tx.delete(key) if value is None else tx.put(key, value)
        return tx

    def write_as_earlier_release(self) -> None:
        self.keyspace._transact(S, Batch({}, {BUCKET: b"old"}), "0123456789abcdef")

    @contextmanager
    def running(self, change: Callable[[], object]) -> Iterator[None]:
        """Start a change, and keep its first transaction in progress for the duration of the block."""
        self.control("hold")
        with ThreadPoolExecutor(1) as pool:
            held = pool.submit(change)
            try:
                wait_until(lambda: self.control("held"), "the transaction to begin")
                yield
            finally:
                self.control("release")
        held.result()

    def clash(self) -> None:
        self.control("clash")
        with pytest.raises(Conflict):
            self.begun(b"a").commit()

    def runs_two_at_once(self) -> bool:
        with self.running(self.begun(b"a").commit):
            try:
                self.begun(b"b").commit()
            except Conflict:
                return False
        return True


@pytest.fixture(scope="module")
def url() -> Iterator[str]:
    with emulators.dynamodb() as endpoint:
        yield endpoint


@pytest.fixture
def table(url: str, monkeypatch: pytest.MonkeyPatch) -> Iterator[Table]:
    lift(monkeypatch, engine, "REPLY_MAX_S", "CHECK_MAX_S")
    lift(monkeypatch, guards, "PAUSE_S")
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "any")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "any")
    table = Table(url)
    with closing(table.keyspace):
        table.control("status/ACTIVE")
        table.keyspace.prepare()
        yield table


def test_puts_with_different_counters_do_not_cancel_each_other(table: Table, monkeypatch: pytest.MonkeyPatch) -> None:
    # Ensure that the held transaction is not a reservation of sequence numbers.
    lift(monkeypatch, plumbing, "SEQUENCES_S")
    scene = table.scene
    bucket = scene.bucket()
    scene.put(bucket, "first", inline(b""))
    held, *others = {Tally(f"k{n}").shard: f"k{n}" for n in range(50)}.values()
    assert len(others) == SHARDS - 1
    with table.running(partial(scene.put, bucket, held, inline(b""))):
        for key in others:
            scene.put(bucket, key, inline(b""))


@pytest.mark.parametrize("record", [b"changed", None])
def test_changing_the_bucket_record_fails_the_commits_that_read_it(table: Table, record: bytes | None) -> None:
    """I3: this applies whichever guard item a commit checks."""
    table.begun(BUCKET).commit()
    late = [table.begun(b"k%d" % number) for number in range(len(guards.GUARDS))]
    table.begun(BUCKET, record).commit()
    for tx in late:
        with pytest.raises(Conflict):
            tx.commit()
    left = table.keyspace.scan(S, b"A", b"z", 100)
    assert [key for key, _ in left] == ([BUCKET, *guards.GUARDS] if record else [])


def test_an_earlier_releases_bucket_record_gets_guards_after_a_transaction_conflict(table: Table) -> None:
    table.write_as_earlier_release()
    table.clash()
    assert table.runs_two_at_once()
    assert Transaction(table.keyspace, S).get(BUCKET) == b"old"


def test_a_blocked_change_of_the_bucket_record_pauses_the_guards(table: Table) -> None:
    table.begun(BUCKET).commit()
    with table.running(table.begun(b"a").commit), pytest.raises(Conflict):
        table.begun(BUCKET).commit()
    table.clash()
    assert not table.runs_two_at_once()
    table.begun(BUCKET).commit()
    assert table.runs_two_at_once()


def test_an_abandoned_guard_pause_expires(table: Table, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(guards, "PAUSE_S", 0)
    table.begun(BUCKET).commit()
    with table.running(table.begun(b"a").commit), pytest.raises(Conflict):
        table.begun(BUCKET).commit()
    table.clash()
    assert table.runs_two_at_once()


def test_a_put_rewrites_the_guard_items_that_a_restored_bucket_lacks(table: Table) -> None:
    bucket = table.scene.bucket()
    table.keyspace.commit(S, Batch({}, dict.fromkeys(guards.GUARDS)))
    assert not any(table.keyspace.get(S, key) for key in guards.GUARDS)
    table.scene.put(bucket, "k", inline(b""))
    record, *rewritten = (table.keyspace.get(S, key) for key in (BUCKET, *guards.GUARDS))
    assert record is not None
    assert guards.is_guarded(record.token)
    assert [guard and guard.token for guard in rewritten] == [record.token] * len(guards.GUARDS)


def test_bucket_configuration_over_the_item_size_limit_is_metadata_too_large(table: Table) -> None:
    scene = table.scene
    bucket = scene.bucket()
    scene.store.put_document(bucket, "lifecycle", "x" * 300_000, scene.op())
    with pytest.raises(MetadataTooLarge, match="400 KB"):
        scene.store.put_document(bucket, "cors", "x" * 110_000, scene.op())
    assert set(scene.store.bucket(bucket).documents) == {"lifecycle"}


@pytest.mark.parametrize(("keys", "size_bytes"), [(12, 380_000), (101, 1)])
def test_a_commit_over_the_transaction_limits_is_metadata_too_large(table: Table, keys: int, size_bytes: int) -> None:
    with pytest.raises(MetadataTooLarge, match="4 MB in 100 records"):
        table.keyspace.commit(S, Batch({}, {b"k%d" % number: bytes(size_bytes) for number in range(keys)}))


def test_an_import_of_large_policies_stays_within_a_transaction(table: Table) -> None:
    source, text = MemoryStore(), '{"text":"%s"}' % ("x" * 90_000)
    source.open()
    source.change_identities([IdentityEdit("policy", f"p{n}", None, text) for n in range(IDENTITY_EDITS_MAX)])
    table.scene.store.open()
    load(table.scene.store, export(source))
    assert table.scene.store.identity("policy", "p9") == text


def test_an_import_reports_the_line_that_exceeds_the_item_size_limit(table: Table) -> None:
    source = Scene(MemoryStore())
    source.store.open()
    source.store.put_document(source.bucket(), "lifecycle", "x" * 410_000, source.op())
    exported = export(source.store)
    number = next(at for at, line in enumerate(exported, 1) if len(line) > 410_000)
    table.scene.store.open()
    with pytest.raises(ImportRefused, match=f"Line {number} .* 400 KB"):
        load(table.scene.store, exported)


def test_a_table_that_is_being_updated_is_used(table: Table) -> None:
    table.control("status/UPDATING")
    table.keyspace.prepare()


@pytest.mark.parametrize("status", ["CREATING", "DELETING", "ARCHIVED"])
def test_an_unusable_table_is_reported_with_its_status(
    table: Table, monkeypatch: pytest.MonkeyPatch, status: str
) -> None:
    monkeypatch.setattr(engine, "CREATION_MAX_S", 0)
    table.control(f"status/{status}")
    with pytest.raises(MetadataUnavailable) as refused:
        table.keyspace.prepare()
    assert f"is {status}" in refused.value.advice
