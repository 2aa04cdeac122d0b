"""A program for strace to trace. It writes blobs and metadata as a server does, one request at a time.

    python -m tests.system.reliability.crashes.durability_child DIRECTORY MUTANT ROUNDS

It sends its responses to itself over a socket. Each mutant omits or misplaces one step, to prove that the checker
detects it.
"""

from __future__ import annotations

import os
import socket
import sys
from collections.abc import Callable
from pathlib import Path

from bleepstore.domain.types import BlobRef, Content, NewBucket, NewVersion, Removal
from bleepstore.metadata.sqlite.store import SqliteStore
from bleepstore.storage.local.backend import LocalStorage

REQUESTS = ("put", "put", "commit", "put", "commit")  # one round; a "commit" is a DELETE
REPLY_FIRST = "reply before the commit"
OWNER = "a" * 64
BLOB = bytes(200_000)


class WithoutDirectorySync(LocalStorage):
    def _sync_directory(self, directory: str) -> None:
        """Skip the sync on purpose."""


class WithoutFileSync(LocalStorage):
    def move_in(self, temporary: str, ref: BlobRef) -> None:
        with open(temporary, "ab") as late:
            late.write(b"written after the fsync")
        super().move_in(temporary, ref)


class SyncsBeforeTheMove(LocalStorage):
    def move_in(self, temporary: str, ref: BlobRef) -> None:
        directory = os.path.dirname(self.path(ref))
        os.makedirs(directory, exist_ok=True)
        super()._sync_directory(directory)
        os.rename(temporary, os.path.join(directory, ref))


STORAGES = {
    "no directory sync": WithoutDirectorySync,
    "write after sync": WithoutFileSync,
    "directory sync before the move": SyncsBeforeTheMove,
}


def main(directory: Path, mutant: str, rounds: int) -> None:
    storage = STORAGES.get(mutant, LocalStorage)(str(directory / "objects"), reserve_bytes=0)
    storage.open()
    metadata = SqliteStore.from_path(directory / "metadata.db")
    metadata.migrate()
    metadata.open()
    metadata.create_bucket(NewBucket("b", OWNER, "us-east-1", 1), "op-bucket")
    here, there = socket.socketpair()
    for number in range(rounds * len(REQUESTS)):
        change = (
            _put(storage, metadata, number) if REQUESTS[number % len(REQUESTS)] == "put" else _delete(metadata, number)
        )
        if mutant == REPLY_FIRST:
            _reply(here, there)
            change()
        else:
            change()
            _reply(here, there)


def _put(storage: LocalStorage, metadata: SqliteStore, number: int) -> Callable[[], object]:
    """Write a blob, and return a function that publishes it."""
    with storage.create(len(BLOB)) as writer:
        writer.write(BLOB)
        blob = writer.commit()
    new = NewVersion("b", f"k{number}", "v", OWNER, number, len(BLOB), "e", Content(blob=blob))
    return lambda: metadata.publish(new, None, f"op-{number}")


def _delete(metadata: SqliteStore, number: int) -> Callable[[], object]:
    """Return a function that deletes the object of the previous request."""
    return lambda: metadata.remove(Removal("b", f"k{number - 1}", None, "v", OWNER, number), None, f"op-{number}")


def _reply(here: socket.socket, there: socket.socket) -> None:
    here.sendall(b"HTTP/1.1 200 OK")
    there.recv(100)


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2], int(sys.argv[3]))
