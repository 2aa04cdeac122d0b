"""The behaviour that every `Disk` of the `erasure` backend must have.

A subclass provides the fixture `disk`, which must reach disk 0 of the fixture `disks`. The tests use `disks` to damage
that disk's files.
"""

from __future__ import annotations

import random
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import pytest

from bleepstore.domain.errors import SlowDown
from bleepstore.domain.types import BlobRef
from bleepstore.storage.erasure.code import BLOCK_BYTES, COPY, Code
from bleepstore.storage.erasure.disk import (
    DOCUMENT_MAX_BYTES,
    LAYOUT,
    READ_BLOCKS_MAX,
    Disk,
    DiskUnavailable,
    Fragment,
    FragmentDamaged,
    FragmentMissing,
)
from tests.support.damage import flip
from tests.support.pools import Disks, put_fragment

REF = BlobRef("4f" + "0c" * 15)
OTHER = BlobRef("4f" + "1d" * 15)
SET = 0x4F
CODE = Code(4, 2)
CONTENT = random.Random(0).randbytes(35 * BLOCK_BYTES + 7)


def read_whole(disk: Disk, ref: BlobRef, code: Code) -> bytes:
    content = b""
    while True:
        _, blocks = disk.read(ref, code, len(content) // BLOCK_BYTES, READ_BLOCKS_MAX)
        content += blocks
        if len(blocks) < READ_BLOCKS_MAX * BLOCK_BYTES:
            return content


class DiskContract:
    @pytest.fixture
    def disks(self, tmp_path: Path) -> Iterator[Disks]:
        with Disks(tmp_path, 2) as disks:
            yield disks

    @pytest.fixture
    def disk(self, disks: Disks) -> Disk:
        raise NotImplementedError

    def test_fragments_of_every_size_are_read_back_and_listed(self, disk: Disk) -> None:
        for size in (0, 1, 4_060, 4_096, BLOCK_BYTES - 1, BLOCK_BYTES, BLOCK_BYTES + 1, 1 << 20, len(CONTENT)):
            put_fragment(disk, REF, CONTENT[:size], CODE, 5)
            assert read_whole(disk, REF, CODE) == CONTENT[:size]
            assert list(disk.find(REF)) == [Fragment(CODE, 5, 4 * size)]
            assert [each[:3] for each in disk.fragments(SET)] == [(REF, CODE, size)]

    def test_chunks_of_any_size_can_be_written_from_a_buffer_that_is_reused(self, disk: Disk) -> None:
        writer, buffer, start = disk.create(REF, COPY, 0), memoryview(bytearray(len(CONTENT))), 0
        for end in (0, 1, BLOCK_BYTES, BLOCK_BYTES + 5, 20 * BLOCK_BYTES + 1, len(CONTENT)):
            buffer[: end - start] = CONTENT[start:end]
            writer.write(buffer[: end - start])
            start = end
        writer.finish(len(CONTENT))
        writer.commit()
        writer.discard()
        assert read_whole(disk, REF, COPY) == CONTENT

    def test_a_read_returns_the_requested_blocks_and_stops_at_the_end(self, disk: Disk) -> None:
        put_fragment(disk, REF, CONTENT, CODE, 1, blob_bytes=4 * len(CONTENT) - 3)
        for first, count in ((0, 1), (3, 2), (34, 16), (35, 1), (36, 1), (1_000, 1)):
            expected = Fragment(CODE, 1, 4 * len(CONTENT) - 3), CONTENT[first * BLOCK_BYTES :][: count * BLOCK_BYTES]
            assert disk.read(REF, CODE, first, count) == expected
            assert disk.read_at_once(REF, CODE, first, count) in (None, expected)

    def test_an_unfinished_fragment_is_invisible_and_leaves_the_old_one(self, disk: Disk) -> None:
        put_fragment(disk, REF, b"old")
        writers = [disk.create(ref, COPY, 0) for ref in (REF, OTHER)]
        for writer in writers:
            writer.write(CONTENT)
        assert [each.ref for each in disk.fragments(SET)] == [REF]
        for writer in writers:
            writer.discard()
            writer.discard()
        assert (read_whole(disk, REF, COPY), list(disk.find(OTHER))) == (b"old", [])

    def test_a_fragment_whose_size_does_not_suit_the_blob_is_refused(self, disk: Disk) -> None:
        with pytest.raises(ValueError, match="not a 4\\+2 fragment"):
            put_fragment(disk, REF, b"abc", CODE, 0, blob_bytes=13)
        assert not disk.find(REF)

    def test_concurrent_writers_of_one_fragment_leave_one_of_them_whole(self, disk: Disk) -> None:
        with ThreadPoolExecutor(4) as threads:
            list(threads.map(lambda position: put_fragment(disk, REF, bytes([position]) * 9, CODE, position), range(4)))
        found, content = disk.read(REF, CODE, 0, 1)
        assert content == bytes([found.position]) * 9

    def test_codes_are_stored_and_deleted_separately(self, disk: Disk) -> None:
        for code in (COPY, Code(2, 1), CODE):
            put_fragment(disk, REF, b"x", code)
        assert [each.code for each in disk.fragments(SET)] == [COPY, Code(2, 1), CODE]
        disk.delete(REF, Code(2, 1))
        assert {each.code for each in disk.find(REF)} == {COPY, CODE}
        with pytest.raises(FragmentMissing):
            disk.read(REF, Code(2, 1), 0, 1)
        disk.delete(REF)
        disk.delete(REF)
        assert not disk.find(REF)

    def test_many_blobs_are_deleted_in_the_order_given(self, disk: Disk) -> None:
        refs = [BlobRef(f"{REF[:-2]}{number:02x}") for number in range(20)]
        for ref in refs:
            put_fragment(disk, ref, b"x")
        left = refs[:15]
        while left:
            left = left[disk.delete_some(left) :]
            assert [each.ref for each in disk.fragments(SET)] == [*left, *refs[15:]]

    def test_a_listing_is_ordered_and_has_only_its_set(self, disk: Disk, disks: Disks) -> None:
        for ref in (OTHER, "50" + REF[2:], REF):
            put_fragment(disk, ref, b"x")
        disks.files(0, REF)[0].with_name("4f-notes").touch()
        assert [each.ref for each in disk.fragments(SET)] == [REF, OTHER]
        assert [each.ref for each in disk.fragments(SET, after=REF)] == [OTHER]
        assert not disk.fragments(SET, after=OTHER)

    def test_damage_to_a_block_affects_only_that_block(self, disk: Disk, disks: Disks) -> None:
        put_fragment(disk, REF, CONTENT[: 3 * BLOCK_BYTES])
        disks.corrupt(0, REF, BLOCK_BYTES + 5)
        with pytest.raises(FragmentDamaged, match="block 1"):
            disk.read(REF, COPY, 0, 3)
        assert disk.read_at_once(REF, COPY, 0, 3) is None
        assert disk.read(REF, COPY, 2, 1)[1] == CONTENT[2 * BLOCK_BYTES : 3 * BLOCK_BYTES]

    def test_a_fragment_with_a_damaged_footer_can_be_listed_and_deleted(self, disk: Disk, disks: Disks) -> None:
        put_fragment(disk, REF, b"content")
        flip(disks.files(0, REF)[0], -1)
        with pytest.raises(FragmentDamaged):
            disk.find(REF)
        put_fragment(disk, REF, b"x", CODE)
        assert [each.code for each in disk.find(REF)] == [CODE]
        assert len(disk.fragments(SET)) == 2
        disk.delete(REF)
        assert not disk.fragments(SET)

    def test_a_file_of_the_local_backend_is_a_copy_until_a_fragment_replaces_it(self, disk: Disk, disks: Disks) -> None:
        directory = disks.path(0) / "blobs/4/f"
        directory.mkdir(parents=True)
        for ref in (REF, OTHER):
            (directory / ref).write_bytes(CONTENT)
        assert read_whole(disk, REF, COPY) == CONTENT
        assert list(disk.find(REF)) == [Fragment(COPY, 0, len(CONTENT), is_legacy=True)]
        put_fragment(disk, REF, CONTENT)
        listed = [(each.ref, each.size_bytes, each.is_legacy) for each in disk.fragments(SET)]
        assert listed == [(REF, len(CONTENT), False), (OTHER, len(CONTENT), True)]
        disk.delete(OTHER, COPY)
        assert not list(directory.iterdir())

    def test_pending_blobs_are_listed_in_order_until_they_are_removed(self, disk: Disk) -> None:
        first = BlobRef("00" * 16)
        for ref in (OTHER, REF, first, REF):
            disk.add_pending(ref)
        assert (list(disk.pending()), disk.state().pending) == ([first, REF, OTHER], 3)
        assert list(disk.pending(after=REF)) == [OTHER]
        disk.remove_pending(REF)
        disk.remove_pending(REF)
        assert list(disk.pending()) == [first, OTHER]

    def test_documents_are_replaced(self, disk: Disk) -> None:
        assert disk.read_document("note") is None
        for content in (CONTENT[:DOCUMENT_MAX_BYTES], b"short", b""):
            disk.write_document("note", content)
            assert disk.read_document("note") == content

    def test_only_a_newer_layout_of_the_same_pool_is_stored(self, disk: Disk, disks: Disks) -> None:
        newer = replace(disks.pool.layout, version=5)
        disk.write_document(LAYOUT, newer.dump())
        disk.write_document(LAYOUT, replace(newer, version=4).dump())
        for wrong in (replace(newer, version=6, pool="other").dump(), b"{}"):
            with pytest.raises(DiskUnavailable, match="refused"):
                disk.write_document(LAYOUT, wrong)
        assert (disk.read_document(LAYOUT), disk.state().layout_version) == (newer.dump(), 5)

    def test_commit_reports_a_layout_that_arrived_during_the_write(self, disk: Disk, disks: Disks) -> None:
        writer = disk.create(REF, COPY, 0)
        writer.write(b"x")
        disk.write_document(LAYOUT, replace(disks.pool.layout, version=2).dump())
        writer.finish(1)
        assert writer.commit() == 2
        writer.discard()

    def test_a_fragment_that_does_not_fit_is_refused(self, disk: Disk) -> None:
        def write() -> None:
            writer = disk.create(REF, COPY, 0, size_hint=disk.state().size_bytes + 1)
            try:
                writer.finish(0)
                writer.commit()
            finally:
                writer.discard()

        with pytest.raises(SlowDown, match="full"):
            write()

    def test_malformed_arguments_are_refused(self, disk: Disk) -> None:
        for call in (
            lambda: disk.find(BlobRef("../disk.json")),
            lambda: disk.delete(BlobRef(REF + "\n")),
            lambda: disk.add_pending(BlobRef(REF.upper())),
            lambda: disk.read(REF, Code(1, 2), 0, 1),
            lambda: disk.read(REF, COPY, -1, 1),
            lambda: disk.read(REF, COPY, 0, READ_BLOCKS_MAX + 1),
            lambda: disk.fragments(256),
            lambda: disk.read_document("../disk.json"),
            lambda: disk.write_document("note", bytes(DOCUMENT_MAX_BYTES + 1)),
            lambda: put_fragment(disk, REF, b"x", CODE, 6),
        ):
            with pytest.raises(ValueError):  # noqa: PT011 - each implementation has its own messages
                call()

    @pytest.mark.parametrize("is_exchanged", [False, True])
    def test_a_disk_that_is_gone_is_unavailable_until_it_is_back(
        self, disk: Disk, disks: Disks, is_exchanged: bool
    ) -> None:
        put_fragment(disk, REF, b"kept")
        put_fragment(disks.disk(1), REF, b"kept")
        disks.unplug(0, is_noticed=False)
        if is_exchanged:
            disks.path(1).rename(disks.path(0))
        before = sorted(disks.path(0).rglob("*"))
        for call in (
            disk.state,
            disk.pending,
            lambda: disk.read(OTHER, COPY, 0, 1),
            lambda: disk.find(REF),
            lambda: disk.delete(REF),
            lambda: disk.fragments(SET),
            lambda: disk.add_pending(REF),
            lambda: disk.remove_pending(REF),
            lambda: disk.read_document(LAYOUT),
            lambda: disk.write_document("note", b""),
            lambda: put_fragment(disk, OTHER, b"x"),
        ):
            with pytest.raises(DiskUnavailable):
                call()
        assert sorted(disks.path(0).rglob("*")) == before
        if is_exchanged:
            disks.path(0).rename(disks.path(1))
            disks.path(0).mkdir()
        disks.plug(0)
        put_fragment(disk, OTHER, b"new")
        assert [read_whole(disk, ref, COPY) for ref in (REF, OTHER)] == [b"kept", b"new"]

    def test_a_write_fails_if_the_disk_is_unmounted_before_the_commit(self, disk: Disk, disks: Disks) -> None:
        writer = disk.create(REF, CODE, 0)
        writer.write(b"x")
        disks.unplug(0, is_noticed=False)

        def end() -> None:
            writer.finish(4)
            writer.commit()

        with pytest.raises(DiskUnavailable):
            end()
        writer.discard()
        assert not list(disks.path(0).iterdir())
