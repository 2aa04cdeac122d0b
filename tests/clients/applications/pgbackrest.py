"""pgBackRest: archive the WAL, take full, bundled and incremental backups, expire, verify, restore and delete them."""

from __future__ import annotations

import json
import os
import shutil
import signal
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from loadtests.support.peers import REGION
from tests.clients.applications.workspace import Application, Grant, Workspace
from tests.support.components import require, require_tool
from tests.support.databases import NOBODY
from tests.support.waiting import LONG_PATIENCE_S, NEVER_S, wait_until

GRANTS = (
    Grant("ListBucket", condition={"StringEquals": {"s3:prefix": ["", "repo"], "s3:delimiter": ["/"]}}),
    Grant("ListBucket", condition={"StringLike": {"s3:prefix": ["repo/*"]}}),
    Grant("GetObject PutObject DeleteObject", "repo/*"),
)
INSERT = "insert into t select n, md5(n::text) from generate_series(1, 30000) n"
CHECKSUM = "select count(*), sum(hashtext(s)) from t"


def prepare(work: Workspace) -> None:
    # PostgreSQL refuses to run as root. Its user may be unable to enter the checkout, so it gets a copy of pgBackRest.
    os.chown(work.folder, NOBODY, -1)
    shutil.copy(require("pgbackrest", "pgbackrest/usr/bin"), work.folder)
    config = work.write("pgbackrest.conf", _config(work))
    work.environ |= {"PGBACKREST_CONFIG": str(config), "PGBACKREST_STANZA": "main"}
    work.environ |= {"PGDATA": str(work.folder / "data"), "PGHOST": str(work.folder), "PGUSER": "postgres"}
    options = ("--username=postgres", "--auth=trust", "--data-checksums", "--no-sync", "--wal-segsize=1")
    work.run(_postgres_program("initdb"), *options, user=NOBODY)


def life_cycle(work: Workspace) -> None:
    with _postgres(work):
        _sql(work, "create table t (n int, s text)")
        _pgbackrest(work, "stanza-create")
        _pgbackrest(work, "check")
        for options in (["--type=full", "--repo1-bundle"], ["--type=full"], ["--type=incr", "--repo1-bundle"]):
            _sql(work, INSERT)
            _pgbackrest(work, "backup", *options)
        _pgbackrest(work, "expire", "--repo1-retention-full=1")
        (stanza,) = json.loads(_pgbackrest(work, "info", "--output=json"))
        assert [backup["type"] for backup in stanza["backup"]] == ["full", "incr"]
        _sql(work, INSERT)  # these rows are only in the WAL, which `check` waits for
        expected = _sql(work, CHECKSUM)
        _pgbackrest(work, "check")
    assert "status: ok" in _pgbackrest(work, "verify", "--output=text", "--verbose")
    shutil.rmtree(work.folder / "data")
    _pgbackrest(work, "restore")
    with _postgres(work):
        assert _sql(work, CHECKSUM) == expected
    _pgbackrest(work, "stop")
    _pgbackrest(work, "stanza-delete")
    assert not work.keys()


def _config(work: Workspace) -> str:
    return f"""[global]
repo1-type=s3
repo1-path=/repo
repo1-s3-bucket={work.bucket}
repo1-s3-endpoint=localhost:{work.port}
repo1-storage-ca-file={work.certificate}
repo1-s3-uri-style=path
repo1-s3-region={REGION}
repo1-s3-key={work.access_key}
repo1-s3-key-secret={work.secret_key}
repo1-retention-full=2
compress-type=none
start-fast=y
archive-timeout={NEVER_S}
lock-path={work.folder}
spool-path={work.folder}
log-level-file=off

[main]
pg1-path={work.folder}/data
pg1-socket-path={work.folder}
pg1-user=postgres
"""


@contextmanager
def _postgres(work: Workspace) -> Iterator[None]:
    """Run PostgreSQL. The block begins when any recovery has ended."""
    settings = (
        "--listen_addresses=", f"--unix_socket_directories={work.folder}", "--fsync=off", "--autovacuum=off",
        "--hot_standby=off", "--archive_mode=on", f"--archive_command={work.folder}/pgbackrest archive-push %p",
    )  # fmt: skip
    status = work.folder / "data" / "postmaster.pid"
    with work.running(_postgres_program("postgres"), *settings, user=NOBODY) as process:

        def is_ready() -> bool:
            assert process.poll() is None, "PostgreSQL has exited"
            return status.exists() and status.read_text().split()[-1:] == ["ready"]

        wait_until(is_ready, "PostgreSQL to accept connections", LONG_PATIENCE_S)
        yield
        process.send_signal(signal.SIGINT)  # a fast shutdown, which archives the remaining WAL
        assert process.wait(LONG_PATIENCE_S) == 0


def _postgres_program(name: str) -> Path:
    return require_tool("postgres15", f"bin/{name}").resolve()


def _sql(work: Workspace, statement: str) -> bytes:
    return work.run(_postgres_program("psql"), "--no-align", "--tuples-only", "--command", statement)


def _pgbackrest(work: Workspace, *arguments: str) -> str:
    return work.run(work.folder / "pgbackrest", *arguments, user=NOBODY).decode()


APPLICATION = Application("pgbackrest", GRANTS, life_cycle, prepare)
