"""Contract tests for the storage backend interface in app/bleepstore/storage/base.py.

To test a third-party backend, write a subclass. docs/connect/storage-backend.md has a full example.

    class TestMine(LastingStorageContract):
        def make(self, place: Path) -> ObjectStorage: ...
"""

from __future__ import annotations

import os
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from random import Random

import pytest

from bleepstore.domain.errors import BlobMissing, InternalError, ServiceUnavailable, SlowDown
from bleepstore.domain.types import BlobRef, Body, FileSpan
from bleepstore.storage.base import CHUNK_MAX_BYTES, MARK_MAX_BYTES, BlobInfo, ObjectStorage
from tests.support.waiting import PATIENCE_S

FAR_FUTURE_MS = 1 << 50
COARSE_MS = 2_000  # file systems and services round a blob's modification time
SHORT = b"twelve bytes"
# Over 3 MiB, so it spans several chunks, and not a multiple of any block size.
LONG = Random(1).randbytes(1 << 16) * 51 + b"and an odd end"


class StorageContract:
    is_named = False  # True if the backend's references start with its name

    def make(self, place: Path) -> ObjectStorage:
        """Return an unopened backend that stores its data at `place`. Backends with the same `place` share data."""
        raise AssertionError("a contract test says how its backend is made")

    def make_full(self, place: Path) -> ObjectStorage:
        """Return an open backend with less than 4 MiB of free space."""
        pytest.skip("this backend was not made small: give its tests a make_full")

    @pytest.fixture
    def storage(self, tmp_path: Path) -> Iterator[ObjectStorage]:
        made = self.make(tmp_path)
        made.open()
        yield made
        made.close()

    # -- writing -------------------------------------------------------------------------------------------------

    @pytest.mark.parametrize("content", [b"", b"\0", SHORT, LONG], ids=["empty", "one byte", "short", "long"])
    def test_a_committed_blob_reads_back_exactly(self, storage: ObjectStorage, content: bytes) -> None:
        assert read_all(storage.read(put(storage, content))) == content

    @pytest.mark.parametrize("hint", [None, 0, len(SHORT), 6 << 20], ids=["none", "too small", "right", "too large"])
    def test_a_size_hint_is_only_a_hint(self, storage: ObjectStorage, hint: int | None) -> None:
        ref = put(storage, SHORT, size_hint=hint)
        assert read_all(storage.read(ref)) == SHORT
        assert [each.size_bytes for each in storage.scan(FAR_FUTURE_MS)] == [len(SHORT)]

    def test_chunks_of_any_size_and_kind_come_out_in_order(self, storage: ObjectStorage) -> None:
        with storage.create() as writer:
            reused = bytearray(b"one")
            writer.write(memoryview(reused))
            reused[:] = b"???"  # the caller may reuse its buffer as soon as `write` returns
            for chunk in (b"", b"two", memoryview(LONG)):
                writer.write(chunk)
            ref = writer.commit()
        assert read_all(storage.read(ref)) == b"onetwo" + LONG

    @pytest.mark.parametrize("step", [1 << 10, 4_099, 1 << 17, 1 << 30])
    def test_bytes_put_into_a_room_come_out_in_order(self, storage: ObjectStorage, step: int) -> None:
        with storage.create() as writer:
            at = 0
            while at < len(LONG):
                room = writer.room()
                count = min(step, len(room), len(LONG) - at)
                room[:count] = LONG[at : at + count]
                writer.wrote(count)
                at += count
                if at % 3 == 0:
                    writer.pause()
                if at % 5 == 0:
                    writer.write(LONG[at : at + 7])
                    at += len(LONG[at : at + 7])
            ref = writer.commit()
        assert read_all(storage.read(ref)) == LONG

    def test_what_lies_in_a_room_stays_until_the_room_is_full(self, storage: ObjectStorage) -> None:
        """Another thread may still be reading the bytes that were written to the buffer."""
        with storage.create() as writer:
            first = writer.room()
            first[:5] = b"first"
            writer.wrote(5)
            rest = writer.room()
            rest[: len(rest) - 1] = bytes(len(rest) - 1)
            writer.wrote(len(rest) - 1)
            assert bytes(first[:5]) == b"first"

    def test_a_room_of_a_writer_that_is_done_is_none(self, storage: ObjectStorage) -> None:
        writer = storage.create()
        writer.discard()
        with pytest.raises(ValueError, match="closed"):
            writer.wrote(len(writer.room()))

    def test_equal_bytes_get_references_of_their_own(self, storage: ObjectStorage) -> None:
        first, second = put(storage, SHORT), put(storage, SHORT)
        assert first != second
        storage.delete(first)
        assert read_all(storage.read(second)) == SHORT

    def test_a_reference_is_short_text_without_a_colon(self, storage: ObjectStorage) -> None:
        """A colon marks the end of a named backend's name, and metadata rows store the reference as text."""
        ref = put(storage, SHORT)
        assert self.is_named or ":" not in ref
        assert ref.isascii()
        assert ref.isprintable()
        assert len(ref) <= 128

    def test_a_committed_blob_takes_no_more_bytes(self, storage: ObjectStorage) -> None:
        writer = storage.create()
        writer.write(SHORT)
        ref = writer.commit()
        for late in (lambda: writer.write(b"more"), writer.commit):
            with pytest.raises(ValueError, match="closed"):
                late()
        writer.discard()  # does nothing after commit
        assert read_all(storage.read(ref)) == SHORT

    def test_leaving_without_commit_discards(self, storage: ObjectStorage) -> None:
        with storage.create(len(LONG)) as writer:
            writer.write(LONG)
        writer.discard()  # discarding twice is harmless
        assert list(storage.scan(FAR_FUTURE_MS)) == []

    def test_an_error_inside_the_context_discards_and_goes_on(self, storage: ObjectStorage) -> None:
        with pytest.raises(ZeroDivisionError), storage.create() as writer:  # noqa: PT012  # the block is the test
            writer.write(SHORT)
            raise ZeroDivisionError
        assert list(storage.scan(FAR_FUTURE_MS)) == []

    def test_writers_side_by_side_do_not_mix(self, storage: ObjectStorage) -> None:
        contents = {number: bytes([number]) * 200_000 for number in range(8)}
        found: dict[int, bytes] = {}

        def write(number: int) -> None:
            with storage.create() as writer:
                for start in range(0, 200_000, 9_999):
                    writer.write(contents[number][start : start + 9_999])
                ref = writer.commit()
            found[number] = read_all(storage.read(ref))

        threads = [threading.Thread(target=write, args=(number,)) for number in contents]
        run_all(threads)
        assert found == contents

    # -- reading -------------------------------------------------------------------------------------------------

    def test_ranges_are_exact(self, storage: ObjectStorage) -> None:
        ref, size = put(storage, LONG), len(LONG)
        edges = [0, 1, 4_095, 4_096, CHUNK_MAX_BYTES - 1, CHUNK_MAX_BYTES, CHUNK_MAX_BYTES + 1, size - 1, size]
        for start in edges:
            assert read_all(storage.read(ref, start)) == LONG[start:]
            for end in edges:
                if start <= end:
                    assert read_all(storage.read(ref, start, end - start)) == LONG[start:end]

    @pytest.mark.parametrize(("start", "length"), [(0, 13), (12, 1), (13, 0), (13, None), (-1, 1), (1, -1)])
    def test_bytes_that_are_not_there_are_an_error(
        self, storage: ObjectStorage, start: int, length: int | None
    ) -> None:
        """If a row's size exceeds the blob's, the read must fail instead of returning a short body (I10)."""
        ref = put(storage, SHORT)
        with pytest.raises(InternalError):
            read_all(storage.read(ref, start, length))

    def test_what_can_be_read_at_once_is_the_same(self, storage: ObjectStorage) -> None:
        ref = put(storage, LONG)
        read_all(storage.read(ref))
        body = storage.read_at_once(ref, 7, 70_000)
        assert body is None or read_all(body) == LONG[7:70_007]
        storage.delete(ref)
        assert storage.read_at_once(ref) is None  # the caller then falls back to a blocking read

    def test_a_missing_blob_says_so_when_it_is_opened(self, storage: ObjectStorage) -> None:
        ref = put(storage, SHORT)
        storage.delete(ref)
        with pytest.raises(BlobMissing):
            storage.read(ref)

    def test_an_uncommitted_blob_cannot_be_seen(self, storage: ObjectStorage) -> None:
        with storage.create() as writer:
            writer.write(LONG)
            assert list(storage.scan(FAR_FUTURE_MS)) == []

    def test_a_reader_that_began_before_a_delete_gets_every_byte(self, storage: ObjectStorage) -> None:
        ref = put(storage, LONG)
        bodies = [storage.read(ref) for _ in range(4)]
        results: list[bytes] = []
        threads = [threading.Thread(target=lambda body=body: results.append(read_all(body))) for body in bodies]
        storage.delete(ref)
        run_all(threads)
        assert results == [LONG] * 4

    def test_readers_racing_a_delete_get_all_or_nothing(self, storage: ObjectStorage) -> None:
        refs = [put(storage, LONG) for _ in range(6)]
        wrong: list[bytes] = []

        def read(ref: BlobRef) -> None:
            try:
                while True:
                    content = read_all(storage.read(ref))
                    if content != LONG:
                        wrong.append(content)
            except BlobMissing:
                return

        threads = [threading.Thread(target=read, args=(ref,)) for ref in refs]
        run_all([*threads, *(threading.Thread(target=storage.delete, args=(ref,)) for ref in refs)])
        assert wrong == []

    # -- deleting and scanning -----------------------------------------------------------------------------------

    @pytest.mark.parametrize("content", [b"", SHORT, LONG], ids=["empty", "short", "long"])
    def test_a_blob_from_a_backup_gets_its_old_reference(self, storage: ObjectStorage, content: bytes) -> None:
        if type(storage).restore is ObjectStorage.restore:
            pytest.skip("this backend takes no blobs from a backup: give it a `restore`")
        ref = put(storage, content)
        storage.delete(ref)
        with storage.restore(ref, len(content)) as writer:
            writer.write(content)
            assert writer.commit() == ref
        assert read_all(storage.read(ref)) == content
        assert [each.ref for each in storage.scan(FAR_FUTURE_MS)] == [ref]

    def test_delete_may_be_repeated(self, storage: ObjectStorage) -> None:
        ref = put(storage, SHORT)
        for _ in range(3):
            storage.delete(ref)
        assert list(storage.scan(FAR_FUTURE_MS)) == []

    def test_scan_finds_every_blob_with_its_size_and_time(self, storage: ObjectStorage) -> None:
        began_ms = time.time_ns() // 1_000_000
        refs = {put(storage, bytes(size)): size for size in range(0, 3_000, 10)}
        ended_ms = time.time_ns() // 1_000_000
        found = list(storage.scan(FAR_FUTURE_MS))
        assert {each.ref: each.size_bytes for each in found} == refs
        assert len(found) == len(refs)
        assert all(began_ms - COARSE_MS <= each.modified_ms <= ended_ms + COARSE_MS for each in found)

    def test_scan_leaves_out_what_is_too_young(self, storage: ObjectStorage) -> None:
        put(storage, SHORT)
        (blob,) = storage.scan(FAR_FUTURE_MS)
        assert list(storage.scan(blob.modified_ms)) == []
        assert list(storage.scan(blob.modified_ms + 1)) == [blob]

    def test_scan_bears_blobs_that_come_and_go(self, storage: ObjectStorage) -> None:
        staying = {put(storage, SHORT) for _ in range(50)}
        going = [put(storage, SHORT) for _ in range(50)]
        found: list[BlobInfo] = []
        for blob in storage.scan(FAR_FUTURE_MS):
            found.append(blob)
            if going:
                storage.delete(going.pop())
                put(storage, SHORT)
        assert staying <= {each.ref for each in found}

    def test_a_scan_may_be_left_early(self, storage: ObjectStorage) -> None:
        for _ in range(3):
            put(storage, SHORT)
        scan = storage.scan(FAR_FUTURE_MS)
        next(scan)
        close = getattr(scan, "close", None)
        if close is not None:
            close()
        assert len(list(storage.scan(FAR_FUTURE_MS))) == 3

    # -- health, free space and recovery -------------------------------------------------------------------------

    def test_a_working_back_end_is_healthy(self, storage: ObjectStorage) -> None:
        health = storage.check()
        assert health.ok, health.detail
        assert list(storage.scan(FAR_FUTURE_MS)) == []

    def test_it_says_what_the_server_asks_of_it(self, storage: ObjectStorage) -> None:
        assert storage.name
        assert isinstance(storage.shared, bool)
        # The base class has no default, so this fails for a backend that does not set the attribute.
        assert storage.garbage_grace_s >= 0

    def test_opening_twice_and_closing_twice_is_fine(self, storage: ObjectStorage) -> None:
        ref = put(storage, SHORT)
        storage.open()
        assert read_all(storage.read(ref)) == SHORT
        storage.close()
        storage.close()

    def test_clean_up_leaves_live_writers_and_blobs_alone(self, storage: ObjectStorage) -> None:
        kept = put(storage, SHORT)
        with storage.create() as writer:
            writer.write(LONG)
            assert storage.clean_up() == 0
            ref = writer.commit()
        assert read_all(storage.read(ref)) == LONG
        assert read_all(storage.read(kept)) == SHORT

    def test_a_full_back_end_refuses_and_recovers(self, tmp_path: Path) -> None:
        storage = self.make_full(tmp_path)
        try:
            kept = put(storage, SHORT)
            for hint in (None, len(LONG) * 2):
                with pytest.raises(SlowDown):
                    put(storage, LONG * 2, size_hint=hint)
            assert read_all(storage.read(kept)) == SHORT
            assert [each.ref for each in storage.scan(FAR_FUTURE_MS)] == [kept]  # the rejected writes left nothing
            storage.delete(kept)
            assert read_all(storage.read(put(storage, SHORT))) == SHORT
        finally:
            storage.close()

    # -- the ownership marker ------------------------------------------------------------------------------------

    def test_a_place_that_was_never_marked_has_no_mark(self, storage: ObjectStorage) -> None:
        put(storage, SHORT)
        assert storage.read_mark() is None

    def test_a_mark_is_replaced_and_is_no_blob(self, storage: ObjectStorage) -> None:
        """A backend that stores no ownership marker sets `keeps_mark` to False, and otherwise works normally."""
        ref = put(storage, SHORT)
        for mark in (b"{}", b"x" * MARK_MAX_BYTES, '{"store": "ä"}'.encode()):
            storage.write_mark(mark)
            assert storage.read_mark() == (mark if storage.keeps_mark else None)
            assert [blob.ref for blob in storage.scan(FAR_FUTURE_MS)] == [ref]
            assert storage.clean_up() == 0
        assert read_all(storage.read(ref)) == SHORT
        storage.delete(ref)
        assert (storage.read_mark() is not None) is storage.keeps_mark

    def test_a_mark_is_the_old_one_or_the_new(self, storage: ObjectStorage) -> None:
        marks = [b"a" * MARK_MAX_BYTES, b"b" * 3_000]
        storage.write_mark(marks[0])
        found: set[bytes | None] = set()
        done = threading.Event()

        def read() -> None:
            while not done.is_set():
                found.add(storage.read_mark())

        def write() -> None:
            try:
                for number in range(20):
                    storage.write_mark(marks[number % 2])
            finally:
                done.set()

        run_all([threading.Thread(target=write), *(threading.Thread(target=read) for _ in range(2))])
        assert found <= (set(marks) if storage.keeps_mark else {None})

    def test_looking_before_it_is_opened_makes_nothing(self, tmp_path: Path) -> None:
        storage = self.make(tmp_path / f"{tmp_path.name}-new")
        if storage.keeps_mark:
            assert storage.read_mark() is None
            assert list(storage.scan(FAR_FUTURE_MS)) == []
        assert list(tmp_path.iterdir()) == []

    def test_a_new_place_may_be_marked_before_it_is_opened(self, tmp_path: Path) -> None:
        storage = self.make(tmp_path / f"{tmp_path.name}-new")
        storage.write_mark(b"mine")
        storage.open()
        assert storage.read_mark() == (b"mine" if storage.keeps_mark else None)
        ref = put(storage, SHORT)
        assert [blob.ref for blob in storage.scan(FAR_FUTURE_MS)] == [ref]
        storage.close()


class LastingStorageContract(StorageContract):
    """Adds the tests for backends whose blobs outlive the process, so that a second instance can read them."""

    @pytest.fixture
    def other(self, storage: ObjectStorage, tmp_path: Path) -> Iterator[ObjectStorage]:
        made = self.make(tmp_path)
        made.open()
        yield made
        made.close()

    def test_a_committed_blob_is_there_without_a_close(self, storage: ObjectStorage, other: ObjectStorage) -> None:
        """A blob is durable when `commit` returns, without a clean shutdown. R-05 tests that it reaches the disk."""
        ref = put(storage, LONG)
        assert read_all(other.read(ref)) == LONG
        other.delete(ref)
        assert list(storage.scan(FAR_FUTURE_MS)) == []

    def test_clean_up_leaves_the_writers_of_others_alone(self, storage: ObjectStorage, other: ObjectStorage) -> None:
        with storage.create() as writer:
            writer.write(LONG)
            assert other.clean_up() == 0
            ref = writer.commit()
        assert read_all(other.read(ref)) == LONG

    def test_a_new_place_may_be_opened_by_many_at_once(self, tmp_path: Path) -> None:
        """A server's workers do this. Each writes the marker and a blob, then closes and reopens the backend."""
        storages = [self.make(tmp_path / f"{tmp_path.name}-new") for _ in range(6)]
        marks = {f"mark {number}".encode() for number in range(len(storages))}
        refs: set[BlobRef] = set()

        def use(storage: ObjectStorage, mark: bytes) -> None:
            storage.write_mark(mark)
            for content in (SHORT, LONG):
                storage.open()
                assert (storage.read_mark() in marks) is storage.keeps_mark
                refs.add(put(storage, content))
                storage.clean_up()
                storage.close()

        run_all([threading.Thread(target=use, args=each) for each in zip(storages, sorted(marks), strict=True)])
        storages[0].open()
        assert {blob.ref for blob in storages[0].scan(FAR_FUTURE_MS)} == refs
        assert len(refs) == 2 * len(storages)
        storages[0].close()

    def take_away(self, place: Path) -> Callable[[], object]:
        """Make the storage location vanish, as if a disk were unmounted. Return a function that restores it."""
        pytest.skip("this backend's place cannot vanish: else give its tests a take_away")

    def test_a_place_that_has_vanished_is_not_an_empty_one(
        self, storage: ObjectStorage, tmp_path: Path, request: pytest.FixtureRequest
    ) -> None:
        storage.write_mark(b"mine")
        ref, writer = put(storage, SHORT), storage.create()
        request.addfinalizer(writer.discard)  # `take_away` may skip the test
        writer.write(LONG)
        assert storage.is_current()
        bring_back = self.take_away(tmp_path)
        left = sorted(tmp_path.rglob("*"))
        calls: list[Callable[[], object]] = [
            writer.commit,
            lambda: storage.read(ref),
            lambda: storage.delete(ref),
            lambda: put(storage, LONG),
            lambda: list(storage.scan(FAR_FUTURE_MS)),
            lambda: storage.write_mark(b"still mine"),
        ]
        for call in calls:
            with pytest.raises(ServiceUnavailable):
                call()
        writer.discard()
        assert not storage.is_current()
        assert storage.read_mark() is None
        assert sorted(tmp_path.rglob("*")) == left, "nothing may be made where a disk belongs"

        storage.close()
        if storage.keeps_mark:
            with pytest.raises(ServiceUnavailable):
                open_now(storage)
            assert sorted(tmp_path.rglob("*")) == left
            storage.close()
        bring_back()
        open_now(storage)
        assert storage.is_current()
        assert read_all(storage.read(ref)) == SHORT
        assert read_all(storage.read(put(storage, LONG))) == LONG
        assert storage.read_mark() == (b"mine" if storage.keeps_mark else None)

    def test_a_place_tells_its_mark_and_blobs_to_who_has_not_opened_it(
        self, storage: ObjectStorage, tmp_path: Path
    ) -> None:
        storage.write_mark(b"the first")
        ref = put(storage, LONG)
        storage.delete(gone := put(storage, SHORT))
        other = self.make(tmp_path)
        if not other.keeps_mark:
            pytest.skip("this backend keeps no mark")
        before = sorted(tmp_path.rglob("*"))
        assert other.read_mark() == b"the first"
        assert [(blob.ref, blob.size_bytes) for blob in other.scan(FAR_FUTURE_MS)] == [(ref, len(LONG))]
        assert read_all(other.read(ref)) == LONG
        with pytest.raises(BlobMissing):
            other.read(gone)
        assert sorted(tmp_path.rglob("*")) == before
        other.write_mark(b"the second")
        assert storage.read_mark() == b"the second"
        storage.close()
        assert other.read_mark() == b"the second"
        assert [blob.ref for blob in other.scan(FAR_FUTURE_MS)] == [ref]


def open_now(storage: ObjectStorage) -> None:
    """Open the backend, even a named backend that opens lazily, and raise the error if it cannot be opened."""
    storage.open()
    storage.create().discard()


def move_away(data: Path, *, leaves_mount_point: bool = False) -> Callable[[], object]:
    """Move a backend's data out of the test's directory, and return a function that moves it back."""
    away = data.parent.with_name(f"{data.parent.name} away")
    away.mkdir()
    moved = {each: away / each.name for each in data.parent.glob(f"{data.name}*")}
    for here, there in moved.items():
        here.rename(there)
    if leaves_mount_point:
        data.mkdir()

    def bring_back() -> None:
        if leaves_mount_point:
            data.rmdir()
        for here, there in moved.items():
            there.rename(here)

    return bring_back


def put(storage: ObjectStorage, content: bytes, size_hint: int | None = None) -> BlobRef:
    """Write a blob in chunks as the server does."""
    with storage.create(size_hint) as writer:
        for start in range(0, len(content), CHUNK_MAX_BYTES):
            writer.write(memoryview(content)[start : start + CHUNK_MAX_BYTES])
        return writer.commit()


def read_all(body: Body) -> bytes:
    """Return the bytes of a body, and close it."""
    if isinstance(body, bytes):
        return body
    if isinstance(body, FileSpan):
        try:
            return b"".join(iter_span(body))
        finally:
            os.close(body.fd)
    chunks = list(body)
    assert all(0 < len(chunk) <= CHUNK_MAX_BYTES for chunk in chunks)
    return b"".join(chunks)


def iter_span(span: FileSpan) -> Iterator[bytes]:
    position, end = span.offset, span.offset + span.length
    while position < end:
        chunk = os.pread(span.fd, min(CHUNK_MAX_BYTES, end - position), position)
        if not chunk:
            raise EOFError(f"the file ends at {position}, not at {end}")
        yield chunk
        position += len(chunk)


def run_all(threads: list[threading.Thread]) -> None:
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(PATIENCE_S)
        assert not thread.is_alive()
