"""Invented results of `make compare`, for the tests of its reports."""

from __future__ import annotations

from loadtests.support.results import Cell, Comparison, Memory, Round, ServerFacts


def one_round(ops_per_s: float = 1_000.0, server_cpu_us: float | None = 100.0, **changes: object) -> Round:
    fields: dict[str, object] = {
        "requests": 3_000, "errors": 0, "first_error": "", "ops_per_s": ops_per_s, "p50_ms": 1.0, "p95_ms": 2.0,
        "p99_ms": 3.0, "server_cpu_us": server_cpu_us, "client_cpu_us": 10.0, "pss_mb": 60.0, "others_share": 0.0,
        "elapsed_s": 3.0, "bytes": 3_000_000, "ran_out": False,
    }  # fmt: skip
    return Round(**(fields | changes))  # type: ignore[arg-type]


def a_comparison(ours: list[Round], theirs: list[Round]) -> Comparison:
    servers = [
        ServerFacts("bleepstore", "BleepStore 1", 3, Memory(60.0, 50.0, 80.0, 70.0)),
        ServerFacts("peer", "P", 1),
    ]
    cells = [Cell("GET-1KiB-16", "bleepstore", "wrk", ours), Cell("GET-1KiB-16", "peer", "wrk", theirs)]
    return Comparison("peer", 2, {"kernel": "6.1"}, servers, cells)
