"""`fsck --json` and `backup --json` print one document, with the fields that the manual describes."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from tests import ROOT
from tests.conftest import StartServer
from tests.support.commands import command
from tests.support.servers import RunningServer

pytestmark = pytest.mark.full

PAGE = (ROOT / "docs/reference/commands.md").read_text()
KEY, BODY = "é\u202e", bytes(range(256)) * 4_096


@pytest.fixture
def filled(start_server: StartServer) -> RunningServer:
    """A server with one blob, whatever engine and backend the other tests use."""
    server = start_server(environ={"BLEEPSTORE_METADATA_ENGINE": "sqlite", "BLEEPSTORE_STORAGE_BACKEND": "local"})
    server.client().create_bucket(Bucket="photos")
    server.client().put_object(Bucket="photos", Key=KEY, Body=BODY)
    return server


def document(server: RunningServer, *arguments: str | Path, status: int = 0) -> Any:
    def documented(found: dict[str, Any]) -> dict[str, Any]:
        assert [name for name in found if f"`{name}`" not in PAGE] == []
        return found

    out = command(server, *arguments, "--json", status=status)[0]
    assert out.replace("\n", "").isprintable()
    return json.loads(out, object_hook=documented)


def lose_blob(server: RunningServer) -> None:
    (blob,) = (each for each in (server.data_dir / "objects").rglob("*") if each.stat().st_size == len(BODY))
    blob.unlink()


def test_fsck_reports_counts_and_findings(filled: RunningServer) -> None:
    sound = document(filled, "fsck")
    assert (sound["versions"], sound["bytes_read"], sound["findings"], sound["adopted"]) == (1, len(BODY), [], None)
    lose_blob(filled)
    damaged = document(filled, "fsck", "--adopt", status=1)
    assert (damaged["errors"], damaged["counts"], damaged["adopted"]["salvaged"]) == (1, {"missing": 1}, 0)
    (finding,) = damaged["findings"]
    assert (finding["severity"], finding["kind"]) == ("error", "missing")
    assert KEY in finding["where"]


def test_backup_reports_its_snapshot_and_lists_it(filled: RunningServer, tmp_path: Path) -> None:
    first = document(filled, "backup", tmp_path / "backups")
    assert (first["copied"], first["snapshot"]["blobs_bytes"], first["pruned"]) == (1, len(BODY), None)
    second = document(filled, "backup", tmp_path / "backups", "--keep", "1")
    assert (second["copied"], second["pruned"]["snapshots"], second["problems"]) == (0, 1, [])
    listed = document(filled, "backup", tmp_path / "backups", "--list")
    assert listed == {"snapshots": [second["snapshot"]], "unreadable": []}
    (tmp_path / "backups/snapshots" / second["snapshot"]["id"] / "manifest.json").write_text("{}")
    (unreadable,) = document(filled, "backup", tmp_path / "backups", "--list")["unreadable"]
    assert unreadable["id"] == second["snapshot"]["id"]


def test_a_backup_of_a_damaged_store_has_a_document_only_if_it_has_a_snapshot(
    filled: RunningServer, tmp_path: Path
) -> None:
    lose_blob(filled)
    assert command(filled, "backup", tmp_path / "backups", "--json", status=1)[0] == ""
    assert document(filled, "backup", tmp_path / "backups", "--list", status=1)["snapshots"] == []
    partial = document(filled, "backup", tmp_path / "backups", "--skip-damaged", status=1)
    assert (partial["snapshot"]["damaged"], len(partial["problems"])) == (1, 1)
