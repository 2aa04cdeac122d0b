"""Runs one rqlited process, and stops it when its disk is full or its database needs a repair."""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
import subprocess
import time
from collections.abc import Sequence
from contextlib import closing, suppress
from logging import getLogger
from typing import TYPE_CHECKING, Final

from bleepstore.cluster import hung_disk, rqlite_files, state, voter_reports
from bleepstore.cluster.back_off import STABLE_S, BackOff
from bleepstore.cluster.damage_check import DamageCheck
from bleepstore.cluster.gaps import GapCheck, Operation
from bleepstore.cluster.lifetime import bound_to_caller
from bleepstore.cluster.rqlite_api import RaftMember, RqliteApi
from bleepstore.cluster.rqlited_log import LogRelay
from bleepstore.cluster.state import Refusal, Waiting
from bleepstore.cluster.voter_reports import Remedy, Report
from bleepstore.cluster.voter_space import VoterSpace
from bleepstore.managed_rqlite import USER, certificates, http_address, raft_address, with_port_offset
from bleepstore.storage.peers import credentials
from bleepstore.util import voter_flags
from bleepstore.util.sqlite_files import has_bytes

if TYPE_CHECKING:
    from bleepstore.config import Config

MAJOR: Final = 8
MINOR_MIN: Final = 43
TESTED: Final = "8.43.4"
VERSION_MAX_S: Final = 30.0
STOP_MAX_S: Final = 10.0  # how long rqlited may take to hand over the leadership and exit
SILENCE_MAX_S: Final = 60.0  # a process that does not respond for this long is restarted
FAILURES_MAX: Final = 4  # after this many failed runs in a row that blame the voter's files, it needs new ones
REFUSAL_S: Final = 60.0  # a voter that needs the operator tries again after this time
REBUILD_AGAIN_AFTER_S: Final = 3_600.0  # applies to a new copy that has never passed a check
SNAPSHOT_REPEATS_MAX: Final = 2
SOURCE_LOG_ENTRIES: Final = 512  # what the leader keeps of its log before a voter is rebuilt

_ADVICE: Final = (
    f"Install rqlite {TESTED}, and put rqlited on PATH or name it in cluster.rqlited. In a container, use the image that "
    "`docker build --target cluster` makes"
)
_VERSION: Final = re.compile(r"rqlited v?(\d+)(?:\.(\d+))?\S*")  # a build from source reports only its major version
_BAD_SNAPSHOT: Final = re.compile(r"snapshot|malformed|not a database")

_log = getLogger("bleepstore.cluster")


def find_program(config: Config) -> str:
    """Return the path of a usable rqlited. Raises: Refusal."""
    name = config.cluster.rqlited
    if (path := shutil.which(name)) is None:
        raise Refusal(f"the program {name}, which stores the metadata, was not found. {_ADVICE}")
    try:
        done = subprocess.run([path, "-version"], capture_output=True, timeout=VERSION_MAX_S, check=False)
    except (OSError, subprocess.TimeoutExpired) as error:
        raise Refusal(f"{path} does not run ({error}). {_ADVICE}") from error
    found = _VERSION.search((done.stdout + done.stderr).decode(errors="replace"))
    if found is None:
        raise Refusal(f"{path} does not report a version of rqlited. {_ADVICE}")
    if int(found[1]) != MAJOR or int(found[2] or MINOR_MIN) < MINOR_MIN:
        raise Refusal(f"{path} is {found[0]}, but only {MAJOR}.{MINOR_MIN} and later {MAJOR}.x are usable. {_ADVICE}")
    return os.path.abspath(path)


class Rqlited:
    """An rqlited that uses the two ports after `bind`, and is reached at the two after `address`.

    One thread must make all calls, because the process is killed when the thread that started it ends.
    """

    def __init__(self, config: Config, program: str, directory: str, bind: str, address: str) -> None:
        self.directory = directory
        self.address = address
        self.report = Report()  # `tend` updates it, and any thread may read it
        self._config = config
        self._program = program
        self._bind = bind
        self._api = self.api_at(address)
        self._gaps = GapCheck(self._api)
        self._space = VoterSpace(config, directory)
        self._check = DamageCheck(directory, config.cluster.data_dir)
        self._members: list[RaftMember] = []
        self._snapshots: set[str] = set()  # the paths that the current snapshot has had
        self._restarted_for: frozenset[str] = frozenset()  # the damage that a restart was meant to repair
        self._rebuild_due_s = 0.0
        self._has_asked_for_source = False
        self._process: subprocess.Popen[bytes] | None = None
        self._relay = LogRelay(directory)
        self._back_off = BackOff()
        self._failure = ""  # why the process has ended or cannot start, until it responds again
        self._file_failures = 0
        self._refusal = ("", 0.0)  # a reason, and the time until which it applies
        self._started_s = self._responded_s = 0.0
        self._is_replaceable_leader = False  # whether the process leads, and the other voters could elect another

    @property
    def latest_operation(self) -> Operation:
        return self._gaps.latest

    @property
    def refusal(self) -> str:
        """Why the voter should be replaced by the operator, or "". It is set only while the others have a leader."""
        reason, until_s = self._refusal
        return reason if time.monotonic() < until_s else ""

    def api_at(self, address: str) -> RqliteApi:
        password = credentials.password(self._config.cluster.secret)
        return RqliteApi(address, certificates(self._config).ca, password)

    def is_running(self) -> bool:
        """Return whether the process runs. If it has ended by itself, log why."""
        if self._process is not None and (status := self._process.poll()) is not None:
            self._forget_process()
            last_line = self._relay.finish()
            self._file_failures = self._file_failures + 1 if status > 0 and self._relay.blames_files else 0
            self._failure = f"killed by signal {-status}" if status < 0 else last_line
            fields = {"directory": self.directory, "reason": self._failure, "restart_in_s": self._back_off.failed()}
            _log.error("rqlited.exited", extra=fields)
        return self._process is not None

    def start(self, raft_id: str, flags: Sequence[str] = ()) -> None:
        """Start the process. Raises: Waiting if it has failed too recently or its disk is full; OSError.

        Without `flags`, rqlited founds a new cluster if its directory is empty.
        """
        if rqlite_files.is_incomplete(self.directory):
            raise Waiting(f"the metadata in {self.directory} is unusable, and waits for a sound leader to copy from")
        for path in rqlite_files.paths(self.directory, "recovery.db*"):
            os.unlink(path)  # after an interrupted `force_members`, rqlited would apply its log to this file again
        if missing_bytes := self._space.prepare_start():
            self._failure = f"the disk of {self.directory} is full: rqlited needs {(missing_bytes >> 20) + 1} MiB more"
            raise Waiting(self._failure)
        if not self._back_off.is_due:
            raise Waiting(f"rqlited has failed, and will be restarted: {self._failure}")
        if self._check.round and not has_log(self.directory):
            self._rebuild_due_s = time.monotonic() + REBUILD_AGAIN_AFTER_S
        command = [self._program, "-node-id", raft_id, *self._common_flags(), *flags, self.directory]
        # With its own process group, rqlited does not get a terminal's Ctrl-C before the workers have finished.
        self._process = process = subprocess.Popen(
            bound_to_caller(command), env={"SQLITE_TMPDIR": self.directory, **os.environ},
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, process_group=0, umask=0o007,
        )  # fmt: skip
        assert process.stderr is not None
        self._relay.follow(process.stderr)
        self._is_replaceable_leader = False
        hung_disk.watch(process, self.directory, lambda: self._is_replaceable_leader)
        self._space.watch(process, self.api_at(self.address), self.kill)
        self._back_off.started()
        self._started_s = self._responded_s = time.monotonic()
        _log.info("rqlited.started", extra={"pid": process.pid, "raft_id": raft_id, "directory": self.directory})

    def members(self) -> list[RaftMember]:
        """Return the members that the process knows, or none if it does not respond. Kill it if it hangs."""
        asked_s, self._members = time.monotonic(), []
        try:
            members = self._api.members()
        except OSError as error:
            # An error without a cause is a response from rqlited, which may still be opening a large database.
            if error.__cause__ is None:
                self._responded_s = asked_s
            elif asked_s - self._responded_s > SILENCE_MAX_S:
                self.kill(str(error))
            return []
        self._responded_s = time.monotonic()
        self._members, self._failure = members, ""
        if self._responded_s - self._started_s > STABLE_S:
            self._file_failures = 0
        leads = any(each.is_leader and each.address == raft_address(self.address) for each in members)
        voters = [each for each in members if each.is_voter]
        self._is_replaceable_leader = leads and sum(each.is_reachable for each in voters) - 1 > len(voters) // 2
        return members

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
        elif self._relay.has_lacked_space:  # a failed snapshot frees its room again at once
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

    def kill(self, reason: str) -> None:
        """Send SIGKILL to the process, which is then restarted like one that has failed. Any thread may call this."""
        if (process := self._process) is not None:
            _log.error("rqlited.killed", extra={"reason": reason})
            process.kill()

    def stop(self, *, is_graceful: bool = True) -> None:
        """End the process. If `is_graceful`, a leader first hands its leadership to another voter."""
        process = self._process
        self._forget_process()
        if process is None:
            return
        for number in (signal.SIGTERM, signal.SIGKILL) if is_graceful else (signal.SIGKILL,):
            process.send_signal(number)
            with suppress(subprocess.TimeoutExpired):
                process.wait(STOP_MAX_S)
                self._relay.finish()
                break
        _log.info("rqlited.stopped", extra={"pid": process.pid})

    def _forget_process(self) -> None:
        self._process, self._members = None, []
        self.report = self.report._replace(leader="")
        self._api.close()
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
            problem = f"the disk of {self.directory} has no room for more metadata"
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
        return time.monotonic() >= self._rebuild_due_s and self._space.has_room_to_rebuild()

    def _repair(self, leader: Report, reports: Sequence[Report]) -> bool:
        """Act on the damage of a running voter if it is its turn. Return whether the voter has been retired."""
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
        if own.remedy == "restart":
            self.stop()
            self._restarted_for = self._check.live
            return False
        self._stop_and_snapshot_leader()  # a whole log takes much longer to apply than a snapshot
        self._retire()
        return True

    def _stop_and_snapshot_leader(self) -> None:
        leader = next(with_port_offset(each.address, -2) for each in self._members if each.is_leader)
        self.stop()
        with suppress(OSError), closing(self.api_at(leader)) as api:
            api.snapshot(SOURCE_LOG_ENTRIES)

    def _end_snapshot_loop(self) -> None:
        """Have the leader take a new snapshot if it keeps sending the same one. It cannot while it is sending.

        If a member returns just after its removal, entries for its former self may still reach it. Once its log is
        ahead of a snapshot that it receives, it rejects the entry after that snapshot, and Raft starts over for ever.
        """
        for path in rqlite_files.paths(self.directory, rqlite_files.SNAPSHOT):
            position = path.rpartition("-")[0]  # the name is TERM-INDEX-TIME.db
            self._snapshots = {each for each in self._snapshots if each.startswith(f"{position}-")} | {path}
        if len(self._snapshots) > SNAPSHOT_REPEATS_MAX and any(each.is_leader for each in self._members):
            _log.warning("rqlited.snapshot_repeated", extra={"directory": self.directory})
            self._snapshots.clear()
            self._stop_and_snapshot_leader()

    def _give_up_if_unusable(self, reports: Sequence[Report]) -> bool:
        """Retire a stopped voter whose files are unusable, or else set `refusal`. Return whether it is retired."""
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
            is_electing = voter_reports.leader_of(reports) is None and all(each.round >= 0 for each in reports)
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

    def _common_flags(self) -> list[str]:
        tls = certificates(self._config)
        users = os.path.join(os.path.dirname(tls.ca), "rqlite-users.json")
        password = credentials.password(self._config.cluster.secret)
        content = json.dumps([{"username": USER, "password": password, "perms": ["all"]}]).encode()
        if state.read(users) != content:
            state.write(users, content)
        return [
            "-http-addr", http_address(self._bind), "-http-adv-addr", http_address(self.address),
            "-raft-addr", raft_address(self._bind), "-raft-adv-addr", raft_address(self.address),
            "-http-cert", tls.cert, "-http-key", tls.key, "-auth", users, "-join-as", USER,
            "-node-cert", tls.cert, "-node-key", tls.key, "-node-ca-cert", tls.ca,
            "-node-verify-client", "-node-verify-server-name", credentials.SERVER_NAME,
            "-auto-optimize-int", "0h",  # ANALYZE would bypass the log, and give each node its own query plans
        ]  # fmt: skip


def join_flags(addresses: Sequence[str], *, is_voter: bool = True) -> list[str]:
    """Return the flags with which rqlited joins through the nodes at these addresses, or exits after a few attempts."""
    flags = ["-join", ",".join(map(raft_address, addresses)), "-join-interval", "500ms"]
    return [*flags, "-join-attempts", "20", *([] if is_voter else ["-raft-non-voter"])]


def has_log(directory: str) -> bool:
    """Return whether a directory of rqlite holds a Raft log."""
    return has_bytes(os.path.join(directory, rqlite_files.LOG))


def force_members(directory: str, voters: dict[str, str]) -> None:
    """Make rqlited take these ids and node addresses as its cluster at its next start, without asking the others."""
    if rqlite_files.is_incomplete(directory):
        raise Refusal(f"{directory} is damaged, or lacks commits. Use another node, or restore a backup")
    listed = [{"id": raft_id, "address": raft_address(address)} for raft_id, address in voters.items()]
    os.makedirs(os.path.join(directory, "raft"), exist_ok=True)
    state.write(os.path.join(directory, "raft", "peers.json"), json.dumps(listed).encode())
