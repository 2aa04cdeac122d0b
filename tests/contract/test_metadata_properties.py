"""Runs the contract's property tests with few examples. `make test-full` runs all examples on every engine."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

import pytest
from hypothesis import settings

from tests.contract.conftest import Engine
from tests.contract.metadata import listing
from tests.contract.metadata.scene import Scene
from tests.contract.metadata_contract import MetadataContract
from tests.contract.suites import PROPERTIES

pytestmark = pytest.mark.hypothesis


@pytest.mark.parametrize("test", PROPERTIES)
@pytest.mark.parametrize("name", ["memory", pytest.param("sqlite", marks=pytest.mark.ci)])
def test_a_property_holds(name: str, test: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The contract fixes its examples. Here they follow the Hypothesis profile, so the group `random` varies them."""
    profile = settings()
    few = settings(listing.SHARED_STORE, max_examples=profile.max_examples // 5, derandomize=profile.derandomize)
    monkeypatch.setattr(listing, "SHARED_STORE", few)
    with closing(Engine(name, tmp_path)) as engine:
        getattr(MetadataContract(), test)(Scene(engine.open()))
