"""A second locustfile, which ends a run after a number of requests instead of after a time.

Unless a request fails, the run also continues until it has made each request named in REQUESTS_WANTED.
"""

from __future__ import annotations

import json
import os
import random
from typing import Any

import gevent
from locust import events, runners

REQUESTS_MIN = int(os.environ["REQUESTS_MIN"])
WANTED = set(json.loads(os.environ["REQUESTS_WANTED"]))

random.seed(0)  # Locust uses this generator to choose tasks
runners.HEARTBEAT_LIVENESS = 3_600  # otherwise the master gives up on a worker that is silent for three seconds


@events.init.add_listener
def _count(environment: Any, **_: Any) -> None:
    ending: list[Any] = []

    def end_if_enough(**_: Any) -> None:
        total = environment.stats.total
        made = {f"{method} {name}" for name, method in environment.stats.entries}
        if not ending and total.num_requests >= REQUESTS_MIN and (total.num_failures or made >= WANTED):
            ending.append(gevent.spawn(environment.runner.quit))

    if not isinstance(environment.runner, runners.WorkerRunner):
        environment.events.request.add_listener(end_if_enough)
        environment.events.worker_report.add_listener(end_if_enough)
