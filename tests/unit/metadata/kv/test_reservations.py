"""Quotas on parts in the key-value engines: races between two processes, rows of earlier releases, and the cost."""

from __future__ import annotations

import json
from collections.abc import Sequence
from functools import partial

import pytest

from bleepstore.domain.errors import QuotaExceeded
from bleepstore.metadata.engines.memory import MemoryKeyspace
from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.keyspace import Entry, Transaction
from bleepstore.metadata.kv.store import KeyValueStore
from tests.contract.metadata.reservations import Limited, each_quota
from tests.contract.metadata.scene import Scene
from tests.unit.metadata.kv.interleaving import Action, Case, cuts

PLACES = [("bucket", False), ("user", False), pytest.param("user", True, marks=pytest.mark.full)]
each_place = pytest.mark.parametrize(("whose", "is_elsewhere"), PLACES, ids=["bucket", "user", "user, two buckets"])


class Counting(MemoryKeyspace):
    rows = 0

    def get(self, scope: bytes, key: bytes) -> Entry | None:
        self.rows += 1
        return super().get(scope, key)

    def scan(self, scope: bytes, start: bytes, end: bytes, limit: int) -> Sequence[tuple[bytes, Entry]]:
        found = super().scan(scope, start, end, limit)
        self.rows += len(found)
        return found


def two_processes(case: Case, whose: str, is_elsewhere: bool) -> tuple[Limited, Limited]:
    one, scene = Limited.to(100, case.scene, whose), Scene(case.other)
    scene._numbers = case.scene._numbers
    return one, Limited(scene, scene.bucket() if is_elsewhere else one.bucket, whose)


def sixty_bytes(limited: Limited, kind: str, key: str) -> Action:
    return partial(limited.add, limited.begin(key), 1, 60) if kind == "part" else partial(limited.write, key, 60)


@each_place
@pytest.mark.parametrize(("first", "second"), [("part", "part"), ("part", "object"), ("object", "part")])
def test_only_one_of_two_concurrent_writes_gets_the_room(
    whose: str, is_elsewhere: bool, first: str, second: str
) -> None:
    def run(case: Case) -> None:
        one, other = two_processes(case, whose, is_elsewhere)
        case.run(sixty_bytes(one, first, "a"), sixty_bytes(other, second, "b"))
        assert sum(one.taken()) == 60

    cuts(run)


@each_quota
def test_concurrent_parts_do_not_both_replace_one_object(whose: str) -> None:
    def run(case: Case) -> None:
        one, other = two_processes(case, whose, is_elsewhere=False)
        one.write("k", 100)
        case.run(sixty_bytes(one, "part", "k"), sixty_bytes(other, "part", "k"))
        assert case.scene.store.usage(0).upload_bytes == 60

    cuts(run)


@each_place
@pytest.mark.parametrize("change", ["complete", "delete"])
@pytest.mark.parametrize("size_bytes", [40, 41])
def test_bytes_that_move_between_an_upload_and_an_object_count_exactly_once(
    whose: str, is_elsewhere: bool, change: str, size_bytes: int
) -> None:
    def run(case: Case) -> None:
        one, other = two_processes(case, whose, is_elsewhere)
        other.write("k", 30)
        upload = other.begin("k", 60)
        delete = partial(other.scene.delete, other.bucket, "k")
        answer, _ = case.run(
            partial(one.write, "new", size_bytes), partial(other.complete, upload) if change == "complete" else delete
        )
        assert isinstance(answer, QuotaExceeded) if size_bytes > 40 else answer is None

    cuts(run)


def set_size(keyspace: MemoryKeyspace, upload_id: str, size_bytes: int | None) -> None:
    tx, row_key = Transaction(keyspace, layout.bucket_scope(1)), layout.UPLOAD + upload_id.encode()
    fields = json.loads(tx.get(row_key) or b"")
    del fields["n"]
    tx.put(row_key, json.dumps(fields if size_bytes is None else {**fields, "n": size_bytes}).encode())
    tx.commit()


@each_quota
def test_an_upload_that_an_earlier_release_has_rewritten_is_summed_from_its_parts(whose: str) -> None:
    keyspace = MemoryKeyspace()
    limited = Limited.to(100, Scene(KeyValueStore(keyspace, inline_max_bytes=1_000)), whose)
    upload = limited.begin("k", 30, 40)
    set_size(keyspace, upload.upload_id, None)
    assert limited.taken() == (0, 70)
    with limited.refuses():
        limited.add(upload, 3, 31)
    limited.add(upload, 3, 30)
    set_size(keyspace, upload.upload_id, None)
    assert limited.taken() == (0, 100)
    assert list(limited.scene.store.verify()) == []


def test_verify_finds_a_wrong_size() -> None:
    keyspace = MemoryKeyspace()
    limited = Limited.to(100, Scene(KeyValueStore(keyspace, inline_max_bytes=1_000)), "bucket")
    upload = limited.begin("k", 30)
    set_size(keyspace, upload.upload_id, 31)
    assert list(limited.scene.store.verify()) == [f"bucket 1: upload {upload.upload_id} counts 31 bytes"]


@each_quota
def test_a_part_reads_no_other_part_and_without_a_quota_no_other_upload(whose: str) -> None:
    keyspace = Counting()
    limited = Limited.to(1 << 40, Scene(KeyValueStore(keyspace, inline_max_bytes=1_000)), whose)
    upload = limited.begin("k", 1)

    def rows_for(number: int) -> int:
        keyspace.rows = 0
        limited.add(upload, number, 1)
        return keyspace.rows

    assert len({rows_for(number) for number in range(2, 30)}) == 1
    limited.limit(None)
    alone = rows_for(30)
    limited.begin("other", 1)
    assert rows_for(31) == alone
