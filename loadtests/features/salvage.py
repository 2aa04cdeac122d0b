"""Measure the time and the memory of `bleepstore salvage` on a large database with one damaged page.

python -m loadtests.features.salvage [--objects COUNT] [--data-dir DIR]
"""

from __future__ import annotations

import argparse
import hashlib
import resource
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path
from random import Random

from bleepstore.domain.types import BlobRef, Content, NewBucket, NewVersion
from bleepstore.metadata.sql.schema import ROOT_ID
from bleepstore.metadata.sqlite.store import SqliteStore
from bleepstore.metadata.sqlite.wal_check import open_without_log
from tests.support.damage import flip

INLINE_BYTES = 1_000  # every second object is inline
BATCH = 250


def fill(database: Path, objects: int) -> None:
    random = Random(0)

    def new(number: int) -> tuple[NewVersion, str]:
        data, name = random.randbytes(INLINE_BYTES), random.randbytes(16).hex()
        content = Content(blob=BlobRef(name)) if number % 2 else Content(is_inline=True, inline=data)
        etag = hashlib.md5(data, usedforsecurity=False).hexdigest()
        return NewVersion("bucket", f"folder/{name}", name, ROOT_ID, 1, len(data), etag, content), name

    with closing(SqliteStore(str(database), synchronous="normal")) as store:
        store.migrate()
        store.open()
        store.create_bucket(NewBucket("bucket", ROOT_ID, "us-east-1", 1), "")
        for first in range(0, objects, BATCH):
            store.publish_each([new(number) for number in range(first, min(first + BATCH, objects))])


def damage(database: Path) -> None:
    with closing(open_without_log(str(database))) as connection:
        query = "SELECT pgoffset FROM dbstat WHERE name = 'versions' AND pagetype = 'leaf' LIMIT 1"
        flip(database, connection.execute(query).get)


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser("python -m loadtests.features.salvage", description=__doc__)
    parser.add_argument("--objects", type=int, default=500_000)
    parser.add_argument("--data-dir", type=Path, default=tempfile.gettempdir(), help="directory on the disk to measure")
    options = parser.parse_args(arguments)
    with tempfile.TemporaryDirectory(dir=options.data_dir) as folder:
        fill(database := Path(folder, "metadata.db"), options.objects)
        damage(database)
        size_bytes, began_s = database.stat().st_size, time.monotonic()
        command = [sys.executable, "-m", "bleepstore", "salvage", "--data-dir", folder]
        subprocess.run(command, stdout=subprocess.DEVNULL, check=True)
        seconds, used = time.monotonic() - began_s, resource.getrusage(resource.RUSAGE_CHILDREN)
    print(
        f"{options.objects:,} objects, {size_bytes >> 20:,} MiB: {seconds:.0f} s, "
        f"{used.ru_utime + used.ru_stime:.0f} s of CPU time, {used.ru_maxrss >> 10} MiB of memory"
    )
    return 0


if __name__ == "__main__":
    sys.exit(main())
