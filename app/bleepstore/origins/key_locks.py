"""Lets one request of the store at a time change or index a key of a writable origin.

The lock tells the store's own changes from those of other programs. Safety does not rest on it, but on the origin's
conditions and the rows' guards.
"""

from __future__ import annotations

import fcntl
import os
import random
import secrets
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from hashlib import blake2b
from math import inf
from typing import Final

from bleepstore import runtime
from bleepstore.config import Config
from bleepstore.core.leases import HEARTBEAT_EVERY_S, HEARTBEAT_TTL_S, renewing
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error, SlowDown
from bleepstore.domain.types import Bucket
from bleepstore.metadata import properties
from bleepstore.origins.sources.spellings import folded
from bleepstore.storage.local.files import as_s3_errors
from bleepstore.util import file_modes

FILE_NAME: Final = "origin-keys.lock"
LOCK_WAIT_MAX_S: Final = 50.0  # less than the time for which clients wait
# Waiters poll, which is fair among processes. The pause is a random part of one of these.
POLL_S: Final = 0.004
REMOTE_POLL_S: Final = 0.1

_HELD: Final[ContextVar[int | None]] = ContextVar("held_key", default=None)


class KeyLocks:
    """A lock is a byte of a file or, if several machines may share the metadata, a system property."""

    def __init__(self, config: Config) -> None:
        self._directory = config.data_dir
        self._is_one_machine = config.manages_rqlite and not config.is_cluster
        self._fd: int | None = None  # closing it would release all locks of this process
        self._taken: set[int] = set()  # by this process

    def can_expire(self, store: Store) -> bool:
        return store.metadata.is_remote and not self._is_one_machine

    @contextmanager
    def locked(self, store: Store, bucket: Bucket, key: str) -> Iterator[None]:
        """Hold a key's lock, which the caller may have already. Raises: SlowDown, and the errors of the metadata."""
        # An origin may merge two spellings. Where machines share it, its conditions keep their writes apart.
        name = key if self.can_expire(store) else folded(key)
        number = int.from_bytes(blake2b(f"{bucket.id}/{name}".encode(), digest_size=7).digest())
        if _HELD.get() == number:
            yield
            return
        lock = _PropertyLock(store, number) if self.can_expire(store) else None
        until_s = store.monotonic() + LOCK_WAIT_MAX_S
        while not self._take(number, lock):
            if store.monotonic() >= until_s:
                raise SlowDown("Other requests keep changing this key. Please try again.")
            runtime.sleep(random.random() * (REMOTE_POLL_S if lock and number not in self._taken else POLL_S))
        token = _HELD.set(number)
        try:
            if lock is None:
                yield
            else:
                with lock.kept():
                    yield
        finally:
            _HELD.reset(token)
            if self._fd is not None:
                fcntl.lockf(self._fd, fcntl.LOCK_UN, 1, number)
            self._taken.discard(number)

    def _take(self, number: int, lock: _PropertyLock | None) -> bool:
        if number in self._taken:
            return False
        self._taken.add(number)
        is_taken = False
        try:
            is_taken = self._take_byte(number) if lock is None else lock.take()
        finally:
            if not is_taken:
                self._taken.discard(number)
        return is_taken

    def _take_byte(self, number: int) -> bool:
        if self._directory is None:  # the store is in the memory of one process
            return True
        with as_s3_errors():
            if self._fd is None:
                self._fd = file_modes.open_file(os.path.join(self._directory, FILE_NAME), os.O_RDWR)
            with suppress(BlockingIOError, PermissionError):
                fcntl.lockf(self._fd, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, number)
                return True
        return False


class _PropertyLock:
    """Its holder keeps rewriting it. A waiter takes it over when it has not changed for HEARTBEAT_TTL_S."""

    def __init__(self, store: Store, number: int) -> None:
        self._store = store
        self._property = properties.KEY_LOCKS.of(f"{number:x}")
        self._text: str | None = None  # as last seen
        self._seen_s = -inf

    def take(self) -> bool:
        may_be_free = self._text is None or self._store.monotonic() - self._seen_s >= HEARTBEAT_TTL_S
        if may_be_free and self._rewrite():
            return True
        if (text := self._property.text(self._store.metadata)) != self._text:
            self._text, self._seen_s = text, self._store.monotonic()
        return False

    @contextmanager
    def kept(self) -> Iterator[None]:
        try:
            with renewing(self._rewrite, HEARTBEAT_EVERY_S):
                yield
        finally:
            with suppress(S3Error):  # it expires
                self._store.metadata.delete_note(self._property.name, self._text or "")

    def _rewrite(self) -> bool:
        text = secrets.token_hex(8)
        if is_written := self._property.swap(self._store.metadata, text, self._text):
            self._text = text
        return is_written
