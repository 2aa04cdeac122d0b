"""Measures how fast a replaced disk is rebuilt, as a ratio to the speed at which that disk writes one large file.

    python -m loadtests.storage.healing                                   # copies and 4+2, in directories of one file system
    python -m loadtests.storage.healing --codes 4+2 /disk{1..6}/bench     # on real disks, in directories that it creates

If the directories share a device, the reads of the rebuild would compete with its writes, which separate disks do not.
The fragments are then read into the page cache beforehand.
"""

from __future__ import annotations

import argparse
import fcntl
import logging
import mmap
import os
import shutil
import statistics
import tempfile
import time
from collections.abc import Sequence
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from typing import NamedTuple

from bleepstore import runtime
from bleepstore.core.clock.store_clock import StoreClock
from bleepstore.core.store import Store
from bleepstore.healing import disk_changes
from bleepstore.healing.repairs import Repairs
from bleepstore.healing.survey import Survey
from bleepstore.metadata.engines.memory import MemoryStore
from bleepstore.storage.erasure.backend import ErasureStorage
from bleepstore.storage.erasure.calls import DiskCalls
from bleepstore.storage.erasure.code import Code
from bleepstore.storage.erasure.pool import Pool

MIB = 1 << 20
TARGET = 0.5


class Round(NamedTuple):
    disk_mb_per_s: float
    healing_mb_per_s: float
    blobs_per_s: float
    cpu_s_per_gb: float
    ratio: float


def main(arguments: Sequence[str] | None = None) -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("directories", nargs="*", type=Path, help="one for each disk; they must not exist")
    parser.add_argument("--codes", default="1+2,4+2")
    parser.add_argument("--blob-kib", type=int, default=16_384)
    parser.add_argument("--disk-mib", type=int, default=512, help="the data on each disk")
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args(arguments)
    logging.disable(logging.WARNING)  # the wiped disk is expected
    print(f"code  disk MB/s  healing MB/s  blobs/s  CPU s/GB  ratio (target {TARGET})")
    for text in options.codes.split(","):
        code = Code(*map(int, text.split("+")))
        with ExitStack() as stack:
            paths = options.directories[: code.width]
            if not paths:
                root = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="healing-", dir=".")))
                paths = [root / str(number) for number in range(code.width)]
            for path in paths:
                path.mkdir()
                stack.callback(shutil.rmtree, path)
            rounds = measure(paths, code, options.blob_kib << 10, options.disk_mib * MIB, options.rounds)
        medians = map(statistics.median, zip(*rounds, strict=True))
        print("{:4}  {:9.0f}  {:12.0f}  {:7.0f}  {:8.2f}  {:5.2f}".format(text, *medians))


def measure(paths: Sequence[Path], code: Code, blob_bytes: int, disk_bytes: int, rounds: int) -> list[Round]:
    pool = Pool([str(each) for each in paths], data=code.data, parity=code.parity)
    with closing(ErasureStorage(pool)) as storage:
        storage.open()
        chunk = memoryview(os.urandom(MIB))
        for _ in range(max(disk_bytes * code.data // blob_bytes, 1)):
            with storage.create(blob_bytes) as writer:
                for start in range(0, blob_bytes, MIB):
                    writer.write(chunk[: blob_bytes - start])
                writer.commit()
        store = Store(MemoryStore(), storage, runtime.now_ms)
        return [_rebuild(store, pool, paths, disk_bytes) for _ in range(rounds)]


def _rebuild(store: Store, pool: Pool, paths: Sequence[Path], disk_bytes: int) -> Round:
    shutil.rmtree(paths[0])
    paths[0].mkdir()
    disk_bytes_per_s = _write_speed(paths[0] / "probe", disk_bytes)
    for path in paths[1:]:
        if path.stat().st_dev == paths[0].stat().st_dev:
            for file in path.glob("fragments/*/*/*/*"):
                file.read_bytes()
    disk_changes.replace(store.metadata, pool, str(paths[0]))
    repairs, clock = Repairs(store, pool, DiskCalls(pool)), StoreClock(store)
    survey = Survey(repairs, store.limits.orphan_grace_s)
    began_s, began_cpu_s = time.perf_counter(), time.process_time()
    while survey.run(clock.read()):
        pass
    took_s, cpu_s, report = time.perf_counter() - began_s, time.process_time() - began_cpu_s, repairs.report
    bytes_per_s = report.bytes_written / took_s
    return Round(
        disk_bytes_per_s / 1e6,
        bytes_per_s / 1e6,
        report.blobs_healed / took_s,
        cpu_s / report.bytes_written * 1e9,
        bytes_per_s / disk_bytes_per_s,
    )


def _write_speed(file: Path, size_bytes: int) -> float:
    """Return the bytes per second of one sequential write with direct I/O, including its fsync."""
    buffer = mmap.mmap(-1, MIB)
    buffer.write(os.urandom(MIB))
    with file.open("wb", buffering=0) as output:
        with suppress(OSError):  # the file system does not support it
            fcntl.fcntl(output, fcntl.F_SETFL, os.O_DIRECT)
        began_s = time.perf_counter()
        for _ in range(size_bytes // MIB):
            output.write(buffer)
        os.fsync(output.fileno())
        took_s = time.perf_counter() - began_s
    file.unlink()
    return size_bytes / took_s


if __name__ == "__main__":
    main()
