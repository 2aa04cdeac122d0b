"""Measures the current and peak memory use of processes."""

from __future__ import annotations

import array
import os
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.support.process_tree import tree

MIB = 1 << 20
PAGE_BYTES = os.sysconf("SC_PAGE_SIZE")

# Flag bits in an entry of /proc/PID/pagemap. See proc(5).
PRESENT, OF_A_FILE = 1 << 63, 1 << 61


@dataclass
class Growth:
    """The result of `growth`. When the block ends, `peak_bytes` is the largest peak RSS increase of any process."""

    peak_bytes: int = 0


@contextmanager
def growth(pids: Iterable[int]) -> Iterator[Growth]:
    """Measure each process's memory growth during the block, using the kernel's high-water mark."""
    measured = Growth()
    before = {}
    for pid in pids:
        Path(f"/proc/{pid}/clear_refs").write_text("5")  # resets the high-water mark to the current RSS
        before[pid] = resident_bytes(pid)
    yield measured
    measured.peak_bytes = max(_status_bytes(pid, "VmHWM") - resident for pid, resident in before.items())


def resident_bytes(pid: int) -> int:
    return _status_bytes(pid, "VmRSS")


def own_bytes(pid: int) -> int:
    """Return the memory that a process tree would use if it were alone on the machine.

    Pages shared within the tree count once, and pages shared with other processes count in full. The kernel's
    proportional set size divides library pages among all processes that map them, including the test's own Python. That
    makes it about 15 MB lower in tests, and different in other environments.
    """
    anonymous, of_files = 0, set[tuple[str, int]]()
    for each in tree(pid):
        rollup = Path(f"/proc/{each}/smaps_rollup").read_text()
        anonymous += sum(_field_bytes(rollup, field) for field in ("Pss_Anon", "Pss_Shmem"))
        of_files.update(_file_pages(each))
    return anonymous + len(of_files) * PAGE_BYTES


def _file_pages(pid: int) -> Iterator[tuple[str, int]]:
    """Yield (file, page number) for every resident file-backed page that is unmodified since it was mapped."""
    with open(f"/proc/{pid}/pagemap", "rb", buffering=0) as pagemap:
        for line in Path(f"/proc/{pid}/maps").read_text().splitlines():
            # 7f0c2a000000-7f0c2a021000 r-xp 00002000 08:01 1835 /usr/lib/…
            span, _, offset, _, inode, *path = line.split(maxsplit=5)
            if inode == "0" or path[0].startswith(("/dev/shm/", "/dev/zero", "/memfd:", "/SYSV")):
                continue  # anonymous and shared memory have already been counted
            start, end = (int(address, 16) // PAGE_BYTES for address in span.split("-"))
            pagemap.seek(start * 8)
            entries = array.array("Q", pagemap.read((end - start) * 8))
            first = int(offset, 16) // PAGE_BYTES
            wanted = PRESENT | OF_A_FILE
            yield from ((path[0], first + at) for at, entry in enumerate(entries) if entry & wanted == wanted)


def _status_bytes(pid: int, field: str) -> int:
    return _field_bytes(Path(f"/proc/{pid}/status").read_text(), field)


def _field_bytes(text: str, field: str) -> int:
    """Return a field's value in bytes from text with lines like `Field:  123 kB`."""
    return int(text.partition(f"{field}:")[2].split()[0]) * 1024
