"""The record of the last backup by hand, for stores that are stopped or may not be written."""

from __future__ import annotations

from pathlib import Path

from tests.conftest import StartServer
from tests.support.backups import scheduled, snapshots, wait_for
from tests.support.commands import admin_request, administered, command


def test_a_stopped_store_records_its_backup_unless_it_is_read_only(start_server: StartServer, tmp_path: Path) -> None:
    server = start_server(environ=administered())
    server.terminate()
    command(server, "backup", tmp_path / "first")
    command(server, "backup", tmp_path / "second", BLEEPSTORE_SERVER_READ_ONLY="true")
    assert len(snapshots(tmp_path / "second")) == 1
    assert admin_request(server.start(), "GET", "status")["manual_backup"]["repository"] == str(tmp_path / "first")


def test_a_scheduled_backup_does_not_count_as_one_by_hand(start_server: StartServer, tmp_path: Path) -> None:
    server = start_server(environ=scheduled(tmp_path / "backups"))
    command(server, "backup", tmp_path / "backups")
    made = admin_request(server, "GET", "status")["manual_backup"]
    wait_for(server, "backup.finished", 2)
    assert made
    assert admin_request(server, "GET", "status")["manual_backup"] == made
