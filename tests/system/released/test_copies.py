"""Tests that the current code restores the backup and the safety copy that a released version made.

`python -m tests.system.released.test_copies` writes the archive with the code of this checkout. test_released.py opens the
store itself.
"""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from bleepstore.util import safety_copies
from tests.support.commands import command
from tests.support.waiting import wait_until
from tests.system.released.dump import differences, dump
from tests.system.released.identities import dump_identities
from tests.system.released.make import ANN, LOCAL, make
from tests.system.released.ranges import assert_ranges, fill_ranges
from tests.system.released.stores import StoreServer, recorded, restored

NAME = "schema8-v0.28-local"
CONFIGURATION = f"""{LOCAL}auth: {{users: [{{name: ann, access_key: {ANN[0]}, secret_key: {ANN[1]}}}]}}
encryption: {{keys: ["released:AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="]}}"""
CONFIG = ("--config", "bleepstore.yaml")

pytestmark = pytest.mark.ci


def add_copies(server: StoreServer) -> None:
    fill_ranges(server.client())
    server.environ = {"BLEEPSTORE_BACKUP_SAFETY_COPY_EVERY_S": "1"}
    server.restart()
    wait_until(lambda: "nothing has changed" in server.log(), "a safety copy of everything")
    command(server, "backup", "backups", *CONFIG)


def assert_whole(server: StoreServer) -> None:
    s3, before = server.start().client(), recorded(server.cwd)
    assert_ranges(s3)
    del before["shared"]["versions"]  # 1,200 similar objects, which are listed, and which the scrub reads
    assert differences(before, dump(s3, is_read=lambda key: not key.startswith("public/"))) == []
    assert differences(recorded(server.cwd, "identities.json")["dump"], dump_identities(server)) == []
    command(server, "scrub", *CONFIG)


@pytest.mark.full
def test_ranges_of_a_released_store_are_served_before_and_after_a_restart(tmp_path: Path) -> None:
    with restored(NAME, tmp_path) as server:
        assert_ranges(server.start().client())
        assert_ranges(server.restart().client())


@pytest.mark.parametrize("is_continued", [pytest.param(True, marks=pytest.mark.full), False])
def test_a_released_backup_is_restored_whole(is_continued: bool, tmp_path: Path) -> None:
    """A later snapshot shares the blobs that the release has put into the repository."""
    with restored(NAME, tmp_path) as server:
        if is_continued:
            command(server, "backup", "backups", *CONFIG)
        shutil.rmtree(server.data_dir)
        command(server, "restore", "backups", *CONFIG)
        assert_whole(server)


def test_a_released_safety_copy_replaces_a_lost_database(tmp_path: Path) -> None:
    with restored(NAME, tmp_path) as server:
        copy = safety_copies.listed(str(server.data_dir / "metadata.db"))[-1]
        for path in server.data_dir.glob("metadata.db*"):
            path.unlink()
        command(server, "restore", copy.path, "--metadata-only", *CONFIG)
        assert_whole(server)


if __name__ == "__main__":
    print(make(NAME, CONFIGURATION, add_copies))
