"""Measure one operation at one size: run several client processes at once, and record the server's resource use."""

from __future__ import annotations

import itertools
import multiprocessing
import signal
import statistics
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass, field
from functools import partial
from multiprocessing.connection import Connection
from typing import Any, Protocol

from loadtests.support.client import Expected, Load, Outcome, Target
from loadtests.support.interrupts import held
from loadtests.support.usage import Usage, pss_mb
from tests.support.process_tree import machine_cpu_s

PATIENCE_S = 120.0

_FORK: Any = multiprocessing.get_context("fork")


class Work(Protocol):
    """The workload of the client processes.

    `client` is called in each client process before the clock starts. `number` is the index of that process, and
    `clients` is the number of processes. The method connects to the server, and returns a function that runs the client
    for a given number of seconds.
    """

    def client(self, target: Target, number: int, clients: int, connections: int) -> Callable[[float], Outcome]: ...


@dataclass(frozen=True)
class Job:
    """Prepared requests. With `repeats` they are sent in a loop until the time is up. Otherwise each is sent once.

    A request may include the start of its body, and `body` is sent after every request. See `Load.run` for
    `turn_bytes`, and `Load` for `reconnects`, `chunks` and `expected`. Of N nodes, node n gets requests n, n + N and so
    on.
    """

    operation: str
    requests: Sequence[bytes]
    body: bytes
    repeats: bool
    turn_bytes: int = 0
    reconnects: bool = False
    chunks: Sequence[bytes] = ()
    expected: Expected | None = None

    def client(self, target: Target, number: int, clients: int, connections: int) -> Callable[[float], Outcome]:
        return partial(self._run, self._load(target, connections), self._sources(target, number, clients))

    def run_here(self, target: Target, connections: int, duration_s: float) -> Answers:
        """Run all clients in this process. For a short job, a fork would take longer than the requests."""
        with closing(self._load(target, connections)) as load:
            return _combined([self._run(load, self._sources(target, 0, 1), duration_s)], duration_s)

    def _load(self, target: Target, connections: int) -> Load:
        is_head = self.operation == "HEAD"
        return Load(
            target, connections, is_head=is_head, reconnects=self.reconnects, chunks=self.chunks, expected=self.expected
        )

    def _sources(self, target: Target, number: int, clients: int) -> list[Iterator[bytes]]:
        nodes = len(target.hosts)
        shares = [self.requests[node::nodes][number::clients] for node in range(nodes)]
        return [itertools.cycle(mine or self.requests) if self.repeats else iter(mine) for mine in shares]

    def _run(self, load: Load, sources: Sequence[Iterator[bytes]], duration_s: float) -> Outcome:
        return load.run(sources, self.body, duration_s, self.turn_bytes)


@dataclass(frozen=True)
class Beside:
    """A job that is measured while other jobs transfer objects of `size_bytes`. Each job needs its own process."""

    measured: Job
    connections: int
    others: Sequence[Job]
    connections_each: int
    size_bytes: int

    def client(self, target: Target, number: int, clients: int, connections: int) -> Callable[[float], Outcome]:
        if number == len(self.others):
            return self.measured.client(target, 0, 1, self.connections)
        run = self.others[number].client(target, 0, 1, self.connections_each)

        def unmeasured(duration_s: float) -> Outcome:
            outcome = run(duration_s)
            outcome.beside_bytes = len(outcome.seconds) * self.size_bytes
            del outcome.seconds[:]
            return outcome

        return unmeasured


@dataclass(frozen=True)
class Answers:
    """The combined results of all clients.

    `counts` has the number of requests that each client sent. With N clients, client n sends requests n, n + N, n + 2N
    and so on. In a cluster, it counts only the requests to the node that got the most.
    """

    requests: int  # requests that succeeded
    errors: int
    first_error: str
    elapsed_s: float
    cpu_s: float  # CPU time of the clients
    p50_s: float
    p95_s: float
    p99_s: float
    counts: Sequence[int]
    ran_out: bool = False  # a client sent all of its prepared requests before the time was up
    beside_bytes: int = 0  # see `Outcome` for this and the next
    closed: int = 0


@dataclass(frozen=True)
class Result:
    """The result of one round, or the median of several. The server's figures are None if it is on another machine."""

    requests: int
    errors: int
    first_error: str
    ops_per_s: float
    p50_ms: float
    p95_ms: float
    p99_ms: float
    server_cpu_us: float | None  # per request
    client_cpu_us: float
    pss_mb: float | None  # memory of the server's processes after the round
    others_share: float | None  # fraction of all processors' time used by neither the server nor the clients
    rqlited_cpu_us: float | None = field(default=None, kw_only=True)  # its part of `server_cpu_us`
    written_bytes: float | None = field(default=None, kw_only=True)  # to disks, per request


def measure(target: Target, job: Work, connections: int, processes: int, duration_s: float) -> tuple[Result, list[int]]:
    """Run a job for `duration_s`. Return the result, and how many requests each client sent (see `Answers.counts`).

    Raises: RuntimeError if a client process dies or hangs.
    """
    result, answers = watched(target, lambda: run_clients(target, job, connections, processes, duration_s))
    return result, list(answers.counts)


def watched(target: Target, run: Callable[[], Answers], *, weighs: bool = True) -> tuple[Result, Answers]:
    """Run the clients, and measure the resources that the server and other programs use meanwhile.

    Without `weighs`, the server's memory is not measured, which takes some milliseconds.
    """
    before = Usage.of(target.pids)
    busy_s, there_s = machine_cpu_s()
    answers = run()
    busy_s, there_s = machine_cpu_s()[0] - busy_s, machine_cpu_s()[1] - there_s
    used = Usage.of(target.pids) - before
    server_s = None if target.pid is None else used.cpu_s
    total = max(1, answers.requests + answers.errors)
    result = Result(
        requests=answers.requests,
        errors=answers.errors,
        first_error=answers.first_error,
        ops_per_s=answers.requests / answers.elapsed_s if answers.elapsed_s > 0 else 0.0,
        p50_ms=answers.p50_s * 1e3,
        p95_ms=answers.p95_s * 1e3,
        p99_ms=answers.p99_s * 1e3,
        server_cpu_us=None if server_s is None else server_s / total * 1e6,
        client_cpu_us=answers.cpu_s / total * 1e6,
        pss_mb=None if target.pid is None or not weighs else pss_mb(target.pids),
        others_share=None if server_s is None else max(0.0, busy_s - server_s - answers.cpu_s) / max(there_s, 1e-9),
        rqlited_cpu_us=used.rqlited_cpu_s / total * 1e6 or None,
        written_bytes=None if target.pid is None else used.written_bytes / total,
    )
    return result, answers


def run_clients(target: Target, work: Work, connections: int, processes: int, duration_s: float) -> Answers:
    """Run our own clients. Raises: RuntimeError if one of them dies or hangs."""
    return _combined(_run_all(target, work, connections, processes, duration_s), duration_s)


def _combined(outcomes: Sequence[Outcome], duration_s: float) -> Answers:
    seconds = sorted(itertools.chain.from_iterable(outcome.seconds for outcome in outcomes))
    ended_s = max(outcome.ended_s for outcome in outcomes)
    elapsed_s = ended_s - min(outcome.began_s for outcome in outcomes)
    return Answers(
        requests=len(seconds),
        errors=sum(outcome.errors for outcome in outcomes),
        first_error=next((outcome.first_error for outcome in outcomes if outcome.first_error), ""),
        elapsed_s=elapsed_s,
        cpu_s=sum(outcome.cpu_s for outcome in outcomes),
        p50_s=quantile(seconds, 0.50),
        p95_s=quantile(seconds, 0.95),
        p99_s=quantile(seconds, 0.99),
        counts=[outcome.to_busiest_node or len(outcome.seconds) + outcome.errors for outcome in outcomes],
        ran_out=any(outcome.ended_s - outcome.began_s < duration_s for outcome in outcomes),
        closed=sum(outcome.closed for outcome in outcomes),
        beside_bytes=sum(outcome.beside_bytes for outcome in outcomes),
    )


def median_of(rounds: Sequence[Result]) -> Result:
    """Return the median of each figure, but the sum of requests and errors."""

    def median(name: str) -> Any:
        values = [getattr(each, name) for each in rounds]
        return None if None in values else statistics.median(values)

    return Result(
        requests=sum(each.requests for each in rounds),
        errors=sum(each.errors for each in rounds),
        first_error=next((each.first_error for each in rounds if each.first_error), ""),
        ops_per_s=median("ops_per_s"),
        p50_ms=median("p50_ms"),
        p95_ms=median("p95_ms"),
        p99_ms=median("p99_ms"),
        server_cpu_us=median("server_cpu_us"),
        client_cpu_us=median("client_cpu_us"),
        pss_mb=median("pss_mb"),
        others_share=median("others_share"),
    )


def quantile(ordered: Sequence[float], share: float) -> float:
    """Return a quantile of sorted values, such as the median if `share` is 0.5. Return 0 if there are no values."""
    return ordered[min(len(ordered) - 1, int(len(ordered) * share))] if ordered else 0.0


def _run_all(target: Target, work: Work, connections: int, processes: int, duration_s: float) -> list[Outcome]:
    """Start all clients, wait until each is connected, then let them begin together."""
    processes = min(processes, connections)
    clients: list[tuple[Any, Connection]] = []
    try:
        for number in range(processes):
            ours, theirs = _FORK.Pipe()
            share = len(range(number, connections, processes))
            arguments = (theirs, target, work, number, processes, share, duration_s)
            client = _FORK.Process(target=_client, args=arguments, daemon=True)
            with held():
                client.start()
                clients.append((client, ours))
            theirs.close()
        for _, pipe in clients:
            _receive(pipe)
        for _, pipe in clients:
            pipe.send("go")
        return [_receive(pipe, duration_s) for _, pipe in clients]
    except BaseException:
        for client, _ in clients:
            client.kill()
        raise
    finally:
        for client, pipe in clients:
            pipe.close()
            client.join(1)
            client.kill()


def _client(
    pipe: Connection, target: Target, work: Work, number: int, clients: int, connections: int, duration_s: float
) -> None:
    """Run a client process: connect, wait for the start signal, send the requests, and report the outcome."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # the parent gets this signal too, and ends this process
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    run = work.client(target, number, clients, connections)
    pipe.send("ready")
    pipe.recv()
    pipe.send(run(duration_s))


def _receive(pipe: Connection, longer_s: float = 0.0) -> Any:
    if not pipe.poll(PATIENCE_S + longer_s):
        raise RuntimeError("a client process hangs")
    try:
        return pipe.recv()
    except EOFError:
        raise RuntimeError("a client process died") from None
