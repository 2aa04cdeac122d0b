"""Checks a voter's database, and restarts or rebuilds the voter if the database is damaged or lacks commits."""

from __future__ import annotations

import os
import re
import time
from collections.abc import Sequence
from contextlib import closing, suppress
from logging import getLogger
from typing import Final

from bleepstore.cluster.node import state
from bleepstore.cluster.node.state import Waiting
from bleepstore.cluster.voters import rqlite_files, voter_reports
from bleepstore.cluster.voters.damage_check import DamageCheck
from bleepstore.cluster.voters.gaps import GapCheck, Operation
from bleepstore.cluster.voters.rqlited import SOURCE_LOG_ENTRIES, Process, has_log
from bleepstore.cluster.voters.voter_reports import Remedy, Report
from bleepstore.cluster.voters.voter_space import AMPLE_BYTES
from bleepstore.config import Config
from bleepstore.managed_rqlite import with_port_offset
from bleepstore.util import voter_flags

FAILURES_MAX: Final = 4  # after this many exits in a row because of its files, a voter needs a new copy of the metadata
REFUSAL_S: Final = 60.0  # a voter that needs the operator tries again after this time
REBUILD_AGAIN_AFTER_S: Final = 3_600.0  # the wait before rebuilding a new copy that has never passed a check
SNAPSHOT_REPEATS_MAX: Final = 2

_BAD_SNAPSHOT: Final = re.compile(r"snapshot|malformed|not a database")

_log = getLogger("bleepstore.cluster")


class CheckedProcess(Process):
    """An rqlited process with checks for damage and gaps. The supervisor calls `tend` and `guard` in every step."""

    def __init__(self, config: Config, program: str, directory: str, bind: str, address: str) -> None:
        super().__init__(config, program, directory, bind, address)
        self.report = Report()  # `tend` updates it, and any thread may read it
        self._gaps = GapCheck(self._api)
        self._check = DamageCheck(directory, config.cluster.data_dir)
        self._snapshots: set[str] = set()  # the paths that the current snapshot has had
        self._restarted_for: frozenset[str] = frozenset()  # the damage that a restart was meant to repair
        self._rebuild_due_s = 0.0
        self._has_asked_for_source = False
        self._refusal = ("", 0.0)  # a reason, and the time until which it applies

    @property
    def latest_operation(self) -> Operation:
        return self._gaps.latest

    @property
    def refusal(self) -> str:
        """Why the voter should be replaced by the operator, or "". It is set only while the others have a leader."""
        reason, until_s = self._refusal
        return reason if time.monotonic() < until_s else ""

    @property
    def is_idle(self) -> bool:
        """Whether the voter was healthy and knew a leader in the last step, and no damage check is due or running."""
        return bool(self.report.leader) and not (self.report.problem or self._check.is_at_work)

    def file_versions(self) -> object:
        """Return a value that changes with each vote and commit, or None if no step may be skipped. Thread-safe."""
        if (
            (process := self._process) is None
            or process.poll() is not None
            or self._relay.has_lacked_space
            or self._space.is_full
            or self._space.free_bytes < AMPLE_BYTES
            or voter_flags.is_set(self._config.cluster.data_dir, voter_flags.SUSPECT)
        ):
            return None
        return rqlite_files.versions(self.directory, rqlite_files.LOG, rqlite_files.WAL)

    def start(self, raft_id: str, flags: Sequence[str] = ()) -> None:
        is_new_copy = self._check.round and not has_log(self.directory)
        super().start(raft_id, flags)
        if is_new_copy:
            self._rebuild_due_s = time.monotonic() + REBUILD_AGAIN_AFTER_S

    def tend(self, raft_id: str, others: Sequence[Report]) -> bool:
        """Update `report`, and take the next step of a check or a repair. Call this whether or not the process runs.

        Return True if the voter has been stopped for good, and should now leave Raft and join with an empty directory.
        Raises: OSError.
        """
        if raft_id != self.report.id:  # `cluster replace` has given the node an empty directory
            self._forget_files()
        self._end_snapshot_loop()
        is_running = self.is_running()
        self._check.step([self._describe(raft_id), *others], can_scan=is_running and self._has_database())
        self.report = self._describe(raft_id)
        self._space.reports = reports = [self.report, *others]
        if is_running:
            leader = voter_reports.leader_of(reports)
            return leader is not None and self._repair(leader, reports)
        return any(each.leader for each in others) and self._give_up_if_unusable(reports)

    def guard(self, others: Sequence[Operation]) -> None:
        """Kill the process if it has skipped commits, or may have. Raises: Waiting if it does not work; OSError.

        `others` are the latest operations of the other voters. At its next start, rqlited rebuilds its database from
        the last snapshot and the log. That closes the gap, unless a snapshot was taken in the meantime.
        """
        gap = self._gaps.run(others)
        if gap != "none" or self._gaps.has_met_damage or self._gaps.has_just_stalled:
            voter_flags.put(self._config.cluster.data_dir, voter_flags.SUSPECT, value=True)
        if gap != "none":
            reason = f"the metadata in {self.directory} lacks commits, probably because its disk was full or failing"
        elif self._relay.has_lacked_space:  # the disk may not look full, because a failed snapshot is deleted
            reason = f"the disk of {self.directory} has been full"
            self._back_off.failed()
        elif self._failure and not self.members():
            raise Waiting(f"rqlited is being restarted: {self._failure}")
        else:
            return
        self.kill(reason)
        self.stop(is_graceful=False)
        self._failure = reason
        if gap == "lasting":
            self._retire()
        raise Waiting(reason)

    def _forget_process(self) -> None:
        super()._forget_process()
        self.report = self.report._replace(leader="")
        self._check.stop()

    def _has_database(self) -> bool:
        """Return whether the process has opened or received its database, so that a check is meaningful."""
        is_open = self._gaps.latest.number or self._gaps.has_met_damage
        return bool(self.report.leader and (is_open or rqlite_files.paths(self.directory, rqlite_files.SNAPSHOT)))

    def _describe(self, raft_id: str) -> Report:
        check, space, problem = self._check, self._space, ""
        if self._failure:
            problem = voter_reports.NOT_RUNNING + self._failure
        elif check.summary:
            problem = f"its metadata is damaged ({check.summary})"
        elif space.is_full:
            problem = f"the disk of {self.directory} has no space for more metadata"
        return Report(
            raft_id,
            leader=next((each.id for each in self._members if each.is_leader), ""),
            voters=[each.id for each in self._members if each.is_voter],
            is_full=space.is_full,
            free_bytes=space.free_bytes,
            round=check.round,
            checked=check.checked,
            damage=sorted(check.damage),
            remedy=self._remedy(),
            problem=problem,
        )

    def _remedy(self) -> Remedy:
        check = self._check
        # A restart replaces the live database with the snapshot, which must therefore have no damage of its own.
        if check.snapshot < check.live and not check.live <= self._restarted_for:
            return "restart"
        return "rebuild" if check.summary and self._may_rebuild() else ""

    def _may_rebuild(self) -> bool:
        return time.monotonic() >= self._rebuild_due_s and self._space.has_space_to_rebuild()

    def _repair(self, leader: Report, reports: Sequence[Report]) -> bool:
        """Repair a running voter if it is next in line. Return whether it has been stopped for a rebuild."""
        own = self.report
        if own.leader and voter_reports.is_settled(reports):
            self._restarted_for &= self._check.live
            if not voter_reports.is_better(leader, own):
                self._rebuild_due_s = 0.0
        if leader is own and (successor := voter_reports.better_leader(reports)):
            _log.warning("rqlited.handing_over", extra={"directory": self.directory, "raft_id": successor})
            with suppress(OSError):  # the next step tries again
                self._api.hand_over(successor)
        if voter_reports.next_to_repair(reports) != own.id:
            return False
        _log.warning("rqlited.repairing", extra={"directory": self.directory, "remedy": own.remedy})
        self.stop()
        if own.remedy == "restart":
            self._restarted_for = self._check.live
            return False
        self._retire()
        return True

    def _end_snapshot_loop(self) -> None:
        """If the leader keeps sending the same snapshot, stop this voter, so that the leader can take a new one.

        A member that rejoins just after its removal may still receive entries that were sent before. If they put its
        log ahead of the snapshot that it receives, it rejects the next entry, and Raft resends the snapshot for ever.
        """
        for path in rqlite_files.paths(self.directory, rqlite_files.SNAPSHOT):
            position = path.rpartition("-")[0]  # the name is TERM-INDEX-TIME.db
            self._snapshots = {each for each in self._snapshots if each.startswith(f"{position}-")} | {path}
        leader = next((with_port_offset(each.address, -2) for each in self._members if each.is_leader), "")
        if len(self._snapshots) > SNAPSHOT_REPEATS_MAX and leader:
            _log.warning("rqlited.snapshot_repeated", extra={"directory": self.directory})
            self._snapshots.clear()
            self.stop()
            with suppress(OSError), closing(self.api_at(leader)) as api:
                api.snapshot(SOURCE_LOG_ENTRIES)

    def _give_up_if_unusable(self, reports: Sequence[Report]) -> bool:
        """If a stopped voter's files are unusable, mark them for a rebuild and return True, or else set `refusal`."""
        if rqlite_files.is_incomplete(self.directory):
            reason, is_automatic = f"{self.directory} is damaged, or lacks commits that the other nodes have", True
        elif self._file_failures >= FAILURES_MAX:
            reason = f"rqlited keeps failing in {self.directory} ({self._failure})"
            # On a node, the operator decides about a lost Raft log, because the votes are lost with it (N1).
            is_automatic = not self._config.is_cluster or bool(_BAD_SNAPSHOT.search(self._failure))
        else:
            return False
        if is_automatic and self._may_rebuild():
            if not self._has_asked_for_source:
                self._has_asked_for_source = True
                self._check.round += 1
                return False
            if voter_reports.has_source(reports):
                _log.warning("rqlited.repairing", extra={"directory": self.directory, "reason": reason})
                self._retire()
                return True
            is_electing = voter_reports.leader_of(reports) is None
            if is_electing or not voter_reports.is_settled(reports) or voter_reports.better_leader(reports):
                return False
        self._refusal = (reason, time.monotonic() + REFUSAL_S)
        self._file_failures = min(self._file_failures, FAILURES_MAX - 1)  # the next start may succeed
        return False

    def _retire(self) -> None:
        """Make sure that the stopped voter never runs with these files again."""
        state.write(os.path.join(self.directory, rqlite_files.INCOMPLETE), b"")
        rqlite_files.delete_derived(self.directory)
        self._forget_files()

    def _forget_files(self) -> None:
        self._gaps, self._refusal, self._failure = GapCheck(self._api), ("", 0.0), ""
        self._check.live = self._check.snapshot = frozenset()
        self._file_failures, self._has_asked_for_source = 0, False
