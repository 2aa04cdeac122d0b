"""The targets of the trash, which loadtests/features/trash.py measures."""

import pytest

from loadtests.features.trash import restore, writes


@pytest.mark.timeout(3_600)
@pytest.mark.parametrize("part", [restore, writes])
def test_the_trash_is_fast_to_fill_and_to_restore_from(part, tmp_path, figure):
    for each in part(tmp_path):
        if each.verdict:
            figure(each.what, each.value, each.unit, at_most=each.at_most, at_least=each.at_least)
