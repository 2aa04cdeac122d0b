"""Holds or fails the system calls with which unmodified programs sync, rename and delete files.

A seccomp filter on one thread passes those calls to this process (seccomp_unotify(2)). All threads and processes that
descend from that thread inherit the filter. A test can so stop a whole cluster exactly between two steps.
"""

from __future__ import annotations

import ctypes
import fcntl
import itertools
import os
import platform
import re
import select
import struct
import threading
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.support.components import MISSING, require_root

PASS, HOLD = 0, -1  # a rule may also return an errno, with which the call then fails
THREADS_MAX = 8

# The calls on x86-64, each with the positions of its descriptor and of its path. For a rename, that is the new path.
_CALLS = {
    74: ("sync", 0, None), 75: ("sync", 0, None),
    82: ("rename", None, 1), 264: ("rename", 2, 3), 316: ("rename", 2, 3), 86: ("link", None, 1), 265: ("link", 2, 3),
    84: ("remove", None, 0), 87: ("remove", None, 0), 263: ("remove", 0, 1),
}  # fmt: skip
_SECCOMP, _SET_FILTER, _WITH_LISTENER, _ONLY_KILL_INTERRUPTS = 317, 1, 8, 32
_RECEIVE, _SEND, _CONTINUE = 0xC0502100, 0xC0182101, 1
_LOAD_NUMBER, _JUMP_IF_EQUAL, _RETURN, _ALLOW, _NOTIFY = 0x20, 0x15, 0x06, 0x7FFF0000, 0x7FC00000
_NOTIFICATION = struct.Struct("QIIiIQ6Q")
_AT_FDCWD = -100
_VARYING = re.compile(r"(?<=\.pem\.)\w+|(?<=restore-trial-)\w+|(?<=/)[0-9a-f]{1,2}(?=/|$)|[0-9a-f]{6,}|\d+")


class Call(NamedTuple):
    program: str
    action: str
    path: str  # relative to the gate's folder

    @property
    def shape(self) -> str:
        """The call without the numbers and ids that differ between runs, disks and nodes."""
        return f"{self.program}: {self.action} {re.sub('#+', '#', _VARYING.sub('#', self.path))}"


Rule = Callable[[Call], int]


def nth(number: int, counts: Callable[[Call], bool] = lambda _: True) -> Callable[[Call], bool]:
    """Return a test that is true for one of the calls that count. The first has the number 0."""
    numbers = itertools.count()
    return lambda call: counts(call) and next(numbers) == number


class Gate:
    """Applies a rule to the calls on files below `folder`. A held call waits until `release`, or until it is killed."""

    def __init__(self, folder: Path) -> None:
        require_root()
        self.held: list[Call] = []
        self._cookies: list[int] = []  # of the held calls
        self._folder = f"{folder}/"
        self._rule: Rule = lambda _: PASS
        self._lock = threading.Lock()
        self._is_closed = False
        self._filtered, self._pool = ThreadPoolExecutor(1), ThreadPoolExecutor(THREADS_MAX)
        self._listener = self._filtered.submit(_install_filter).result()
        if self._listener < 0:
            pytest.skip(f"{MISSING}seccomp notifications. Get it by: Linux 5.19 or newer on x86-64")
        self._thread = threading.Thread(target=self._serve, daemon=True)
        self._thread.start()

    def submit[T](self, function: Callable[[], T]) -> Future[T]:
        """Call a function in a thread whose child processes pass through the gate."""
        return self._filtered.submit(self._pool.submit, function).result()

    def set_rule(self, rule: Rule = lambda _: PASS) -> None:
        with self._lock:
            self._rule, self.held, self._cookies = rule, [], []

    def release(self) -> None:
        """Let the held calls, and all later ones, go on."""
        with self._lock:
            cookies, self._rule, self.held, self._cookies = self._cookies, lambda _: PASS, [], []
        for cookie in cookies:
            self._send(cookie, PASS)

    def stop_at(self, is_the_step: Callable[[Call], bool]) -> None:
        """Hold the first call that matches, and all that follow. It becomes the first in `held`."""
        self.set_rule(lambda call: HOLD if self.held or is_the_step(call) else PASS)

    def close(self) -> None:
        self._is_closed = True
        self._thread.join()
        os.close(self._listener)
        self._pool.shutdown()
        self._filtered.shutdown()

    def _serve(self) -> None:
        poll = select.poll()
        poll.register(self._listener, select.POLLIN)
        while not self._is_closed:
            if poll.poll(50):
                with suppress(FileNotFoundError):  # the caller has been killed
                    self._answer()

    def _answer(self) -> None:
        fcntl.ioctl(self._listener, _RECEIVE, notification := bytearray(_NOTIFICATION.size))
        cookie, thread, _, number, _, _, *arguments = _NOTIFICATION.unpack(notification)
        verdict, call = PASS, None
        with suppress(OSError):  # the same, or the call has invalid arguments
            call = _describe(thread, number, arguments)
        if call is not None and call.path.startswith(self._folder):
            call = call._replace(path=call.path.removeprefix(self._folder))
            with self._lock:
                if (verdict := self._rule(call)) == HOLD:
                    self.held.append(call)
                    self._cookies.append(cookie)
                    return
        self._send(cookie, verdict)

    def _send(self, cookie: int, verdict: int) -> None:
        fcntl.ioctl(self._listener, _SEND, struct.pack("QqiI", cookie, 0, -verdict, 0 if verdict else _CONTINUE))


def _install_filter() -> int:
    """Filter the calling thread. Return the descriptor for the notifications, or -1."""
    if platform.machine() != "x86_64":
        return -1
    jumps = [(_JUMP_IF_EQUAL, len(_CALLS) - place, 0, number) for place, number in enumerate(_CALLS)]
    steps = [(_LOAD_NUMBER, 0, 0, 0), *jumps, (_RETURN, 0, 0, _ALLOW), (_RETURN, 0, 0, _NOTIFY)]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *each) for each in steps))
    program = struct.pack("HP", len(steps), ctypes.addressof(code))
    return int(ctypes.CDLL(None).syscall(_SECCOMP, _SET_FILTER, _WITH_LISTENER | _ONLY_KILL_INTERRUPTS, program))


def _describe(thread: int, number: int, arguments: list[int]) -> Call:
    action, descriptor_at, path_at = _CALLS[number]
    descriptor = _AT_FDCWD if descriptor_at is None else ctypes.c_int(arguments[descriptor_at]).value
    path = os.readlink(f"/proc/{thread}/{'cwd' if descriptor == _AT_FDCWD else f'fd/{descriptor}'}")
    if path_at is not None:
        with open(f"/proc/{thread}/mem", "rb", buffering=0) as memory:
            name = os.pread(memory.fileno(), 4_096, arguments[path_at]).partition(b"\0")[0]
        path = os.path.join(path, os.fsdecode(name))
    if action == "remove":
        os.lstat(path)  # removing a missing file is no step
    is_rqlited = os.readlink(f"/proc/{thread}/exe").endswith("/rqlited")
    return Call("rqlited" if is_rqlited else "bleepstore", action, path)
