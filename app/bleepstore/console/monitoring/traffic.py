"""The charts of this node's requests and errors in the last hour."""

from __future__ import annotations

import math
import time
from collections import Counter
from typing import Final, NamedTuple

import flask

from bleepstore.console import gateway
from bleepstore.console.context import services
from bleepstore.console.errors import Failure, attempt
from bleepstore.console.pages import render
from bleepstore.observe.metrics import history

bp = flask.Blueprint("traffic", __name__)

POLL_S: Final = 5
OPERATIONS_MAX: Final = 4


class Chart(NamedTuple):
    bars: list[int]  # one for each minute, newest first
    top: int
    rate: float  # per second, over this minute and the one before
    total: int  # since the node started, like the operations
    operations: list[tuple[str, int]]


@bp.post("/overview/traffic")
def charts() -> str:
    found = attempt(gateway.admin, "GET", "metrics")  # this also authorises reading their history
    if isinstance(found, Failure):
        return render("monitoring/traffic", failure=found)
    requests, errors = Counter[str](), Counter[str]()
    for sample in (each for metric in found["metrics"] for each in metric["samples"]):
        if sample["name"] == "bleepstore_s3_requests_total" and history.is_charted(sample["labels"]["operation"]):
            operation, count = sample["labels"]["operation"], int(sample["value"])
            requests[operation] += count
            errors[operation] += count if history.is_error(int(sample["labels"]["code"])) else 0
    metrics, now_s = services().server.metrics, time.monotonic()
    assert metrics is not None, "the admin API has returned them"
    minutes = history.last_hour(history.all_workers(metrics.mmap_values()), now_s)
    return render(
        "monitoring/traffic",
        poll_s=POLL_S,
        requests=_chart([each.requests for each in minutes], requests, now_s),
        errors=_chart([each.errors for each in minutes], errors, now_s),
    )


def _chart(bars: list[int], operations: Counter[str], now_s: float) -> Chart:
    highest = max(1, *bars)
    step = 10 ** math.floor(math.log10(highest))
    return Chart(
        bars,
        top=math.ceil(highest / step) * step,
        rate=sum(bars[:2]) / (history.MINUTE_S + now_s % history.MINUTE_S),
        total=operations.total(),
        operations=(+operations).most_common(OPERATIONS_MAX),
    )
