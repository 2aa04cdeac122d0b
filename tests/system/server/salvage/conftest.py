from __future__ import annotations

import pytest

from bleepstore.cli import main
from tests.system.server.salvage.sample import Sample


@pytest.fixture(scope="session")
def sample(tmp_path_factory):
    return Sample(tmp_path_factory.mktemp("sample"))


@pytest.fixture
def data_dir(tmp_path):
    return tmp_path / "data"


@pytest.fixture
def run(sample, data_dir, monkeypatch, capsys):
    """Return a function that runs a command on `data_dir` in this process, checks its status and returns its output."""
    for name, value in sample.server.environment().items():
        if name.startswith("BLEEPSTORE_"):
            monkeypatch.setenv(name, value)

    def run(*words, status=0):
        found = main([*map(str, words), "--data-dir", str(data_dir)])
        output = "".join(capsys.readouterr())
        assert status in (None, found), output
        return output

    return run
