"""Checks that two servers treat a request alike, also when it is repeated and comes from a cache."""

from __future__ import annotations

from tests.support.waiting import NEVER_S
from tests.system.server.fast_path.ways import Case, Ways
from tests.system.server.fast_path.ways_corpus import DOMAIN

STALL_TIMEOUT = "--server.limits.body_stall_timeout_s"
FLAGS = (STALL_TIMEOUT, str(NEVER_S), "--server.domain", DOMAIN)
AGAIN = 3  # a request head is noted the first time, cached the second time, and a cache hit the third time
ONE_BY_ONE = AGAIN + 2  # requests that are not pipelined take their steps together (lockstep.py)


def assert_no_differences(found: list[str]) -> None:
    assert not found, f"{len(found)} differences:\n" + "\n".join(found[:20])


def check_repeated(ways: Ways, cases: list[Case]) -> None:
    found = [
        f"{case.name}: {difference}" for case in cases if (difference := ways.streams_differ(case.steps[0] * AGAIN))
    ]
    found += [difference for case in cases if (difference := ways.replies_differ(case, ONE_BY_ONE))]
    assert_no_differences(found + ways.differences_in_log() + ways.differences_in_metrics())
