"""The checks that garbage collection (the sweep) must pass before it deletes blobs.

* If a metadata import was started, it must have finished.
* The store's `OwnershipMonitor` must allow deletes on the blob's storage backend.
* To delete orphans (blobs that no metadata row refers to), the metadata must also be undamaged.
"""

from __future__ import annotations

import logging

from bleepstore import runtime
from bleepstore.core import import_state
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error, ServiceUnavailable
from bleepstore.storage.base import MAIN, ObjectStorage

LOG_AFTER_S = 10.0
LOG_AGAIN_S = 3_600.0  # how often the reason for a lasting block on deletes is logged again
RECHECK_S = 3_000.0  # how often damaged metadata is checked again; rarely, because a check can take minutes
PROBLEMS_MAX = 3  # the number of metadata problems that one message lists
METADATA = ""  # the key in `reasons` for damaged metadata; all other keys are backend names

_log = logging.getLogger("bleepstore.sweep")


def backends_of(storage: ObjectStorage) -> dict[str, ObjectStorage]:
    """Return the backends of `storage` by name. With a single backend, the result is `{MAIN: storage}`."""
    backends = storage.members()
    return dict(backends) if len(backends) > 1 else {MAIN: storage}


class DeleteGuard:
    """Checks whether garbage collection may delete blobs on each storage backend.

    `reasons` maps the name of each blocked backend to the latest reason for the block.

    If the metadata is damaged, `reasons` also has an entry with the key METADATA. That block applies to all backends,
    but only to orphans (blobs that no metadata row refers to).
    """

    def __init__(self, store: Store) -> None:
        self.reasons: dict[str, str] = {}
        self._store = store
        self._gate = store.ownership
        self.is_metadata_intact = False  # True once a check has found the metadata undamaged
        self._checked_s: float | None = None
        self._backends = backends_of(store.storage)
        self._since_s: dict[str, float] = {}
        self._lasted_s: dict[str, float] = {}  # how long each reason had persisted at its last check
        self._logged_s: dict[str, float] = {}

    def rejection(self, name: str) -> str | None:
        """Return why garbage collection must not delete blobs on the backend `name` now, or None if it may.

        If a reason is returned, the caller must not mark blobs for deletion either.

        Raises: any error that the store's `OwnershipMonitor` raises.
        """
        backend = self._backends.get(name)
        if backend is None:
            return None  # the backend is not in the configuration, so its blobs cannot be reached anyway
        is_importing = import_state.is_unfinished(self._store.metadata)
        reason = import_state.UNFINISHED if is_importing else backend.threads.offload(self._gate.rejection, name)
        if reason is None:
            self.reasons.pop(name, None)
            self._since_s.pop(name, None)
        else:
            self.reasons[name] = reason
            now_s = self._store.monotonic()
            self._lasted_s[name] = now_s - self._since_s.setdefault(name, now_s)
        return reason

    def blocked(self) -> set[str]:
        """Return the names of the backends on which garbage collection must not delete blobs now.

        If checking a backend raises an error, that backend is included too.
        """
        names = set()
        for name in self._backends:
            try:
                if self.rejection(name) is not None:
                    names.add(name)
            except S3Error, OSError:
                names.add(name)
        return names

    def may_scan_orphans(self) -> bool:
        """Return whether garbage collection may scan for orphans, the blobs that no metadata row refers to.

        The scan must not run on damaged metadata, because blobs whose rows were lost would be mistaken for orphans.

        Raises: ServiceUnavailable if the metadata cannot be checked now.
        """
        now_s = self._store.monotonic()
        if not self.is_metadata_intact and (self._checked_s is None or now_s - self._checked_s >= RECHECK_S):
            problems = runtime.offload_scan(self._store.metadata.recheck)
            self._checked_s, self.is_metadata_intact = now_s, not problems
            self.reasons.pop(METADATA, None)
            if problems:
                found = "; ".join(problems[:PROBLEMS_MAX])
                self.reasons[METADATA] = (
                    f"The metadata is damaged (see `bleepstore fsck`), so no orphans are deleted: {found}"
                )
        return self.is_metadata_intact

    def log(self, now_s: float) -> None:
        """Log the reasons why deletes are blocked.

        A reason is first logged once it has lasted LOG_AFTER_S seconds, and then every hour. A further message is
        logged when deletes are allowed again.

        The initial delay avoids false warnings at startup, when deletes are briefly blocked until the server has
        verified that its remote storage belongs to this store.
        """
        for name, reason in self.reasons.items():
            logged_s = self._logged_s.get(name)
            if self._lasted_s.get(name, LOG_AFTER_S) >= LOG_AFTER_S and (
                logged_s is None or now_s - logged_s >= LOG_AGAIN_S
            ):
                self._logged_s[name] = now_s
                _log.warning("sweep.refused", extra={"backend": name, "reason": reason})
        for name in self._logged_s.keys() - self.reasons.keys():
            del self._logged_s[name]
            _log.info("sweep.allowed", extra={"backend": name})

    def error(self) -> ServiceUnavailable | None:
        """Return an error whose message lists every reason why deletes are blocked, or None if they are not blocked."""
        if not self.reasons:
            return None
        reasons = [
            why if name == METADATA else f"Nothing was deleted on the storage backend {name}: {why}"
            for name, why in self.reasons.items()
        ]
        return ServiceUnavailable(" ".join(f"{each.removesuffix('.')}." for each in reasons))
