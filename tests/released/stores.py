"""The released stores: unpacked, served where they lie, and made.

A name says in which format the metadata are, and on which back end the bytes. Each NAME.tar.xz holds what a
server left when it was killed, and what it held then:

    bleepstore.yaml   its configuration, with paths relative to this folder
    data/             its data
    dump.json         everything that was there, read through S3 (dump.py)
    identities.json   since schema 8: its users, groups, roles and policies, and a user's keys (identities.py)
    database.dump     if the metadata are in a database server: that server's own backup
"""

from __future__ import annotations

import re
import tarfile
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass
from pathlib import Path

from tests.support.databases import Database, Postgres, Redis, Rqlite
from tests.support.servers import RunningServer

HERE = Path(__file__).parent
SUFFIX = ".tar.xz"
NAMES = sorted(path.name.removesuffix(SUFFIX) for path in HERE.glob(f"*{SUFFIX}"))
SCHEMAS = {name: int(found[1]) for name in NAMES if (found := re.match(r"schema(\d+)-", name))}  # of those in SQLite
WITHOUT_IDENTITIES = [name for name, schema in SCHEMAS.items() if schema < 8]
DATABASES: dict[str, type[Database]] = {"postgres": Postgres, "redis": Redis, "rqlite": Rqlite}  # by a name's beginning
DATABASE_DUMP = "database.dump"
# A Python before 3.11.4 has no filter, and one since 3.12 warns without.
SAFELY = {"filter": "data"} if hasattr(tarfile, "data_filter") else {}


@dataclass
class StoreServer(RunningServer):
    """Today's server, started as its operator would: in the folder of its configuration file."""

    def __post_init__(self) -> None:
        self.cwd = self.data_dir.parent

    def command(self) -> list[str]:
        interpreter, option, module, *_ = super().command()
        return [interpreter, option, module, "serve", "--config", "bleepstore.yaml", "--port", str(self.port)]

    def _storage(self) -> dict[str, str]:
        return {}  # the configuration says where the bytes are, whatever back end the test run has


def database_of(name: str) -> type[Database] | None:
    return next((kind for beginning, kind in DATABASES.items() if name.startswith(beginning)), None)


def unpack(name: str, folder: Path) -> StoreServer:
    """Unpack a released store; gives its server, not started."""
    with tarfile.open(HERE / f"{name}{SUFFIX}") as archive:
        archive.extractall(folder, **SAFELY)
    # The open upload is as old as the store.
    return StoreServer(folder / "data", environ={"BLEEPSTORE_STORAGE_UPLOAD_EXPIRY_DAYS": "3650"})


@contextmanager
def database_for(server: StoreServer, name: str) -> Iterator[Database | None]:
    """Give the server an empty database, if the store `name` needs one. Server and database end with the block."""
    kind = database_of(name)
    with kind.running(server.cwd) if kind else nullcontext() as database:
        server.environ = {**server.environ, **(database.environ if database else {})}
        try:
            yield database
        finally:
            server.kill9()


@contextmanager
def restored(name: str, folder: Path) -> Iterator[StoreServer]:
    """Like `unpack`, with the store's database running beside it."""
    server = unpack(name, folder)
    with database_for(server, name) as database:
        if database:
            database.load((folder / DATABASE_DUMP).read_bytes())
        yield server
