"""Runs the metadata contract on the key-value engines that store their data in local files."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.contract.keyed import KeyedContract, Make, copies
from tests.contract.patience import lift
from tests.contract.suites import CheapCasesInMakeTest
from tests.support.components import require_python


@pytest.mark.full
class TestRocksdb(KeyedContract):
    @pytest.fixture
    def make(self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Make:
        require_python("rocksdict", "rocksdict")
        from bleepstore.metadata.engines import rocksdb

        lift(monkeypatch, rocksdb, "WAIT_MAX_S")
        return copies(tmp_path / "rocks", rocksdb.RocksStore.from_path)


class TestLocal(CheapCasesInMakeTest, KeyedContract):
    @pytest.fixture
    def make(self, tmp_path: Path) -> Make:
        from bleepstore.metadata.engines.jsonl import LocalStore

        return copies(tmp_path / "lines", LocalStore.from_path)
