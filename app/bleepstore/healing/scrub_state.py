"""The progress of one disk's scrub, which is stored on that disk in the document `scrub`.

The document is a record (records.py) with the fields of `ScrubState`.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from bleepstore.healing import records
from bleepstore.storage.erasure.disk import Disk

DOCUMENT: Final = "scrub"


class ScrubState(NamedTuple):
    """The progress of one disk's scrub. The fields are stored by name, so they must not be renamed."""

    since_ms: int  # the steady time (core/clock) from which the interval until the next scrub is counted
    finished_ms: int | None = None  # the store's date when the last scrub finished
    after: str | None = None  # the running scrub has verified the blobs up to this reference; None if none is running
    block: int = 0  # it has also verified this many blocks of the fragment `partial`
    partial: str = ""  # CODE/REFERENCE

    @property
    def share(self) -> float | None:
        """The fraction of the running scrub that is done, or None. References are random, so they measure progress."""
        return None if self.after is None else int(self.after[:4].ljust(4, "0"), 16) / 0x10000


def read(disk: Disk, pool_id: str) -> ScrubState | None:
    record = records.load(pool_id, disk.read_document(DOCUMENT))
    return (
        ScrubState(*(record[name] for name in ScrubState._fields)) if record.keys() >= {*ScrubState._fields} else None
    )


def write(disk: Disk, pool_id: str, state: ScrubState) -> None:
    disk.write_document(DOCUMENT, records.dump(pool_id, state._asdict()).encode())
