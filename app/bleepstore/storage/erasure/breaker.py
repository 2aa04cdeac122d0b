"""The circuit breaker of a pool, which remembers the disks that have failed or are full."""

from __future__ import annotations

from collections.abc import Callable
from logging import getLogger
from typing import Final, NamedTuple

from bleepstore.domain.errors import SlowDown
from bleepstore.runtime.back_off import pause_after
from bleepstore.runtime.may_hang import Job
from bleepstore.storage.erasure.disk import FragmentDamaged, FragmentMissing
from bleepstore.storage.erasure.layout import Member

FULL_S: Final = 5.0  # a disk that refused a write for lack of space is avoided for this long
RELAPSE_S: Final = 30.0  # a failure this soon after a recovery doubles the back-off
BACK_OFF_MIN_S: Final = 2.0
BACK_OFF_MAX_S: Final = 30.0

_log = getLogger("bleepstore.erasure")


class _Outage(NamedTuple):
    probe: Job
    next_probe_s: float
    relapses: int


class Breaker:
    """Thread-safe, and never blocks. `probe` asks a disk whether it works.

    A disk whose writes fail may still answer every probe. If it fails again soon after a recovery, it is therefore left
    alone for a while.
    """

    def __init__(self, probe: Callable[[Member], object], monotonic: Callable[[], float]) -> None:
        self._probe = probe
        self._monotonic = monotonic
        # All keys are the ids of disks.
        self._outages: dict[str, _Outage] = {}
        self._recoveries: dict[str, tuple[float, int]] = {}  # when the last outage ended, and its `relapses`
        self._full_until_s: dict[str, float] = {}

    def is_down(self, disk_id: str) -> bool:
        return disk_id in self._outages

    def is_full(self, disk_id: str) -> bool:
        return disk_id in self._full_until_s and self._monotonic() < self._full_until_s[disk_id]

    def is_backing_off(self, disk_id: str) -> bool:
        outage = self._outages.get(disk_id)
        return outage is not None and self._monotonic() < outage.next_probe_s

    def due_probes(self) -> list[Job]:
        return [each.probe for disk_id, each in self._outages.copy().items() if not self.is_backing_off(disk_id)]

    def failed(self, member: Member, error: BaseException) -> None:
        now_s = self._monotonic()
        if isinstance(error, SlowDown):
            self._full_until_s[member.id] = now_s + FULL_S
        elif not isinstance(error, FragmentMissing | FragmentDamaged) and not self.is_down(member.id):
            last = self._recoveries.get(member.id)
            relapses = last[1] + 1 if last is not None and now_s - last[0] <= RELAPSE_S else 0
            next_probe_s = now_s + pause_after(relapses, BACK_OFF_MIN_S, BACK_OFF_MAX_S)
            self._outages[member.id] = _Outage(Job(lambda: self._probe(member)), next_probe_s, relapses)
            _log.warning("disk.down", extra={"disk": member.id, "node": member.node, "reason": str(error)})

    def recovered(self, disk_id: str) -> None:
        if outage := self._outages.pop(disk_id, None):
            self._recoveries[disk_id] = self._monotonic(), outage.relapses
            _log.info("disk.up", extra={"disk": disk_id})
