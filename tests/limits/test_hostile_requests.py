"""Measures the cost of rejecting hostile documents (S-03), oversized requests (S-04) and truncated bodies (R-09)."""

from __future__ import annotations

import time
from pathlib import Path
from typing import Any

from tests.api.security.conftest import make_scene
from tests.api.security.document_check import bait, send_document
from tests.api.security.size_checks import OVERSIZED, check_bounds
from tests.api.security.xml_attacks import ATTACKS, ROOTS
from tests.limits.conftest import Figure
from tests.support.footprint import MIB, growth
from tests.support.process_tree import cpu_s
from tests.support.servers import RunningServer
from tests.system.reliability.requests.body_check import check_refused, cut_bodies, make_place

REFUSAL_MAX_MS = 100
TRIES = 4  # retry in case the machine was busy with something else


def test_hostile_xml_is_rejected_quickly_and_with_little_memory(
    server: RunningServer, s3: Any, tmp_path: Path, figure: Figure
) -> None:
    """S-03: every hostile document is sent to every operation that parses XML."""
    scene, times_ms, peaks_bytes = make_scene(server, s3), [], []

    def refusal_ms(operation: str, name: str) -> float:
        document, taken_ms = ATTACKS[name](ROOTS[operation], laid.file, laid.url), []
        while len(taken_ms) < TRIES and all(each >= REFUSAL_MAX_MS for each in taken_ms):
            began_s = time.monotonic()
            assert send_document(scene, operation, document).status == 400, name
            taken_ms.append((time.monotonic() - began_s) * 1_000)
        return min(taken_ms)

    with bait(tmp_path) as laid:
        for operation in ROOTS:
            send_document(scene, operation, b"<warm/>")
            with growth(server.worker_pids()) as grown:
                times_ms += [refusal_ms(operation, name) for name in ATTACKS]
            peaks_bytes.append(grown.peak_bytes)
    figure("slowest refusal of a hostile XML document", max(times_ms), "ms", at_most=REFUSAL_MAX_MS)
    figure("memory that hostile XML documents take", max(peaks_bytes) / MIB, "MiB", at_most=10)


def test_oversized_requests_are_rejected_with_little_memory(server: RunningServer, s3: Any, figure: Figure) -> None:
    """S-04."""
    scene, peaks_bytes = make_scene(server, s3), []
    for make in OVERSIZED:
        with growth(server.worker_pids()) as grown:
            check_bounds(scene, list(make(scene)))
        peaks_bytes.append(grown.peak_bytes)
    figure("memory that oversized requests take", max(peaks_bytes) / MIB, "MiB", at_most=20)


def test_truncated_bodies_are_rejected_quickly_and_with_little_cpu(
    server: RunningServer, s3: Any, figure: Figure
) -> None:
    """R-09."""
    times_s, costs_s = [], []
    for name, request in cut_bodies(server, make_place(s3)):
        worked_s, began_s = cpu_s(server.pid), time.monotonic()
        check_refused(server.port, name, request)
        times_s.append(time.monotonic() - began_s)
        costs_s.append(cpu_s(server.pid) - worked_s)
    figure("slowest refusal of a truncated upload", max(times_s), "s", at_most=2)
    figure("most CPU time for a truncated upload", max(costs_s), "s", at_most=1)
