"""The targets of a directory as an origin, which origins.py and writable_origins.py in loadtests/features measure."""

from __future__ import annotations

from pathlib import Path

import pytest

from loadtests.features import writable_origins
from loadtests.features.origins import results
from tests.limits.conftest import Figure


@pytest.mark.timeout(1_800)
@pytest.mark.parametrize("part", ["scan", "reads"])
def test_a_directory_is_indexed_and_served_quickly(part: str, tmp_path: Path, figure: Figure) -> None:
    for each in results(part, tmp_path):
        if each.verdict:
            figure(each.what, each.value, each.unit, at_most=each.at_most, at_least=each.at_least)


@pytest.mark.timeout(1_800)
def test_a_directory_is_written_quickly(tmp_path: Path, figure: Figure) -> None:
    for each in writable_origins.results(tmp_path):
        if each.verdict:
            figure(each.what, each.value, each.unit, at_most=each.at_most, at_least=each.at_least)
