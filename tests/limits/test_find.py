"""The targets of `du` and `query`, which loadtests/features/find.py measures."""

import pytest

from loadtests.features.find import compare, rocksdb, sqlite


@pytest.mark.timeout(3_600)
@pytest.mark.parametrize("part", [sqlite, rocksdb, compare])
def test_folder_sizes_and_queries_are_cheap_and_delay_nobody(part, tmp_path, figure):
    for each in part(tmp_path):
        if each.verdict:
            figure(each.what, each.value, each.unit, at_most=each.at_most, at_least=each.at_least)
