"""When a block may skip its verification."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

from bleepstore.core.integrity import recent
from bleepstore.core.integrity.block_records import SECTION_BYTES
from bleepstore.core.integrity.recent import TRUST_S, VerifiedBlobs, end_trust
from bleepstore.domain.blocks import BLOCK_BYTES
from bleepstore.domain.types import FileSpan
from bleepstore.util import page_cache, syscalls
from tests.support.waiting import wait_until

SIZE = 64 * BLOCK_BYTES


class Rig:
    def __init__(self, file):
        self.now_s = 0.0
        self.blobs = VerifiedBlobs(monotonic=lambda: self.now_s)
        self.fd = file.fileno()
        os.write(self.fd, bytes(SIZE))
        os.fsync(self.fd)

    def file(self, ref):
        return self.blobs.file_of(ref, FileSpan(self.fd, 0, SIZE), 0)

    def verify(self, start=0, end=SIZE, ref="blob"):
        file = self.file(ref)
        file.is_trusted(start, end)
        os.pread(self.fd, end - start, start)
        file.add(start, end)

    def trusts(self, start=0, end=SIZE, ref="blob"):
        return self.file(ref).is_trusted(start, end)

    def until_changed(self, change):
        """Repeat a change until the file system's coarse clock shows it."""
        before = os.fstat(self.fd).st_ctime_ns
        wait_until(lambda: (change(), os.fstat(self.fd).st_ctime_ns != before)[1], "a new change time")


@pytest.fixture
def rig(request, tmp_path):
    """The file is in memory, so that the kernel cannot drop its pages, unless the test wants it on a disk."""
    if not syscalls.IS_LINUX:
        pytest.skip("run this on Linux, because only it tells what is in the page cache")
    with (tmp_path / "blob").open("w+b") if hasattr(request, "param") else syscalls.anonymous_file("blob") as file:
        yield Rig(file)


def test_only_the_verified_blocks_are_trusted(rig):
    rig.verify(BLOCK_BYTES, 3 * BLOCK_BYTES)
    assert [rig.trusts(at * BLOCK_BYTES, (at + 1) * BLOCK_BYTES) for at in range(4)] == [False, True, True, False]
    assert not rig.trusts(BLOCK_BYTES, 4 * BLOCK_BYTES)
    assert not rig.trusts(BLOCK_BYTES, 2 * BLOCK_BYTES, "another")


def test_a_range_across_two_sections_needs_both(rig):
    start, end = SECTION_BYTES - BLOCK_BYTES, SECTION_BYTES + BLOCK_BYTES
    os.pwrite(rig.fd, bytes(end - start), start)
    rig.verify(start, SECTION_BYTES)
    assert not rig.trusts(start, end)
    rig.verify(SECTION_BYTES, end)
    assert rig.trusts(start, end)


def test_trust_ends_after_a_while(rig):
    rig.verify()
    rig.now_s += TRUST_S - 1
    assert rig.trusts()
    rig.now_s += 1
    assert not rig.trusts()


@pytest.mark.parametrize("change", [lambda fd: os.pwrite(fd, b"x", 0), end_trust], ids=["written", "found damaged"])
def test_trust_ends_when_the_file_changes(rig, change):
    rig.verify()
    rig.until_changed(lambda: change(rig.fd))
    assert not rig.trusts(BLOCK_BYTES, 2 * BLOCK_BYTES)


@pytest.mark.parametrize("rig", ["on a disk"], indirect=True)
def test_trust_ends_when_a_page_has_left_the_cache_even_if_it_comes_back(rig):
    rig.verify()
    os.posix_fadvise(rig.fd, 0, 0, os.POSIX_FADV_DONTNEED)
    if page_cache.is_in_page_cache(rig.fd, 0, SIZE):
        pytest.skip("set TMPDIR to a directory on a disk, because this one is in memory")
    for at in (0, SIZE - 1):
        os.pread(rig.fd, 1, at)
    assert not rig.trusts()
    os.pread(rig.fd, SIZE, 0)
    assert not rig.trusts()


@pytest.mark.parametrize("rig", ["on a disk"], indirect=True)
def test_the_pages_of_another_users_file_do_not_pass_for_cached(rig):
    if os.geteuid():
        pytest.skip("run this as root, who can become another user")
    os.ftruncate(rig.fd, 2 * SIZE)  # a hole has no pages
    fd = os.open(f"/proc/self/fd/{rig.fd}", os.O_RDONLY)
    os.fchmod(fd, 0o644)
    program = (
        "import os; from bleepstore.util.page_cache import is_in_page_cache as test; "
        f"test({fd}, 0, 1); os.setuid(65534); print(test({fd}, {SIZE}, {SIZE}))"
    )
    try:
        assert subprocess.check_output([sys.executable, "-c", program], pass_fds=[fd], text=True) == "False\n"
    finally:
        os.close(fd)


@pytest.mark.parametrize("mode", ["always", "never"])
def test_the_other_modes_trust_nothing(mode):
    assert VerifiedBlobs(mode).file_of("blob", FileSpan(0, 0, 1), 0) is None


def test_new_entries_replace_expired_ones_and_no_others(rig):
    for number in range(100):
        rig.now_s += TRUST_S / 10
        rig.verify(0, 1, str(number))
    assert [ref for ref, _ in rig.blobs.sections] == [str(number) for number in range(90, 100)]


def test_only_the_newest_sections_are_remembered(rig):
    for number in range(recent.SECTIONS_MAX + 1):
        rig.verify(0, 1, str(number))
    assert (rig.trusts(0, 1, "0"), rig.trusts(0, 1, "1")) == (False, True)
