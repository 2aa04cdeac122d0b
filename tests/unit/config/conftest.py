from __future__ import annotations

import pytest


@pytest.fixture(autouse=True)
def empty_working_directory(tmp_path_factory, monkeypatch):
    """A configuration file is refused while the working directory has a store, such as that of `make run`."""
    monkeypatch.chdir(tmp_path_factory.mktemp("cwd"))
