"""Ends a Locust run after a number of requests, through tests/clients/tools/locust_count.py."""

from __future__ import annotations

import json
from collections.abc import Collection

from tests import ROOT
from tests.support.waiting import NEVER_S

REQUESTS_MIN = 100
COUNTER = ROOT / "tests/clients/tools/locust_count.py"


def counting(wanted: Collection[str], requests_min: int = REQUESTS_MIN) -> dict[str, str]:
    """Return the variables that tell locust_count.py when a run is complete. Users then finish their tasks."""
    return {
        "REQUESTS_WANTED": json.dumps(sorted(wanted)),
        "REQUESTS_MIN": str(requests_min),
        "LOCUST_STOP_TIMEOUT": str(NEVER_S),
    }
