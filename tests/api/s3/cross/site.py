"""A store that holds every kind of object, and the check that a tool has kept them all."""

from __future__ import annotations

import json
import os
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.api.s3 import kinds
from tests.api.s3.cross.trash import FilledTrash
from tests.api.s3.kinds import COLD, FOLDER, Held
from tests.support import engines, storages, tiers
from tests.support.databases import Database
from tests.support.origins import Attached, with_origins, write_files
from tests.support.servers import METADATA_PREFIX, RunningServer
from tests.system.reliability.aftermath import NO_GRACE, run, sweep

ERASURE = "erasure"  # SQLite, with a main backend of 4+2 that loses a disk before the tool runs
TIERED = "tiered"  # SQLite, with all blobs evicted before the tool runs, and with a rebuild afterwards
ORIGIN_FILES = {f"{FOLDER}origin/uncopied": b"stays in the origin", "renamed": b"is copied by its rename"}


class MixedStore:
    """A server with three backends, an origin and a trash.

    `expected` is the content that the server must have. A tool that changes objects on purpose updates it.
    """

    def __init__(self, folder: Path, engine: type[Database] | None, stack: ExitStack, backend: str) -> None:
        self.is_erasure = backend == ERASURE
        self.service = stack.enter_context(storages.running("aws", folder)) if backend == TIERED else None
        self.folder, self.engine, self._stack = folder, engine, stack
        self.database: Database | None = None
        self._databases = 0
        self.server = RunningServer(folder / "data", ("--lifecycle.day_seconds", "1"))
        stack.callback(self.server.kill9)
        self._set(with_origins(nas=write_files(folder / "nas", ORIGIN_FILES)))
        self.use_empty_storage("data")
        self.use_empty_metadata()
        self.s3 = self.server.start().client()
        for bucket in ("unversioned", "suspended"):  # the third has Object Lock
            Attached(self.server, bucket).attach("nas").run("take-over")
            self.s3.rename_object(Bucket=bucket, Key=f"{FOLDER}origin/copied", RenameSource="renamed")
        kinds.fill(self.s3)
        self.expected: Held = kinds.read_all(self.s3)
        self.trash = FilledTrash(self.server)
        self._move_disk("data-disk1", "unplugged")
        if self.service:
            tiers.command(self.server, "tier", "flush")
            for path in folder.glob("data/objects/blobs/*/*/*"):
                path.unlink()

    def use_empty_storage(self, name: str) -> None:
        self.server.data_dir = self.folder / name
        backends = {
            backend: {
                "backend": "local",
                "garbage_grace_s": 0,
                "local": {"root_dir": f"{self.server.data_dir}-{backend}"},
            }
            for backend in ("cold", "other")
        }
        backends["cold"]["storage_class"] = COLD
        self._set(
            {
                "BLEEPSTORE_STORAGE_BACKENDS": json.dumps(backends),
                "BLEEPSTORE_ENCRYPTION_BY_DEFAULT": "false",
                "BLEEPSTORE_ENCRYPTION_KEYS": f"k:{'A' * 43}=",
            }
        )
        if self.service:
            own = {"BLEEPSTORE_STORAGE_AWS_PREFIX": f"{name}/", "BLEEPSTORE_STORAGE_INLINE_MAX_BYTES": "65536"}
            self._set(tiers.tiered(self.service, keep_hours=0) | own)
        if self.is_erasure:
            disks = f"{self.server.data_dir}-disk{{1...6}}"
            self._set({"BLEEPSTORE_STORAGE_BACKEND": "erasure", "BLEEPSTORE_STORAGE_ERASURE_DISKS": disks})

    def use_empty_metadata(self) -> None:
        self._databases += 1
        name = f"metadata{self._databases}"
        if self.engine is None:
            self._set({f"{METADATA_PREFIX}SQLITE_PATH": str(self.server.data_dir / f"{name}.db")})
        else:
            (self.folder / name).mkdir()
            self.database = self._stack.enter_context(self.engine.running(self.folder / name))
            self._set(dict(self.database.environ))

    def _set(self, variables: dict[str, str]) -> None:
        self.server.environ = {**self.server.environ, **variables}

    def _move_disk(self, old: str, new: str) -> None:
        if self.is_erasure:
            (self.folder / old).rename(self.folder / new)

    def run(self, *words: str) -> str:
        return run(self.server, *words)

    def start_on_other_metadata(self) -> None:
        """Start the server and let deletes resume, so that the sweep has an effect.

        A store suspends deletes while it suspects that its metadata is incomplete, and resumes them only with all disks.
        """
        self._move_disk("unplugged", "data-disk1")
        self.server.start()
        if self.service and "--storage.adopt" in (fence := tiers.command(self.server, "tier", "flush", code=None)):
            tiers.adopt(self.server, fence)
        self.run("fsck", "--adopt", *NO_GRACE)
        self._move_disk("data-disk1", "unplugged")

    def check_rebuild(self) -> None:
        """Replay the whole log, which must give the same rows. Then delete all that the cold tier no longer needs."""
        self.server.kill9()
        tiers.command(self.server, "tier", "flush")
        copy = tiers.rebuilt(self.server, self.folder / "rebuilt", "--read-only")
        database = Path(self.server.environ[f"{METADATA_PREFIX}SQLITE_PATH"])
        assert tiers.tables(copy.data_dir / "metadata.db") == tiers.tables(database)
        tiers.command(self.server, "tier", "flush", "--checkpoint")
        self.server.start()


Tool = Callable[[MixedStore], None]


def check_tool(tool: Tool, folder: Path, *, engine: type[Database] | None = None, backend: str = "local") -> None:
    """Run the tool on a new store, sweep, and read everything back. The default engine is SQLite."""
    if storages.VARIABLE in os.environ or engines.VARIABLE in os.environ:
        pytest.skip("these servers have engines and backends of their own")
    with ExitStack() as stack:
        site = MixedStore(folder, engine, stack, backend)
        tool(site)
        sweep(site.server)
        if site.service:
            site.check_rebuild()
        assert kinds.read_all(site.s3) == site.expected
        site.trash.assert_restores()
        assert "errors 0, orphans 0, young orphans 0" in site.run("fsck")
