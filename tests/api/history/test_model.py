"""Rewinds and forks of random histories equal those of an independent model."""

import pytest

from bleepstore.history import batches
from tests.api.history.model_checks import check_histories
from tests.api.history.workbench import opened


@pytest.mark.parametrize(
    ("engine", "keys_count"),
    [
        ("memory", 100),
        pytest.param("sqlite", 100, marks=pytest.mark.full),
        *(pytest.param(engine, 1_000, marks=pytest.mark.full) for engine in ("sqlite", "redis")),
        pytest.param("raft", 200, marks=pytest.mark.full),
        pytest.param("raft", 1_000, marks=pytest.mark.nightly),
    ],
)
@pytest.mark.timeout(1_800)
def test_random_histories_equal_the_model(engine, keys_count, tmp_path):
    with opened(engine, tmp_path, page_rows=keys_count // 10) as bench:
        check_histories(bench, 1, keys_count)


def test_a_batch_that_is_written_in_several_groups_equals_the_model(tmp_path, monkeypatch):
    monkeypatch.setattr(batches, "WRITES_AT_ONCE", 2)
    with opened("memory", tmp_path, page_rows=200) as bench:
        check_histories(bench, 1, 100)
