"""Tests the calculations of `make compare-cluster`."""

from __future__ import annotations

import pytest

from loadtests.clusters.cluster import ROWS, Pair, RequestsFailed, Sample, sample_of, table
from loadtests.support.measure import Answers


def answers(requests: int, elapsed_s: float = 2.0, errors: int = 0) -> Answers:
    return Answers(requests, errors, "1 of kind status" if errors else "", elapsed_s, 0.0, 0.0, 0.0, 0.0, [])


def test_a_sample_adds_the_rates_of_the_nodes_and_divides_the_cpu_time_by_all_requests() -> None:
    assert sample_of("PUT", [answers(200), answers(200, 1.0), answers(600)], used_s=3.0) == Sample(600.0, 3.0)


@pytest.mark.parametrize("third", [answers(200, errors=1), answers(0)])
def test_one_error_or_a_silent_node_fails_the_run(third: Answers) -> None:
    with pytest.raises(RequestsFailed, match="PUT, node 3"):
        sample_of("PUT", [answers(200), answers(200), third], used_s=1.0)


def test_the_table_takes_ratios_within_rounds_and_marks_a_missed_target() -> None:
    rounds = [Pair(Sample(ours, 2.0), Sample(garage, 4.0)) for ours, garage in ((150, 100), (400, 400), (600, 200))]
    assert list(table({ROWS[1]: rounds, ROWS[0]: rounds}))[2:] == [
        "| PUT 1 KiB | 16 | 400 | 200 | 1.50 (1.00–3.00) | 1.0 | 2 | 4 |",
        "| PUT 1 KiB | 96 | 400 | 200 | 1.50 (1.00–3.00) | 1.8, missed | 2 | 4 |",
    ]
