"""`bleepstore salvage`: replaces a damaged SQLite metadata database with its readable rows."""

from __future__ import annotations

import heapq
import logging
import os
import re
import secrets
import sys
from collections.abc import Mapping
from functools import partial
from typing import Final

import apsw

from bleepstore import runtime
from bleepstore.backup.restore import restored_notes
from bleepstore.bootstrap.command_store import exclusive_use
from bleepstore.bootstrap.failures import print_error
from bleepstore.bootstrap.lost_database import require_database
from bleepstore.cli.invocation import OK, Commands, Invocation
from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError
from bleepstore.core.integrity.expected import is_intact
from bleepstore.core.ownership.marker import OwnershipRecord, ServerRun, dump, load
from bleepstore.domain.errors import S3Error
from bleepstore.metadata import properties
from bleepstore.metadata.sqlite.failures import record_damage
from bleepstore.metadata.sqlite.salvage import procedure
from bleepstore.metadata.system_property import Transfer
from bleepstore.runtime.data_lock import DataLocked
from bleepstore.storage.base import MAIN
from bleepstore.util.sqlite_files import has_log

LINES_SHOWN: Final = 20

# The report's lines about losses that can expose something. They are shown first.
_MAY_EXPOSE: Final = re.compile(r"(bucket|system property|write-ahead) |.*(is current again|: it is lost)$")
_SUSPENSION: Final = "the metadata was salvaged, and may have lost the rows of some blobs"
_HELD: Final = (
    "salvage: the store is read-only and serves only root. Read the report and check the store. Then stop the server, "
    "and run `bleepstore salvage --accept` or restore a backup."
)
_ACCEPTED: Final = (
    "salvage: accepted. Start the server, and put back what the report names. No blob is deleted until you then run "
    "`bleepstore fsck --adopt`, which turns the blobs without a row into objects."
)
_TIERED: Final = (
    "salvage: this store no longer owns its cold tier. Prefer `bleepstore tier rebuild`. If you adopt the tier "
    "instead, the cold blobs of lost objects expire after storage.tiered.keep_hours."
)


def add_command(commands: Commands, text: str) -> None:
    parser = commands.add("salvage", run, text)
    parser.set_defaults(is_anonymous=True)
    parser.add_argument(
        "--accept", action="store_true", help="accept the result, so that the store takes writes and serves all users"
    )


def run(invocation: Invocation) -> int:
    """Return 0 if the database is usable afterwards, otherwise 1. Raises: ConfigError."""
    config = invocation.config
    path = _database_of(config)
    logging.getLogger("bleepstore").addHandler(logging.NullHandler())  # commands print their own messages
    try:
        with exclusive_use(config):
            if not invocation.options.accept:
                _salvage(config, path)
            else:
                print(_ACCEPTED if procedure.accept(path) else "salvage: there is nothing to accept")
    except apsw.Error as error:
        return print_error(record_damage(path, error), "salvage")
    except (DataLocked, OSError, S3Error) as error:
        return print_error(error, "salvage")
    return OK


def _database_of(config: Config) -> str:
    engine, path = config.metadata.engine, config.metadata.sqlite.path
    if engine != "sqlite":
        advice = "Use that database's own tools, or restore a backup"
        if engine == "raft":
            advice = "Voters check and repair their copies by themselves: see `bleepstore cluster status`"
        raise ConfigError(f"metadata.engine: salvage reads only the engine sqlite, not {engine}. {advice}")
    if not (os.path.exists(path) and has_log(path)):  # the log of an emptied file may still have rows
        require_database(config)
    if not os.path.isfile(path):
        raise ConfigError(f"metadata.sqlite.path: {path} does not exist; specify the data directory with --data-dir")
    return path


def _salvage(config: Config, path: str) -> None:
    region, tell = config.server.signing_region, partial(print, "…", file=sys.stderr, flush=True)
    report = procedure.salvage(path, procedure.Options(is_intact, partial(_notes, config), region, tell))
    if report is None:
        print(f"salvage: {path} is not damaged. Nothing was changed")
        if (report := procedure.unaccepted_report(path)) is not None:
            where = report if os.path.exists(report) else "beside the database that was salvaged, and in no backup"
            print(f"salvage: an earlier salvage is not yet accepted. Its report is {where}\n{_HELD}")
        return
    with open(report, encoding="utf-8") as lines:
        shown = heapq.nsmallest(LINES_SHOWN, lines, key=lambda line: not _MAY_EXPOSE.match(line))
        lines.seek(0)
        more = sum(1 for _ in lines) - len(shown)
    print("".join(shown) + f"… and {more} more\n" * bool(more), end="")
    print(f"salvage: the report is {report}" if shown else "salvage: no row is lost")
    print(f"salvage: the damaged database is kept in {os.path.dirname(report)}\n{_HELD}")
    if config.storage.backend == "tiered":
        print(_TIERED)


def _notes(config: Config, notes: Mapping[str, str]) -> dict[str, str]:
    """Return the system properties as after a restore, with deletes suspended on every backend.

    A backend that has lost its ownership record gets one that matches no marker, so it is recognised by its blobs.
    """
    edited = restored_notes(Transfer.METADATA_RESTORE, notes)
    configured = [properties.OWNERSHIP.of(name).name for name in (MAIN, *(b.name for b in config.storage.backends))]
    for name in {*configured, *filter(properties.OWNERSHIP.covers, notes)}:
        record = load(OwnershipRecord, notes[name]) if name in notes else OwnershipRecord(secrets.token_hex(16), "")
        edited[name] = dump(record._replace(unsettled=_SUSPENSION, token=secrets.token_hex(6)))
    if run := edited.get(properties.SESSION.name):
        # No upload is running, so `fsck --adopt` must not take the last run's orphans for unfinished ones.
        edited[properties.SESSION.name] = dump(load(ServerRun, run)._replace(since_ms=runtime.now_ms()))
    return edited
