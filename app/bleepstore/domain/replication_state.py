"""The replication state that is stored with a version: its overall status, and its status at each destination.

    PENDING 1f2e3d4c:C:3HL4kqtJlcpX 9a8b7c6d:P

The first word is the value of x-amz-replication-status. Each further word has a destination's id and the initial of the
status there. A destination that chooses its own version ids adds the id of the copy, percent-encoded.

    REPLICA arrived:C:1771761600123

A replica's time of arrival has the form of a completed copy, which releases before 0.13 can read and keep.

    REPLICA arrived:C:+1771761600123

The sign marks a migrated version. Releases before 0.30 read the same time, and take it for an ordinary replica.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple
from urllib.parse import quote, unquote

from bleepstore.domain.types.objects import REPLICA, Version

PENDING: Final = "PENDING"
COMPLETED: Final = "COMPLETED"
FAILED: Final = "FAILED"
MIGRATED_HEADER: Final = "x-bleepstore-migrated"
_ARRIVED: Final = "arrived"  # no destination has this id
_MIGRATED: Final = "+"
_BY_INITIAL: Final = {status[0]: status for status in (PENDING, COMPLETED, FAILED)}


class Copy(NamedTuple):
    """A version's state at one destination. `version_id` is set only if it differs from the source's."""

    status: str
    version_id: str = ""


class State(NamedTuple):
    copies: Mapping[str, Copy]  # by destination id
    is_replica: bool = False
    arrived_ms: int = 0  # when this store received the replica; 0 if that is not recorded
    is_migrated: bool = False  # it came as a replica, but takes the place of its original

    @property
    def is_original(self) -> bool:
        """Whether this store is the one that replicates the version. Any other store sends it only in a resync."""
        return self.is_migrated or not self.is_replica

    @classmethod
    def of(cls, version: Version) -> State:
        status, *words = version.attributes.replication.split(" ")
        copies = {}
        for word in words:
            destination_id, _, rest = word.partition(":")
            copies[destination_id] = Copy(_BY_INITIAL[rest[0]], unquote(rest[2:]))
        arrival = copies.pop(_ARRIVED, Copy(COMPLETED, "0")).version_id
        return cls(copies, status == REPLICA, int(arrival), arrival.startswith(_MIGRATED))

    def dump(self) -> str:
        """Return the stored form, which is "" for a version that has nothing to do with replication."""
        statuses = [copy.status for copy in self.copies.values()]
        worst = next((each for each in (FAILED, PENDING, COMPLETED) if each in statuses), "")
        words = [
            f"{destination_id}:{status[0]}{':' + quote(version_id, safe='') if version_id else ''}"
            for destination_id, (status, version_id) in self.copies.items()
        ]
        if self.arrived_ms or self.is_migrated:
            words.append(f"{_ARRIVED}:{COMPLETED[0]}:{_MIGRATED if self.is_migrated else ''}{self.arrived_ms}")
        return " ".join([REPLICA if self.is_replica else worst, *words])
