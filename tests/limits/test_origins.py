"""The targets of a directory as an origin, which loadtests/features/origins.py measures."""

from __future__ import annotations

from pathlib import Path

import pytest

from loadtests.features.origins import results
from tests.limits.conftest import Figure


@pytest.mark.timeout(1_800)
@pytest.mark.parametrize("part", ["scan", "reads"])
def test_a_directory_is_indexed_and_served_quickly(part: str, tmp_path: Path, figure: Figure) -> None:
    for each in results(part, tmp_path):
        if each.verdict:
            figure(each.what, each.value, each.unit, at_most=each.at_most, at_least=each.at_least)
