"""`bleepstore salvage` changes nothing unless it succeeds, and the other commands send the operator to it."""

from __future__ import annotations

import shutil
import subprocess
import sys
from contextlib import closing
from itertools import count

import apsw
import pytest

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata.sqlite.connections import open_writer
from bleepstore.metadata.sqlite.store import SqliteStore
from bleepstore.runtime.data_lock import DataLock
from tests.support import engines
from tests.support.cases import for_each
from tests.support.commands import command
from tests.support.components import require
from tests.support.disks import mount_tmpfs, unmount
from tests.support.servers import RunningServer, with_own_place
from tests.system.server.salvage.sample import overwrite, query, report_in

pytestmark = pytest.mark.ci


def files_in(data_dir):
    return {each.name: each.read_bytes() for each in data_dir.glob("metadata.db*") if each.suffix != ".damage"}


def test_an_undamaged_database_stays_as_it_is(sample, data_dir, run):
    sample.copy(data_dir)
    before = files_in(data_dir)
    assert "is not damaged. Nothing was changed" in run("salvage")
    assert files_in(data_dir) == before
    assert "nothing to accept" in run("salvage", "--accept")


def test_a_second_run_changes_nothing_and_names_the_first_report(sample, data_dir, run):
    database = sample.copy(data_dir)
    overwrite(database, sample.pages["versions leaf"][0])
    damaged = database.read_bytes()
    run("fsck", status=1)
    assert "is damaged" in run("config", "check", status=None)
    assert "without --accept first" in run("salvage", "--accept", status=1)
    run("salvage")
    assert "salvage --accept" in run("fsck", "--adopt", status=1)
    (folder,) = data_dir.glob("metadata.db.salvage-*")
    assert f"not yet accepted. Its report is {folder / 'report.txt'}" in run("salvage")
    assert (folder / "metadata.db").read_bytes() == damaged
    assert query(database, "SELECT 1 FROM notes WHERE name = 'restored'")
    assert "accepted" in run("salvage", "--accept")
    assert "nothing to accept" in run("salvage", "--accept")


@for_each("with_garbage", [False, True])
@for_each("kind", ["versions leaf", "sqlite_schema leaf"])
def test_the_commands_that_meet_a_damaged_page_name_salvage(sample, data_dir, run, tmp_path, kind, with_garbage):
    backup, export = ("backup", "--skip-damaged", tmp_path / "backup"), ("export", tmp_path / "export")
    for words in (backup, export, ("fsck", "--renew-checksums")):
        overwrite(sample.copy(data_dir), sample.pages[kind][0], with_garbage=with_garbage)
        assert "`bleepstore salvage`" in run(*words, status=None)


def test_it_refuses_while_a_server_or_another_command_uses_the_database(sample, data_dir, run):
    database = sample.copy(data_dir)
    overwrite(database, sample.pages["versions leaf"][0])
    with DataLock(data_dir).exclusive():
        assert "Stop the server first" in run("salvage", status=1)
    with closing(SqliteStore(str(database))) as store:
        store.open()
        assert "Another process is using" in run("salvage", status=1)
    assert not list(data_dir.glob("*.salvag*"))


def test_it_refuses_what_it_cannot_help(sample, data_dir, run):
    assert "does not exist" in run("salvage", status=2)
    assert "only the engine sqlite, not jsonl" in run("salvage", "--metadata.engine", "jsonl", status=2)
    database = sample.copy(data_dir)
    database.write_bytes(b"not a database" * 1_000)
    before = files_in(data_dir)
    assert "No row is readable" in run("salvage", status=1)
    assert files_in(data_dir) == before


def test_wrong_checksums_from_another_program_are_not_taken_for_lost_rows(sample, data_dir, run):
    database = sample.copy(data_dir)
    with closing(apsw.Connection(str(database), vfs="unix")) as connection:
        connection.execute("UPDATE versions SET modified_ms = modified_ms + 1")
    assert "run `bleepstore fsck --renew-checksums`" in run("salvage", status=1)
    run("fsck", "--renew-checksums")


def test_a_restore_removes_the_marker_and_a_backup_of_an_unaccepted_salvage_is_unaccepted(
    sample, data_dir, run, tmp_path
):
    database = sample.copy(data_dir)
    overwrite(database, sample.pages["versions leaf"][0])
    run("salvage")
    assert "salvage that is not accepted" in run("backup", tmp_path / "backup")
    assert "salvage is not accepted" in run("export", tmp_path / "export")
    assert "read-only" in run("backup", tmp_path / "backup", status=1), "it must not displace the earlier snapshots"
    overwrite(database, *query(database, "SELECT rootpage FROM sqlite_schema WHERE name = 'versions'")[0])
    run("fsck", status=1)
    assert (data_dir / "metadata.db.damage").exists()
    database.unlink()
    assert "salvage that is not accepted" in run("restore", "--metadata-only", tmp_path / "backup")
    assert not (data_dir / "metadata.db.damage").exists()
    assert "not yet accepted" in run("salvage")


@pytest.mark.full
@pytest.mark.parametrize("engine", ["postgres", "raft"])
def test_an_engine_that_cannot_hold_a_salvage_back_refuses_it(sample, data_dir, run, tmp_path, engine):
    overwrite(sample.copy(data_dir), sample.pages["versions leaf"][0])
    run("salvage")
    run("backup", tmp_path / "backup")
    with engines.running(engine, tmp_path) as chosen:
        restored = RunningServer(tmp_path / "restored", environ=with_own_place(chosen, "store"))
        for _ in range(2):
            assert "a salvage that was not accepted" in command(restored, "restore", tmp_path / "backup", status=1)[1]


@pytest.mark.full
def test_a_full_disk_changes_nothing(sample, data_dir, run):
    data_dir.mkdir()
    mount_tmpfs(data_dir, "8m")
    try:
        database = shutil.copy(sample.database, data_dir / "metadata.db")
        overwrite(database, sample.pages["versions leaf"][0])
        damaged, filler = database.read_bytes(), data_dir / "filler"
        for free_bytes in range(0, 4 << 20, 100_000):
            filler.unlink(missing_ok=True)
            filler.write_bytes(bytes(max(shutil.disk_usage(data_dir).free - free_bytes, 0)))
            output = run("salvage", status=None)
            if "is kept in" in output:
                break
            assert "needs more free space" in output
            assert database.read_bytes() == damaged
            assert not list(data_dir.glob("*.salvag*"))
        assert free_bytes > 0
        assert "is lost" in report_in(data_dir)
    finally:
        unmount(data_dir)


@pytest.mark.full
@pytest.mark.timeout(1_800)  # dozens of salvages in a row
@pytest.mark.parametrize("call", ["fsync", "unlink", "rename", "link"])
def test_a_kill_at_any_step_loses_nothing_and_the_next_run_finishes(sample, data_dir, run, tmp_path, call):
    running = sample.copy(tmp_path / "running")
    with closing(open_writer(str(running), "normal")) as connection:
        connection.execute("INSERT INTO identities VALUES ('user', 'logged', '{}')")
        overwrite(shutil.copytree(running.parent, tmp_path / "killed") / running.name, sample.pages["versions leaf"][0])
    damaged = {name: (tmp_path / "killed" / name).read_bytes() for name in ("metadata.db", "metadata.db-wal")}
    for number in count(1):
        shutil.rmtree(data_dir, ignore_errors=True)
        database = shutil.copytree(tmp_path / "killed", data_dir) / running.name
        inject = ["-o", "/dev/null", "-e", f"trace=/^{call}", "-e", f"inject=/^{call}:signal=SIGKILL:when={number}"]
        words = [
            require("strace"),
            *inject,
            sys.executable,
            "-B",
            "-m",
            "bleepstore",
            "salvage",
            "--data-dir",
            data_dir,
        ]
        if subprocess.run(words, env=sample.server.environment(), capture_output=True, check=False).returncode == 0:
            break
        if database.read_bytes() != damaged["metadata.db"] and (data_dir / "metadata.db-wal").exists():
            with pytest.raises(ServiceUnavailable, match="belongs to the previous file"):
                SqliteStore(str(database)).migrate()
        run("salvage")
        assert {each.name: each.read_bytes() for each in data_dir.glob("*.salvage-*/metadata.db*")} == damaged
        assert query(database, "SELECT 1 FROM identities WHERE name = 'logged'")
        assert "is lost" in report_in(data_dir)
        assert "not yet accepted" in run("salvage")
    assert number > 2
