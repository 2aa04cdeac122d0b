"""The targets of rewinds and forks, which loadtests/features/history.py measures."""

import pytest

from loadtests.features.history import compare, scale


@pytest.mark.timeout(3_600)
@pytest.mark.parametrize("part", [compare, scale])
def test_rewinds_and_forks_cost_only_rows(part, tmp_path, figure):
    for each in part(tmp_path):
        if each.verdict:
            figure(each.what, each.value, each.unit, at_most=each.at_most, at_least=each.at_least)
