"""Time one operation on all servers in turn, and format the results."""

from __future__ import annotations

import statistics
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from loadtests.operations.templates import Caller, Operation
from loadtests.support import report
from loadtests.support.measure import Result, median_of, watched
from loadtests.support.profiler import profiling
from loadtests.support.setups import Setup

AIM, AIM_REDUNDANT = 1.0, 1.5  # the most CPU time, as a multiple of the peer's
WARM_UP_CLIENTS = 8  # enough connections to reach every worker and node
REQUESTS_MIN = 2
REQUESTS_MAX = 20_000
PREPARATION_SHARE = 2  # a round, with its preparation, may take this multiple of its duration
SHORT_SHARE = 3  # a round is far too short if this multiple of its requests would fit into it
SLOW_SHARE = 4  # an operation gets no further round after this multiple of the time for all its rounds


@dataclass(frozen=True)
class Row:
    """The rounds of one operation with one number of clients, by server. The first server is ours."""

    name: str
    clients: int
    rounds: Sequence[Sequence[Result]]

    def ratio(self, peer: int, figure: str = "server_cpu_us") -> float:
        """Return the median of our figure, divided by a peer's in the same round."""
        pairs = zip(self.rounds[0], self.rounds[peer], strict=True)
        return float(statistics.median(getattr(ours, figure) / getattr(theirs, figure) for ours, theirs in pairs))


@dataclass(frozen=True)
class Timing:
    rounds: int
    duration_s: float
    profiler: str = ""

    def rows(self, callers: Sequence[Caller], operation: Operation, clients: Sequence[int]) -> Iterator[Row]:
        """Yield a row for each number of clients. Raises: StageFailed if any response is wrong."""
        counts = [self._round(caller, operation, WARM_UP_CLIENTS, 0, "")[1] for caller in callers]
        for each in clients:
            rounds: list[list[Result]] = [[] for _ in callers]
            until_s = time.monotonic() + SLOW_SHARE * self.rounds * self.duration_s * len(callers)
            while len(rounds[0]) < self.rounds and time.monotonic() < until_s:
                for at, caller in enumerate(callers):
                    result, counts[at] = self._round(caller, operation, each, counts[at], self.profiler)
                    rounds[at].append(result)
            yield Row(operation.name, each, rounds)

    def _round(
        self, caller: Caller, operation: Operation, clients: int, count: int, profiler: str
    ) -> tuple[Result, int]:
        """Time about `count` requests. Return the result, and the count that would fill a round.

        A round that was far too short is repeated with more requests, or background work would dominate its CPU time.
        """
        count = max(count, clients, REQUESTS_MIN)
        while True:
            result, filling = self._send(caller, operation, clients, count, profiler)
            if filling <= SHORT_SHARE * count:
                return result, filling
            count = filling

    def _send(
        self, caller: Caller, operation: Operation, clients: int, count: int, profiler: str
    ) -> tuple[Result, int]:
        began_s, target = time.monotonic(), caller.server.target
        job, names = caller.prepare(operation, count)
        other_s = time.monotonic() - began_s
        with profiling(profiler, target.pids, case=f"{operation.name}-{clients}", server=caller.server.name):
            result, answers = watched(target, lambda: caller.run(job, clients), weighs=False)
        began_s = time.monotonic()
        caller.finish(operation, names)
        other_s += time.monotonic() - began_s
        took_s = max(answers.elapsed_s, (answers.elapsed_s + other_s) / PREPARATION_SHARE)
        return result, min(REQUESTS_MAX, int(count * self.duration_s / took_s))


def text(setup: Setup, servers: Sequence[str], rows: Sequence[Row]) -> str:
    """Return a table with the worst ratio to the first peer at the top, and a count of the rows that miss the aim."""
    aim, peers = AIM_REDUNDANT if setup.is_redundant else AIM, range(1, len(servers))
    missed = [row for row in rows if peers and round(row.ratio(1), 2) > aim]

    def lines() -> Iterator[list[str]]:
        yield [
            setup.title, "clients", *(f"CPU × {name}" for name in servers[1:]),
            f"CPU µs: {' / '.join(servers)}", "p50 ms", f"above {aim:g}",
        ]  # fmt: skip
        for row in sorted(rows, key=lambda row: -row.ratio(1) if peers else 0):
            medians = [median_of(each) for each in row.rounds]
            yield [
                row.name, str(row.clients), *(f"{row.ratio(peer):.2f}" for peer in peers),
                " / ".join(report.number(each.server_cpu_us) for each in medians),
                " / ".join(report.number(each.p50_ms, 2) for each in medians), "MISSED" if row in missed else "",
            ]  # fmt: skip

    return f"{report.table(lines())}\n\n{len(missed)} of {len(rows)} rows miss the aim.\n"
