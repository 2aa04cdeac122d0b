"""Group commit for the key-value engines that use local files and run in a single process.

A writer thread collects concurrent commits and makes them durable with one sync.
"""

from __future__ import annotations

import os
from abc import abstractmethod
from collections.abc import Mapping, Sequence
from copy import copy
from typing import Final, NamedTuple

from bleepstore import runtime
from bleepstore.domain.errors import S3Error, ServiceUnavailable, SlowDown
from bleepstore.domain.types import Health
from bleepstore.metadata.base import MetadataUnavailable, OutcomeUnknown
from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.keyspace import Batch, Conflict, Keyspace
from bleepstore.metadata.kv.store import KeyValueStore

CHECK_MAX_S: Final = 0.8

ScopedKey = tuple[bytes, bytes]  # scope and key


class Commit(NamedTuple):
    """The writes of one commit. In `writes`, a value of None deletes the key.

    `number` is the commit's serial number. It becomes the version (`Entry.token`) of every key that the commit writes.
    """

    number: int
    scope: bytes
    writes: Mapping[bytes, bytes | None]


class _Work(NamedTuple):
    scope: bytes
    batch: Batch


class GroupedKeyspace(Keyspace):
    """Base class for key-value engines that write several commits to disk as one group.

    This class checks each commit for conflicts. A subclass implements the reads, and `write`, which stores a group.
    """

    shared = False

    def __init__(self, directory: str) -> None:
        self._directory = directory
        self._newest = 0  # the number of the last commit
        self._deletes = 0  # keys that have been deleted since the start, or since a subclass has compacted its files
        self._trouble = ""  # why the last write failed
        self._broken = ""  # why all writes fail until a restart
        self._thread: runtime.SerialThread[_Work, None] | None = None

    def start(self, newest: int) -> None:
        """Start the writer thread. `newest` is the number of the last stored commit."""
        self._newest = newest
        self._trouble = self._broken = ""
        self._thread = runtime.SerialThread(f"metadata-{self.name}", self._perform)
        self._thread.start()

    def stop(self) -> None:
        if self._thread is not None:
            self._thread.stop()
            self._thread = None

    def commit(self, scope: bytes, batch: Batch) -> None:
        assert self._thread is not None, "open comes first"
        self._thread.submit(_Work(scope, batch))

    def trouble(self) -> str:
        return self._broken or self._trouble

    def check(self) -> Health:
        """Check that the disk has free space. If the last write failed, also test whether writing works again."""
        if self._broken or self._thread is None:
            return Health(False, self._broken or "not open")
        try:
            if not os.statvfs(self._directory).f_bavail:
                return Health(False, "the metadata disk is full")
            if self._trouble and not self._thread.probe(_Work(layout.CATALOGUE, Batch()), CHECK_MAX_S):
                return Health(False, "a write takes longer than a second")
        except (S3Error, OSError) as error:
            return Health(False, error.advice if isinstance(error, MetadataUnavailable) else str(error))
        return Health(ok=True)

    @abstractmethod
    def write(self, commits: Sequence[Commit]) -> None:
        """Write a group of commits to stable storage, and then make them visible to readers.

        An implementation raises SlowDown or MetadataUnavailable only if it applied none of the commits and later writes
        may succeed. Any other error means that the outcome is unknown.
        """

    def _perform(self, tickets: list[runtime.Ticket[_Work, None]]) -> None:
        """Process one group of commits in the writer thread.

        Check each commit for conflicts, in order. Fail those that conflict, and write the rest together.
        """
        commits: list[Commit] = []
        written: dict[ScopedKey, int | None] = {}  # the tokens that this group changes
        try:
            if self._broken:
                raise MetadataUnavailable(self._broken)
            for ticket in tickets:
                scope, batch = ticket.item
                if any(self._current_token(written, scope, key) != token for key, token in batch.checks.items()):
                    ticket.error = Conflict()
                    continue
                self._newest += 1
                commits.append(Commit(self._newest, scope, batch.writes))
                for key, value in batch.writes.items():
                    written[scope, key] = None if value is None else self._newest
            if commits:
                self.write(commits)
                self._deletes += sum(token is None for token in written.values())
            self._trouble = ""
        except (SlowDown, ServiceUnavailable) as error:
            self._trouble = error.advice if isinstance(error, MetadataUnavailable) else error.message
            _fail_all(tickets, error)
        except BaseException as error:
            self._broken = f"The metadata in {self._directory} cannot be written any more: {error}. Restart the server."
            _fail_all(tickets, OutcomeUnknown("The metadata could not be written. The outcome is unknown."))

    def _current_token(self, written: Mapping[ScopedKey, int | None], scope: bytes, key: bytes) -> int | None:
        """Return a key's current version (`Entry.token`), or None if the key does not exist.

        Several commits are written to disk as one group. `written` holds the versions set by the group's earlier
        commits, which are not on disk yet, and takes precedence over the stored version.
        """
        if (scope, key) in written:
            return written[scope, key]
        found = self.get(scope, key)
        return None if found is None else int(found.token)


def _fail_all(tickets: Sequence[runtime.Ticket[_Work, None]], error: Exception) -> None:
    for ticket in tickets:
        if ticket.error is None:
            ticket.error = copy(error)  # raising one exception object in several callers would mix up the tracebacks


class FileStore(KeyValueStore):
    """Base class for the key-value metadata stores that keep their data in local files."""

    backup_advice = "Stop the server and copy the metadata directory, or use a file system snapshot."

    def migrate(self) -> None:
        """Do nothing, because the file-based key-value engines have no data from earlier releases to migrate.

        The inherited method would read all the data files needlessly.
        """
