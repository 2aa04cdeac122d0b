"""Compute the table of docs/operate/scaling.md from the measured costs in the other pages.

    python -m loadtests.scaling                       # print the table
    python -m loadtests.scaling --write               # put it into the page, after a cost has been measured again
    python -m loadtests.scaling --costs               # print each cost and where it comes from
    python -m loadtests.scaling --set postgres_get=90 --set gateway_put_1mib=5000

The page explains the model. Times are in microseconds, and sizes in bytes.
"""

from __future__ import annotations

import argparse
import math
import re
import sys
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from typing import NamedTuple

from bleepstore.core.background import BATCH_PAUSE_S
from bleepstore.metadata.base import GARBAGE_SLICE_MAX
from tests import ROOT

PAGE = ROOT / "docs/operate/scaling.md"
PERFORMANCE = "reference/performance.md"
SMALL_BYTES, LARGE_BYTES = 1 << 10, 1 << 20
LARGE_SHARE = 0.1  # of the objects and of the requests
PUT_SHARE = 0.1  # of the requests
SERVER_CORES, BUSY_SHARE_MAX = 8, 0.5
HEADER = "| Objects | Requests/s | Setup | Servers | Busy cores: servers | Busy cores: database | Metadata | Blobs | Orphan scan |"

Costs = Mapping[str, float]


class Source(NamedTuple):
    """A number in a table of a page. `row` has the first cells of its row, and `position` counts the cell's numbers."""

    page: str
    row: tuple[str, ...]
    column: str
    factor: float = 1.0
    position: int = 0


_postgres = partial(Source, PERFORMANCE, ("`postgres`",))
SOURCES = {
    "sqlite_put": Source(PERFORMANCE, ("PUT, CPU µs",), "10,000,000"),
    "sqlite_get": Source(PERFORMANCE, ("GET 1 KiB, uncached",), "BleepStore, CPU µs"),
    "sqlite_row": Source(PERFORMANCE, ("Database, MB",), "10,000,000", 1e6 / 1e7),
    "local_put_1mib": Source(PERFORMANCE, ("PUT 1 MiB",), "BleepStore, CPU µs"),
    "local_get_1mib": Source(PERFORMANCE, ("GET 1 MiB",), "BleepStore, CPU µs"),
    "cluster_put": Source(PERFORMANCE, ("PUT 1 KiB", "16"), "BleepStore, CPU ms", 1e3),
    "cluster_get": Source(PERFORMANCE, ("GET 1 KiB, linearizable", "16"), "BleepStore, CPU ms", 1e3),
    "cluster_put_1mib": Source(PERFORMANCE, ("PUT 1 MiB", "16"), "BleepStore, CPU ms", 1e3),
    "cluster_get_1mib": Source(PERFORMANCE, ("GET 1 MiB", "16"), "BleepStore, CPU ms", 1e3),
    "postgres_put": _postgres("PUT, CPU µs"),
    "postgres_get": _postgres("GET, CPU µs"),
    "postgres_put_database": _postgres("PUT, CPU µs", position=1),
    "postgres_get_database": _postgres("GET, CPU µs", position=1),
    "postgres_row": Source("operate/scaling.md", ("`postgres_row`",), "Value"),
    "gateway_put_1mib": Source(PERFORMANCE, ("PUT 1 MiB",), "Through the gateway, ms", 1e3),
    "gateway_get_1mib": Source(PERFORMANCE, ("GET 1 MiB",), "Through the gateway, ms", 1e3),
}


class Setup(NamedTuple):
    """`engine` and `backend` are the prefixes of the costs for small and for large objects."""

    title: str
    engine: str
    backend: str
    servers_min: int


EMBEDDED = Setup("one server, SQLite", "sqlite", "local", 1)
CLUSTER = Setup("cluster, rqlite", "cluster", "cluster", 3)
CLUSTER_ON_POSTGRES = Setup("cluster, PostgreSQL", "postgres", "cluster", 3)
GATEWAYS = Setup("gateways, PostgreSQL", "postgres", "gateway", 2)

STEPS = (  # objects, requests per second, setup
    (10**6, 1_000, EMBEDDED),
    (10**7, 5_000, EMBEDDED),
    (10**7, 5_000, CLUSTER),
    (10**8, 20_000, CLUSTER_ON_POSTGRES),
    (10**8, 20_000, GATEWAYS),
    (10**9, 50_000, GATEWAYS),
)


class Needs(NamedTuple):
    servers: int
    server_cores: float
    database_cores: float
    metadata_bytes: float
    blob_bytes: float
    scan_s: float


def needs(objects: int, per_s: float, setup: Setup, costs: Costs) -> Needs:
    """Return what a store of this many objects needs for `per_s` requests per second."""

    def cores(prefix: str, suffix: str = "") -> float:
        mean_us = PUT_SHARE * costs[f"{prefix}_put{suffix}"] + (1 - PUT_SHARE) * costs[f"{prefix}_get{suffix}"]
        return per_s * mean_us / 1e6

    is_on_postgres = setup.engine == "postgres"
    database_cores = cores("postgres", "_database") if is_on_postgres else 0.0
    small_cores = cores(setup.engine) - database_cores
    server_cores = (1 - LARGE_SHARE) * small_cores + LARGE_SHARE * cores(setup.backend, "_1mib")
    spares = 0 if setup == EMBEDDED else 1
    row_bytes = costs["postgres_row" if is_on_postgres else "sqlite_row"]  # rqlite has the tables of SQLite
    blobs = objects * LARGE_SHARE
    return Needs(
        servers=max(setup.servers_min, math.ceil(server_cores / (SERVER_CORES * BUSY_SHARE_MAX)) + spares),
        server_cores=server_cores,
        database_cores=database_cores,
        metadata_bytes=objects * row_bytes + (objects - blobs) * SMALL_BYTES,
        blob_bytes=blobs * LARGE_BYTES,
        scan_s=blobs / GARBAGE_SLICE_MAX * BATCH_PAUSE_S,
    )


def table(costs: Costs) -> str:
    lines = [HEADER, "|---:|---:|---|" + "---:|" * 6]
    for objects, per_s, setup in STEPS:
        need = needs(objects, per_s, setup, costs)
        cells = (
            f"{objects:,}", f"{per_s:,}", setup.title, str(need.servers), _rounded(need.server_cores),
            _rounded(need.database_cores) if need.database_cores else "–",
            _scaled(need.metadata_bytes, {"GB": 1e9, "TB": 1e12}), _scaled(need.blob_bytes, {"GB": 1e9, "TB": 1e12}),
            _scaled(need.scan_s, {"s": 1, "min": 60, "h": 3_600}),
        )  # fmt: skip
        lines.append(f"| {' | '.join(cells)} |")
    return "\n".join(lines) + "\n"


def measured() -> dict[str, float]:
    """Read every cost from its page. Raises: LookupError."""
    return {name: figure((ROOT / "docs" / each.page).read_text(), each) for name, each in SOURCES.items()}


def figure(page: str, source: Source) -> float:
    """Return a number from the Markdown text `page`. Raises: LookupError unless exactly one cell fits."""
    found = [
        row[header.index(source.column)]
        for header, *rows in _tables(page)
        for row in rows
        if source.column in header and tuple(row[: len(source.row)]) == source.row
    ]
    numbers = re.findall(r"\d[\d,]*(?:\.\d+)?", found[0]) if len(found) == 1 else []
    if source.position >= len(numbers):
        raise LookupError(f"docs/{source.page} must have one number at {_place(source)}, but has {found}")
    return float(numbers[source.position].replace(",", "")) * source.factor


def updated(page: str, costs: Costs) -> str:
    """Return the text of the page with a new table. Raises: LookupError if it has none."""
    text, count = re.subn(rf"{re.escape(HEADER)}\n(\|.*\n)*", table(costs), page)
    if count != 1:
        raise LookupError(f"{PAGE.name} must have one table that starts with {HEADER}")
    return text


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(
        "python -m loadtests.scaling", description="Compute the table of docs/operate/scaling.md."
    )
    parser.add_argument("--write", action="store_true", help="replace the table in the page")
    parser.add_argument("--costs", action="store_true", help="print the costs instead of the table")
    parser.add_argument("--set", type=_setting, action="append", default=[], metavar="COST=NUMBER")
    options = parser.parse_args(arguments)
    if options.write and options.set:
        parser.error("the page shows only measured costs, so --write excludes --set")
    try:
        costs = measured() | dict(options.set)
        if options.write:
            PAGE.write_text(updated(PAGE.read_text(), costs))
    except LookupError as error:
        parser.exit(2, f"{error}\n")
    listed = (f"{name} = {costs[name]:g}  (docs/{each.page}: {_place(each)})\n" for name, each in SOURCES.items())
    sys.stdout.writelines(listed if options.costs else table(costs))
    return 0


def _setting(text: str) -> tuple[str, float]:
    name, _, number = text.partition("=")
    if name not in SOURCES or not re.fullmatch(r"\d+(\.\d+)?", number):
        raise argparse.ArgumentTypeError(f"{text!r} is not COST=NUMBER; --costs lists the costs")
    return name, float(number)


def _tables(page: str) -> Iterator[list[list[str]]]:
    for text in re.findall(r"(?m)(?:^\|.*\n)+", page):
        yield [[cell.strip() for cell in line.split("|")[1:-1]] for line in text.splitlines()]


def _place(source: Source) -> str:
    return f"row {' | '.join(source.row)!r}, column {source.column!r}"


def _rounded(number: float) -> str:
    """Return two significant digits, which is more than the model can promise."""
    return f"{float(f'{number:.2g}'):,g}"


def _scaled(amount: float, units: Mapping[str, float]) -> str:
    """Return an amount in the largest unit that it reaches, or else in the first."""
    unit = max((name for name in units if amount >= units[name]), key=units.__getitem__, default=next(iter(units)))
    return f"{_rounded(amount / units[unit])} {unit}"


if __name__ == "__main__":
    sys.exit(main())
