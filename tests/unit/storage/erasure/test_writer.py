"""A write is acknowledged only if the blob survives the loss of one more disk."""

from __future__ import annotations

import threading
from dataclasses import replace
from random import Random

import pytest

from bleepstore.domain.errors import ServiceUnavailable, SlowDown
from bleepstore.domain.types import Health
from bleepstore.runtime.transfer_memory import BUDGET
from bleepstore.storage.buffers import BUFFER_BYTES, SCARCE_ABOVE
from bleepstore.storage.erasure import calls, placement
from bleepstore.storage.erasure.calls import Batch, DiskCalls
from bleepstore.storage.erasure.code import Code
from bleepstore.storage.erasure.disk import DiskUnavailable
from bleepstore.storage.erasure.fan_out import write_fragments
from bleepstore.storage.erasure.layout import Member, Node
from bleepstore.storage.erasure.write_buffers import DOUBLE_BYTES, DOUBLES_MAX, EXTRA_BYTES
from bleepstore.storage.erasure.writer import plan_for
from tests.contract.storage_contract import FAR_FUTURE_MS, LONG, SHORT, put, read_all
from tests.support.erasure import Array, Arrays
from tests.support.waiting import PATIENCE_S, eventually, takes_at_least

pytestmark = pytest.mark.ci


def has_no_temporary_files(array: Array) -> bool:
    return not [file for path in array.paths for file in path.glob("tmp/*/*") if len(file.name) == 32]


@pytest.mark.parametrize(
    ("data", "parity", "missing", "stored"),
    [
        (1, 2, 1, ["copies"] * 2),
        (2, 1, 0, ["2+1"] * 3),
        (2, 1, 1, ["copies"] * 2),
        (4, 2, 1, ["4+2"] * 5),
        (4, 2, 2, ["copies"] * 3),
    ],
)
@pytest.mark.parametrize(("content", "hint"), [(SHORT, None), (LONG, len(LONG))], ids=["short", "long"])
def test_an_acknowledged_blob_survives_one_more_loss(
    arrays: Arrays, data: int, parity: int, missing: int, stored: list[str], content: bytes, hint: int | None
) -> None:
    """The writer learns of the missing disks only when it calls them."""
    array = arrays(data, parity)
    for number in range(missing):
        array.unplug(number, is_noticed=False)
    ref = put(array.storage, content, hint)
    assert array.codes(ref) == stored
    assert array.pending(ref) == (len(stored) if missing else 0)
    array.unplug(next(member for member in array.holders(ref) if array.files(member, ref)))
    assert read_all(array.storage.read(ref)) == content


def test_a_write_to_a_single_disk_is_refused_and_the_backend_is_not_ready(arrays: Arrays) -> None:
    array = arrays(1, 2)
    array.unplug(0)
    array.unplug(1, is_noticed=False)
    with pytest.raises(ServiceUnavailable, match="Too few disks"):
        put(array.storage, SHORT)
    assert not list(array.paths[2].glob("fragments/*/*/*/*"))
    health = array.storage.check()
    assert (health.ok, health.detail) == (
        False,
        f"too few disks can be written; missing: {array.paths[0]}, {array.paths[1]}",
    )


@pytest.mark.parametrize(("data", "parity", "survives"), [(4, 2, True), (2, 1, False)])
def test_a_disk_is_lost_during_an_upload(arrays: Arrays, data: int, parity: int, survives: bool) -> None:
    array = arrays(data, parity)
    with array.storage.create() as writer:
        writer.write(LONG)
        array.unplug(0)
        if survives:
            ref = writer.commit()
            assert (read_all(array.storage.read(ref)), array.pending(ref)) == (LONG, 5)
        else:
            with pytest.raises(ServiceUnavailable):
                writer.commit()
            assert not list(array.storage.scan(FAR_FUTURE_MS))
    assert eventually(lambda: has_no_temporary_files(array))


def test_a_blob_that_is_too_large_for_the_disks_affects_neither_readiness_nor_other_blobs(arrays: Arrays) -> None:
    array = arrays(2, 1)
    with pytest.raises(SlowDown):
        array.storage.create(1 << 60)
    assert array.storage.check() == Health(ok=True)
    assert array.codes(put(array.storage, SHORT)) == ["2+1"] * 3


def test_a_request_does_not_fail_for_lack_of_disks_that_are_back(arrays: Arrays) -> None:
    array = arrays(1, 2)
    for number in (0, 1):
        array.pool.failed(array.member(number), DiskUnavailable("It was away a while ago."))
    assert len(array.codes(put(array.storage, SHORT))) == 3


@pytest.mark.parametrize("size_bytes", [BUFFER_BYTES, BUFFER_BYTES + 1, len(LONG)])
def test_a_blob_may_be_longer_than_a_hint_that_fills_the_buffer(arrays: Arrays, size_bytes: int) -> None:
    storage = arrays(2, 1).storage
    assert read_all(storage.read(put(storage, LONG[:size_bytes], BUFFER_BYTES))) == LONG[:size_bytes]


def test_new_blobs_avoid_the_sets_of_a_missing_disk(arrays: Arrays) -> None:
    array = arrays(1, 1, 8)
    array.unplug(3)
    for ref in (put(array.storage, SHORT) for _ in range(12)):
        assert (array.codes(ref), array.pending(ref)) == (["copies"] * 2, 0)


def test_copies_go_to_different_nodes() -> None:
    nodes = [Node(name, f"{name}:1", name) for name in "abc"]
    disks = [Member(f"{name}{number}", name, "/") for name in "abc" for number in (1, 2)]
    layout = placement.first_layout("pool", Code(4, 2), disks, nodes)
    for number in range(8):
        code, targets = plan_for(layout, number, disks[:4])
        assert (code, {member.node for member in targets}) == (Code(1, 2), {"a", "b"})
        assert plan_for(layout, number, disks[:5]).code == Code(1, 2)  # 4+2 would not survive the loss of a or b
        assert plan_for(layout, number, disks[:2]) is None


def test_a_blob_that_is_committed_after_a_layout_change_is_pending(arrays: Arrays) -> None:
    array = arrays(2, 1)
    with array.storage.create() as writer:
        writer.write(LONG)
        array.another_pool().publish(replace(array.pool.layout, version=2))
        assert array.pending(writer.commit()) == 3


def test_a_fragment_on_a_disk_that_has_left_the_pool_does_not_count(arrays: Arrays) -> None:
    array = arrays(1, 2)
    layout = array.pool.layout
    array.unplug(0)
    with array.storage.create() as writer:
        writer.write(LONG)
        smaller = placement.rebalanced(layout, [array.member(0), array.member(1)], ())
        array.another_pool().publish(smaller)
        with pytest.raises(ServiceUnavailable, match="Too few disks"):
            writer.commit()


def test_the_disks_sync_at_the_same_time(arrays: Arrays, monkeypatch: pytest.MonkeyPatch) -> None:
    array, together = arrays(2, 1), threading.Barrier(3, timeout=PATIENCE_S)
    monkeypatch.setattr("os.fsync", lambda fd: together.wait())
    assert array.codes(put(array.storage, SHORT)) == ["2+1"] * 3


@pytest.mark.parametrize(("data", "parity", "stored"), [(4, 2, ["4+2"] * 5), (2, 1, ["copies"] * 2)])
def test_a_write_goes_on_without_a_hung_disk(
    arrays: Arrays, monkeypatch: pytest.MonkeyPatch, data: int, parity: int, stored: list[str]
) -> None:
    array, wait = arrays(data, parity), Batch.next
    hung = array.member(0)
    # Only the hung disk has a short timeout, so that a stalled machine does not make the others seem hung.
    monkeypatch.setattr(
        Batch, "next", lambda self, limit_s: wait(self, 0.2 if set(self.running) == {hung} else limit_s)
    )
    with array.hanging(hung, "create"), takes_at_least(0.2):
        ref = put(array.storage, SHORT)
        assert (array.codes(ref), array.pool.is_up(hung)) == (stored, False)
    assert eventually(lambda: has_no_temporary_files(array))


def test_a_hung_disk_holds_only_its_own_threads(arrays: Arrays) -> None:
    array, released, entered = arrays(1, 1), threading.Event(), []
    disks = DiskCalls(array.pool)
    try:
        for _ in range(2 * calls.THREADS_MAX):
            disks.post(array.member(0), lambda disk: (entered.append(disk), released.wait()))
        assert eventually(lambda: len(entered) == calls.THREADS_MAX)
        assert disks.each([array.member(1)], lambda disk: disk.id) == {array.member(1): array.member(1).id}
        assert disks.threads_of(array.member(0)).backlog == calls.THREADS_MAX
    finally:
        released.set()


def test_paused_uploads_give_up_their_buffers(arrays: Arrays) -> None:
    array, content = arrays(2, 1), LONG[:200_000]
    writers = [array.storage.create() for _ in range(SCARCE_ABOVE + 3)]
    for writer in writers:
        writer.write(content)
        writer.pause()
    assert array.storage._buffers.ordinary.lent == SCARCE_ABOVE
    writers[-1].write(SHORT)
    assert read_all(array.storage.read(writers[-1].commit())) == content + SHORT
    assert read_all(array.storage.read(writers[-2].commit())) == content
    for writer in writers:
        writer.discard()
    assert eventually(lambda: has_no_temporary_files(array))


def test_a_few_large_uploads_get_larger_buffers_which_count_against_the_memory_for_transfers(arrays: Arrays) -> None:
    storage, used_bytes = arrays(3, 1).storage, BUDGET.used_bytes()
    content = Random(1).randbytes(2 * DOUBLE_BYTES + 5)
    writers = [storage.create(len(content)) for _ in range(DOUBLES_MAX + 1)]
    assert [len(writer.room()) > BUFFER_BYTES for writer in writers] == [True] * DOUBLES_MAX + [False]
    assert BUDGET.used_bytes() == used_bytes + DOUBLES_MAX * EXTRA_BYTES
    writers[0].discard()
    for writer in writers[1:]:
        writer.write(content)
        assert read_all(storage.read(writer.commit())) == content
    assert BUDGET.used_bytes() == used_bytes


def test_a_large_upload_goes_on_with_an_ordinary_buffer_once_memory_is_tight(
    arrays: Arrays, monkeypatch: pytest.MonkeyPatch
) -> None:
    storage, content = arrays(2, 1).storage, Random(2).randbytes(2 * DOUBLE_BYTES)
    with storage.create(len(content)) as writer:
        writer.write(content[: DOUBLE_BYTES - 5])
        monkeypatch.setattr(BUDGET, "limit_bytes", 1)
        writer.pause()
        assert len(writer.room()) < BUFFER_BYTES
        writer.write(content[DOUBLE_BYTES - 5 :])
        assert read_all(storage.read(writer.commit())) == content


def test_no_fragment_is_committed_if_its_source_ends_early(arrays: Arrays) -> None:
    array, ref = arrays(2, 1), "ab" * 16
    with pytest.raises(ValueError, match="were read"):
        write_fragments(DiskCalls(array.pool), ref, Code(2, 1), {array.member(0): 2}, [LONG], len(LONG) + 1)
    assert array.codes(ref) == []
