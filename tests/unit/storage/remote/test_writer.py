"""Multipart writers with bounded memory: a writer that waits for its client does not block other writers."""

from __future__ import annotations

import mmap
import os
import threading
import weakref

import pytest

from bleepstore.domain.errors import EntityTooLarge, InternalError, ServiceUnavailable, SlowDown
from bleepstore.storage.remote import part_memory
from bleepstore.storage.remote.part_memory import CAPACITY_BYTES, FREE_MAX, PART_BYTES, PartMemory, mapped
from bleepstore.storage.remote.retry import ATTEMPTS_MAX, Kind
from bleepstore.storage.remote.writer import SPILLED_MAX
from tests.contract.storage_contract import put, read_all
from tests.support.waiting import PATIENCE_S, eventually, wait_until
from tests.unit.storage.remote.service import Service, TestedStorage

MIB = 1 << 20
PATTERN = os.urandom(MIB + 1)


def content_of(size_bytes: int) -> bytes:
    return (PATTERN * (size_bytes // len(PATTERN) + 1))[:size_bytes]


@pytest.mark.parametrize("hint", [None, *(pytest.param(hint, marks=pytest.mark.full) for hint in ("right", 0))])
@pytest.mark.parametrize(
    ("size_bytes", "parts"),
    [
        (0, 0), (1, 0), (PART_BYTES, 0), (CAPACITY_BYTES, 0), (CAPACITY_BYTES + 1, 2), (2 * PART_BYTES, 2),
        (2 * PART_BYTES + 1, 3), (30_000_000, 4),
    ],
)  # fmt: skip
def test_a_blob_that_fits_the_buffer_is_one_put_and_a_larger_one_is_multipart(
    size_bytes: int, parts: int, hint: object
) -> None:
    service, memory = Service(), PartMemory()
    storage = TestedStorage(service, memory)
    content = content_of(size_bytes)
    ref = put(storage, content, size_hint=size_bytes if hint == "right" else hint)  # type: ignore[arg-type]
    assert service.called.count("put") == (0 if parts else 1)
    assert service.called.count("put_part") == parts
    assert service.objects == {f"p/blobs/{ref[:2]}/{ref}": content}
    assert memory.used_bytes == 0


def test_a_part_is_sent_while_the_next_one_fills() -> None:
    service = Service()
    storage = TestedStorage(service)
    may_end = threading.Event()
    service.before_part = lambda number: may_end.wait(PATIENCE_S)
    with storage.create() as writer:
        writer.write(content_of(CAPACITY_BYTES + MIB))
        assert "put_part" not in service.called, "the write has waited for the first part"
        may_end.set()
        ref = writer.commit()
    assert read_all(storage.read(ref)) == content_of(CAPACITY_BYTES + MIB)


def test_a_failed_part_upload_is_raised_to_the_writer_and_aborts_the_upload() -> None:
    service, memory = Service(), PartMemory()
    storage = TestedStorage(service, memory)
    service.faults["put_part"] = [Kind.AWAY] * ATTEMPTS_MAX
    with pytest.raises(ServiceUnavailable), storage.create() as writer:  # noqa: PT012  # the block is the test
        writer.write(content_of(CAPACITY_BYTES + 1))
        writer.commit()
    assert [upload.is_aborted for upload in service.uploads] == [True]
    assert service.objects == {}
    assert memory.used_bytes == 0


def test_released_buffers_are_not_kept_alive(monkeypatch: pytest.MonkeyPatch) -> None:
    """Neither a sent part nor its thread may keep a reference that stops the buffer from being unmapped."""
    made: list[weakref.ref[mmap.mmap]] = []

    def remembered(size_bytes: int) -> memoryview:
        buffer = mapped(size_bytes)
        made.append(weakref.ref(buffer.obj))  # type: ignore[arg-type]  # it is a mapping
        return buffer

    monkeypatch.setattr(part_memory, "mapped", remembered)
    service, memory, may_end = Service(), PartMemory(20 * CAPACITY_BYTES), threading.Event()
    service.before_part = lambda number: may_end.wait(PATIENCE_S)
    storage = TestedStorage(service, memory)
    writers = [storage.create() for _ in range(6)]
    for writer in writers:
        writer.write(content_of(CAPACITY_BYTES + MIB))
    assert memory.used_bytes == 12 * CAPACITY_BYTES  # per writer, one part being sent and one being filled
    may_end.set()
    wait_until(lambda: memory.used_bytes <= 6 * CAPACITY_BYTES, "the first parts to be sent")
    assert eventually(lambda: sum(each() is not None for each in made) <= 6 + FREE_MAX)
    for writer in writers:
        writer.discard()
    assert memory.used_bytes == 0


@pytest.mark.ci
def test_transient_errors_do_not_affect_the_stored_blob() -> None:
    service = Service()
    for op in ("put", "begin", "put_part", "complete"):
        service.faults[op] = [Kind.AWAY, Kind.WRONG, Kind.THROTTLED]
    storage = TestedStorage(service)
    for size_bytes in (5, 3 * PART_BYTES):
        assert read_all(storage.read(put(storage, content_of(size_bytes)))) == content_of(size_bytes)


def test_an_uncommitted_writer_aborts_its_multipart_upload() -> None:
    service = Service()
    service.faults["abort"] = [Kind.AWAY]
    with TestedStorage(service).create() as writer:
        writer.write(content_of(CAPACITY_BYTES + 1))
    assert [upload.is_aborted for upload in service.uploads] == [True]
    service.faults["abort"] = [Kind.AWAY] * 99
    with TestedStorage(service).create() as writer:
        writer.write(content_of(CAPACITY_BYTES + 1))  # a failed abort must not hide another error
    assert [upload.is_aborted for upload in service.uploads] == [True, False]


def test_a_blob_with_too_many_parts_is_rejected() -> None:
    service = Service()
    service.parts_max = 2
    storage = TestedStorage(service)
    with pytest.raises(EntityTooLarge):
        storage.create(2 * PART_BYTES + 1)
    with pytest.raises(EntityTooLarge):
        put(storage, content_of(2 * PART_BYTES + 1))
    assert put(storage, content_of(2 * PART_BYTES))


@pytest.mark.full
def test_paused_writers_release_their_memory_without_losing_data() -> None:
    """Ten clients take turns sending up to 20 MB each, with memory for only two parts."""
    service, memory = Service(), PartMemory(2 * CAPACITY_BYTES, wait_max_s=PATIENCE_S)
    storage = TestedStorage(service, memory)
    contents = [os.urandom(100_003) * (number * 20) for number in range(1, 11)]
    writers = [storage.create(None if number % 2 else len(content)) for number, content in enumerate(contents)]
    at = 0
    while any(at < len(content) for content in contents):
        for writer, content in zip(writers, contents, strict=True):
            if content[at : at + 700_000]:
                writer.write(content[at : at + 700_000])
                writer.pause()
                assert memory.used_bytes <= 2 * CAPACITY_BYTES
        at += 700_000
    for writer, content in zip(writers, contents, strict=True):
        assert read_all(storage.read(writer.commit())) == content
    assert memory.used_bytes == 0


def test_a_paused_writers_buffer_can_be_reclaimed_by_another_thread_without_data_loss() -> None:
    """A writer's buffer can be reclaimed by another thread at any moment. No bytes may be lost or duplicated."""
    service, memory = Service(), PartMemory(CAPACITY_BYTES, wait_max_s=PATIENCE_S)
    storage = TestedStorage(service, memory)
    wrong: list[object] = []

    def write(number: int) -> None:
        content = os.urandom(50_021) * (40 + number)
        try:
            with storage.create() as writer:
                for start in range(0, len(content), 333_333):
                    writer.write(content[start : start + 333_333])
                    writer.pause()
                if read_all(storage.read(writer.commit())) != content:
                    wrong.append(number)
        except BaseException as error:
            wrong.append(error)

    threads = [threading.Thread(target=write, args=(number,)) for number in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert wrong == []
    assert memory.used_bytes == 0


@pytest.mark.ci
def test_large_writers_spill_to_files_when_no_memory_is_free() -> None:
    """Writers spool to files instead of waiting for memory, and send the data once memory is available."""
    service, memory = Service(), PartMemory(CAPACITY_BYTES, wait_max_s=PATIENCE_S)
    storage = TestedStorage(service, memory)
    contents = [content_of(size_bytes) for size_bytes in (0, 1, PART_BYTES, 3 * PART_BYTES + 5)]
    with storage.create(CAPACITY_BYTES) as busy:
        busy.write(b"x")  # never pauses, so it keeps the memory
        writers = [storage.create(CAPACITY_BYTES) for _ in contents]
        for writer, content in zip(writers, contents, strict=True):
            writer.write(content)
        assert "put_part" not in service.called
    for writer, content in zip(writers, contents, strict=True):
        assert read_all(storage.read(writer.commit())) == content
    assert memory.used_bytes == 0


@pytest.mark.parametrize("size_bytes", [5, PART_BYTES, 2 * PART_BYTES + 5])
def test_corruption_of_a_spilled_part_is_detected(size_bytes: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """R-05: the digests that the service verifies are computed after the part is read back from disk."""
    service, memory = Service(), PartMemory(CAPACITY_BYTES, wait_max_s=PATIENCE_S)
    storage = TestedStorage(service, memory)
    with storage.create(CAPACITY_BYTES) as busy:
        busy.write(b"x")
        writer = storage.create(CAPACITY_BYTES)
        writer.write(content_of(size_bytes))
    preadv = os.preadv

    def spoil(file: int, buffers: list[memoryview], at: int) -> int:
        count = preadv(file, buffers, at)
        buffers[0][count - 1] ^= 1
        return count

    monkeypatch.setattr(os, "preadv", spoil)
    with writer, pytest.raises(InternalError, match="different bytes than were written"):
        writer.commit()
    assert service.objects == {}
    assert memory.used_bytes == 0


def test_the_number_of_spilled_parts_is_limited() -> None:
    memory = PartMemory(CAPACITY_BYTES, wait_max_s=0.05)
    storage = TestedStorage(Service(), memory)
    with storage.create(CAPACITY_BYTES) as busy, storage.create(CAPACITY_BYTES) as waiting:
        busy.write(b"x")
        waiting.write(content_of(SPILLED_MAX * PART_BYTES))
        with pytest.raises(SlowDown):
            waiting.write(content_of(PART_BYTES + MIB))


def test_a_writer_that_cannot_get_memory_gets_slow_down() -> None:
    memory = PartMemory(CAPACITY_BYTES, wait_max_s=0.05)
    storage = TestedStorage(Service(), memory)
    with storage.create(CAPACITY_BYTES) as busy:
        busy.write(b"x")  # never pauses, so it keeps the memory
        with pytest.raises(SlowDown):
            put(storage, b"y")
        busy.pause()
        put(storage, b"y")
    assert memory.used_bytes == 0


def test_a_paused_writer_keeps_its_data_when_spilling_fails_on_a_full_disk(monkeypatch: pytest.MonkeyPatch) -> None:
    memory = PartMemory(CAPACITY_BYTES, wait_max_s=0.05)
    storage = TestedStorage(Service(), memory)
    content = content_of(3 * MIB)

    def fail(*args: object) -> int:
        raise OSError(28, "No space left on device")

    with storage.create(len(content)) as resting:
        resting.write(content)
        resting.pause()
        monkeypatch.setattr(os, "pwrite", fail)
        with pytest.raises(SlowDown):
            put(storage, b"y", size_hint=CAPACITY_BYTES)
        ref = resting.commit()
    assert read_all(storage.read(ref)) == content
    assert memory.used_bytes == 0


def test_persistent_corruption_in_transit_is_an_internal_error() -> None:
    service = Service()
    service.faults["put"] = [Kind.WRONG] * 99
    with pytest.raises(InternalError):
        put(TestedStorage(service), b"x")
    assert service.called.count("put") == ATTEMPTS_MAX
