"""Runs servers with the tiered backend, and the `tier` commands on their data."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from collections.abc import Mapping
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Any

from bleepstore.metadata.sqlite.connections import open_reader
from bleepstore.storage.directory.backend import DirectoryStorage
from tests.support.ports import free_port
from tests.support.servers import STORAGE_PREFIX, RunningServer
from tests.support.waiting import LONG_PATIENCE_S, wait_until

# A rebuild edits or empties these tables, or they change all the time.
_LOCAL_TABLES = ("plan", "notes", "leases", "tier_log", "tier_state", "tier_checkpoints")


def tiered(service: Mapping[str, str], **settings: object) -> dict[str, str]:
    """Turn the environment of a gateway into that of a tiered store, whose cold tier is the gateway's service."""
    own = {"cold": service[f"{STORAGE_PREFIX}BACKEND"], **settings}
    variables = {f"{STORAGE_PREFIX}TIERED_{name.upper()}": str(value) for name, value in own.items()}
    return {**service, f"{STORAGE_PREFIX}BACKEND": "tiered", **variables}


def directory(path: Path) -> dict[str, str]:
    """Start a cold tier in a directory, and return the environment to pass to `tiered`."""
    DirectoryStorage(str(path)).initialise()
    return {f"{STORAGE_PREFIX}BACKEND": "directory", f"{STORAGE_PREFIX}TIERED_DIRECTORY": str(path)}


def command(server: RunningServer, *words: str, code: int | None = 0) -> str:
    """Run a command on a server's data, and return all that it prints."""
    done = subprocess.run(
        [sys.executable, "-m", "bleepstore", *words, "--data-dir", str(server.data_dir)],
        env=server.environment(), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=LONG_PATIENCE_S,
    )  # fmt: skip
    assert code in (None, done.returncode), done.stdout
    assert "Traceback" not in done.stdout, done.stdout
    return done.stdout


def status(server: RunningServer) -> dict[str, Any]:
    return dict(json.loads(command(server, "tier", "status", "--json", code=None)))


def fence_of(server: RunningServer) -> str:
    return str(wait_until(lambda: status(server)["problems"].get("fenced"), "the fence"))


def adopt(server: RunningServer, message: str) -> None:
    """Restart a server with the token in a message."""
    server.environ = {**server.environ, f"{STORAGE_PREFIX}ADOPT": re.findall(r"--storage.adopt (\w+)", message)[-1]}
    server.restart()


def rebuilt(server: RunningServer, directory: Path, *flags: str) -> RunningServer:
    """Rebuild a server's store in a new directory, and return a server for it that has not been started."""
    environ = {name: value for name, value in server.environ.items() if not name.endswith("_SQLITE_PATH")}
    copy = replace(server, data_dir=directory, environ=environ, port=free_port(), process=None, scanned_bytes=0)
    command(copy, "tier", "rebuild", *flags)
    return copy


def tables(database: Path) -> dict[str, set[Any]]:
    """Return all rows that a rebuild must reproduce."""
    with closing(open_reader(str(database), 1_024)) as connection:
        names = [name for (name,) in connection.execute("SELECT name FROM sqlite_schema WHERE type = 'table'")]
        found = {name: set(connection.execute(f"SELECT * FROM {name}")) for name in names if name not in _LOCAL_TABLES}
        return found | {"sequence": set(connection.execute("SELECT sequence FROM plan"))}
