"""Small fragments share a file and a sync. They survive the loss of their links, and give their space back."""

from __future__ import annotations

import errno
import json
import os
import shutil
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from random import Random

import pytest

from bleepstore.domain.errors import SlowDown
from bleepstore.domain.types import BlobRef
from bleepstore.storage.erasure.code import COPY
from bleepstore.storage.erasure.disk import READ_BLOCKS_MAX, Disk, DiskUnavailable, FragmentDamaged, FragmentMissing
from bleepstore.storage.erasure.disks import directory, pack, packs
from bleepstore.storage.erasure.disks.local import LocalDisk
from bleepstore.util import syscalls
from tests import ROOT
from tests.support.damage import flip, stored_at
from tests.support.disks import mounted_image
from tests.support.pools import Disks, put_fragment, require_packs
from tests.support.waiting import eventually, wait_until

SET = 0x4F
REFS = [BlobRef(f"4f{number:030x}") for number in range(8)]
CONTENTS = {ref: Random(ref).randbytes(70_000) for ref in REFS}
KILLED = """
import os, signal, sys
from random import Random
from bleepstore.storage.erasure.code import COPY
from bleepstore.storage.erasure.disks.local import LocalDisk
disk = LocalDisk(sys.argv[1], sys.argv[2], reserve_bytes=0)
for ref in sys.argv[3:]:
    writer = disk.create(ref, COPY, 0, 70_000)
    writer.write(Random(ref).randbytes(70_000))
    writer.finish(70_000)
    writer.commit()
os.kill(os.getpid(), signal.SIGKILL)
"""


@pytest.fixture
def disks(tmp_path: Path) -> Iterator[Disks]:
    require_packs(tmp_path)
    with Disks(tmp_path, 2) as created:
        yield created


@pytest.fixture
def disk(disks: Disks) -> LocalDisk:
    return disks.disk(0)


def put(disk: Disk, refs: list[BlobRef] = REFS) -> None:
    for ref in refs:
        put_fragment(disk, ref, CONTENTS[ref])


def put_and_die(disk: LocalDisk) -> None:
    ended = subprocess.run([sys.executable, "-c", KILLED, disk.path, disk.id, *REFS], cwd=ROOT, capture_output=True)
    assert ended.returncode == -signal.SIGKILL, ended.stderr


def read(disk: Disk, ref: BlobRef) -> bytes:
    return disk.read(ref, COPY, 0, READ_BLOCKS_MAX)[1]


def stored(disk: Disk) -> dict[BlobRef, bytes]:
    return {each.ref: read(disk, each.ref) for each in disk.fragments(SET)}


def all_but(*refs: BlobRef) -> dict[BlobRef, bytes]:
    return {ref: content for ref, content in CONTENTS.items() if ref not in refs}


def pack_files(disks: Disks) -> list[Path]:
    return list(disks.path(0).glob("fragments/packs/??/*"))


def unsettled(disks: Disks) -> list[Path]:
    return list(disks.path(0).glob("fragments/packs/unsettled/*"))


def link(disks: Disks, ref: BlobRef) -> Path:
    (found,) = disks.files(0, ref)
    return found


def lose_links(disks: Disks) -> None:
    """Do the worst that a power cut can do to what has not been synced."""
    shutil.rmtree(disks.path(0) / "fragments/copies")


def ask(question: str, disk: Disk, disks: Disks, ref: BlobRef, count: int) -> object:
    """Return whether the disk knows of the fragment `ref`, and of `count` in all."""
    return {
        "read": lambda: read(disk, ref) == CONTENTS[ref],
        "find": lambda: len(disk.find(ref)) == 1,
        "list": lambda: len(disk.fragments(SET)) == count,
        "delete": lambda: disk.delete_some([ref]) and not has_bytes_of(disks, CONTENTS[ref]),
    }[question]()


def has_bytes_of(disks: Disks, content: bytes) -> bool:
    return any(content[:64] in each.read_bytes() for each in pack_files(disks))


@pytest.mark.parametrize("size_bytes", [0, 1, 4_018, 4_019, 4_096, packs.PACKED_MAX_BYTES, packs.PACKED_MAX_BYTES + 1])
@pytest.mark.parametrize("hint", [0, None])
def test_only_a_fragment_that_is_known_to_be_small_and_stays_so_is_packed(
    disk: LocalDisk, disks: Disks, size_bytes: int, hint: int | None
) -> None:
    content, writer = Random(1).randbytes(size_bytes), disk.create(REFS[0], COPY, 0, hint)
    for start in range(0, size_bytes, 100_000):
        buffer = bytearray(content[start : start + 100_000])
        writer.write(memoryview(buffer))
        buffer[:] = bytes(len(buffer))
    writer.finish(size_bytes)
    writer.commit()
    assert link(disks, REFS[0]).is_symlink() == (hint is not None and size_bytes <= packs.PACKED_MAX_BYTES)
    assert [each.size_bytes for each in disk.fragments(SET)] == [size_bytes]
    assert read(disk, REFS[0]) == content
    assert disk.read_at_once(REFS[0], COPY, 0, READ_BLOCKS_MAX) in (None, disk.read(REFS[0], COPY, 0, READ_BLOCKS_MAX))


def test_waiting_fragments_share_one_sync_and_none_is_visible_before_it(
    disk: LocalDisk, disks: Disks, monkeypatch: pytest.MonkeyPatch
) -> None:
    put(disk, REFS[:1])
    visible, fdatasync, has_begun = [], os.fdatasync, threading.Event()

    def sync(fd: int) -> None:
        has_begun.set()
        if not visible:
            wait_until(lambda: len(disk._packs._waiting) == 6, "the other fragments")
        visible.append(sum(bool(disks.files(0, ref)) for ref in REFS))
        fdatasync(fd)

    monkeypatch.setattr(os, "fdatasync", sync)
    monkeypatch.setattr(os, "fsync", lambda _: pytest.fail("one sync is enough"))
    with ThreadPoolExecutor(len(REFS)) as threads:
        first = threads.submit(put, disk, REFS[1:2])
        has_begun.wait()
        list(threads.map(lambda ref: put(disk, [ref]), REFS[2:]))
        first.result()
    assert (visible, stored(disk), len(pack_files(disks))) == ([1, 2], CONTENTS, 1)


@pytest.mark.parametrize("question", ["read", "find", "list", "delete"])
def test_lost_links_return_before_the_disk_answers(disk: LocalDisk, disks: Disks, question: str) -> None:
    put_and_die(disk)
    lose_links(disks)
    assert ask(question, disk, disks, REFS[3], len(REFS))
    assert stored(disk) == (all_but(REFS[3]) if question == "delete" else CONTENTS)
    assert eventually(lambda: not unsettled(disks))


@pytest.mark.parametrize("is_written_first", [False, True])
def test_a_copy_without_links_gets_them_back_for_all_packs_but_not_for_deleted_fragments(
    disk: LocalDisk, disks: Disks, is_written_first: bool
) -> None:
    for refs in (REFS[:4], REFS[4:7]):
        put(disk, refs)
        disk.close()
    disk.delete(REFS[1])
    assert (len(pack_files(disks)), unsettled(disks)) == (2, [])
    subprocess.run(
        ["find", disks.path(0), "-depth", "(", "-type", "l", "-o", "-name", "unsettled", ")", "-delete"], check=True
    )
    if is_written_first:
        put(disk, REFS[7:])
    assert stored(disk) == (all_but(REFS[1]) if is_written_first else all_but(REFS[1], REFS[7]))


def test_a_disk_that_is_too_full_to_recover_deletes_but_calls_nothing_missing(disk: LocalDisk, disks: Disks) -> None:
    def fail(*_: str) -> None:
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    put_and_die(disk)
    link(disks, REFS[0]).unlink()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(os, "symlink", fail)
        with pytest.raises(SlowDown):
            read(disk, REFS[0])
        disk.delete(REFS[1])
        assert read(disk, REFS[2]) == CONTENTS[REFS[2]]
    assert stored(disk) == all_but(REFS[1])


def test_no_reader_misses_a_fragment_while_another_is_recovering(disk: LocalDisk, disks: Disks) -> None:
    put_and_die(disk)
    lose_links(disks)
    others = [LocalDisk(disk.path, disk.id, reserve_bytes=0) for _ in REFS]
    with ThreadPoolExecutor(len(REFS)) as threads:
        assert list(threads.map(read, others, REFS)) == list(CONTENTS.values())
    assert eventually(lambda: stored(disk) == CONTENTS and not unsettled(disks))
    for other in others:
        other.close()


def test_recovery_skips_erased_torn_and_damaged_records_and_keeps_a_replacement(disk: LocalDisk, disks: Disks) -> None:
    put_and_die(disk)
    (pack,), extents = pack_files(disks), [stored_at(link(disks, ref)) for ref in REFS]
    flip(link(disks, REFS[1]), 5)
    flip(pack, extents[3][1] - 2)  # the size in the tag before it
    with pack.open("r+b") as file:
        syscalls.punch_hole(file.fileno(), extents[4][1], extents[5][1] - extents[4][1])
        file.truncate(extents[7][1] + 5_000)
    lose_links(disks)
    put_fragment(disk, REFS[5], b"replaced")
    with pytest.raises(FragmentDamaged):
        read(disk, REFS[1])
    disk.delete(REFS[1])
    assert stored(disk) == all_but(*(REFS[number] for number in (1, 2, 4, 7))) | {REFS[5]: b"replaced"}


def test_recovery_replaces_a_link_whose_deletion_a_power_cut_has_undone(disk: LocalDisk, disks: Disks) -> None:
    put(disk)
    path, erased = link(disks, REFS[0]), os.readlink(link(disks, REFS[0]))
    disk.delete_some(REFS)
    put_and_die(disk)
    path.unlink()
    path.symlink_to(erased)
    assert read(disk, REFS[0]) == CONTENTS[REFS[0]]


def test_a_pack_inside_an_object_restores_nothing(disk: LocalDisk, disks: Disks) -> None:
    put(disks.disk(1), REFS[:1])
    (theirs,) = disks.path(1).glob("fragments/packs/??/*")
    put_fragment(disk, REFS[1], theirs.read_bytes())
    (pack,) = pack_files(disks)
    flip(pack, -30)  # its own tag, so that recovery looks at every page
    disk.close()
    lose_links(disks)
    (disks.path(0) / "fragments/packs/canary").unlink()
    assert stored(disk) == {}


@pytest.mark.parametrize("is_settled", [False, True])
@pytest.mark.parametrize("question", ["read", "find", "list", "delete"])
def test_a_link_that_a_job_has_removed_returns_although_the_canary_is_there(
    disk: LocalDisk, disks: Disks, question: str, is_settled: bool
) -> None:
    with closing(LocalDisk(disk.path, disk.id, reserve_bytes=0)) as other:
        put(other)
        other.delete(REFS[1])
        if is_settled:
            other.close()
        lose_links(disks)
        assert ask(question, disk, disks, REFS[3], len(REFS) - 1)
        assert stored(disk) == (all_but(REFS[1], REFS[3]) if question == "delete" else all_but(REFS[1]))
        assert len(unsettled(disks)) == (not is_settled)


def test_a_listing_indexes_the_packs_of_an_earlier_release_and_drops_deleted_fragments(
    disk: LocalDisk, disks: Disks
) -> None:
    put(disk)
    disk.close()
    index = disks.path(0) / "fragments/packs/index/4f"
    shutil.rmtree(index.parent)
    disk.fragments(SET)
    index.write_bytes(b"\n4f\xff torn" + index.read_bytes() + b"\n4f00")
    lose_links(disks)
    assert stored(disk) == CONTENTS
    disk.delete_some(REFS[:4])
    assert stored(disk) == all_but(*REFS[:4])
    assert [line.split()[0] for line in sorted(index.read_text().strip().splitlines())] == REFS[4:]


@pytest.mark.full
def test_a_miss_on_a_read_only_disk_reads_no_pack_again(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with mounted_image(tmp_path, "ext4") as root, Disks(root, 2) as disks:
        put_and_die(disks.disk(0))
        subprocess.run(["mount", "--bind", "-o", "ro", disks.path(0), disks.path(0)], check=True)
        disk, read_tag, tags_read = disks.disk(0), pack.read_tag, []
        monkeypatch.setattr(pack, "read_tag", lambda *where: tags_read.append(where) or read_tag(*where))
        assert not disk.find(BlobRef("4f" * 16))
        assert len(tags_read) == len(REFS)
        wait_until(lambda: disk._packs._stuck, "the attempt to settle the pack")
        assert not disk.find(BlobRef("4f" * 16))
        assert len(tags_read) == len(REFS)
        assert stored(disk) == CONTENTS


@pytest.mark.full
@pytest.mark.parametrize("options", [("xfs", "-b", "size=65536"), ("ext4", "-O", "bigalloc", "-C", "65536")])
def test_a_disk_with_large_blocks_gets_no_packs_and_frees_those_that_it_has(tmp_path: Path, options: list[str]) -> None:
    with mounted_image(tmp_path, *options) as root, Disks(root, 2) as disks:
        put(disks.disk(0), REFS[:1])
        assert not pack_files(disks)
        with closing(LocalDisk(str(disks.path(0)), disks.member(0).id, reserve_bytes=0)) as earlier_release:
            earlier_release._packs._suits_file_system = True
            put(earlier_release, REFS[1:])
        assert pack_files(disks)
        disks.disk(0).delete_some(REFS[::2])
        assert stored(disks.disk(0)) == all_but(*REFS[::2])
        disks.disk(0).delete_some(REFS)
        assert not pack_files(disks)


def test_a_deleted_fragments_bytes_go_at_once_and_its_pack_with_the_last_one(
    disk: LocalDisk, disks: Disks, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(packs, "PACK_BYTES", 4 * 70_000)
    put(disk)
    wait_until(lambda: not unsettled(disks), "the settling of the full packs")
    blocks = sum(each.stat().st_blocks for each in pack_files(disks))
    disk.delete(REFS[1])
    assert not has_bytes_of(disks, CONTENTS[REFS[1]])
    assert (blocks - sum(each.stat().st_blocks for each in pack_files(disks))) * 512 >= 65_536
    assert (stored(disk), len(pack_files(disks))) == (all_but(REFS[1]), 2)
    for ref in REFS[:4]:
        disk.delete(ref)
    assert (stored(disk), len(pack_files(disks))) == (all_but(*REFS[:4]), 1)


def test_an_emptied_pack_takes_more_fragments_until_it_is_settled(disk: LocalDisk, disks: Disks) -> None:
    for ref in REFS[:2]:
        put(disk, [ref])
        assert read(disk, ref) == CONTENTS[ref]
        disk.delete(ref)
        assert len(pack_files(disks)) == 1
    disk.close()
    assert pack_files(disks) == unsettled(disks) == []


@pytest.mark.parametrize("content", [b"small", bytes(packs.PACKED_MAX_BYTES + 1)], ids=["record", "file"])
def test_a_replaced_record_is_erased(disk: LocalDisk, disks: Disks, content: bytes) -> None:
    put(disk)
    put_fragment(disk, REFS[2], content)
    assert stored(disk) == CONTENTS | {REFS[2]: content}
    assert not has_bytes_of(disks, CONTENTS[REFS[2]])


@pytest.mark.parametrize("mistake", ["neighbour", "text", "pack", "start"])
def test_a_wrong_link_is_damage_and_deleting_it_erases_only_its_own_record(
    disk: LocalDisk, disks: Disks, mistake: str
) -> None:
    put(disk)
    path, text = link(disks, REFS[0]), os.readlink(link(disks, REFS[1]))
    pack, start, size_bytes = text.split(":")
    wrong = {
        "neighbour": text,
        "text": "elsewhere",
        "pack": f"{'0' * 32}:{start}:{size_bytes}",
        "start": f"{pack}:{int(start) + 4_096}:{size_bytes}",
    }
    path.unlink()
    path.symlink_to(wrong[mistake])
    with pytest.raises(FragmentDamaged):
        read(disk, REFS[0])
    assert (disk.read_at_once(REFS[0], COPY, 0, 1), len(disk.fragments(SET))) == (None, len(REFS))
    disk.delete(REFS[0])
    assert stored(disk) == all_but(REFS[0])


def test_a_fragment_that_is_deleted_during_a_read_is_missing_and_not_damaged(
    disk: LocalDisk, monkeypatch: pytest.MonkeyPatch
) -> None:
    put(disk)
    pread = os.pread

    def delete_first(*arguments: int) -> bytes:
        monkeypatch.setattr(os, "pread", pread)
        disk.delete(REFS[0])
        return pread(*arguments)

    monkeypatch.setattr(os, "pread", delete_first)
    with pytest.raises(FragmentMissing):
        read(disk, REFS[0])


@pytest.mark.parametrize(("number", "expected"), [(errno.EIO, DiskUnavailable), (errno.ENOSPC, SlowDown)])
def test_after_a_failed_sync_nothing_of_the_fragment_stays_and_the_pack_takes_no_more(
    disk: LocalDisk, disks: Disks, number: int, expected: type[Exception]
) -> None:
    def fail(_: int) -> None:
        raise OSError(number, os.strerror(number))

    put(disk, REFS[:4])
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(os, "fdatasync", fail)
        with pytest.raises(expected):
            put(disk, REFS[4:5])
    put(disk, REFS[5:])
    assert (stored(disk), len(pack_files(disks))) == (all_but(REFS[4]), 2)
    assert not has_bytes_of(disks, CONTENTS[REFS[4]])


def test_a_disk_that_is_exchanged_for_its_copy_gets_a_new_pack(disk: LocalDisk, disks: Disks) -> None:
    put(disk, REFS[:4])
    original = disks.path(0).rename(disks.root / "original")
    shutil.copytree(original, disks.path(0), symlinks=True)
    put(disk, REFS[4:])
    assert (stored(disk), len(pack_files(disks))) == (CONTENTS, 2)


def test_the_first_pack_raises_the_disks_format_and_packs_stay_readable_when_they_are_off(disks: Disks) -> None:
    def formats() -> list[int]:
        return [json.loads((path / "disk.json").read_bytes())["format"] for path in disks.paths]

    plain = LocalDisk(str(disks.path(0)), disks.member(0).id, reserve_bytes=0, may_pack=lambda: False)
    put(plain, REFS[:4])
    assert (formats(), pack_files(disks)) == ([1, 1], [])
    put(disks.disk(0), REFS[4:])
    assert (formats(), stored(plain)) == ([2, 1], CONTENTS)
    plain.close()
    (disks.path(0) / "disk.json").unlink()
    directory.prepare(str(disks.path(0)), pool=disks.pool.layout.pool)
    assert formats() == [2, 1]
