"""The counters that the steps of the sweep share."""

from dataclasses import dataclass


@dataclass(slots=True)
class SweepReport:
    """Counters for the work that garbage collection (the sweep) has done so far."""

    uploads_expired: int = 0
    blobs_deleted: int = 0  # garbage: versions that were overwritten or deleted, parts of aborted uploads, …
    orphans_deleted: int = 0  # blobs to which no row ever referred
    condemned_expired: int = 0
    temporary_removed: int = 0
    orphans_found: int = 0  # new orphans that were put into quarantine
    garbage_spared: int = 0  # garbage rows whose blobs a live row still needs
