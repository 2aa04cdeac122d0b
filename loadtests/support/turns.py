"""Measure each case on all servers in turn (A B A B …). All servers finish a round before the next round begins."""

from __future__ import annotations

import contextlib
import shutil
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from loadtests.support import conditions, results, usage, wrk
from loadtests.support.cases import SYSTEM_KINDS, Case, Kind
from loadtests.support.checks import StageFailed
from loadtests.support.client import Target
from loadtests.support.measure import Answers, Beside, Job, run_clients, watched
from loadtests.support.peers import FLOOR, Server
from loadtests.support.profiler import profiling
from loadtests.support.results import Cell, Comparison, Round
from loadtests.support.stage import Prepared, Stage

CLIENT_PROCESSES = 2
WARM_UP_S = 0.3
WRITTEN_BYTES_MAX = 4 << 30  # large objects are deleted after a case, or after a round if there is more than this


@dataclass(frozen=True)
class Turns:
    """Runs the measurements. If `wrk_program` is None, our own client runs all cases. `say` reports progress."""

    rounds: int
    duration_s: float
    wrk_program: str | None
    say: Callable[[str], None]
    directory: Path  # on the servers' disk
    settles: bool = True  # wait for an idle machine before each measurement
    profiler: str = ""  # a command that runs during each measurement

    def take(self, servers: Sequence[Server], chosen: Sequence[Case], comparison: Comparison, path: Path) -> None:
        """Measure the cases, and add the results to `comparison`, which has the same servers in the same order.

        Writes the results so far to `path` after each case.

        Raises: StageFailed if a server fails even simple requests, or if its setup is not in force.
        """
        stages = [Stage(server) for server in servers]
        try:
            for stage, fact in zip(stages, comparison.servers, strict=True):
                stage.few_requests()
                fact.memory.idle_mb = pss_mb(stage.server)
            for case in chosen:
                self._case(stages, case, comparison)
                results.write(comparison, path)
            for server, fact in zip(servers, comparison.servers, strict=True):
                known = [each.pss_mb for cell in comparison.cells if cell.server == server.name for each in cell.rounds]
                fact.memory.largest_mb = max((mb for mb in known if mb is not None), default=None)
                fact.memory.after_mb = pss_mb(server)
            results.write(comparison, path)
        finally:
            for stage in stages:
                if stage.server.is_foreign:
                    with contextlib.suppress(OSError, StageFailed):  # this server may be the one that failed
                        stage.leave()

    def _case(self, stages: Sequence[Stage], case: Case, comparison: Comparison) -> None:
        if case.is_about_a_bucket:  # the floor has no buckets
            stages = [stage for stage in stages if stage.server.name != FLOOR]
        if not stages:
            return
        client = "wrk" if self._is_for_wrk(stages[0], case) else "own"
        cells = [Cell(case.name, stage.server.name, client, []) for stage in stages]
        comparison.cells += cells
        free_bytes = shutil.disk_usage(self.directory).free
        for number in range(self.rounds):
            for stage, cell in zip(stages, cells, strict=True):
                cell.rounds.append(self._round(stage, case, is_first=number == 0))
                self.say(f"{case.name} {number + 1}/{self.rounds} {_brief(cell)}")
            if number + 1 == self.rounds or sum(stage.written_bytes for stage in stages) > WRITTEN_BYTES_MAX:
                self._clean(stages, free_bytes)

    def _round(self, stage: Stage, case: Case, *, is_first: bool) -> Round:
        """Measure one round. If that fails, return a round with an error."""
        try:
            if is_first:
                stage.check(case)
                warm_up = stage.prepare(case, WARM_UP_S)
                stage.finish(case, warm_up, self._own(stage, case, warm_up, WARM_UP_S))
            prepared = stage.prepare(case, self.duration_s)
            if case.kind == Kind.COLD:
                stage.evict()
            if self.settles:
                conditions.settle()
            device_before = usage.device_written_bytes(self.directory)
            with profiling(self.profiler, stage.server.target.pids, case=case.name, server=stage.server.name):
                result, answers = watched(stage.server.target, lambda: self._answers(stage, case, prepared))
            device_after = usage.device_written_bytes(self.directory)
            stage.finish(case, prepared, answers)
        except (StageFailed, RuntimeError, OSError) as error:
            return Round(0, 1, str(error), 0.0, 0.0, 0.0, 0.0, None, 0.0, None, None, 0.0, 0, ran_out=False)
        moved = answers.requests * case.moved_bytes + answers.beside_bytes
        device_bytes = None
        if device_before is not None and device_after is not None and stage.server.directory:
            device_bytes = (device_after - device_before) / max(1, answers.requests + answers.errors)
        return Round(
            **vars(result),
            elapsed_s=answers.elapsed_s,
            bytes=moved,
            ran_out=answers.ran_out,
            closed=answers.closed,
            device_bytes=device_bytes,
        )

    def _clean(self, stages: Sequence[Stage], free_bytes: int) -> None:
        """Delete large objects. Wait until the servers have removed their data, so that this disturbs no measurement."""
        written = [stage for stage in stages if stage.written_bytes]
        for stage in written:
            stage.clean()
        if written and self.settles:
            conditions.await_space(self.directory, free_bytes)

    def _answers(self, stage: Stage, case: Case, prepared: Prepared) -> Answers:
        """Run the clients. In the result, a request for many objects counts once for each of them."""
        if self.wrk_program is None or not self._is_for_wrk(stage, case) or not isinstance(prepared.work, Job):
            answers = self._own(stage, case, prepared, self.duration_s)
        else:
            least = case.size_bytes * prepared.operations if case.operation in ("GET", "RANGE") else 0
            target = _target(stage, case)
            answers = wrk.run(
                self.wrk_program, target, prepared.work, case.clients, CLIENT_PROCESSES, self.duration_s, least
            )
        return replace(answers, requests=answers.requests * prepared.operations)

    def _own(self, stage: Stage, case: Case, prepared: Prepared, duration_s: float) -> Answers:
        if isinstance(prepared.work, Beside):
            jobs = len(prepared.work.others) + 1
            return run_clients(stage.server.target, prepared.work, jobs, jobs, duration_s)
        processes = case.clients if case.operation == "UPLOAD" else CLIENT_PROCESSES
        return run_clients(_target(stage, case), prepared.work, case.clients, processes, duration_s)

    def _is_for_wrk(self, stage: Stage, case: Case) -> bool:
        return self.wrk_program is not None and case.is_for_wrk(tls=stage.server.target.tls)


def pss_mb(server: Server) -> float | None:
    """Return the memory of all the server's processes in MB, or None if it runs on another machine."""
    return None if server.target.pid is None else usage.pss_mb(server.target.pids)


def _target(stage: Stage, case: Case) -> Target:
    return replace(stage.server.target, system_group=case.kind in SYSTEM_KINDS)


def _brief(cell: Cell) -> str:
    last = cell.rounds[-1]
    cpu = "" if last.server_cpu_us is None else f", {last.server_cpu_us:,.0f} µs"
    return f"{cell.server} {last.ops_per_s:,.1f} ops/s{cpu}{f', {last.errors} errors' if last.errors else ''}"
