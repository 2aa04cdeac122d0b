"""The process that recovers a data directory: its temporary files and its lifetime."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from bleepstore.config import load_config
from bleepstore.runtime.data_lock import DataLock, DataLocked
from bleepstore.server.recovery import use_data_dir_for_temp_files
from tests import ROOT
from tests.support.waiting import PATIENCE_S

MASTER = """
import sys
from dataclasses import replace
from bleepstore.config import load_config
from bleepstore.server.recovery import recover_in_child

config = load_config({"data_dir": sys.argv[1]}, {})
config = replace(config, server=replace(config.server, state_file=sys.argv[2]))  # load_config would read it
recover_in_child(config, "id", is_supervised=True)
"""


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


@pytest.mark.full
def test_recovery_ends_with_a_supervised_master(tmp_path: Path) -> None:
    """A state file that is a pipe keeps the recovery from finishing."""
    os.mkfifo(pipe := tmp_path / "state.yaml")
    lock = DataLock(data_dir := str(tmp_path / "data"))
    with subprocess.Popen([sys.executable, "-c", MASTER, data_dir, pipe], cwd=ROOT / "app") as master, pipe.open("w"):
        with pytest.raises(DataLocked), lock.exclusive(wait_ms=0):
            pass
        master.terminate()
        with lock.exclusive(wait_ms=int(PATIENCE_S * 1_000)):
            assert master.wait() < 0
