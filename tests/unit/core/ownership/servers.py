"""Simulates the runs of a server, and a database that is restored under them."""

from __future__ import annotations

import contextlib
import itertools
import json
import shutil
from pathlib import Path

from bleepstore.core.ownership.monitor import OwnershipMonitor
from bleepstore.domain.errors import BucketAlreadyOwnedByYou
from bleepstore.domain.types import BlobRef, Content, NewBucket, NewVersion
from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.engines.jsonl import LinesKeyspace
from bleepstore.metadata.kv.keyspace import Keyspace
from bleepstore.metadata.kv.store import KeyValueStore
from bleepstore.storage.base import MAIN, PlaceUnavailable
from bleepstore.storage.local.backend import LocalStorage

OWNER = "a" * 64
numbers = itertools.count(1)


class Server:
    """One run of a server: its metadata, a directory of blobs, and the clock that schedules its heartbeats."""

    def __init__(self, metadata: MetadataStore, folder: Path, *, home: str = "here", adopt: str = "", name: str = MAIN):
        self.metadata, self.folder, self.name = metadata, folder, name
        self.storage = LocalStorage(str(folder))
        self.now_s = 0.0
        self.monitor = OwnershipMonitor(
            metadata, lambda: home, seen_as=f"server {next(numbers)}", adopt=adopt, monotonic=lambda: self.now_s
        )
        self.monitor.add(name, self.storage, str(folder))
        with contextlib.suppress(BucketAlreadyOwnedByYou):
            metadata.create_bucket(NewBucket("bucket", OWNER, "", 0), f"{next(numbers)}")

    def start(self) -> PlaceUnavailable | None:
        return self.monitor.start().get(self.name)

    def put(self, *, is_known: bool = True) -> BlobRef:
        """Store a blob. With `is_known`, also publish an object that refers to it."""
        self.storage.open()
        with self.storage.create() as writer:
            writer.write(b"bytes")
            blob = writer.commit()
        self.storage.close()
        if is_known:
            content = Content(blob=blob if self.name == MAIN else BlobRef(f"{self.name}:{blob}"))
            version = NewVersion("bucket", blob, blob, OWNER, 0, 5, "", content)
            self.metadata.publish(version, None, f"{next(numbers)}")
        return blob

    def later(self, beats: int = 1) -> None:
        for _ in range(beats):
            self.now_s += 3_600
            self.monitor.heartbeat()

    def rejection(self) -> str | None:
        self.now_s += 60  # expires any cached result
        return self.monitor.rejection(self.name)

    def mark(self) -> dict[str, object]:
        found: dict[str, object] = json.loads(self.storage.read_mark() or b"{}")
        return found


def token_in(rejection: PlaceUnavailable | None) -> str:
    assert rejection is not None
    return rejection.advice.partition("--storage.adopt ")[2][:12]


class Database:
    """A keyspace that can be dumped and restored while stores are using it."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._stores: list[KeyValueStore] = []
        self.keyspace = self._open()

    def connect(self) -> KeyValueStore:
        """Return a store for another simulated process."""
        store = KeyValueStore(self.keyspace, inline_max_bytes=100)
        store.is_remote = True
        self._stores.append(store)
        return store

    def dump(self, name: str) -> None:
        shutil.copytree(self._folder / "live", self._folder / name)

    def restore(self, name: str | None) -> None:
        """Restore the named dump, or empty the database if `name` is None."""
        self.keyspace.close()
        shutil.rmtree(self._folder / "live")
        if name is not None:
            shutil.copytree(self._folder / name, self._folder / "live")
        self.keyspace = self._open()
        for store in self._stores:
            store._keyspace = self.keyspace

    def _open(self) -> Keyspace:
        keyspace = LinesKeyspace(str(self._folder / "live"))
        keyspace.open()
        return keyspace
