"""Litestream: replicate a live SQLite database through compaction and retention, then restore it."""

from __future__ import annotations

import json
import shutil
import sqlite3
from contextlib import closing
from pathlib import Path

from loadtests.support.peers import REGION
from tests.clients.applications.workspace import Application, Grant, Workspace
from tests.support.components import WITH_CONDA, require
from tests.support.waiting import LONG_PATIENCE_S, PATIENCE_S, wait_until

GRANTS = (Grant("ListBucket"), Grant("GetObject PutObject DeleteObject", "*"))
# Litestream keeps new changes at level 0, compacts them into levels 1 and 2, and keeps snapshots at level 9.
LEVELS = {"0000", "0001", "0002", "0009"}


def life_cycle(work: Workspace) -> None:
    program, config = require("litestream", how=WITH_CONDA), work.write("litestream.yml", _config(work))
    with closing(sqlite3.connect(work.folder / "live.db", timeout=PATIENCE_S, isolation_level=None)) as live:
        live.execute("pragma journal_mode = wal")
        live.execute("create table t as select randomblob(7000000) as content")  # a multipart upload
        seen: set[str] = set()

        def has_expired_every_level() -> bool:
            live.execute("insert into t values (randomblob(2000))")
            stored = work.keys()
            seen.update(stored)
            return {key.split("/")[1] for key in seen - stored} == LEVELS

        with work.running(program, "replicate", "-config", config) as process:
            wait_until(has_expired_every_level, "Litestream to delete a file of each level", LONG_PATIENCE_S)
            process.terminate()  # it uploads the last changes before it exits
            assert process.wait(LONG_PATIENCE_S) == 0
        written = live.execute("select content from t").fetchall()
    work.run(program, "restore", "-config", config, "-o", "restored.db", work.folder / "live.db")
    with closing(sqlite3.connect(work.folder / "restored.db")) as restored:
        assert restored.execute("pragma integrity_check").fetchall() == [("ok",)]
        assert restored.execute("select content from t").fetchall() == written


def restore_from_files(work: Workspace, folder: Path) -> None:
    """After `life_cycle`, restore the database from a copy of the bucket's objects, which are files in `folder`."""
    shutil.copytree(folder / "db", levels := work.folder / "replica/ltx")
    for level in list(levels.iterdir()):  # a replica in a directory names its levels without leading zeros
        level.rename(levels / str(int(level.name)))
    work.run(require("litestream", how=WITH_CONDA), "restore", "-o", "from-files.db", levels.parent.as_uri())
    assert (work.folder / "from-files.db").read_bytes() == (work.folder / "restored.db").read_bytes()


def _config(work: Workspace) -> str:
    replica = {
        "type": "s3",
        "endpoint": work.endpoint,
        "region": REGION,
        "bucket": work.bucket,
        "path": "db",
        "sync-interval": "300ms",
    }
    settings = {
        "levels": [{"interval": "2s"}, {"interval": "4s"}],
        "snapshot": {"interval": "6s", "retention": "8s"},
        "l0-retention": "2s",
        "l0-retention-check-interval": "2s",
        "dbs": [{"path": str(work.folder / "live.db"), "replica": replica}],
    }
    return json.dumps(settings)


APPLICATION = Application("litestream", GRANTS, life_cycle)
