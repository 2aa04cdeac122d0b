"""What a test can do to its server: inject faults, move the clock, and undo its changes."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

from bleepstore import runtime
from bleepstore.auth.sigv4 import Authenticator
from bleepstore.bootstrap.store_factory import ensure_default_buckets, root
from bleepstore.config import Config
from bleepstore.config.state_file import file
from bleepstore.core import iterate, lookup
from bleepstore.core.buckets import crud, object_lock
from bleepstore.core.buckets.defaults import StartupOrigins
from bleepstore.core.buckets.origin_rules import attached_buckets
from bleepstore.core.clock.local_clock import LocalClock
from bleepstore.core.clock.store_clock import StoreClock
from bleepstore.core.lifecycle.worker import LifecycleRunner
from bleepstore.core.lookup import find_bucket
from bleepstore.core.store import Store
from bleepstore.domain.config.names import LIFECYCLE, REPLICATION
from bleepstore.domain.config.origins import State
from bleepstore.domain.errors import BucketNotEmpty
from bleepstore.domain.identities import Kind
from bleepstore.domain.names import new_op_id
from bleepstore.domain.types import Removal, Version
from bleepstore.metadata import properties
from bleepstore.metadata.features.identities import IdentityEdit
from bleepstore.origins import status
from bleepstore.testing.faults import FaultyPipeline, Injection
from bleepstore.testing.signatures import AnyDateAuthenticator

if TYPE_CHECKING:
    from bleepstore.config.state_file.file import StateFile

DAY_MS: Final = 86_400_000
AHEAD_MAX_MS: Final = 200 * 365 * DAY_MS
STEPS_MAX: Final = 400  # in which the clock advances
ENTRIES_MAX: Final = 1_000_000
END_OF_TIME_MS: Final = 1 << 60
INDEX_POLL_S: Final = 0.01


class MovableClock(LocalClock):
    """The time of objects and locks. It does not affect signatures, sessions or background tasks."""

    def __init__(self) -> None:
        super().__init__(runtime.now_ms, is_trusted=True)
        self.ahead_ms = 0

    def stamp_ms(self) -> int:
        return self.wall_ms() + self.ahead_ms

    date_ms = stamp_ms


class Controls:
    """The public methods are called through the control socket, in the worker. Raises: ConfigError."""

    def __init__(self, config: Config, store: Store, clock: MovableClock, state_path: str) -> None:
        self._config, self._store, self._clock = config, store, clock
        self._file: StateFile | None = None
        if state_path:
            self._file = file.StateFile(state_path)
        self._injections: list[Injection] = []
        self._declared: set[str] = set()
        self._before: list[tuple[set[str], dict[tuple[str, str], str], int, list[Injection]]] = []

    def make_pipeline(self, router: object, authenticator: object, *arguments: Any) -> FaultyPipeline:
        if isinstance(authenticator, Authenticator):
            authenticator = AnyDateAuthenticator(authenticator, self._store.form_clock_s)
        self._pipeline = FaultyPipeline(router, authenticator, *arguments)
        return self._pipeline

    def restore(self) -> None:
        """Create what the settings and the state file declare."""
        others = self._buckets()
        ensure_default_buckets(self._config, self._store)
        if self._file is not None:
            from bleepstore.bootstrap import state_file

            for stage in state_file.stages(self._file, self._store):
                stage()
        self._declared |= (self._buckets() - others) | {each.name for each in self._config.server.default_buckets}
        self._declared |= self._store.features[StartupOrigins].keys()
        while self._config.storage.origins and self._is_indexing():
            runtime.sleep(INDEX_POLL_S)

    def create_bucket(self, name: str) -> None:
        is_new = find_bucket(self._store.metadata, name) is None
        crud.create_bucket(self._store, crud.BucketSpec(name, root(self._config).id))
        if is_new:
            self._pipeline.created.add(self._store.metadata.bucket(name).id)

    def inject(self, *arguments: Any) -> int:
        self._injections.append(Injection(*arguments))
        self._pipeline.injections.append(self._injections[-1])
        return len(self._injections) - 1

    def hits(self, number: int) -> int:
        return self._injections[number].hits

    def remove(self, number: int) -> None:
        self._injections[number].count = 0

    def now_ms(self) -> int:
        return self._clock.stamp_ms()

    def advance(self, by_ms: int) -> None:
        """Advance day by day, because what one rule does on a day can start the period of another."""
        if not 0 <= by_ms <= AHEAD_MAX_MS - self._clock.ahead_ms:
            raise ValueError("the clock moves only forward, and by at most 200 years")
        runner, moment = LifecycleRunner(self._store, "test"), StoreClock(self._store).read()
        start_ms, step_ms = self._clock.ahead_ms, max(DAY_MS, by_ms // STEPS_MAX)
        for passed_ms in (*range(step_ms, by_ms, step_ms), by_ms, by_ms):
            self._clock.ahead_ms = start_ms + passed_ms
            while runner.run(moment._replace(date_ms=self.now_ms())):
                pass
        properties.LIFECYCLE_CURSORS.offer(self._store.metadata, "{}")  # the clock will go back
        self._pipeline.written |= self._having(LIFECYCLE)

    def begin_test(self) -> None:
        if not self._before:
            self._pipeline.written.clear()
        self._before.append((self._buckets(), self._identities(), self._clock.ahead_ms, [*self._pipeline.injections]))

    def end_test(self) -> None:
        buckets, identities, self._clock.ahead_ms, self._pipeline.injections = self._before.pop()
        written = self._pipeline.written
        changed = set(self._declared) if written & self._having(REPLICATION) else self._declared & written
        for name in self._buckets() - (buckets - changed):
            if not self._remove_folder(name):
                self._destroy(name)
        if changed:
            self.restore()
        now = self._identities()
        for key in {key for key, _ in now.items() ^ identities.items()}:
            self._store.metadata.change_identities([IdentityEdit(*key, now.get(key), identities.get(key))])

    def _is_indexing(self) -> bool:
        """Return whether a bucket's first scan has neither finished nor failed."""
        return any(
            attachment.state is State.INDEXING and not status.read(self._store, bucket).failures
            for bucket, attachment in attached_buckets(self._store)
        )

    def _having(self, setting: str) -> set[str]:
        return set(self._store.metadata.configured(setting, "", ENTRIES_MAX))

    def _buckets(self) -> set[str]:
        return set(iterate.bucket_names(self._store.metadata))

    def _identities(self) -> dict[tuple[str, str], str]:
        read = self._store.metadata.identities
        return {(kind, name): text for kind in Kind for name, text in read(kind, "", ENTRIES_MAX)}

    def _remove_folder(self, name: str) -> bool:
        """Delete a gateway's bucket with its folder, if a test has made that. Other folders' files are not the test's."""
        store, bucket = self._store, self._store.metadata.bucket(name)
        if bucket.id in self._pipeline.created and (writes := lookup.write_through(store, bucket)):
            for each in reversed(list(iterate.versions_of(store.metadata, name))):  # a folder's key follows its files
                writes.remove_all([(self._removal(each), None, new_op_id())])
            with suppress(BucketNotEmpty):
                crud.delete_for_client(store, bucket)
                return True
        return False

    def _destroy(self, bucket: str) -> None:
        crud.make_ordinary(self._store.metadata, bucket)
        for each in list(iterate.versions_of(self._store.metadata, bucket)):
            if each.lock is not None and each.lock.legal_hold:
                object_lock.put_legal_hold(self._store, each, is_on=False)
            self._store.metadata.remove(self._removal(each), None, new_op_id())
        crud.delete_bucket(self._store, bucket)

    def _removal(self, version: Version) -> Removal:
        return Removal(
            bucket=version.bucket, key=version.key, version_id=version.version_id, marker_id="", owner_id="",
            created_ms=self.now_ms(), date_ms=END_OF_TIME_MS,
        )  # fmt: skip
