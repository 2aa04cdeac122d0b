"""Applies `server.state_file`. The master reads it, a child of the master rehearses it, and one worker applies it.

The work is left to a worker because some engines live in that process, and because it may need many attempts: the
other nodes of a cluster, or the server of a remote target, may start later.
"""

from __future__ import annotations

import fcntl
import json
import logging
import mmap
import os
import time
import weakref
from collections.abc import Callable, Iterator, Sequence
from contextlib import nullcontext, suppress
from functools import partial
from hashlib import sha256
from pathlib import Path
from typing import Final

from bleepstore import runtime
from bleepstore.admin.state_file import managed_keys, origins, plan, seeds
from bleepstore.admin.state_file.workspace import DeclaredOrigins, Workspace, unrecorded
from bleepstore.bootstrap.declared_state import DeclaredState
from bleepstore.bootstrap.late_buckets import create_once_read
from bleepstore.config import ConfigError
from bleepstore.config.state_file.file import StateFile
from bleepstore.config.state_file.schema import Entry, State
from bleepstore.config.values.buckets import DefaultBucket
from bleepstore.core.buckets import defaults
from bleepstore.core.buckets.crud import BucketSpec
from bleepstore.core.feature import Feature, Start, Worker
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error
from bleepstore.domain.identities import Actor
from bleepstore.metadata import properties
from bleepstore.runtime.back_off import pause_after
from bleepstore.s3.outcome import Recorder
from bleepstore.util.syscalls import anonymous_file

START_WAIT_MAX_S: Final = 30.0  # half of the time after which the master kills a silent worker
POLL_S: Final = 0.02
RETRY_MAX_S: Final = 60

_ACTOR: Final = Actor("state file")
_TRIED, _APPLIED = 1, 2
_PENDING, _HANDLED = 1, 2  # the last SIGHUP, if the worker outlives it

_log = logging.getLogger("bleepstore.state")


class StateFileFeature(Feature):
    def check(self, start: Start) -> None:
        if not start.store.mode.refusal(Effect.CHANGE):
            _rehearse(StateFile(self.config.server.state_file), start.store, self.config.server.default_buckets)

    def before_fork(self, store: Store, record: Recorder) -> None:
        store.features.provide(Provisioner(self.config.server.state_file, store, record), DeclaredState)

    def start(self, worker: Worker) -> None:
        """Apply the file now, or in the background once the store is no longer read-only."""
        store, provisioner = worker.store, worker.store.features[Provisioner]

        def start_later() -> None:
            create_once_read(self.config, store)  # as at an ordinary start, the default buckets come first
            provisioner.start(waits=False)

        if store.mode.refusal(Effect.CHANGE):
            worker.run("state_file", Effect.CHANGE, start_later)
        else:
            provisioner.start(waits=not worker.is_reload)


def _rehearse(file: StateFile, store: Store, default_buckets: Sequence[DefaultBucket] = ()) -> None:
    if not _was_accepted(file, store):
        _raise_problems(file, problems_in(file, store, default_buckets))


def problems_in(file: StateFile, store: Store, default_buckets: Sequence[DefaultBucket]) -> list[plan.Problem]:
    """Return what would keep a server from applying the file, and change nothing."""
    space = Workspace(store, _ACTOR, unrecorded)
    with space.rehearsal(()) if default_buckets else nullcontext(space) as base:
        root_id, gateway = base.identities.root.id, store.features[DeclaredOrigins].gateway
        for each in default_buckets if gateway and gateway.writable else ():
            with suppress(S3Error):  # it exists
                origins.create(base, BucketSpec(each.name, root_id))
        defaults.ensure(base.store, default_buckets, root_id)  # the file may refer to them
        return plan.apply(base, file.state, is_dry=True).problems


def stages(file: StateFile, store: Store, record: Recorder = unrecorded) -> list[Callable[[], None]]:
    """Return functions that apply the file.

    The first must succeed before the others, which depend on other servers or on the storage.
    They raise ConfigError, S3Error and OSError.
    """
    space, local, remote = Workspace(store, _ACTOR, record), [], []
    for entry in file.state.get("buckets", ()):
        later = _keys_that_wait(entry)
        local.append({key: value for key, value in entry.items() if key not in later})
        remote.append({key: entry[key] for key in ("name", *later)})

    def apply_local() -> None:
        # Another server may create an entry between the rehearsal and the step. Only a real problem occurs twice.
        seen = set()
        while problems := _apply(space, file.state | {"buckets": local}, file.manager):
            if (problem := (problems[0].at, problems[0].code)) in seen:
                _raise_problems(file, problems)
            seen.add(problem)
        if not _was_accepted(file, store):
            properties.STATE_FILE.offer(store.metadata, _digest(file))

    def apply_remote() -> None:
        if any(len(each) > 1 for each in remote):
            _raise_problems(file, _apply(space, {"buckets": remote}))

    return [apply_local, apply_remote, *(partial(_seed, space, *each) for each in file.seeds.items())]


def _keys_that_wait(bucket: Entry) -> set[str]:
    """Return the settings that wait for a remote target: they need it, or could destroy unsent versions (I17)."""
    if not bucket.get("remote_targets"):
        return set()
    later = bucket.keys() & {"remote_targets", "replication", "lifecycle"}
    return later | {"versioning"} if bucket.get("versioning") in (False, "Suspended") else later


def _apply(space: Workspace, state: State, manager: str = "") -> list[plan.Problem]:
    result = managed_keys.apply(space, state, manager)
    for each in result.changes:
        _log.info("state.changed", extra={"kind": each.kind, "entry": each.name, "change": each.change})
    return result.problems


def _seed(space: Workspace, bucket: str, paths: dict[str, Path]) -> None:
    space = seeds.marking(space)
    for key in seeds.missing(space, bucket, paths):
        try:
            seeds.put(space, bucket, key, runtime.offload(paths[key].read_bytes))
        except S3Error as error:
            raise ConfigError(f"cannot store {paths[key]} in the bucket {bucket}: {error}") from None


def _was_accepted(file: StateFile, store: Store) -> bool:
    """Return whether this file was the last one applied. Clients' later changes must not make it fail the check."""
    return properties.STATE_FILE.text(store.metadata) == _digest(file)


def _digest(file: StateFile) -> str:
    """Return a digest of the file's state that is too short to confirm a guessed secret."""
    return sha256(json.dumps(file.state).encode()).hexdigest()[:6]


def _raise_problems(file: StateFile, problems: list[plan.Problem]) -> None:
    if problems:
        raise ConfigError(runtime.offload(file.explain, problems[0].at, problems[0].message))


class Provisioner:
    """Applies a file once for all workers of a start or a reload. Create it before the fork. Raises: ConfigError.

    The workers share an anonymous file. Its lock chooses the worker, and its size says how far the work has come.
    """

    def __init__(self, path: str, store: Store, record: Recorder) -> None:
        self._file, self._store, self._record = StateFile(path), store, record
        self._shared = anonymous_file("state")
        weakref.finalize(self, self._shared.close)
        self._sighup = mmap.mmap(-1, 1)
        self.outlives_sighup = False  # set before the fork if SIGHUP does not replace the worker

    @property
    def state(self) -> object:
        """What the file declared when this object was created."""
        return self._file.state

    def request_reread(self) -> None:
        """Make a worker that outlives SIGHUP read and apply the file again. Any process may call this."""
        self._sighup[0] = _PENDING

    def start(self, *, waits: bool) -> None:
        """Begin in the background. If `waits` is set, return after the first attempt of any worker."""
        if self._store.metadata.is_volatile:  # what an earlier worker applied has gone with it
            self._shared.truncate(0)
        self._store.tasks.run("state_file", Effect.NONE, self._run)
        until_s = time.monotonic() + START_WAIT_MAX_S
        while waits and self._progress < _TRIED and time.monotonic() < until_s:
            runtime.sleep(POLL_S)

    @property
    def _progress(self) -> int:
        return os.fstat(self._shared.fileno()).st_size

    def _run(self) -> None:
        work = self._attempts(self._file)
        if self._sighup[0]:  # this worker replaces one that died, and the master's copy of the file is outdated
            work = iter(())
            if self._progress < _APPLIED:
                self.request_reread()
        while not self._store.feed.is_stopping:
            if self._sighup[0] == _PENDING:
                work = self._reread() or work
            if next(work, None) is None and not self.outlives_sighup:
                return
            runtime.sleep(1)

    def _reread(self) -> Iterator[int] | None:
        """Return the attempts for the file as it is now, or None if it is refused."""
        self._sighup[0] = _HANDLED
        try:
            file = runtime.offload(StateFile, self._file.path)
            _rehearse(file, self._store)
        except (ConfigError, S3Error, OSError) as error:
            is_lost = self._store.metadata.is_volatile and properties.STATE_FILE.text(self._store.metadata) is None
            in_force = "no declared state" if is_lost else "the previous state"
            _log.error("reload.refused", extra={"reason": str(error), "in_force": in_force})
            self._shared.truncate(max(self._progress, _TRIED))
            return None
        self._shared.truncate(0)
        return self._attempts(file)

    def _attempts(self, file: StateFile) -> Iterator[int]:
        """Try until some worker has applied the file. Yield once for each second of the pauses."""
        attempts, others = 0, stages(file, self._store, self._record)
        first = [others.pop(0)]
        while self._progress < _APPLIED:
            attempts += 1
            pause_s = pause_after(attempts, 1, RETRY_MAX_S)
            if self._take_lock() and self._progress < _APPLIED:
                first = _unless_done(first, pause_s)
                others = others if first else _unless_done(others, pause_s)
                self._shared.truncate(_TRIED if first or others else _APPLIED)
                if self._progress == _APPLIED:
                    _log.info("state.applied", extra={"file": file.path})
            yield from range(pause_s)

    def _take_lock(self) -> bool:
        with suppress(BlockingIOError, PermissionError):
            fcntl.lockf(self._shared, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return True
        return False


def _unless_done(waiting: list[Callable[[], None]], retry_s: float) -> list[Callable[[], None]]:
    """Run stages, and return those that have failed."""
    failed = []
    for stage in waiting:
        try:
            stage()
        except Exception as error:  # the loop must go on, because this worker holds the lock
            is_bug = not isinstance(error, ConfigError | S3Error | OSError)
            _log.error("state.not_applied", extra={"reason": str(error), "retry_s": retry_s}, exc_info=is_bug)
            failed.append(stage)
    return failed
