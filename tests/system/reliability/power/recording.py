"""Uses strace to record a real server's writes, renames, deletes, syncs and responses, in order.

A step takes effect when its system call ends, with two exceptions. A sync covers only the calls that ended before it
began, so it is recorded as two steps. A response counts from the start of its call, because the client may have it from
then on.
"""

from __future__ import annotations

import contextlib
import os
import re
import signal
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from tests.support.components import require
from tests.support.process_tree import tree
from tests.support.servers import RunningServer
from tests.support.waiting import wait_until
from tests.system.reliability.crashes.strace_order import Call, parse

FILES = "openat,mkdir,rename,unlink,rmdir,link,symlink,renameat,renameat2,linkat,unlinkat,mkdirat,symlinkat,truncate"
DATA = "write,pwrite64,writev,pwritev,pwritev2,ftruncate,fallocate,fsync,fdatasync,sync_file_range"
REPLIES = "sendto,sendmsg"
LONGEST_BYTES = 8 << 20  # strace's limit for one write, larger than any write of the workload

_HEX = re.compile(r"(?:\\x[0-9a-f]{2})+")
_QUOTED = re.compile(r'"([^"]*)"')
_PLACE = re.compile(r'(?:<([^>]*)>, )?"([^"]*)"')  # a path, after the directory to which it may be relative
_REQUEST_ID = re.compile(rb"\r\nx-amz-request-id: *([0-9A-F]+)\r\n", re.IGNORECASE)


class Step(NamedTuple):
    """One recorded event.

    `kind` is the name of a `Disk` method, or "reply". `path` is an absolute path, or the request id for a reply.
    """

    kind: str
    path: str
    argument: object = None


@dataclass
class RecordedServer(RunningServer):
    """A server that runs under strace. `pid` is the pid of strace.

    Each start has its own trace file, with the system calls and all the data that they write.
    """

    starts: int = 0

    def start(self, *, wait: bool = True) -> RunningServer:
        self.starts += 1
        return super().start(wait=wait)

    def kill9(self) -> None:
        """Kill the server before strace, so that strace can finish writing its trace.

        The server is paused first, because a call that a kill interrupts may take effect without being recorded.
        """
        if self.process is not None and self.process.poll() is None:
            wait_until(self._stop, "the server to stop")
            for pid in reversed(tree(self.process.pid)[1:]):
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            self.process.wait()
        super().kill9()

    def command(self) -> list[str]:
        return [
            require("strace"), "-f", "-y", "-qq", "--seccomp-bpf", "-xx", "-s", str(LONGEST_BYTES), "-e", "signal=none",
            "-e", f"trace={FILES},{DATA},{REPLIES}", "-o", str(self._trace_path(self.starts)), "--", *super().command(),
        ]  # fmt: skip

    def steps(self, directory: Path | None = None) -> list[Step]:
        """Return the steps recorded since the first start. Call this only after the server has exited."""
        found: list[Step] = []
        for number in range(1, self.starts + 1):
            with open(self._trace_path(number), encoding="ascii") as lines:
                calls = parse(line.rstrip("\n") for line in lines)
                found += steps_of(calls, str(directory or self.data_dir), number)
        return found

    def _stop(self) -> bool:
        """Send SIGSTOP to the server. Return whether all its threads have stopped and strace has nothing left to do."""
        pids = tree(self.pid)[1:]
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGSTOP)
        # A thread that waits for strace looks like a stopped one, but in that case strace is not asleep.
        states = [_states(pids), _states([self.pid]), _states(pids)]
        return states[0] | states[2] <= set("tTZ") and states[1] <= set("SZ")

    def _trace_path(self, number: int) -> Path:
        return self.data_dir.parent / f"{self.data_dir.name}.trace{number}"


def _states(pids: Iterable[int]) -> set[str]:
    """Return the kernel's state letters for all threads of these processes."""
    found = set()
    for pid in pids:
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # the process has exited
            found |= {path.read_text().rpartition(") ")[2][0] for path in Path(f"/proc/{pid}/task").glob("*/stat")}
    return found


def steps_of(calls: Iterable[Call], directory: str, start: int) -> Iterator[Step]:
    """Yield the responses and the changes below `directory`, in order.

    `start` is the number of the trace, and distinguishes its syncs from those of other traces.
    """
    placed: list[tuple[int, int, Step]] = []
    offsets: dict[str, int] = {}
    unnamed: dict[str, str] = {}
    for call in calls:
        if call.name == "openat" and "O_TMPFILE" in call.arguments:
            unnamed[f"/proc/self/fd/{call.result}"] = _decoded(call.opened).decode()
        for line, step in _steps(call, offsets, start):
            if step.kind == "link":
                step = step._replace(argument=unnamed.get(str(step.argument), step.argument))
            if step.kind == "reply" or f"{step.path}/".startswith(f"{directory}/"):
                placed.append((line, len(placed), step))
    for _, _, step in sorted(placed, key=lambda each: each[:2]):
        yield step


def _steps(call: Call, offsets: dict[str, int], start: int) -> Iterator[tuple[int, Step]]:
    """Yield the steps of a call, each with the trace line at which it takes effect."""
    if call.name in REPLIES.split(","):
        found = _REQUEST_ID.search(b"".join(_strings(call)))
        if found:
            yield call.begin, Step("reply", found.group(1).decode())
    elif call.name in ("fsync", "fdatasync"):
        path, sync = _path(call), (start, call.begin)
        yield call.begin, Step("begin_sync", path, sync)
        yield call.end, Step("end_sync", path, sync)
    else:
        change = _named if call.name in FILES.split(",") else _written
        for step in change(call, offsets):
            yield call.end, step


def _named(call: Call, offsets: dict[str, int]) -> Iterator[Step]:
    """Yield the steps of a system call that takes paths."""
    path, *others = (os.path.join(*map(_decoded, each)).decode() for each in _PLACE.findall(call.arguments))
    if call.name == "openat" and "O_TMPFILE" in call.arguments:
        offsets[path := _decoded(call.opened).decode()] = 0
        yield Step("create_unnamed", path)
    elif call.name == "openat":
        offsets[path] = 0
        if "O_CREAT" in call.arguments:
            yield Step("create", path)
        if "O_TRUNC" in call.arguments:
            yield Step("resize", path, 0)
    elif call.name.startswith("rename"):
        yield Step("exchange" if "RENAME_EXCHANGE" in call.arguments else "rename", path, others[0])
    elif call.name == "linkat":
        yield Step("link", others[0], path)
    elif call.name in ("unlink", "unlinkat", "rmdir"):
        yield Step("remove", path)
    else:
        yield Step("make_folder" if call.name.startswith("mkdir") else call.name, path)  # Disk supports no other calls


def _written(call: Call, offsets: dict[str, int]) -> Iterator[Step]:
    """Yield the steps of a call on an open file. `offsets` has the position of the next `write` to each path."""
    path = _path(call)
    if call.name in ("write", "pwrite64"):
        offset = _last_number(call) if call.name == "pwrite64" else offsets.get(path, 0)
        if call.name == "write":
            offsets[path] = offset + call.result
        if path.startswith("/") and call.result:
            yield Step("write", path, (offset, _strings(call)[0][: call.result]))
    elif call.name in ("ftruncate", "fallocate"):
        if "KEEP_SIZE" not in call.arguments:
            yield Step("resize" if call.name == "ftruncate" else "extend", path, _last_number(call))
    else:
        yield Step(call.name, path)


def _path(call: Call) -> str:
    """Return the path of the file descriptor in the call's first argument."""
    return _decoded(call.path).decode()


def _strings(call: Call) -> list[bytes]:
    return [_decoded(text) for text in _QUOTED.findall(call.arguments)]


def _decoded(text: str) -> bytes:
    return bytes.fromhex(text.replace("\\x", "")) if _HEX.match(text) else text.encode()


def _last_number(call: Call) -> int:
    return int(call.arguments.rpartition(",")[2])
