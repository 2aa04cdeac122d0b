"""Unpacks the released stores and runs servers on them.

A store's name gives its metadata format and its storage backend. Each NAME.tar.xz contains the files that a killed
server left behind, and a record of the server's contents at that time:

    bleepstore.yaml   the configuration, with paths relative to this directory
    backups/          only in schema8-v0.28-local: a repository with one backup of the store
    data/             the data directory
    dump.json         the server's entire contents, read through S3 (dump.py)
    identities.json   since schema 8: the users, groups, roles and policies, and one user's keys (identities.py)
    database.dump     if the metadata is in a database server: that server's own backup
"""

from __future__ import annotations

import json
import re
import tarfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.support.databases import Database, Postgres, Redis, Rqlite
from tests.support.guard.long_timeouts import real_timeouts
from tests.support.servers import RunningServer

HERE = Path(__file__).parent
SUFFIX = ".tar.xz"
NAMES = sorted(path.name.removesuffix(SUFFIX) for path in HERE.glob(f"*{SUFFIX}"))
# The schema version of each store whose metadata is in SQLite.
SCHEMAS = {name: int(found[1]) for name in NAMES if (found := re.match(r"schema(\d+)-", name))}
WITHOUT_IDENTITIES = [name for name, schema in SCHEMAS.items() if schema < 8]
# The keys are prefixes of store names.
DATABASES: dict[str, type[Database]] = {"postgres": Postgres, "redis": Redis, "rqlite": Rqlite}
DATABASE_DUMP = "database.dump"


@dataclass
class StoreServer(RunningServer):
    """The current server, started as an operator would start it: in the directory of its configuration file."""

    def __post_init__(self) -> None:
        self.cwd = self.data_dir.parent

    def command(self) -> list[str]:
        interpreter, option, module, *_ = super().command()
        return [interpreter, option, module, "serve", "--config", "bleepstore.yaml", "--port", str(self.port)]

    def environment(self) -> dict[str, str]:
        """Turn the default off, as it was when the releases recorded each bucket's encryption."""
        return {"BLEEPSTORE_ENCRYPTION_BY_DEFAULT": "false"} | super().environment()

    def _storage(self) -> dict[str, str]:
        return {}  # the configuration file selects the backend, regardless of the test run's backend


def database_of(name: str) -> type[Database] | None:
    return next((kind for beginning, kind in DATABASES.items() if name.startswith(beginning)), None)


def unpack(name: str, folder: Path) -> StoreServer:
    """Unpack a released store, and return its server without starting it."""
    with tarfile.open(HERE / f"{name}{SUFFIX}") as archive:
        archive.extractall(folder)
    # The store's open upload is as old as the store, so keep it from expiring.
    return StoreServer(folder / "data", environ={"BLEEPSTORE_STORAGE_UPLOAD_EXPIRY_DAYS": "3650"})


@contextmanager
def database_for(server: StoreServer, name: str) -> Iterator[Database | None]:
    """Give the server an empty database if the store `name` needs one. Both are stopped when the block ends."""
    kind = database_of(name)
    with kind.running(server.cwd) if kind else nullcontext() as database:
        server.environ = {**server.environ, **(database.environ if database else {})}
        try:
            yield database
        finally:
            server.kill9()


@contextmanager
def restored(name: str, folder: Path) -> Iterator[StoreServer]:
    """Unpack a store as `unpack` does, and also run its database, loaded from the dump."""
    server = unpack(name, folder)
    with database_for(server, name) as database:
        if database:
            database.load((folder / DATABASE_DUMP).read_bytes())
        yield server


@contextmanager
def resumed(name: str, folder: Path, environ: Mapping[str, str]) -> Iterator[StoreServer]:
    """Unpack a store that has unfinished work, and run its server."""
    with restored(name, folder) as server:
        # The leases were held on another machine, so they have to expire.
        server.environ = {**server.environ, **environ, **real_timeouts("core.leases")}
        server.start()
        yield server


def recorded(folder: Path, name: str = "dump.json") -> Any:
    """Return a record from the archive that was unpacked in `folder`."""
    return json.loads((folder / name).read_text())
