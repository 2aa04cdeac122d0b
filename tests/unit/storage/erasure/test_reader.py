"""Reads return the right bytes or an error, whatever has happened to the fragments."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from random import Random

import pytest

from bleepstore.domain.errors import BlobMissing, InternalError, ServiceUnavailable
from bleepstore.domain.types import BlobRef
from bleepstore.storage.base import CHUNK_MAX_BYTES
from bleepstore.storage.erasure import calls
from bleepstore.storage.erasure.calls import DiskCalls
from bleepstore.storage.erasure.code import BLOCK_BYTES, COPY, Code
from bleepstore.storage.erasure.fan_out import write_fragments
from bleepstore.storage.erasure.locate import is_intact, locate
from bleepstore.storage.erasure.reader import BlobReader
from tests.contract.storage_contract import LONG, SHORT, put, read_all
from tests.support.damage import flip, lose, stored_bytes
from tests.support.erasure import Array, Arrays
from tests.support.waiting import eventually, takes_at_least

CODES = [(1, 2), (2, 1), (3, 2), (4, 2)]


def damage(array: Array, ref: BlobRef, size_bytes: int, random: Random) -> dict[int, int]:
    """Lose and damage fragments of a blob at random. Return the number of good blocks that each stripe has left."""
    code = array.pool.layout.target
    fragment_bytes = code.fragment_bytes(size_bytes)
    good = dict.fromkeys(range(code.blocks(size_bytes)), 0)
    for member in array.holders(ref):
        (file,) = array.files(member, ref)
        lost = set(good)
        match random.choice(["delete", "truncate", "footer", "table", *["blocks"] * 5, *["nothing"] * 2]):
            case "delete":
                lose(file)
            case "truncate":
                content = stored_bytes(file)
                lose(file)
                file.write_bytes(content[: random.randrange(len(content))])
            case "footer":
                flip(file, -random.randint(1, 36))
            case "table":
                lost = {random.choice(list(good))}
                flip(file, fragment_bytes + 4 * min(lost))
            case "blocks":
                lost = set(random.sample(list(good), min(len(good), random.randint(1, 2))))
                for block in lost:
                    flip(file, random.randrange(block * BLOCK_BYTES, min((block + 1) * BLOCK_BYTES, fragment_bytes)))
            case _:
                lost = set()
        for stripe in good.keys() - lost:
            good[stripe] += 1
    return good


@pytest.mark.parametrize(("data", "parity"), CODES)
@pytest.mark.parametrize("blobs", [pytest.param(3, marks=pytest.mark.ci), pytest.param(150, marks=pytest.mark.full)])
def test_random_damage_gives_the_right_bytes_or_an_error(arrays: Arrays, data: int, parity: int, blobs: int) -> None:
    """A range must be readable if each of its stripes has enough good blocks.

    The test fails if the reader does not retry a damaged window stripe by stripe.
    """
    array, random, stripe_bytes = arrays(data, parity), Random(data), data * BLOCK_BYTES
    outcomes = set()
    for _ in range(blobs):
        size_bytes = max(
            1, random.choice([0, 1, 2, 5, 20 // data]) * stripe_bytes + random.choice([-1, 0, 1, 5, 40_001])
        )
        content = random.randbytes(size_bytes)
        ref = put(array.storage, content)
        good = damage(array, ref, size_bytes, random)
        ranges = [sorted(random.sample(range(size_bytes + 1), 2)) for _ in range(5)]
        for start, end in [(0, size_bytes), (size_bytes - 1, size_bytes), *ranges]:
            stripes = range(start // stripe_bytes, (end - 1) // stripe_bytes + 1)
            is_readable, received = all(good[stripe] >= data for stripe in stripes), bytearray()
            outcomes.add(is_readable)
            try:
                body = array.storage.read(ref, start, end - start)
                for chunk in [body] if isinstance(body, bytes) else body:
                    received += chunk
            except InternalError:
                assert not is_readable
                assert content[start:end].startswith(received)
            else:
                assert received == content[start:end]
    assert outcomes == {True, False} or blobs < 100


@contextmanager
def blocks_read(array: Array, ref: BlobRef) -> Iterator[list[tuple[int, int]]]:
    """Record the position and the number of each block that is read from the disks."""
    seen: list[tuple[int, int]] = []

    def recording(read):  # type: ignore[no-untyped-def]
        def call(ref: BlobRef, code: Code, first: int, count: int):  # type: ignore[no-untyped-def]
            result = read(ref, code, first, count)
            seen.extend((result[0].position, first + each) for each in range(COPY.blocks(len(result[1]))))
            return result

        return call

    with pytest.MonkeyPatch.context() as patch:
        for disk in map(array.pool.disk, array.holders(ref)):
            patch.setattr(disk, "open_at_once", lambda *args: None)
            patch.setattr(disk, "read", recording(disk.read))
        yield seen


@pytest.mark.ci
@pytest.mark.parametrize(("first", "last"), [(0, 0), (5, 5), (3, 4), (2, 29), (8, 15)])
def test_a_range_reads_only_the_blocks_that_contain_it(arrays: Arrays, first: int, last: int) -> None:
    array = arrays(4, 2)
    ref, start, end = put(array.storage, LONG), first * BLOCK_BYTES + 9, last * BLOCK_BYTES + 99
    with blocks_read(array, ref) as seen:
        assert read_all(array.storage.read(ref, start, end - start)) == LONG[start:end]
    assert sorted(seen) == sorted((block % 4, block // 4) for block in range(first, last + 1))


def test_a_cached_local_copy_is_read_at_once_unless_it_is_damaged(arrays: Arrays) -> None:
    array = arrays(1, 1)
    ref = cached(array, SHORT)
    assert array.storage.read_at_once(ref, 2, 5) == SHORT[2:7]
    assert array.storage.read_at_once(ref, 2, len(SHORT)) is None
    array.corrupt(array.holders(ref)[0], ref)
    assert array.storage.read_at_once(ref, 0, len(SHORT)) is None  # the blocking read reports the damage


def cached(array: Array, content: bytes) -> BlobRef:
    """Store a blob, and bring its fragments into the page cache."""
    ref = put(array.storage, content)
    for member in array.holders(ref):
        stored_bytes(array.files(member, ref)[0])
    if array.storage.read_at_once(ref, 0, 1) is None:
        pytest.skip("this file system cannot read without blocking: use ext4 or XFS for temporary files")
    return ref


@pytest.mark.parametrize(("data", "parity"), CODES)
def test_cached_fragments_are_read_without_a_thread(arrays: Arrays, data: int, parity: int) -> None:
    array, random = arrays(data, parity), Random(data)
    ref = cached(array, LONG)
    ranges = [sorted(random.sample(range(len(LONG)), 2)) for _ in range(20)]
    for start, end in [(0, len(LONG)), (len(LONG) - 1, len(LONG)), (BLOCK_BYTES, 2 * BLOCK_BYTES), *ranges]:
        body = array.storage.read_at_once(ref, start, end - start)
        chunks = [body] if isinstance(body, bytes) else [*iter(body.next_at_once, b"")]
        assert b"".join(chunks) == LONG[start:end]
        assert max(map(len, chunks)) <= CHUNK_MAX_BYTES


def test_damage_ends_the_reading_without_a_thread_but_not_the_download(arrays: Arrays) -> None:
    array = arrays(2, 1)
    ref = cached(array, LONG)
    body = array.storage.read_at_once(ref, 0, len(LONG))
    array.corrupt(array.holders(ref)[1], ref, 12 * BLOCK_BYTES)
    first = body.next_at_once()
    assert body.next_at_once() is None
    assert first + read_all(body) == LONG
    assert eventually(lambda: array.pending(ref) == 2)


@pytest.mark.parametrize("fault", ["block", "footer", "missing"])
def test_a_read_that_meets_a_fault_asks_for_healing(arrays: Arrays, fault: str) -> None:
    array = arrays(2, 1)
    ref = put(array.storage, SHORT)
    (file,) = array.files(array.holders(ref)[0], ref)
    lose(file) if fault == "missing" else flip(file, -1 if fault == "footer" else 0)
    assert read_all(array.storage.read(ref)) == SHORT
    assert eventually(lambda: array.pending(ref) == 2)


def test_a_read_that_fails_during_an_outage_asks_for_healing_of_a_missing_fragment(arrays: Arrays) -> None:
    array = arrays(2, 1)
    ref = put(array.storage, SHORT)
    lose(array.files(0, ref)[0])
    array.unplug(1)
    with pytest.raises(ServiceUnavailable):
        array.storage.read(ref)
    assert eventually(lambda: ref in array.disk(2).pending())


def test_the_error_says_whether_the_blob_is_gone_damaged_or_out_of_reach(arrays: Arrays) -> None:
    array = arrays(2, 1)
    gone, damaged, whole = (put(array.storage, SHORT) for _ in range(3))
    for number in (0, 1):
        lose(array.files(number, gone)[0])
        array.corrupt(number, damaged)
    with pytest.raises(BlobMissing):
        array.storage.read(gone)
    with pytest.raises(InternalError, match="more damaged blocks than its parity"):
        array.storage.read(damaged)
    assert eventually(lambda: array.pending(damaged) == 2)
    array.unplug(0)
    array.unplug(1)
    for ref in (gone, whole):
        with pytest.raises(ServiceUnavailable):
            array.storage.read(ref)


def test_fragments_are_found_on_other_disks_and_in_other_positions(arrays: Arrays) -> None:
    array = arrays(2, 1, 5)
    ref = put(array.storage, LONG)
    holders = array.holders(ref)
    outsider = next(member for member in array.pool.layout.disks if member not in holders)
    array.storage.delete(ref)
    write_fragments(DiskCalls(array.pool), ref, Code(2, 1), {holders[0]: 2, outsider: 1}, [LONG], len(LONG))
    assert read_all(array.storage.read(ref)) == LONG


def test_a_read_continues_when_the_blob_is_encoded_anew(arrays: Arrays) -> None:
    array = arrays(2, 1)
    array.unplug(0)
    ref = put(array.storage, LONG)
    body = array.storage.read(ref, 5)
    array.plug(0)
    targets = {member: position for position, member in enumerate(array.holders(ref))}
    write_fragments(DiskCalls(array.pool), ref, Code(2, 1), targets, [LONG[:7], LONG[7:]], len(LONG))
    for number in (1, 2):
        array.disk(number).delete(ref, COPY)
    assert read_all(body) == LONG[5:]


def test_a_reader_with_given_sources_uses_no_others(arrays: Arrays) -> None:
    array = arrays(2, 1)
    ref, disks = put(array.storage, LONG), DiskCalls(array.pool)
    array.corrupt(array.holders(ref)[0], ref, 20 * BLOCK_BYTES)
    found = sorted(locate(disks, ref).fragments, key=lambda each: each.fragment.position)
    assert [is_intact(disks, ref, each) for each in found] == [False, True, True]
    reader = BlobReader(disks, ref, sources=found)
    assert (b"".join(reader), reader.damaged) == (LONG, {found[0]})
    with pytest.raises(InternalError, match="damaged"):
        b"".join(BlobReader(disks, ref, sources=found[:2]))


def test_a_read_goes_on_without_hung_disks(arrays: Arrays, monkeypatch: pytest.MonkeyPatch) -> None:
    array = arrays(4, 2)
    ref = put(array.storage, LONG)
    hung = array.holders(ref)[:2]
    monkeypatch.setattr(calls, "HUNG_S", 0.2)
    with array.hanging(hung[0], "read"), array.hanging(hung[1], "read"), takes_at_least(0.2):
        assert read_all(array.storage.read(ref)) == LONG
        assert not any(map(array.pool.is_up, hung))


def test_files_of_the_local_backend_are_read_as_copies(arrays: Arrays) -> None:
    array, ref = arrays(2, 1), BlobRef("4f" * 16)
    file = Path(array.paths[0], "blobs", "4", "f", ref)
    file.parent.mkdir(parents=True)
    file.write_bytes(LONG)
    assert read_all(array.storage.read(ref, 70_000)) == LONG[70_000:]
