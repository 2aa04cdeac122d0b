"""The kill storm (R-02): a server is killed repeatedly while clients write to it continuously.

After each restart the writers pause, and every key that they touched is read. The key must hold the result of an
acknowledged write, or a possible result of a write that was cut off. That state becomes the starting point of the next
round. A loss is therefore detected in the round in which it happens, before a later write can hide it.
"""

from __future__ import annotations

import math
import os
import random
import signal
import threading
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field

from tests.support.servers import RunningServer
from tests.support.waiting import let_pass, wait_until
from tests.system.reliability.caller import Caller, CutOff, NotSent
from tests.system.reliability.crashes.history import History
from tests.system.reliability.crashes.writers import BUCKET, VERSIONED_BUCKET, Tally, Unexpected, Writer, read
from tests.system.reliability.ticks import tick

WRITERS = 8
RETRY_S = 0.01
WORKER_KILLS = 0.4  # share of the cycles that also kill a single worker; the first always does
STARTS_CUT_OFF = 0.25  # share of the cycles that also kill the server during start-up; the second always does
START_LIVES_MAX_S = 0.6
VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
COMPLAINTS_MAX = 100  # stop here, because more would not help with debugging


@dataclass(frozen=True)
class Plan:
    """The parameters of a storm.

    The server is killed `cycles_min` times. Before each kill it runs for a random time within `uptime_s`, and then
    until it has acknowledged that cycle's share of `writes_min`. The kinds of kills therefore depend only on `seed`.
    """

    uptime_s: tuple[float, float]
    cycles_min: int
    writes_min: int
    commits_late: bool = False  # see history.py
    seed: int = 1


@dataclass
class Report:
    """The result of a storm. `tally.complaints` is empty if nothing went wrong.

    A complaint that begins with "lost", "torn" or "phantom" comes from the check after a restart.
    """

    tally: Tally = field(default_factory=Tally)
    kills: int = 0
    worker_kills: int = 0
    starts_cut_off: int = 0
    checked: int = 0
    start_max_s: float = 0.0

    def __str__(self) -> str:
        tally = self.tally
        kinds = ", ".join(f"{kind} {count}" for kind, count in sorted(tally.acknowledged.items()))
        refused = ", ".join(f"{code} {count}" for code, count in sorted(tally.refused.items()))
        return (
            f"{tally.writes} acknowledged writes ({kinds}), {tally.cut_off} requests cut off, refused: "
            f"{refused or 'none'}; {self.kills} kills of all, {self.worker_kills} of a worker, {self.starts_cut_off} "
            f"during a start; {tally.reads} reads meanwhile and {self.checked} after starts; slowest start "
            f"{self.start_max_s:.2f} s; {len(tally.complaints)} complaints"
        )


class Storm:
    """A kill storm against a running server. It leaves the server running, with the written data."""

    buckets: Sequence[str] = (BUCKET, VERSIONED_BUCKET)

    def __init__(self, server: RunningServer, plan: Plan) -> None:
        self.history = History(plan.commits_late)
        self.report = Report()
        self._server = server
        self._plan = plan
        self._dice = random.Random(plan.seed)
        self._gate = Gate()
        self._threads: list[threading.Thread] = []
        self._is_over = False

    def run(self) -> Report:
        with Caller(self._server) as caller:
            for bucket in self.buckets:
                assert caller.call("PUT", f"/{bucket}").status == 200
            if VERSIONED_BUCKET in self.buckets:
                assert caller.call("PUT", f"/{VERSIONED_BUCKET}?versioning", VERSIONING).status == 200
        self._threads = [threading.Thread(target=self._write_on, args=(number,)) for number in range(WRITERS)]
        for thread in self._threads:
            thread.start()
        try:
            while not self._has_enough():
                self._cycle()
        finally:
            self._is_over = True
            self._gate.open()
            for thread in self._threads:
                thread.join()
        self.check(self.history.keys())
        return self.report

    def writer(self, caller: Caller, seed: int) -> Writer:
        return Writer(caller, self.history, self.report.tally, seed)

    def check(self, keys: Sequence[str]) -> None:
        """Verify these keys while no writer is active, and record their states as the new starting point."""
        with ThreadPoolExecutor(WRITERS) as pool:
            list(pool.map(self._check_some, [keys[start::WRITERS] for start in range(WRITERS)]))
        self.report.checked += len(keys)

    def _check_some(self, keys: Sequence[str]) -> None:
        with Caller(self._server) as caller:
            for key in keys:
                began = tick()
                try:
                    seen = read(caller, key)
                except (NotSent, CutOff, TimeoutError, Unexpected) as error:
                    self.report.tally.complain(f"unexpected: {key} cannot be read: {error!r}")
                    continue
                now = tick()
                self.report.tally.complain(self.history.complaint(key, seen, began, now))
                self.history.settle(key, seen, now)

    def _write_on(self, number: int) -> None:
        with Caller(self._server) as caller:
            writer = self.writer(caller, self._plan.seed * 1_000 + number)
            while not self._is_over:
                try:
                    with self._gate.passage():
                        writer.step()
                except NotSent:
                    let_pass(RETRY_S)  # the server is being killed or started, which takes an unknown time
                except Exception as error:
                    self.report.tally.complain(f"unexpected: a writer gave up: {error!r}")
                    raise

    # -- the killing thread --------------------------------------------------------------------------------------

    def _has_enough(self) -> bool:
        return self.report.kills >= self._plan.cycles_min or self._has_failed()

    def _has_failed(self) -> bool:
        has_lost_a_writer = not all(thread.is_alive() for thread in self._threads)
        return has_lost_a_writer or len(self.report.tally.complaints) >= COMPLAINTS_MAX

    def _cycle(self) -> None:
        uptime_s = self._dice.uniform(*self._plan.uptime_s)
        writes_min = self.report.tally.writes + math.ceil(self._plan.writes_min / self._plan.cycles_min)
        if self._dice.random() < WORKER_KILLS or self.report.kills == 0:
            let_pass(uptime_s / 2)
            self._kill_a_worker()
            uptime_s /= 2
        let_pass(uptime_s)
        wait_until(lambda: self.report.tally.writes >= writes_min or self._has_failed(), "acknowledged writes")
        self._server.kill9()
        self._gate.close()
        if self._dice.random() < STARTS_CUT_OFF or self.report.kills == 1:
            self._server.start(wait=False)
            let_pass(self._dice.uniform(0, START_LIVES_MAX_S))
            self._server.kill9()
            self.report.starts_cut_off += 1
        self._server.start()
        self.report.kills += 1
        self.report.start_max_s = max(self.report.start_max_s, self._server.started_s)
        self.check(self.history.touched())
        self._gate.open()

    def _kill_a_worker(self) -> None:
        """Kill one random worker. The others keep serving, and the master starts a replacement."""
        workers = self._server.worker_pids()
        if workers:
            os.kill(self._dice.choice(workers), signal.SIGKILL)
            self.report.worker_kills += 1


class Gate:
    """Admits any number of threads while it is open. Closing it waits until all of them have left."""

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._is_open = True
        self._inside = 0

    @contextmanager
    def passage(self) -> Iterator[None]:
        with self._changed:
            self._changed.wait_for(lambda: self._is_open)
            self._inside += 1
        try:
            yield
        finally:
            with self._changed:
                self._inside -= 1
                self._changed.notify_all()

    def close(self) -> None:
        with self._changed:
            self._is_open = False
            self._changed.wait_for(lambda: self._inside == 0)

    def open(self) -> None:
        with self._changed:
            self._is_open = True
            self._changed.notify_all()
