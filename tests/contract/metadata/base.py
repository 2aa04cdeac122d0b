"""The base class of the metadata contract tests, with the `store` and `scene` fixtures."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from bleepstore.metadata.base import MetadataStore
from tests.contract.metadata.scene import Scene

USAGES_MAX = 1_000


class Contract:
    """Base class of every part of the metadata contract.

    Set `remembers_ops` if the engine records operation ids even when the change log has no consumer, so that a repeated
    call returns the result of the first call.
    """

    remembers_ops = False

    @pytest.fixture
    def store(self, tmp_path: Path) -> Iterator[MetadataStore]:
        """Provide an open, empty store, and close it afterwards. Concrete test classes override this fixture."""
        pytest.fail("a class that takes the contract over overrides the fixture `store`")

    @pytest.fixture
    def scene(self, store: MetadataStore) -> Iterator[Scene]:
        """Provide a `Scene`, and check after the test that the store's reported usage matches its rows."""
        scene = Scene(store)
        yield scene
        assert scene.store.usage(USAGES_MAX) == scene.counted()
