"""Measures how fast a replaced disk is rebuilt, as a ratio to the speed at which that disk writes one large file.

    python -m loadtests.storage.healing                                   # copies and 4+2, in directories of one file system
    python -m loadtests.storage.healing --codes 4+2 /disk{1..6}/bench     # on real disks, in directories that it creates

If the directories share a device, the reads of the rebuild would compete with its writes, which separate disks do not.
The fragments are then read into the page cache beforehand.

If MINIO_BIN or the PATH has MinIO, it then rebuilds the same objects in the same directories, for codes from 2+2 on that
have two parity fragments. Its time runs from its first file of an object to its last, so it excludes the wait until it
notices the disk. Ours includes the listing of all disks. In the end, each must read every object without two other disks.
"""

from __future__ import annotations

import argparse
import fcntl
import glob
import logging
import mmap
import os
import shutil
import statistics
import tempfile
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing, suppress
from functools import partial
from pathlib import Path
from typing import NamedTuple

from bleepstore import runtime
from bleepstore.core.clock.store_clock import StoreClock
from bleepstore.core.ownership.monitor import OwnershipMonitor
from bleepstore.core.store import Store
from bleepstore.healing import disk_changes
from bleepstore.healing.repairs import Repairs
from bleepstore.healing.survey import Survey
from bleepstore.metadata.engines.memory import MemoryStore
from bleepstore.storage.erasure.backend import ErasureStorage
from bleepstore.storage.erasure.calls import DiskCalls
from bleepstore.storage.erasure.code import Code
from bleepstore.storage.erasure.pool import Pool
from loadtests.storage.erasure import BUCKET, connect
from loadtests.support import peers
from loadtests.support.interrupts import end_in_order
from loadtests.support.sequential import MIB, Client
from tests.contract.storage_contract import read_all
from tests.support.process_tree import cpu_s
from tests.support.waiting import attempts

MINIO_WAIT_MAX_S = 600.0
MINIO_SETTLE_S = 2.0  # to record that the disk is healed
TARGET = 0.5


class Round(NamedTuple):
    disk_mb_per_s: float
    healing_mb_per_s: float
    blobs_per_s: float
    cpu_s_per_gb: float
    ratio: float

    @classmethod
    def of(cls, disk_bytes_per_s: float, blobs: int, size_bytes: int, took_s: float, busy_s: float) -> Round:
        rate = size_bytes / took_s
        return cls(
            disk_bytes_per_s / 1e6, rate / 1e6, blobs / took_s, busy_s / size_bytes * 1e9, rate / disk_bytes_per_s
        )


def main(arguments: Sequence[str] | None = None) -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("directories", nargs="*", type=Path, help="one for each disk; they must not exist")
    parser.add_argument("--codes", default="1+2,4+2")
    parser.add_argument("--blob-kib", type=int, default=16_384)
    parser.add_argument("--disk-mib", type=int, default=512, help="the data on each disk")
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args(arguments)
    logging.disable(logging.WARNING)  # the wiped disk is expected
    end_in_order()
    body = os.urandom(options.blob_kib << 10)
    print(f"server      code  disk MB/s  healing MB/s  blobs/s  CPU s/GB  ratio (target {TARGET})")
    for text in options.codes.split(","):
        code = Code(*map(int, text.split("+")))
        servers: dict[str, Callable[..., list[Round]]] = {"BleepStore": measure}
        if code.data >= code.parity == 2 and (program := peers.find("minio")):
            servers["MinIO"] = partial(measure_minio, program)
        for name, run in servers.items():
            with ExitStack() as stack:
                paths = options.directories[: code.width]
                if not paths:
                    root = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="healing-", dir=".")))
                    paths = [root / str(number) for number in range(code.width)]
                for path in paths:
                    path.mkdir()
                    stack.callback(shutil.rmtree, path)
                rounds = run(paths, code, body, options.disk_mib * MIB, options.rounds)
            medians = map(statistics.median, zip(*rounds, strict=True))
            print("{:10}  {:4}  {:9.0f}  {:12.0f}  {:7.0f}  {:8.2f}  {:5.2f}".format(name, text, *medians), flush=True)


def measure(paths: Sequence[Path], code: Code, body: bytes, disk_bytes: int, rounds: int) -> list[Round]:
    pool = Pool([str(each) for each in paths], data=code.data, parity=code.parity)
    with closing(ErasureStorage(pool)) as storage:
        storage.open()
        refs = []
        for _ in range(max(disk_bytes * code.data // len(body), 1)):
            with storage.create(len(body)) as writer:
                writer.write(memoryview(body))
                refs.append(writer.commit())
        metadata = MemoryStore()
        store = Store(metadata, storage, runtime.now_ms, OwnershipMonitor(metadata))
        results = [_rebuild(store, pool, paths, disk_bytes) for _ in range(rounds)]
        for path in paths[1 : 1 + code.parity]:
            _wipe(path)
        assert all(read_all(storage.read(ref)) == body for ref in refs)
        return results


def measure_minio(
    program: str, paths: Sequence[Path], code: Code, body: bytes, disk_bytes: int, rounds: int
) -> list[Round]:
    keys = [f"{BUCKET}/{number}" for number in range(max(disk_bytes * code.data // len(body), 1))]
    with tempfile.TemporaryDirectory() as folder, peers.minio(Path(folder), program, paths) as server:
        client, pid = connect(server), server.target.pid
        assert pid is not None
        for key in keys:
            client.ask("PUT", f"/{key}", body)
        size_bytes, results = len(keys) * code.fragment_bytes(len(body)), []
        for _ in range(rounds):
            disk_bytes_per_s = _prepare(paths, disk_bytes, f"{BUCKET}/**/*.*")
            _wipe(paths[0])  # last, because MinIO may begin at any moment afterwards
            results.append(Round.of(disk_bytes_per_s, len(keys), size_bytes, *_watch_minio(pid, paths[0], keys)))
        for path in paths[1 : 1 + code.parity]:
            _wipe(path)
        client = Client(server.signer)  # the first connection has been idle for too long
        assert all(client.ask("GET", f"/{key}") == len(body) for key in keys)
        return results


def _rebuild(store: Store, pool: Pool, paths: Sequence[Path], disk_bytes: int) -> Round:
    _wipe(paths[0])
    disk_bytes_per_s = _prepare(paths, disk_bytes, "fragments/**/*")
    disk_changes.replace(store.metadata, pool, str(paths[0]))
    repairs, clock = Repairs(store, pool, DiskCalls(pool)), StoreClock(store)
    survey = Survey(repairs, store.limits.orphan_grace_s)
    began_s, began_cpu_s = time.perf_counter(), time.process_time()
    while survey.run(clock.read()):
        pass
    took_s, busy_s, report = time.perf_counter() - began_s, time.process_time() - began_cpu_s, repairs.report
    return Round.of(disk_bytes_per_s, report.blobs_healed, report.bytes_written, took_s, busy_s)


def _watch_minio(pid: int, disk: Path, keys: Sequence[str]) -> tuple[float, float]:
    """Wait until MinIO has put all objects on an empty disk. Return the seconds and the CPU seconds that it worked."""

    def wait_for(condition: Callable[[], object]) -> None:
        assert any(condition() for _ in attempts(MINIO_WAIT_MAX_S, pause_s=0.01)), "MinIO has not healed the disk"

    # An object is written under tmp and then renamed. A small one has no part file.
    wait_for(lambda: any(glob.glob(each, root_dir=disk) for each in (".minio.sys/tmp/*/*/part.1", f"{BUCKET}/*")))
    began_s, began_cpu_s = time.perf_counter(), cpu_s(pid)
    for key in sorted(keys):
        wait_for((disk / key / "xl.meta").exists)
    result = time.perf_counter() - began_s, cpu_s(pid) - began_cpu_s
    time.sleep(MINIO_SETTLE_S)
    return result


def _wipe(disk: Path) -> None:
    shutil.rmtree(disk)
    disk.mkdir()


def _prepare(paths: Sequence[Path], disk_bytes: int, pattern: str) -> float:
    """Return the first disk's bytes per second, and cache the matching files of the disks that share its device."""
    disk_bytes_per_s = _write_speed(paths[0] / "probe", disk_bytes)
    for path in paths[1:]:
        if path.stat().st_dev == paths[0].stat().st_dev:
            for file in filter(Path.is_file, path.glob(pattern)):
                file.read_bytes()
    return disk_bytes_per_s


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
