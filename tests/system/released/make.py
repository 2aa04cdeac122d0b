"""Writes a released store with the code of this checkout: python -m tests.system.released.make NAME CONFIGURATION.

The configuration is YAML. Its paths must be relative and below ./data. tests/README.md has an example.
"""

from __future__ import annotations

import json
import sys
import tarfile
import tempfile
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from tests.support.servers import boto_client
from tests.system.released.dump import dump
from tests.system.released.fill import fill
from tests.system.released.identities import dump_identities, fill_identities
from tests.system.released.stores import DATABASE_DUMP, HERE, SUFFIX, StoreServer, database_for

CONTENT = ("backups", "bleepstore.yaml", "data", "dump.json", "identities.json", "jobs.json", "origin", DATABASE_DUMP)
LOCAL = "storage: {local: {root_dir: ./data/objects}}\nmetadata: {sqlite: {path: ./data/metadata.db}}\n"
LAST_DISK = "data/disk3"
ANN = ("ann-key", "ann-secret-of-a-test")  # the configuration must define this user


def make(name: str, configuration: str, finish: Callable[[StoreServer], object] = str) -> Path:
    """Fill a new server, let `finish` add to it, kill it, and pack its files. Return the path of the archive."""
    with tempfile.TemporaryDirectory() as folder:
        place = Path(folder)
        (place / "data").mkdir()
        (place / "bleepstore.yaml").write_text(configuration + "\n")
        server = StoreServer(place / "data")
        with database_for(server, name) as database:
            server.start()
            fill(server.client(), boto_client(server.endpoint, *ANN))
            identities = {"keys": fill_identities(server), "dump": dump_identities(server)}
            finish(server)
            if name.endswith("-erasure"):
                _store_degraded_blob(server)
            (place / "identities.json").write_text(json.dumps(identities, sort_keys=True))
            (place / "dump.json").write_text(json.dumps(dump(server.client()), sort_keys=True))
            server.kill9()
            if name.endswith("-erasure"):
                (place / "unmounted").rename(place / LAST_DISK)
            if database:
                (place / DATABASE_DUMP).write_bytes(database.dump())
        return pack(name, place)


def _store_degraded_blob(server: StoreServer) -> None:
    """Take away a disk of a pool with the code 2+1, so that the next blob is stored as copies and waits for healing."""
    (server.cwd / LAST_DISK).rename(server.cwd / "unmounted")
    server.client().put_object(Bucket="plain", Key="degraded", Body=b"a degraded blob\n" * 10_000)


@contextmanager
def local_server(environ: Mapping[str, str]) -> Iterator[StoreServer]:
    """Yield the server of an empty store in a temporary directory, which is its `cwd`. It has not been started."""
    with tempfile.TemporaryDirectory() as folder:
        (data := Path(folder, "data")).mkdir()
        Path(folder, "bleepstore.yaml").write_text(LOCAL)
        server = StoreServer(data, environ=environ)
        try:
            yield server
        finally:
            server.kill9()


def pack(name: str, place: Path) -> Path:
    archive = HERE / f"{name}{SUFFIX}"
    archive.parent.mkdir(exist_ok=True)
    with tarfile.open(archive, "w:xz", preset=9) as packed:
        for each in CONTENT:
            if (place / each).exists():
                packed.add(place / each, each, filter=_anonymous)
    return archive


def _anonymous(entry: tarfile.TarInfo) -> tarfile.TarInfo | None:
    """Leave out the owner, ballast files, and RocksDB's diagnostic logs, which describe the machine."""
    if Path(entry.name).name.startswith("LOG") or entry.name.endswith(".ballast"):
        return None
    entry.uid = entry.gid = 0
    entry.uname = entry.gname = ""
    return entry


if __name__ == "__main__":
    print(make(*sys.argv[1:3]))
