"""Permission to delete blobs now. The custody decides for each back end, unless an import is unfinished.

Orphans also require undamaged metadata.
"""

from __future__ import annotations

import logging

from bleepstore import runtime
from bleepstore.core.export import import_state
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error, ServiceUnavailable
from bleepstore.storage.base import MAIN, ObjectStorage

LOG_AFTER_S = 10.0
LOG_AGAIN_S = 3_600.0  # while a reason persists
RECHECK_S = 3_000.0  # a check of damaged metadata may take minutes
PROBLEMS_MAX = 3  # named in one reason
METADATA = ""  # the key in `reasons` for damaged metadata, in place of a back end's name

_log = logging.getLogger("bleepstore.sweep")


def members_of(storage: ObjectStorage) -> dict[str, ObjectStorage]:
    """Return the back ends of a storage by name. If there is only one, it is `storage` itself, as MAIN."""
    members = storage.members()
    return dict(members) if len(members) > 1 else {MAIN: storage}


class Permission:
    """Asks whether blobs may be deleted, and remembers why not.

    `reasons` has the last refusal of each back end. The one under METADATA is about orphans on all back ends.
    """

    def __init__(self, store: Store) -> None:
        self.reasons: dict[str, str] = {}
        self._store = store
        self._custody = store.custody
        self.is_whole = False  # the metadata were checked, and nothing is missing
        self._checked_s: float | None = None
        self._members = members_of(store.storage)
        self._since_s: dict[str, float] = {}
        self._lasted_s: dict[str, float] = {}  # how long each reason had persisted when it was last given
        self._logged_s: dict[str, float] = {}

    def refusal(self, name: str) -> str | None:
        """Return why blobs of this back end may not be condemned and deleted now, or None if they may.

        A back end that is not configured refuses nothing: its blobs are not deleted anyway. Raises: as the custody.
        """
        member = self._members.get(name)
        if member is None:
            return None
        is_importing = import_state.is_unfinished(self._store.metadata)
        reason = import_state.UNFINISHED if is_importing else member.threads.offload(self._custody.refusal, name)
        if reason is None:
            self.reasons.pop(name, None)
            self._since_s.pop(name, None)
        else:
            self.reasons[name] = reason
            now_s = self._store.monotonic()
            self._lasted_s[name] = now_s - self._since_s.setdefault(name, now_s)
        return reason

    def blocked(self) -> set[str]:
        """Return the names of all back ends that refuse deletions now, or that cannot be asked."""
        names = set()
        for name in self._members:
            try:
                if self.refusal(name) is not None:
                    names.add(name)
            except (S3Error, OSError):
                names.add(name)
        return names

    def may_hunt(self) -> bool:
        """Return whether orphans may be looked for: not if rows are missing, because their blobs look like orphans.

        Raises: ServiceUnavailable if the metadata could not be checked now.
        """
        now_s = self._store.monotonic()
        if not self.is_whole and (self._checked_s is None or now_s - self._checked_s >= RECHECK_S):
            problems = runtime.offload_scan(self._store.metadata.recheck)
            self._checked_s, self.is_whole = now_s, not problems
            self.reasons.pop(METADATA, None)
            if problems:
                found = "; ".join(problems[:PROBLEMS_MAX])
                self.reasons[METADATA] = (
                    f"The metadata are damaged, see `bleepstore fsck`. No orphans are deleted: {found}"
                )
        return self.is_whole

    def log(self, now_s: float) -> None:
        """Log each reason once it has persisted for LOG_AFTER_S, hourly from then on, and once when it has ended.

        The delay is for a server's start: the sweep may ask before a remote place has been recognised, which is normal.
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
        """Return all reasons as one error, or None if everything may be deleted."""
        if not self.reasons:
            return None
        reasons = [
            why if name == METADATA else f"Nothing was deleted on the storage back end {name}: {why}"
            for name, why in self.reasons.items()
        ]
        return ServiceUnavailable(" ".join(reasons))


__all__ = ["Permission", "members_of"]
