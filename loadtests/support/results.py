"""The results of `loadtests.compare`, and statistics on them. Ratios compare the same round of two servers."""

from __future__ import annotations

import json
import statistics
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

from loadtests.support.measure import Result

CLIENT_SHARE_MAX = 0.45  # if the clients use more than this fraction of all cores, they are the bottleneck
OTHERS_SHARE_MAX = 0.05  # if other programs use more than this fraction of all cores, the report warns


@dataclass(frozen=True)
class Round(Result):
    """One measurement of one case on one server. `bytes` is the object data that was transferred."""

    elapsed_s: float
    bytes: int
    ran_out: bool  # the prepared requests ran out before the time was up, so the rate covers a shorter time
    closed: int = 0  # connections that the server closed after a response, so that our own client had to reconnect
    device_bytes: float | None = None  # per request: what the disk received, from all programs

    @property
    def bytes_per_s(self) -> float:
        return self.bytes / self.elapsed_s if self.elapsed_s else 0.0

    @property
    def written_kb(self) -> float | None:
        return None if self.written_bytes is None else self.written_bytes / 1e3


@dataclass(frozen=True)
class Cell:
    """All measurements of one case on one server."""

    case: str
    server: str
    client: str  # "wrk" or "own"
    rounds: list[Round]

    def median(self, figure: str) -> float | None:
        """Return a figure's median over the rounds in which it is known, or None."""
        values = [value for value in (getattr(each, figure) for each in self.rounds) if value is not None]
        return statistics.median(values) if values else None

    @property
    def errors(self) -> int:
        return sum(each.errors for each in self.rounds)

    @property
    def first_error(self) -> str:
        return next((each.first_error for each in self.rounds if each.first_error), "")


@dataclass
class Memory:
    """Memory of all the server's processes (proportional set size) in MB; None where it is not known."""

    idle_mb: float | None = None
    one_worker_idle_mb: float | None = None  # just started
    one_worker_used_mb: float | None = None  # after a few requests
    largest_mb: float | None = None  # after any round
    after_mb: float | None = None  # after the last case


@dataclass
class ServerFacts:
    name: str
    description: str
    processes: int | None
    memory: Memory = field(default_factory=Memory)


@dataclass(frozen=True)
class Spread:
    """The spread of a ratio over the rounds."""

    least: float
    median: float
    most: float


@dataclass
class Comparison:
    """The results of a whole run. `conditions` describe the run in the report, for example "kernel": "6.1.0"."""

    base: str
    cores: int
    conditions: dict[str, str]
    servers: list[ServerFacts]
    cells: list[Cell] = field(default_factory=list)

    @property
    def setup(self) -> str:
        return self.conditions.get("setup", "plain")

    def cell(self, case: str, server: str) -> Cell | None:
        return next((each for each in self.cells if (each.case, each.server) == (case, server)), None)

    def cases(self) -> list[str]:
        """Return the cases in the order in which they were measured."""
        return list(dict.fromkeys(each.case for each in self.cells))

    def ratio(self, cell: Cell, figure: str) -> Spread | None:
        """Return the ratio of a figure, such as "ops_per_s", to that of the base server."""
        base = self.cell(cell.case, self.base)
        return None if base is None else ratios(cell.rounds, base.rounds, figure)

    def is_client_bound(self, cell: Cell) -> bool:
        return client_is_the_limit(
            cell.median("ops_per_s") or 0.0,
            cell.median("client_cpu_us") or 0.0,
            cell.median("server_cpu_us"),
            self.cores,
        )

    def failed(self) -> list[Cell]:
        return [each for each in self.cells if each.errors or not each.rounds]


def ratios(rounds: Sequence[Result], base: Sequence[Result], figure: str) -> Spread | None:
    """Return the spread of `rounds` / `base` for a figure, or None if no round has that figure for both servers."""
    pairs = [(getattr(ours, figure), getattr(theirs, figure)) for ours, theirs in zip(rounds, base, strict=False)]
    values = [ours / theirs for ours, theirs in pairs if ours and theirs]
    return Spread(min(values), statistics.median(values), max(values)) if values else None


def client_is_the_limit(ops_per_s: float, client_cpu_us: float, server_cpu_us: float | None, cores: int) -> bool:
    """Return whether the client was the bottleneck, in which case the rate says little about the server.

    This is assumed if the client used more than CLIENT_SHARE_MAX of the cores, or more CPU time than the server.
    """
    if ops_per_s * client_cpu_us / 1e6 > CLIENT_SHARE_MAX * cores:
        return True
    return server_cpu_us is not None and client_cpu_us > server_cpu_us


def write(comparison: Comparison, path: Path) -> None:
    path.write_text(json.dumps(asdict(comparison), indent=1) + "\n")


def read(path: Path) -> Comparison:
    """Read a comparison that `write` has written. Raises: ValueError for any other file."""
    try:
        return _comparison(json.loads(path.read_text()))
    except (KeyError, TypeError) as error:
        raise ValueError(f"{path} holds no comparison: {error!r}") from error


def _comparison(document: Mapping[str, Any]) -> Comparison:
    servers = [
        ServerFacts(each["name"], each["description"], each["processes"], Memory(**each["memory"]))
        for each in document["servers"]
    ]
    cells = [
        Cell(each["case"], each["server"], each["client"], [Round(**entry) for entry in each["rounds"]])
        for each in document["cells"]
    ]
    return Comparison(document["base"], document["cores"], document["conditions"], servers, cells)
