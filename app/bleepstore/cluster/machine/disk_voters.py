"""Keeps three rqlite voters on three disks of one machine, so that the metadata survives the loss of any one disk."""

from __future__ import annotations

import os
import secrets
import time
from collections.abc import Mapping
from contextlib import closing, suppress
from dataclasses import replace
from logging import getLogger
from typing import Final

from bleepstore import managed_rqlite
from bleepstore.cluster.greetings import hello
from bleepstore.cluster.machine import own_pool
from bleepstore.cluster.node import state
from bleepstore.cluster.node.idle import Activity, StepSkipper, WritePace
from bleepstore.cluster.node.state import Refusal, Waiting
from bleepstore.cluster.recovery import flag as recovery_flag
from bleepstore.cluster.voters import rqlited, voter_reports
from bleepstore.cluster.voters.joining import Joiner
from bleepstore.cluster.voters.repair import CheckedProcess
from bleepstore.cluster.voters.roster import Roster, Seat, VoterDisk
from bleepstore.config import Config
from bleepstore.config.checks.cluster import VOTERS
from bleepstore.config.kinds import host_and_port
from bleepstore.metadata.rqlite.connections import RaftMember
from bleepstore.runtime.may_hang import Job, run_all
from bleepstore.storage.erasure.pool import Pool
from bleepstore.storage.peers.handshake import Identity
from bleepstore.storage.peers.server import PeerServer

MAJORITY: Final = VOTERS // 2 + 1
DISK_MAX_S: Final = 15.0  # a disk that takes longer to sync a small file counts as lost
FILE_VERSIONS_MAX_S: Final = 0.3  # if reading the voters' files takes longer, the step is not skipped
RECOVERY_VERSIONS: Final = 1_000_000  # a recovered roster must be newer than any roster on the lost disks
PROGRESS_EVERY_S: Final = 10.0

_RECOVER: Final = "If they are lost for good, stop the server and run `bleepstore cluster recover --accept-data-loss`"

_log = getLogger("bleepstore.cluster")


class Machine:
    """The supervisor's work for `bleepstore server /disk{1...4}`. One thread calls `step` and `stop`."""

    def __init__(self, config: Config, activity: Activity | None = None) -> None:
        """Open the pool, or create it on empty disks. Raises: Refusal, PoolRefused, OSError."""
        self.status, self.reason = hello.WAITING, ""  # the supervisor sets these
        self._program = rqlited.find_program(config)
        self._pool = Pool.from_config(config)
        self._pool.open()
        self._disks: dict[str, VoterDisk] = {}
        self._active: list[VoterDisk] = []  # the disks of the pool that are up and not draining
        self._silent: list[VoterDisk] = []
        self._roster: Roster | None = None
        self._config = config
        roster = self._read_disks()
        if roster is None and os.path.exists(path := config.metadata.sqlite.path):
            raise Refusal(
                f"{path} holds metadata, but with these settings the metadata belongs on the disks. To keep using the "
                "file, set metadata.engine to sqlite. To start without it, move it away"
            )
        with suppress(Waiting):  # each step tries again
            own_pool.find_or_create(config, self._pool)
        state.ensure_secret(config.cluster.data_dir)
        self._config = config = managed_rqlite.on_loopback(config)
        self._addresses = managed_rqlite.seat_addresses(config)
        self._port = host_and_port(config.cluster.bind_addr)[1]
        self._check_port(roster)
        state.save_port(config.cluster.data_dir, self._port)
        self._processes: dict[str, CheckedProcess] = {}  # by Raft id
        self._joiners: dict[str, Joiner] = {}
        self._progress_due_s = 0.0
        self._has_counted_start = False
        self._lost: list[str] = []
        self._activity = activity = activity or Activity()
        self._skipper, self._probes = StepSkipper(activity.monotonic), WritePace(activity.monotonic)
        self._file_versions: list[object] = []
        self._file_versions_job = Job(self._read_file_versions)
        self.server = PeerServer(config, lambda: Identity(config.cluster.node_id))

    @property
    def is_forming(self) -> bool:
        return self._roster is not None and not self._roster.is_formed

    def step(self) -> None:
        """Check the disks, and run or replace the voters. Raises: Waiting unless the S3 server may start."""
        if self._skips_step():
            return
        if not self._has_counted_start:
            own_pool.find_or_create(self._config, self._pool)
        self._check_port(roster := self._read_disks())
        if roster is None or (not roster.is_formed and len(self._voter_disks(roster)) < VOTERS):
            roster = self._first_roster()
        voter_disks = self._voter_disks(roster)
        self._stop_others(roster, voter_disks)
        if len(voter_disks) < (needed := 1 if roster.has_one_voter else MAJORITY):
            advice = f". {_RECOVER}" if voter_disks else ""
            raise Waiting(
                f"the metadata needs {needed} of its {VOTERS} voters, but the disks have {len(voter_disks)}. "
                f"Mount the others{advice}"
            )
        if not self._has_counted_start:
            roster = self._count_start(roster, voter_disks)
        members = self._run(roster, voter_disks)
        if not any(each.is_leader for each in members):
            is_short = roster.is_formed and len(voter_disks) < VOTERS and len(_joined(roster, voter_disks)) < MAJORITY
            advice = f". If that lasts, mount the disks of the other voters. {_RECOVER}" if is_short else ""
            raise Waiting(f"waiting for rqlite to elect a leader{advice}")
        roster = self._record_members(roster)
        if not roster.is_formed:
            raise Waiting("waiting for the voters on the disks to join")
        self._replace_one(roster, voter_disks, members)
        if self._is_idle(roster, voter_disks):
            self._skipper.found_idle()

    def make_only_voter(self) -> str:
        """Make the one remaining voter form a cluster of its own at the next start, and return its directory.

        The server must be stopped. After an interruption, the call can be repeated. Raises: Refusal, OSError.
        """
        roster = self._read_disks(may_write=False)
        voter_disks = self._voter_disks(roster) if roster else {}
        joined = _joined(roster, voter_disks) if roster else []
        if len(joined) >= MAJORITY:
            raise Refusal(f"the disks have {len(joined)} of the {VOTERS} voters, which is enough. Start the server")
        number = next(iter(joined), None)
        if roster is None or number is None:
            found = ", ".join(sorted(name for disk in self._disks.values() for name in disk.logs))
            unusable = f" (damaged, replaced or restored from an older copy: {found})" if found else ""
            raise Refusal(
                f"none of the mounted disks has a current voter{unusable}. Mount the others, or restore a backup"
            )
        kept, own_disk = roster.seats[number], voter_disks[number]
        seats = tuple(each if each == kept else _unused_seat() for each in roster.seats)
        roster = replace(roster, version=roster.version + RECOVERY_VERSIONS, seats=seats, is_formed=True)
        # The roster changes first, so that the lost voters cannot run beside the one that leads alone. The other disks
        # get it only once the voter's own disk has it.
        own_disk.wanted_roster = roster
        run_all([own_disk.job], DISK_MAX_S)
        if own_disk.roster != roster:
            raise Refusal(
                f"{own_disk.directory} cannot be written. Free some space on its disk, and run the command again"
            )
        self._publish(roster)
        recovery_flag.put(directory := os.path.join(own_disk.directory, kept.id))
        rqlited.force_members(directory, {kept.id: self._addresses[number]})
        return directory

    def stop(self) -> None:
        for process in self._processes.values():
            process.stop()
        self.server.stop()

    def _skips_step(self) -> bool:
        """Schedule the probes of the disks, and return whether this step can be skipped."""
        is_alert = self._activity.is_recent
        if self._probes.is_due(has_news=is_alert):
            for disk in self._disks.values():
                disk.wanted_probe = "stamp" if self._probes.is_owed or disk.wanted_probe == "stamp" else "block"
            self._probes.begin()
        is_alert = is_alert or any(each.wanted_probe and each.wanted_stamp for each in self._disks.values())
        is_known = (
            not is_alert
            and all(run_all([self._file_versions_job], FILE_VERSIONS_MAX_S))
            and None not in self._file_versions
        )
        return self._skipper.skips(self._file_versions if is_known else None)

    def _read_file_versions(self) -> None:
        self._file_versions = [each.file_versions() for each in [*self._processes.values()]]

    def _is_idle(self, roster: Roster, voter_disks: Mapping[int, VoterDisk]) -> bool:
        """Return whether all three voters are healthy, know each other and have the same newest commit."""
        processes, seats = self._processes.values(), {each.id for each in roster.seats}
        return (
            len(_joined(roster, voter_disks)) == VOTERS
            and all(each in self._active for each in voter_disks.values())
            and all(each.is_idle and {*each.report.voters} == seats for each in processes)
            and len({each.latest_operation for each in processes}) == 1
        )

    def _check_port(self, roster: Roster | None) -> None:
        if roster is not None and roster.port != self._port:
            raise Refusal(
                f"the voters on these disks know each other by the ports from {roster.port}, which cannot be "
                f"changed. Set cluster.bind_addr to :{roster.port}"
            )

    def _read_disks(self, *, may_write: bool = True) -> Roster | None:
        """Read every disk, write the roster to the pool's disks that lack it, and return the newest roster."""
        layout = self._pool.known_layout()
        mounted = {each.id: each.path for each in self._pool.local_disks()}
        for path in (*self._pool.paths, *mounted.values()):
            self._disks.setdefault(path, VoterDisk(path))
        members = (
            [each for each in layout.disks if each.id in mounted and each not in layout.draining] if layout else []
        )
        active = [self._disks[mounted[each.id]] for each in members if self._pool.is_up(each)]
        disks = list(self._disks.values())
        for disk in disks:
            disk.wanted_roster = self._roster if may_write and (disk in active or disk.wanted_stamp) else None
        finished = run_all([each.job for each in disks], DISK_MAX_S)
        self._silent = [disk for disk, has_finished in zip(disks, finished, strict=True) if not has_finished]
        self._active = [each for each in active if each not in self._silent]
        for disk in disks:
            if disk.refusal is not None:
                raise disk.refusal
            if disk.roster and layout and disk.roster.pool == layout.pool:
                self._roster = max(self._roster or disk.roster, disk.roster, key=lambda each: each.version)
        return self._roster

    def _voter_disks(self, roster: Roster) -> dict[int, VoterDisk]:
        """Return the disk of each usable voter, by its index in the roster."""
        # If several disks are slow at once, the machine is overloaded, and stopping their voters would not help.
        disks = [each for each in self._disks.values() if [each] != self._silent]
        voter_disks = {number: disk for number, seat in enumerate(roster.seats) for disk in disks if disk.holds(seat)}
        for disk in self._disks.values():
            seats = [roster.seats[number] for number, each in voter_disks.items() if each is disk]
            disk.wanted_stamp = (seats[0].id, seats[0].counter) if seats else None
        return voter_disks

    def _publish(self, roster: Roster) -> Roster:
        self._roster = roster
        self._read_disks()
        return roster

    def _first_roster(self) -> Roster:
        """Choose three new voters. Until they have formed a cluster, no metadata exists that could be lost."""
        layout = self._pool.layout
        has_logs = self._roster is None and any(each.logs for each in self._disks.values())
        if has_logs or len(self._active) < max(VOTERS, len(layout.disks) - len(layout.draining)):
            raise Waiting("no disk has the list of the metadata's voters, raft/voters.json. Mount all disks")
        version = self._roster.version + 1 if self._roster else 1
        seats = tuple(self._new_seat(disk) for disk in self._active[:VOTERS])
        return self._publish(Roster(layout.pool, version, self._port, seats))

    def _new_seat(self, disk: VoterDisk) -> Seat:
        seat = _unused_seat()
        disk.wanted_stamp = (seat.id, 0)
        return seat

    def _count_start(self, roster: Roster, voter_disks: Mapping[int, VoterDisk]) -> Roster:
        """Increment each voter's counter, in its stamp file and then in the roster, to detect a rolled-back disk."""
        for number, disk in voter_disks.items():
            disk.wanted_stamp = (roster.seats[number].id, roster.seats[number].counter + 1)
        self._read_disks()
        seats = list(roster.seats)
        for number, disk in voter_disks.items():
            seats[number] = replace(
                seats[number], counter=max(seats[number].counter, disk.stamps.get(seats[number].id, 0))
            )
        self._has_counted_start = True
        return self._publish(roster.changed(seats=tuple(seats)))

    def _stop_others(self, roster: Roster, voter_disks: Mapping[int, VoterDisk]) -> None:
        """Kill the voters whose disks are lost. Otherwise a leader that cannot write would stall all writes."""
        for raft_id in self._processes.keys() - {roster.seats[number].id for number in voter_disks}:
            self._processes.pop(raft_id).stop(is_graceful=False)
            del self._joiners[raft_id]
        lost = [seat.id for number, seat in enumerate(roster.seats) if number not in voter_disks]
        if lost and lost != self._lost:
            _log.error("metadata.voter_lost", extra={"voters": ",".join(lost), "remaining": len(voter_disks)})
        self._lost = lost

    def _run(self, roster: Roster, voter_disks: Mapping[int, VoterDisk]) -> list[RaftMember]:
        """Start the voters that can start. If one of them knows the leader, return its list of members."""
        members: list[RaftMember] = []
        guide, failure = "", None
        running: dict[Seat, list[RaftMember]] = {}  # the Raft members that each running voter knows
        is_founding = not any(each.has_joined for each in roster.seats)
        for number in sorted(voter_disks, key=lambda each: not roster.seats[each].has_joined):
            seat, address = roster.seats[number], self._addresses[number]
            if seat.id not in self._processes:
                directory = os.path.join(voter_disks[number].directory, seat.id)
                recovery_flag.announce(self._config.cluster.data_dir, directory)
                self._processes[seat.id] = CheckedProcess(self._config, self._program, directory, address, address)
                self._joiners[seat.id] = Joiner(self._config, self._processes[seat.id])
            process, joiner = self._processes[seat.id], self._joiners[seat.id]
            try:
                if process.tend(seat.id, [each.report for each in self._processes.values() if each is not process]):
                    continue  # the voter has been retired, and the next step replaces it
                if process.is_running():
                    process.guard([each.latest_operation for each in self._processes.values() if each is not process])
                    running[seat] = seen = process.members()
                    # The leader's own list is preferred, because that of a member which is catching up is outdated.
                    if any(each.is_leader and (each.id == seat.id or not guide) for each in seen):
                        members, guide = seen, address
                elif seat.has_joined or (number == 0 and is_founding) or joiner.may_have_vote():
                    process.start(seat.id)
                elif all(each.roster == roster for each in voter_disks.values()):
                    # The disks have the roster, so the voter that this one replaces can never be started again.
                    self._start_new(seat, roster, members, guide)
            except (Waiting, OSError) as error:
                failure = Waiting(str(error))
                if roster.is_formed and not seat.has_joined:
                    self._log_progress(seat, str(error))
        voter_reports.announce(self._config.cluster.data_dir, [each.report for each in self._processes.values()])
        if failure is not None and not guide:
            raise failure
        if guide and roster.is_formed:
            self._promote(running, members, guide)
        return members

    def _start_new(self, seat: Seat, roster: Roster, members: list[RaftMember], guide: str) -> None:
        """Start a new voter. It joins without a vote, except in a new cluster, which has no data to copy yet."""
        process = self._processes[seat.id]
        if not guide:
            # A founder may have got its vote just before a crash. The others then cannot elect a leader without it.
            if not roster.is_formed and rqlited.has_log(process.directory):
                process.start(seat.id, rqlited.join_flags(self._addresses[:1]))
            return
        with closing(process.api_at(guide)) as api:
            for former in {each.id for each in members} - {each.id for each in roster.seats}:
                api.remove(former)
        if roster.is_formed:
            self._joiners[seat.id].check_start(guide)
        process.start(seat.id, rqlited.join_flags([guide], is_voter=not roster.is_formed))

    def _promote(self, running: Mapping[Seat, list[RaftMember]], members: list[RaftMember], guide: str) -> None:
        """Advance the promotion of each member that has no vote, or does not know of it yet. Failures are logged."""
        for seat, seen in running.items():
            try:
                if not _has_vote(seat, members) or (seen and not _has_vote(seat, seen)):
                    self._log_progress(seat, self._joiners[seat.id].advance(seat.id, guide, may_vote=True))
                elif seat.has_joined:
                    self._joiners[seat.id].finish()
            except (Waiting, OSError) as error:
                self._log_progress(seat, str(error))

    def _log_progress(self, seat: Seat, progress: str) -> None:
        if time.monotonic() >= self._progress_due_s:
            self._progress_due_s = time.monotonic() + PROGRESS_EVERY_S
            _log.warning("metadata.voter_joining", extra={"raft_id": seat.id, "reason": progress})

    def _record_members(self, roster: Roster) -> Roster:
        for number, seat in enumerate(roster.seats):
            process = self._processes.get(seat.id)
            # The voter's own view counts, because only then does its directory hold the cluster's configuration.
            seen = process.members() if process and not seat.has_joined else []
            if process and _has_vote(seat, seen):
                roster = self._publish(roster.with_seat(number, replace(seat, has_joined=True)))
                _log.info("metadata.voter_joined", extra={"raft_id": seat.id, "directory": process.directory})
        if not roster.is_formed and all(each.has_joined for each in roster.seats):
            roster = self._publish(roster.changed(is_formed=True))
        return roster

    def _replace_one(self, roster: Roster, voter_disks: Mapping[int, VoterDisk], members: list[RaftMember]) -> None:
        """Assign a new voter to a spare disk, to replace a lost voter or else one whose disk is leaving the pool."""
        spare = next(
            (each for each in self._active if each not in voter_disks.values() and each.roster == roster), None
        )
        vacant = [number for number in range(VOTERS) if number not in voter_disks]
        unused = [number for number in vacant if not roster.seats[number].has_joined]  # two after a recovery
        leaving = [number for number, disk in voter_disks.items() if disk not in self._active]
        number = next(iter(unused or vacant or leaving), None)
        if spare is None or number is None:
            return
        responding = {each.id for each in members if each.is_reachable and each.is_voter}
        others = [seat for other, seat in enumerate(roster.seats) if other not in (number, *unused)]
        if all(seat.has_joined and seat.id in responding for seat in others):
            self._publish(roster.with_seat(number, self._new_seat(spare)))


def _joined(roster: Roster, voter_disks: Mapping[int, VoterDisk]) -> list[int]:
    """Return the roster indexes of the usable voters that have joined Raft."""
    return [number for number in voter_disks if roster.seats[number].has_joined]


def _has_vote(seat: Seat, members: list[RaftMember]) -> bool:
    return any(each.id == seat.id and each.is_voter for each in members)


def _unused_seat() -> Seat:
    return Seat(f"voter-{secrets.token_hex(4)}")
