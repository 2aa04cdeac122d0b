"""Where SQLite's temporary files are stored during the recovery of a data directory."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from bleepstore.config import load_config
from bleepstore.server.recovery import use_data_dir_for_temp_files


def test_sqlite_tmpdir_defaults_to_the_data_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The data directory already has room for the database, and a container may have nowhere else to write."""
    monkeypatch.setenv("SQLITE_TMPDIR", "")  # makes monkeypatch restore the variable afterwards
    monkeypatch.delenv("SQLITE_TMPDIR")
    config = load_config({"data_dir": str(tmp_path)}, {})
    use_data_dir_for_temp_files(config)
    assert os.environ["SQLITE_TMPDIR"] == str(config.data_dir) == str(tmp_path)


def test_an_explicit_sqlite_tmpdir_is_kept(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SQLITE_TMPDIR", "/elsewhere")
    use_data_dir_for_temp_files(load_config({"data_dir": str(tmp_path)}, {}))
    assert os.environ["SQLITE_TMPDIR"] == "/elsewhere"
