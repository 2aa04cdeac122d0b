"""The charts of requests and errors.

The server keeps only counters. The page polls them, and sends its earlier readings back with each poll.
"""

from __future__ import annotations

import math
import os
import socket
import time
from collections import Counter
from hashlib import sha256
from itertools import pairwise
from typing import Final, NamedTuple

import flask

from bleepstore.console import forms, gateway
from bleepstore.console.errors import Failure, attempt
from bleepstore.console.pages import render

bp = flask.Blueprint("traffic", __name__)

POLL_S: Final = 5
SPAN_S: Final = 300
OPERATIONS_MAX: Final = 4
READINGS_MAX: Final = SPAN_S // POLL_S + 1


class Reading(NamedTuple):
    moment_ms: int
    requests: int
    errors: int


class Chart(NamedTuple):
    bars: list[float]  # per second, newest first
    top: float


@bp.post("/overview/traffic")
def charts() -> str:
    node = sha256(f"{socket.gethostname()} {os.getppid()}".encode()).hexdigest()[:8]
    found = attempt(gateway.admin, "GET", "metrics")
    if isinstance(found, Failure):
        return render("monitoring/traffic", failure=found)
    requests, errors = Counter[str](), Counter[str]()
    for sample in (each for metric in found["metrics"] for each in metric["samples"]):
        if sample["name"] == "bleepstore_s3_requests_total" and not sample["labels"]["operation"].startswith("Console"):
            operation, count = sample["labels"]["operation"], int(sample["value"])
            requests[operation] += count
            status = sample["labels"]["code"]
            errors[operation] += count if status >= "400" and status != "404" else 0  # clients often ask what exists
    # After a restart, or behind a load balancer, the earlier readings may be those of other counters.
    earlier = _earlier() if forms.text("node") == node else []
    readings = [*earlier, Reading(int(time.time() * 1000), requests.total(), errors.total())][-READINGS_MAX:]
    return render(
        "monitoring/traffic",
        node=node,
        readings=readings,
        poll_s=POLL_S if forms.text("node") else 1,
        requests=_chart([(each.moment_ms, each.requests) for each in readings]),
        errors=_chart([(each.moment_ms, each.errors) for each in readings]),
        totals={"requests": (+requests).most_common(OPERATIONS_MAX), "errors": (+errors).most_common(OPERATIONS_MAX)},
    )


def _earlier() -> list[Reading]:
    try:
        return [
            Reading(*(int(each[:18]) for each in text.split())) for text in forms.several("reading")[-READINGS_MAX:]
        ]
    except (TypeError, ValueError):
        return []


def _chart(counts: list[tuple[int, int]]) -> Chart:
    rates = [
        max(0, new - old) * 1000 / max(1, end_ms - start_ms) for (start_ms, old), (end_ms, new) in pairwise(counts)
    ]
    highest = max([1.0, *rates])
    step = 10 ** math.floor(math.log10(highest))
    return Chart(rates[::-1], math.ceil(highest / step) * step)
