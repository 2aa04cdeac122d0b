"""Tests for the destinations that `bleepstore export` accepts, and the files that it refuses to overwrite."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.conftest import StartServer
from tests.system.reliability.aftermath import run

pytestmark = pytest.mark.full


def test_an_export_replaces_other_files_but_not_those_of_the_store(start_server: StartServer, tmp_path: Path) -> None:
    """The test is known to fail without `require_replaceable`."""
    server = start_server()
    server.client().create_bucket(Bucket="photos")
    server.kill9()
    for name in ("metadata.db", "metadata.db-wal", "objects/identity.json"):
        with pytest.raises(AssertionError, match="the export would overwrite it"):
            run(server, "export", str(server.data_dir / name))
    other = tmp_path / "other"
    other.write_text("anything")
    beside = server.data_dir / "metadata.db.jsonl"
    for path in (other, beside, beside):
        run(server, "export", str(path))
        assert '"photos"' in path.read_text()


def test_export_can_write_to_a_pipe_given_by_path(start_server: StartServer) -> None:
    """Shells pass such a path for `>(gzip)`. The test is known to fail if only `-` is treated as a stream."""
    lines = run(start_server(), "export", "/dev/fd/1").splitlines()
    assert json.loads(lines[-1]) == {"kind": "end", "lines": len(lines) - 1}
