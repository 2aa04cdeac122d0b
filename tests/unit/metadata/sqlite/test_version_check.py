"""R-12: which SQLite versions are safe for several workers."""

from __future__ import annotations

import apsw
import pytest

from bleepstore.config import load_config
from bleepstore.config.kinds import ConfigError
from bleepstore.metadata.sqlite.store import SqliteStore
from bleepstore.metadata.sqlite.version_check import check_library, is_safe_for_multiple_writers


@pytest.mark.parametrize("version", ["3.40.1", "3.51.2", "3.50.99"])
def test_several_workers_are_rejected_on_a_library_that_may_corrupt_the_wal(version: str) -> None:
    """R-12."""
    assert not is_safe_for_multiple_writers(version)
    with pytest.raises(ConfigError, match=rf"2 workers need SQLite 3\.51\.3 or newer, and this is {version}"):
        check_library(version, 2)
    check_library(version, 1)


@pytest.mark.parametrize("version", ["3.51.3", "3.52.0", "4.0", "3.51.3.1"])
def test_a_newer_library_serves_any_number_of_workers(version: str) -> None:
    assert is_safe_for_multiple_writers(version)
    check_library(version, 8)


def test_a_library_too_old_for_the_required_sql_is_rejected() -> None:
    with pytest.raises(ConfigError, match="too old"):
        check_library("3.34.1", 1)


def test_the_library_that_is_installed_is_safe() -> None:
    assert is_safe_for_multiple_writers(apsw.sqlite_lib_version())


def test_the_engine_limits_workers_by_the_version_of_the_loaded_library(monkeypatch: pytest.MonkeyPatch) -> None:
    """R-12: `workers: auto` falls back to one worker, and an explicit two is rejected."""
    monkeypatch.setattr(apsw, "sqlite_lib_version", lambda: "3.40.1")
    with pytest.raises(ConfigError, match=r"3\.40\.1"):
        SqliteStore.from_config(load_config({"server.workers": "2"}, {}))
    assert not SqliteStore.from_config(load_config({"server.workers": "auto"}, {})).shared
