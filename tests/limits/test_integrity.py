"""The targets of verified reads and of the scrub, which loadtests/features/integrity.py measures."""

from __future__ import annotations

from pathlib import Path

import pytest

from loadtests.features.integrity import PARTS
from tests.limits.conftest import Figure


@pytest.mark.parametrize("part", PARTS)
def test_damage_is_found_reliably_and_cheaply(part: str, tmp_path: Path, figure: Figure) -> None:
    for what, value, unit, at_most in PARTS[part](tmp_path):
        if at_most is not None:
            figure(what, value, unit, at_most=at_most)
