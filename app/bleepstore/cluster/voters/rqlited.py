"""Runs one rqlited process, and stops it when it hangs or its disk is full."""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
import time
from collections.abc import Sequence
from contextlib import suppress
from functools import cache
from logging import getLogger
from typing import Final

from bleepstore.cluster.node import state
from bleepstore.cluster.node.state import Refusal, Waiting
from bleepstore.cluster.voters import build, hung_disk, rqlite_files
from bleepstore.cluster.voters.rqlite_api import RqliteApi
from bleepstore.cluster.voters.rqlited_log import LogRelay
from bleepstore.cluster.voters.voter_space import VoterSpace
from bleepstore.config import Config
from bleepstore.managed_rqlite import USER, certificates, http_address, raft_address
from bleepstore.metadata.rqlite.connections import RaftMember
from bleepstore.runtime.back_off import STABLE_S, BackOff
from bleepstore.runtime.lifetime import bound_to_caller
from bleepstore.storage.peers import credentials
from bleepstore.util.sqlite_files import has_bytes
from bleepstore.util.syscalls import usable_cpus

MAJOR: Final = 8
MINOR_MIN: Final = 43
VERSION_MAX_S: Final = 30.0
STOP_MAX_S: Final = 10.0  # how long rqlited may take to hand over the leadership and exit
SILENCE_MAX_S: Final = 60.0  # a process that does not respond for this long is restarted
SOURCE_LOG_ENTRIES: Final = 512  # the leader truncates its log to this length before it sends a snapshot
SNAPSHOT_WAL_BYTES: Final = 16 << 20  # voter_space.py takes snapshots earlier if free space is low
FEW_CPUS: Final = 2

_VERSION: Final = re.compile(r"rqlited v?(\d+)(?:\.(\d+))?\S*")  # a stock build may report only its major version

_log = getLogger("bleepstore.cluster")


def find_program(config: Config) -> str:
    """Return the path of a usable rqlited. Raises: Refusal."""
    return _program(config.cluster.rqlited)[0]


def stock_warning(config: Config) -> str:
    """Return a warning if the configured rqlited lacks our patches, or else "". Raises: as `find_program`."""
    path, version = _program(config.cluster.rqlited)
    return "" if build.is_patched(version) else build.warning(path, path)


@cache
def _program(name: str) -> tuple[str, str]:
    """Return the program's path and version."""
    advice = build.advice(name)
    if (path := build.locate(name)) is None:
        raise Refusal(f"the program {name}, which stores the metadata, was not found. {advice}")
    try:
        done = subprocess.run([path, "-version"], capture_output=True, timeout=VERSION_MAX_S, check=False)
    except (OSError, subprocess.TimeoutExpired) as error:
        raise Refusal(f"{path} does not run ({error}). {advice}") from error
    found = _VERSION.search((done.stdout + done.stderr).decode(errors="replace"))
    if found is None:
        raise Refusal(f"{path} does not report a version of rqlited. {advice}")
    if int(found[1]) != MAJOR or int(found[2] or MINOR_MIN) < MINOR_MIN:
        raise Refusal(f"{path} is {found[0]}, but only {MAJOR}.{MINOR_MIN} and later {MAJOR}.x are usable. {advice}")
    return os.path.abspath(path), found[0]


class Process:
    """One rqlited process. It uses the two ports above the node's listening (`bind`) and advertised `address`.

    One thread must make all calls, because the process is killed when the thread that started it ends.
    """

    def __init__(self, config: Config, program: str, directory: str, bind: str, address: str) -> None:
        self.directory = directory
        self.address = address
        self._config = config
        self._program = program
        self._bind = bind
        self._api = self.api_at(address)
        self._space = VoterSpace(config, directory)
        self._members: list[RaftMember] = []
        self._process: subprocess.Popen[bytes] | None = None
        self._relay = LogRelay(directory)
        self._back_off = BackOff()
        self._failure = ""  # why the process has ended or cannot start, until it responds again
        self._file_failures = 0
        self._started_s = self._responded_s = 0.0
        self._is_replaceable_leader = False  # whether the process leads, and the other voters could elect another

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
        command = [self._program, "-node-id", raft_id, *self._common_flags(), *flags, self.directory]
        # With its own process group, rqlited does not get a terminal's Ctrl-C before the workers have finished.
        self._process = process = subprocess.Popen(
            bound_to_caller(command), env={"SQLITE_TMPDIR": self.directory, **_go_settings(), **os.environ},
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
        """Return the Raft members that rqlited knows, or [] if it does not respond. Kill it after SILENCE_MAX_S."""
        asked_s, self._members = time.monotonic(), []
        try:
            members = self._api.members()
        except OSError as error:
            # Without `__cause__`, the error is an HTTP response: rqlited is alive, and may be opening a large database.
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
        self._api.close()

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
            "-raft-snap-wal-size", str(SNAPSHOT_WAL_BYTES),
        ]  # fmt: skip


def _go_settings() -> dict[str, str]:
    """Limit Go to one thread on small machines. A second finds no idle core, and adds 10% to each call's CPU time."""
    return {"GOMAXPROCS": "1"} if usable_cpus() <= FEW_CPUS else {}


def join_flags(addresses: Sequence[str], *, is_voter: bool = True) -> list[str]:
    """Return the flags with which rqlited joins through the nodes at these addresses, or exits after a few attempts."""
    flags = ["-join", ",".join(map(raft_address, addresses)), "-join-interval", "500ms"]
    return [*flags, "-join-attempts", "20", *([] if is_voter else ["-raft-non-voter"])]


def has_log(directory: str) -> bool:
    """Return whether a directory of rqlite holds a Raft log."""
    return has_bytes(os.path.join(directory, rqlite_files.LOG))


def require_complete(directory: str) -> None:
    """Raise Refusal if a voter's directory is marked as damaged or as lacking commits."""
    if rqlite_files.is_incomplete(directory):
        raise Refusal(f"{directory} is damaged, or lacks commits. Use another node, or restore a backup")


def force_members(directory: str, voters: dict[str, str]) -> None:
    """Override Raft's list of members at rqlited's next start. `voters` maps each Raft id to its node's address."""
    require_complete(directory)
    listed = [{"id": raft_id, "address": raft_address(address)} for raft_id, address in voters.items()]
    os.makedirs(os.path.join(directory, "raft"), exist_ok=True)
    state.write(os.path.join(directory, "raft", "peers.json"), json.dumps(listed).encode())
