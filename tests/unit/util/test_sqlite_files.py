"""The checks that the SQLite metadata engine and the SQLite storage backend share."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from bleepstore.util.sqlite_files import TICK_MAX_S, FileWatch, foreign_log_message, has_log, identity

SUFFIXES = ("", "-wal", "-shm")


class Clock:
    now_s = 100.0

    def __call__(self) -> float:
        return self.now_s


@pytest.fixture
def database(tmp_path: Path) -> str:
    for suffix in SUFFIXES:
        (tmp_path / f"db{suffix}").write_bytes(b"pages")
    return str(tmp_path / "db")


def watch_of(database: str, clock: Clock) -> FileWatch:
    opened = {database + suffix: identity(database + suffix) for suffix in SUFFIXES}
    directories = [os.path.dirname(database)]
    watch = FileWatch(database, opened, directories, clock, always_compared=[database])
    assert watch.check() is None
    return watch


def delete_within_the_same_tick(path: str) -> None:
    before = os.stat(os.path.dirname(path))
    os.unlink(path)
    os.utime(os.path.dirname(path), ns=(before.st_atime_ns, before.st_mtime_ns))


def replace(path: str) -> None:
    Path(f"{path}.new").touch()
    os.replace(f"{path}.new", path)


def test_a_deletion_within_one_clock_tick_is_reported_by_every_later_check(database: str) -> None:
    clock = Clock()
    watch = watch_of(database, clock)
    delete_within_the_same_tick(f"{database}-wal")
    for _ in range(3):
        assert watch.check() == f"{database}-wal"
        clock.now_s += 2 * TICK_MAX_S


def test_the_first_check_after_the_tick_still_compares_all_files(database: str) -> None:
    clock = Clock()
    watch = watch_of(database, clock)
    delete_within_the_same_tick(f"{database}-wal")
    clock.now_s += 2 * TICK_MAX_S
    assert watch.check() == f"{database}-wal"


def test_the_log_is_not_inspected_while_the_directory_is_unchanged(database: str) -> None:
    clock = Clock()
    watch = watch_of(database, clock)
    clock.now_s += 2 * TICK_MAX_S
    assert watch.check() is None
    delete_within_the_same_tick(f"{database}-wal")
    assert watch.check() is None
    delete_within_the_same_tick(database)
    assert watch.check() == database


@pytest.mark.parametrize("suffix", SUFFIXES)
def test_the_log_can_be_saved_only_if_it_was_deleted_and_nothing_was_replaced(database: str, suffix: str) -> None:
    watch = watch_of(database, Clock())
    os.rename(database + suffix, f"{database}.away")
    assert watch.can_save_log() == watch.is_log_deleted() == bool(suffix)
    replace(database + suffix)
    assert not watch.can_save_log()


def test_a_different_database_file_is_an_error_only_while_there_is_a_log(database: str) -> None:
    assert foreign_log_message(database, "db.state", lambda: None) is None
    assert "was replaced: it is older." in str(foreign_log_message(database, "db.state", lambda: "it is older"))
    os.truncate(f"{database}-wal", 0)
    assert foreign_log_message(database, "db.state", lambda: "it is older") is None


def test_a_log_may_be_removed_while_it_is_inspected(database, monkeypatch):
    """SQLite removes the log when the last connection closes, which another worker may do at any time."""
    stat = os.stat

    def stat_and_remove(path, **options):
        found = stat(path, **options)
        if path == f"{database}-wal":
            os.unlink(path)
        return found

    monkeypatch.setattr(os, "stat", stat_and_remove)
    assert [has_log(database), has_log(database)] == [True, False]
