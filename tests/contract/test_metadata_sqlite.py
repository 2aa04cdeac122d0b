"""Runs the metadata contract on embedded SQLite."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from bleepstore.metadata.base import MetadataStore
from tests.contract.conftest import Engine
from tests.contract.metadata.buckets import BucketContract
from tests.contract.metadata.conditions import ConditionContract
from tests.contract.metadata.durable import DurableContract, Reopen
from tests.contract.metadata.listing import ListingContract
from tests.contract.metadata.publishing import PublishContract
from tests.contract.metadata.removing import RemoveContract
from tests.contract.metadata.scene import Scene
from tests.contract.metadata_contract import DurableMetadataContract
from tests.contract.suites import MANY_ROWS, is_cheap, is_first_order, is_in
from tests.unit.conftest import still_writer_clock  # noqa: F401 - a fixture


class TestSqlite(DurableMetadataContract):
    @staticmethod
    def suite_of(case: pytest.Function) -> str | None:
        """Select the basic operations for `make test`, whose S3 tests cover the other features on this engine."""
        if is_cheap(case):
            return None if is_in(case, PublishContract, ConditionContract, ListingContract, DurableContract) else "ci"
        return "ci" if is_first_order(case) or case.originalname in MANY_ROWS else "full"

    @pytest.fixture
    def engine(self, tmp_path: Path) -> Iterator[Engine]:
        engine = Engine("sqlite", tmp_path)
        yield engine
        engine.close()

    @pytest.fixture
    def store(self, engine: Engine) -> MetadataStore:
        return engine.open()

    @pytest.fixture
    def reopen(self, engine: Engine) -> Reopen:
        return engine.open

    # Without this fixture, housekeeping that takes a second would make the writer unhealthy.
    @pytest.mark.usefixtures("still_writer_clock")
    def test_an_open_engine_is_healthy_and_says_what_it_is(self, scene: Scene) -> None:
        super().test_an_open_engine_is_healthy_and_says_what_it_is(scene)


class TestSqliteWithCache(TestSqlite):
    """Runs the contract with the cache enabled. Cached results must be indistinguishable from database reads."""

    @staticmethod
    def suite_of(case: pytest.Function) -> str | None:
        """Select for CI the tests that mostly look up cached data: buckets and objects."""
        looks_up = is_in(case, BucketContract, PublishContract, RemoveContract)
        return "ci" if looks_up and is_cheap(case) else "full"

    @pytest.fixture
    def engine(self, tmp_path: Path) -> Iterator[Engine]:
        engine = Engine("sqlite", tmp_path, cache_max_bytes=1 << 20)
        yield engine
        engine.close()
