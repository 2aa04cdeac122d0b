"""Runs one rqlited process, and passes the important lines of its log on to ours."""

from __future__ import annotations

import json
import math
import os
import re
import shutil
import signal
import subprocess
import threading
import time
from collections.abc import Sequence
from contextlib import suppress
from logging import DEBUG, WARNING, getLogger
from typing import IO, TYPE_CHECKING, Final

from bleepstore.cluster import hung_disk, state
from bleepstore.cluster.back_off import BackOff
from bleepstore.cluster.gaps import GapCheck, Operation
from bleepstore.cluster.lifetime import bound_to_caller
from bleepstore.cluster.rqlite_api import RaftMember, RqliteApi
from bleepstore.cluster.state import Refusal, Waiting
from bleepstore.managed_rqlite import USER, certificates, http_address, raft_address
from bleepstore.storage.peers import credentials
from bleepstore.util.sqlite_files import has_bytes

if TYPE_CHECKING:
    from bleepstore.config import Config

MAJOR: Final = 8
MINOR_MIN: Final = 43
TESTED: Final = "8.43.4"
VERSION_MAX_S: Final = 30.0
STOP_MAX_S: Final = 10.0  # how long rqlited may take to hand over the leadership and exit
SILENCE_MAX_S: Final = 60.0  # a process that does not respond for this long is restarted
REPEAT_AFTER_S: Final = 60.0  # how often a warning is repeated if only its numbers differ
FREE_MIN_BYTES: Final = 32 << 20  # with less, rqlited is stopped before it skips commits; it starts with twice this
INCOMPLETE: Final = "incomplete"  # a file that marks a directory whose snapshot lacks commits
LINE_MAX_BYTES: Final = 4_096
LINES_REMEMBERED_MAX: Final = 100

_ADVICE: Final = (
    f"Install rqlite {TESTED}, and put rqlited on PATH or name it in cluster.rqlited. In a container, use the image that "
    "`docker build --target cluster` makes"
)
_VERSION: Final = re.compile(r"rqlited v?(\d+)(?:\.(\d+))?\S*")  # a build from source reports only its major version
_TIME: Final = re.compile(r"\d{4}[-/]\d\d[-/]\d\d[T ][\d:.]+(?:Z|[-+]\d{4})? +")
_PROBLEM: Final = re.compile(r"\[ERROR\]|fail|error|panic|fatal|corrupt", re.IGNORECASE)
# Any outage of another node causes these lines, and the supervisor reports outages itself.
_ROUTINE: Final = re.compile(
    r"failed to (heartbeat|appendEntries|contact|make request|pipeline|start pipeline|decode incoming|flush response)"
    r"|failed to (join|read header|accept conn|transfer leadership)|failed heartbeat|TLS handshake error"
    r"|has been offline|failed to get previous log|nothing new to snapshot|no WAL data available"
    r"|checkpoint WAL"  # rqlite repeats a snapshot that a long read has prevented
)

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
        self._config = config
        self._program = program
        self._bind = bind
        self._api = self.api_at(address)
        self._gaps = GapCheck(self._api)
        self._has_lasting_gap = False
        self._process: subprocess.Popen[bytes] | None = None
        self._relay = _LogRelay(directory)
        self._back_off = BackOff()
        self._failure = ""
        self._responded_s = 0.0
        self._is_replaceable_leader = False  # whether the process leads, and the other voters could elect another

    @property
    def latest_operation(self) -> Operation:
        return self._gaps.latest

    def api_at(self, address: str) -> RqliteApi:
        password = credentials.password(self._config.cluster.secret)
        return RqliteApi(address, certificates(self._config).ca, password)

    def is_running(self) -> bool:
        """Return whether the process runs. If it has ended by itself, log why."""
        if self._process is not None and (status := self._process.poll()) is not None:
            self._process = None
            last_line = self._relay.finish()
            self._failure = f"killed by signal {-status}" if status < 0 else last_line
            fields = {"directory": self.directory, "reason": self._failure, "restart_in_s": self._back_off.failed()}
            _log.error("rqlited.exited", extra=fields)
        return self._process is not None

    def start(self, raft_id: str, flags: Sequence[str] = ()) -> None:
        """Start the process. Raises: Waiting if it has failed too recently or its disk is full; OSError.

        Without `flags`, rqlited founds a new cluster if its directory is empty.
        """
        if self._has_lasting_gap:
            raise Waiting(f"the metadata in {self.directory} is incomplete")
        if self._free_bytes() < 2 * FREE_MIN_BYTES:
            raise Waiting(f"the disk of {self.directory} is full: rqlited needs {2 * FREE_MIN_BYTES >> 20} MiB free")
        if not self._back_off.is_due:
            raise Waiting(f"rqlited has failed, and will be restarted: {self._failure}")
        command = [self._program, "-node-id", raft_id, *self._common_flags(), *flags, self.directory]
        # With its own process group, rqlited does not get a terminal's Ctrl-C before the workers have finished.
        self._process = process = subprocess.Popen(
            bound_to_caller(command),
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, process_group=0, umask=0o007,
        )  # fmt: skip
        assert process.stderr is not None
        self._relay.follow(process.stderr)
        self._is_replaceable_leader = False
        hung_disk.watch(process, self.directory, lambda: self._is_replaceable_leader)
        self._back_off.started()
        self._responded_s = time.monotonic()
        _log.info("rqlited.started", extra={"pid": process.pid, "raft_id": raft_id, "directory": self.directory})

    def members(self) -> list[RaftMember]:
        """Return the members that the process knows, or none if it does not respond. Kill it if it hangs."""
        asked_s = time.monotonic()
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
        leads = any(each.is_leader and each.address == raft_address(self.address) for each in members)
        voters = [each for each in members if each.is_voter]
        self._is_replaceable_leader = leads and sum(each.is_reachable for each in voters) - 1 > len(voters) // 2
        return members

    def guard(self, others: Sequence[Operation]) -> None:
        """Kill the process if it has skipped commits, or is about to. Raises: Waiting if it was killed; OSError.

        `others` are the latest operations of the other voters. At its next start, rqlited rebuilds its database from
        the last snapshot and the log. That closes the gap, unless a snapshot was taken in the meantime.
        """
        if self._free_bytes() < FREE_MIN_BYTES:
            reason = f"the disk of {self.directory} is full"
        elif (gap := self._gaps.run(others)) != "none":
            reason = f"the metadata in {self.directory} lacks commits, probably because its disk was full or failing"
            self._has_lasting_gap = gap == "lasting"
        else:
            return
        self.kill(reason)
        self.stop(is_graceful=False)
        if self._has_lasting_gap:
            state.write(os.path.join(self.directory, INCOMPLETE), b"")
        raise Waiting(reason)

    def kill(self, reason: str) -> None:
        """Send SIGKILL to the process, which is then restarted like one that has failed. Any thread may call this."""
        if (process := self._process) is not None:
            _log.error("rqlited.killed", extra={"reason": reason})
            process.kill()

    def stop(self, *, is_graceful: bool = True) -> None:
        """End the process. If `is_graceful`, a leader first hands its leadership to another voter."""
        process, self._process = self._process, None
        self._api.close()
        if process is None:
            return
        for number in (signal.SIGTERM, signal.SIGKILL) if is_graceful else (signal.SIGKILL,):
            process.send_signal(number)
            with suppress(subprocess.TimeoutExpired):
                process.wait(STOP_MAX_S)
                self._relay.finish()
                break
        _log.info("rqlited.stopped", extra={"pid": process.pid})

    def _free_bytes(self) -> int:
        return shutil.disk_usage(self.directory).free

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
    return has_bytes(os.path.join(directory, "raft.db"))


def force_members(directory: str, voters: dict[str, str]) -> None:
    """Make rqlited take these ids and node addresses as its cluster at its next start, without asking the others."""
    listed = [{"id": raft_id, "address": raft_address(address)} for raft_id, address in voters.items()]
    os.makedirs(os.path.join(directory, "raft"), exist_ok=True)
    state.write(os.path.join(directory, "raft", "peers.json"), json.dumps(listed).encode())


class _LogRelay:
    """Logs rqlited's lines: unusual problems as warnings, and everything else at the level `debug`."""

    def __init__(self, directory: str) -> None:
        self._directory = directory
        self._thread: threading.Thread | None = None
        self._last_line = ""
        self._warned_s: dict[str, float] = {}

    def follow(self, stream: IO[bytes]) -> None:
        self._last_line = ""
        self._thread = threading.Thread(target=self._relay, args=(stream,), name="rqlited-log", daemon=True)
        self._thread.start()

    def finish(self) -> str:
        """Wait for the rest of an ended process's log, and return the line that explains its end."""
        if self._thread is not None:
            self._thread.join(STOP_MAX_S)
        return self._last_line

    def _relay(self, stream: IO[bytes]) -> None:
        with stream:
            while raw := stream.readline(LINE_MAX_BYTES):
                line = _TIME.sub("", raw.decode(errors="replace").strip(), count=1)
                if not self._last_line.startswith(("panic:", "fatal error:")):  # stack traces follow these
                    self._last_line = line
                level = WARNING if self._deserves_warning(line) else DEBUG
                _log.log(level, "rqlited.log", extra={"directory": self._directory, "line": line})

    def _deserves_warning(self, line: str) -> bool:
        if not _PROBLEM.search(line) or _ROUTINE.search(line) or "launch command" in line:
            return False
        shape, now_s = re.sub(r"\d+", "", line), time.monotonic()
        if now_s - self._warned_s.get(shape, -math.inf) < REPEAT_AFTER_S:
            return False
        if len(self._warned_s) >= LINES_REMEMBERED_MAX:
            self._warned_s.clear()
        self._warned_s[shape] = now_s
        return True
