"""Runs the metadata contract on the key-value engines that store their data in local files."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.contract.keyed import KeyedContract, Make, copies
from tests.contract.metadata.durable import DurableContract
from tests.contract.patience import lift
from tests.contract.suites import full_or_nightly, is_in
from tests.support.components import require_python


@pytest.mark.full
class TestRocksdb(KeyedContract):
    suite_of = staticmethod(full_or_nightly)

    @pytest.fixture
    def make(self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Make:
        require_python("rocksdict", "rocksdict")
        from bleepstore.metadata.engines import rocksdb

        lift(monkeypatch, rocksdb, "WAIT_MAX_S")
        return copies(tmp_path / "rocks", rocksdb.RocksStore.from_path)


class TestLocal(KeyedContract):
    @staticmethod
    def suite_of(case: pytest.Function) -> str | None:
        """Select for `make test` what the memory engine, which shares the key-value store, cannot show."""
        return None if is_in(case, DurableContract) else full_or_nightly(case)

    @pytest.fixture
    def make(self, tmp_path: Path) -> Make:
        from bleepstore.metadata.engines.jsonl import LocalStore

        return copies(tmp_path / "lines", LocalStore.from_path)
