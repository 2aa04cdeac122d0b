"""Records when each access key and role was last used, to the hour (docs/tasks/last-use.md).

A worker notes each subject's first use in an hour, and stores it within seconds unless another worker has stored that
hour already. The uses are system properties, so storing one is no change of an identity:

    last_use/SHARD    {subject: [time in ms, service], …}
    last_use_since    the time in ms from which no use is missing

A subject is "key/NAME/CREATED_MS" or "role/NAME/ID", so a new key or role does not inherit the use of a deleted one.
"""

from __future__ import annotations

import random
import zlib
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import partial
from logging import getLogger
from typing import Any, Final, NamedTuple, Self

from bleepstore import runtime
from bleepstore.config.model import Config
from bleepstore.core.hooks import NodeUpgrades
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error
from bleepstore.metadata import properties
from bleepstore.metadata.system_property import Property

HOUR_MS: Final = 3_600_000
STORE_EVERY_S: Final = 5.0
EXIT_WAIT_MAX_S: Final = 3.0
EXIT_POLL_S: Final = 0.01
SHARDS: Final = 256  # changing this would lose the recorded uses
CHECKS_PER_USE: Final = 3  # older entries whose key or role is looked up, and which are dropped if it has been deleted
CHECKED_AFTER_MS: Final = 24 * HOUR_MS  # a lagging replica may not know a younger entry's key yet

_log = getLogger("bleepstore.identities")


class Use(NamedTuple):
    """The first use in the last clock hour that had any. `service` is s3, iam, sts, admin, console or metrics."""

    moment_ms: int
    service: str


def note(store: Store, subject: str, service: str) -> None:
    """Note a use of `Principal.subject`. A frequent caller first checks `UseRecorder.noted` itself."""
    recorder = store.features[UseRecorder]
    if subject not in recorder.noted:
        recorder.noted.add(subject)
        recorder.unstored[subject] = Use(store.now_ms(), service)


class UseRecorder:
    """A worker's uses. Both collections have at most one entry for each key and role that has authenticated."""

    def __init__(self) -> None:
        self.noted = {""}  # in this hour; "" is the subject of callers that have none
        self.unstored: dict[str, Use] = {}
        self._has_begun = self._is_failing = False

    @classmethod
    def from_config(cls, _: Config) -> Self:
        return cls()

    def run_forever(self, store: Store, started_ms: int) -> None:
        """This goes on in a worker that a reload has replaced, whose last requests may still note a use."""
        hour, since_ms = started_ms // HOUR_MS, started_ms
        while True:
            if not self._has_begun:
                self._begin(store, since_ms)
            self.save(store)
            runtime.sleep(min(STORE_EVERY_S, (HOUR_MS - store.now_ms() % HOUR_MS) / 1000))
            since_ms = store.now_ms()
            if hour != since_ms // HOUR_MS:
                hour = since_ms // HOUR_MS
                self.noted.intersection_update({""})

    def save(self, store: Store) -> None:
        """Store the noted uses. Those that cannot be stored now are kept for the next call."""
        shards: dict[str, dict[str, Use]] = {}
        for subject, use in self.unstored.items():
            shards.setdefault(_shard_of(subject).name, {})[subject] = use
        try:
            for uses in () if not shards or store.mode.refusal(Effect.WRITE) else shards.values():
                _shard_of(next(iter(uses))).update(store.metadata, partial(_merged, store, uses))
                for subject, use in uses.items():
                    if self.unstored.get(subject) == use:
                        del self.unstored[subject]
            self._is_failing = False
        except S3Error as error:
            if not self._is_failing:
                _log.warning("last_use.not_stored", extra={"reason": str(error)})
            self._is_failing = True

    def save_before_exit(self, store: Store) -> None:
        """Like `save`, but do not wait long for a metadata server that is away."""
        finished: list[None] = []
        if self.unstored:
            runtime.spawn(lambda: finished.append(self.save(store)))  # type: ignore[func-returns-value]
            for _ in range(round(EXIT_WAIT_MAX_S / EXIT_POLL_S)):
                if finished:
                    return
                runtime.sleep(EXIT_POLL_S)

    def _begin(self, store: Store, since_ms: int) -> None:
        """Record the beginning of tracking, once every node records uses."""
        with suppress(S3Error):  # the next round tries again
            if not store.mode.refusal(Effect.WRITE) and store.features[NodeUpgrades].record_last_use():
                properties.LAST_USE_SINCE.update(store.metadata, lambda text: text or str(since_ms))
                self._has_begun = True


class LastUses:
    """Reads the uses for one response.

    `since_ms` is the time from which every use is known. It is None before tracking has begun, and on a server that
    cannot store the uses that it sees.
    """

    def __init__(self, store: Store) -> None:
        self._store = store
        self._shards: dict[str, Mapping[str, Sequence[Any]]] = {}
        since = properties.LAST_USE_SINCE.read(store.metadata)
        self.since_ms = int(since) if since and not store.mode.refusal(Effect.WRITE) else None

    def of(self, subject: str) -> Use | None:
        shard = _shard_of(subject)
        if shard.name not in self._shards:
            self._shards[shard.name] = shard.read(self._store.metadata)
        stored, own = self._shards[shard.name].get(subject), self._store.features[UseRecorder].unstored.get(subject)
        return own if own and _is_later(own, stored) else Use(*stored[:2]) if stored else None


def _shard_of(subject: str) -> Property[dict[str, Sequence[Any]]]:
    return properties.LAST_USES.of(str(zlib.crc32(subject.encode()) % SHARDS)).as_json()


def _is_later(use: Use, stored: Sequence[Any] | None) -> bool:
    return stored is None or use.moment_ms // HOUR_MS > int(stored[0]) // HOUR_MS


def _merged(store: Store, uses: Mapping[str, Use], stored: dict[str, Sequence[Any]]) -> dict[str, Sequence[Any]]:
    later = {subject: use for subject, use in uses.items() if _is_later(use, stored.get(subject))}
    old = [subject for subject, use in stored.items() if use[0] < store.now_ms() - CHECKED_AFTER_MS]
    checked = random.sample(old, min(len(old), CHECKS_PER_USE * len(later)))
    deleted = {subject for subject in checked if _is_deleted(store, subject)}
    return {subject: use for subject, use in stored.items() if subject not in deleted} | later


def _is_deleted(store: Store, subject: str) -> bool:
    """A key from the configuration never counts as deleted, because another server may still have it."""
    from bleepstore.domain.identities import AccessKey, Role

    kind, _, rest = subject.partition("/")
    name, _, instance = rest.rpartition("/")
    if kind == "role":
        role = store.identities().find(Role, name)
        return role is None or role.id != instance
    if kind != "key" or instance == "0":
        return False
    key = store.identities().find(AccessKey, name)
    return key is None or str(key.created_ms) != instance
