"""Runs the `bleepstore` command with workers that report what their memory holds, for the soak test.

Each worker keeps its latest report in a JSON file, in the directory that REPORTS_VARIABLE names.
"""

from __future__ import annotations

import ctypes
import json
import os
import sys
import threading
import time
from pathlib import Path
from typing import Any

import apsw

from bleepstore import cli
from bleepstore.core.integrity.recent import VerifiedBlobs
from bleepstore.metadata.sqlite.cache import PointCache
from bleepstore.server.http.head_cache import HeadCache
from bleepstore.server.worker import BleepWorker

REPORTS_VARIABLE = "SOAK_REPORTS"
REPORT_EVERY_S = 1.0
MIB = 1 << 20


class _MallocInfo(ctypes.Structure):
    """glibc's `struct mallinfo2`."""

    _fields_ = [
        (name, ctypes.c_size_t)
        for name in ("arena", "ordblks", "smblks", "hblks", "hblkhd", "usmblks", "fsmblks", "used", "free", "keepcost")
    ]


def main() -> int:
    object_caches, head_caches, verified = map(_instances_of, (PointCache, HeadCache, VerifiedBlobs))
    run = BleepWorker.run
    malloc_info = getattr(ctypes.CDLL(None), "mallinfo2", _MallocInfo)  # zeros without glibc
    malloc_info.restype = _MallocInfo  # type: ignore[union-attr]

    def report() -> None:
        draft = Path(os.environ[REPORTS_VARIABLE], str(os.getpid()))
        while True:
            heap = malloc_info()
            parts = {
                "malloc used MiB": (heap.used + heap.hblkhd) / MIB,
                "malloc free MiB": heap.free / MIB,
                "SQLite MiB": apsw.memory_used() / MIB,
                "object cache MiB": sum(each.size_bytes for each in object_caches) / MIB,
                "cached heads": sum(len(each._young) + len(each._old) for each in head_caches),
                "verified blobs": sum(len(each.sections) for each in verified),
                "Python blocks": sys.getallocatedblocks(),
                "threads": len(os.listdir("/proc/self/task")),
            }
            draft.write_text(json.dumps(parts))
            draft.replace(draft.with_suffix(".json"))
            time.sleep(REPORT_EVERY_S)

    def run_and_report(worker: BleepWorker) -> None:
        threading.Thread(target=report, daemon=True).start()
        run(worker)

    BleepWorker.run = run_and_report  # type: ignore[method-assign, assignment]
    return cli.main()


def _instances_of(cls: Any) -> list[Any]:
    """Return a list that receives each new instance of a class."""
    instances, initialise = [], cls.__init__

    def initialise_and_record(self: Any, *arguments: Any, **options: Any) -> None:
        initialise(self, *arguments, **options)
        instances.append(self)

    cls.__init__ = initialise_and_record
    return instances


if __name__ == "__main__":
    sys.exit(main())
