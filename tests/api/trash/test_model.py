"""The trash has exactly what a bucket has lost, and forks, rewinds and restores find every earlier state in it."""

import pytest

from tests.api.trash.bench import opened
from tests.api.trash.model_checks import check_history


@pytest.mark.parametrize(
    ("engine", "seeds"),
    [
        ("memory", 1),
        pytest.param("memory", 30, marks=pytest.mark.full),
        *(pytest.param(engine, 4, marks=pytest.mark.full) for engine in ("sqlite", "redis", "raft")),
    ],
)
def test_random_histories_can_be_undone(engine, seeds, tmp_path):
    with opened(engine, tmp_path) as bench:
        for seed in range(seeds):
            check_history(bench, seed)
