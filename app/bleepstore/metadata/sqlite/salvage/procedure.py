"""The steps of a salvage, in an order that makes it safe to kill. The caller holds the lock on the data directory.

 1. The new database is built in the folder `DATABASE.salvaging`.
 2. The damaged file and its log get second names there, and the report gets its final name.
 3. The new database is renamed over the damaged one. This is the commit.
 4. The old log is removed, and the folder is renamed to `DATABASE.salvage-TIME`.

A folder with a report but without a new database is therefore past step 3, and the next run finishes it. Any other
folder is discarded. Between steps 3 and 4, wal_check.py keeps a server from replaying the old log.
"""

from __future__ import annotations

import fcntl
import filecmp
import os
import shutil
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from itertools import chain
from typing import Final, NamedTuple

import apsw

from bleepstore import runtime
from bleepstore.domain.dates import exact_time
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata import properties
from bleepstore.metadata.base import EditNotes
from bleepstore.metadata.sql import verify
from bleepstore.metadata.sql.properties import READ_NOTE
from bleepstore.metadata.sql.schema import MIGRATIONS, SCHEMA_VERSION
from bleepstore.metadata.sqlite import checksums, snapshot, wal_check
from bleepstore.metadata.sqlite.connections import check_schema, open_writer
from bleepstore.metadata.sqlite.first_open import committed_frames, require_sound_log
from bleepstore.metadata.sqlite.migrate import migrate
from bleepstore.metadata.sqlite.rewrite_checksums import faults_of_structure
from bleepstore.metadata.sqlite.salvage import repair
from bleepstore.metadata.sqlite.salvage.contents import IsIntact, damaged_annotations, damaged_versions
from bleepstore.metadata.sqlite.salvage.copy_rows import RowCopier
from bleepstore.metadata.sqlite.salvage.describe import describe_gaps
from bleepstore.metadata.sqlite.salvage.pages import Pages
from bleepstore.metadata.sqlite.state import StateFile, StateRecord
from bleepstore.util import durable_files, file_modes, safety_copies, sqlite_files

REPORT: Final = "report.txt"
CACHE_KIB: Final = 32_768
MISMATCHES_MAX: Final = 16  # more wrong checksums in a file that is otherwise sound are another program's work

_NEW: Final = "new.db"
_INDEXES: Final = "SELECT name, sql FROM sqlite_schema WHERE type = 'index' AND sql IS NOT NULL"


class Options(NamedTuple):
    is_intact: IsIntact
    edit_notes: EditNotes  # as in a restore
    region: str  # for buckets that have lost theirs
    tell: Callable[[str], object]  # gets the name of each step


def salvage(path: str, options: Options) -> str | None:
    """Salvage the database, and return the path of the report. Return None, and change nothing, if it is not damaged.

    Raises: ServiceUnavailable, apsw.Error, OSError.
    """
    real = os.path.realpath(path)
    with _alone(path) as state, ExitStack() as files:
        if report := _finish(real, state):
            return report
        options.tell("checking the database")
        pages = Pages(real, files)
        if pages.schema_version > SCHEMA_VERSION:
            check_schema(path, pages.schema_version)
        if pages.is_first_page_intact:
            wal_check.require_own_log(path, state)
        if pages.frames >= committed_frames(real) and not _is_damaged(real, pages, options.is_intact):
            sqlite_files.unmark_damaged(real)
            return None
        sqlite_files.mark_damaged(real, "`bleepstore salvage` has found damage")
        safety_copies.hold(path)
        folder = _work_folder(real)
        try:
            _build(real, folder, pages, options)
        except BaseException as error:
            _discard(folder)
            if isinstance(cause := error.__cause__ or error, apsw.Error | OSError):
                raise ServiceUnavailable(
                    f"{path} is unchanged, because the new database could not be written: {cause}. A salvage needs "
                    "more free space than the database occupies."
                ) from error
            raise
        if sqlite_files.has_log(real) and not state.read(StateRecord.CONTENT):
            state.write(StateRecord.CONTENT, wal_check.Content(0, 0, 0)._asdict())  # no database has this epoch
            state.sync()
        os.rename(os.path.join(folder, _NEW), real)
        return _finish(real, state)


def unaccepted_report(path: str) -> str | None:
    """Return the path of the report that the operator has yet to accept, if any. The database must be undamaged."""
    real = os.path.realpath(path)
    with closing(_open_read_only(real)) as connection:
        if not connection.table_exists("main", "notes"):
            return None
        name = connection.execute(READ_NOTE, {"name": properties.SALVAGE.name}).get
    return None if name is None else os.path.join(os.path.dirname(real), name, REPORT)


def accept(path: str) -> bool:
    """Accept the result of a salvage, and return whether there was one. Raises: ServiceUnavailable, apsw.Error."""
    with _alone(path) as state:
        _finish(os.path.realpath(path), state)
        if sqlite_files.is_marked_damaged(path):
            raise ServiceUnavailable(f"{path} is damaged. Run `bleepstore salvage` without --accept first.")
        require_sound_log(path, state, is_synced=True)
        with closing(open_writer(path, "full")) as connection:
            connection.execute("DELETE FROM notes WHERE name = ?", (properties.SALVAGE.name,))
            return bool(connection.changes())


@contextmanager
def _alone(path: str) -> Iterator[StateFile]:
    """Keep out the commands that run without the lock on the data directory (open_files.py)."""
    checksums.load()
    with closing(StateFile(path)) as state:
        try:
            fcntl.flock(state.fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise ServiceUnavailable(f"Another process is using {path}. Stop it first.") from None
        yield state


def _open_read_only(real: str) -> apsw.Connection:
    """Open the database so that neither it nor its log can change."""
    if sqlite_files.has_log(real):
        return apsw.Connection(real, flags=apsw.SQLITE_OPEN_READONLY)
    return wal_check.open_without_log(real)


def _is_damaged(real: str, pages: Pages, is_intact: IsIntact) -> bool:
    if pages.unreadable > MISMATCHES_MAX:
        with suppress(apsw.Error), closing(_open_read_only(real)) as old:
            if not faults_of_structure(old):
                raise ServiceUnavailable(
                    f"{pages.unreadable} pages of {real} do not match their checksums, but its structure is sound. "
                    "Another program, such as sqlite3, has probably written to it, and a salvage would drop intact "
                    "rows. Copy the database, and run `bleepstore fsck --renew-checksums`."
                )
    if pages.unreadable or not pages.schema_version:
        return True
    with closing(_open_read_only(real)) as old, closing(apsw.Connection(":memory:")) as empty:
        if pages.schema_version < SCHEMA_VERSION:
            return bool(faults_of_structure(old))
        if verify.problems(lambda sql, named: old.execute(sql, named).fetchall()):
            return True
        # SQLite does not notice zeros in the last page of a long value.
        empty.execute(";".join(chain.from_iterable(MIGRATIONS)))
        return RowCopier(pages, empty).has_gaps() or any(
            chain(damaged_versions(old, is_intact), damaged_annotations(old, is_intact))
        )


def _build(real: str, folder: str, pages: Pages, options: Options) -> None:
    """Run steps 1 and 2."""
    file_modes.make_directory(folder)
    name, draft = _free_name(real), os.path.join(folder, f"{REPORT}.new")
    with open(durable_files.create(draft), "w", encoding="utf-8") as report:

        def fill(path: str) -> None:
            for line in _fill(path, pages, options):
                print(line if line.isprintable() else ascii(line), file=report)
            options.tell("checking the new database")

        snapshot.restore(
            os.path.join(folder, _NEW),
            (),
            lambda notes: {**options.edit_notes(notes), properties.SALVAGE.name: name},
            fill,
        )
    for source in filter(os.path.exists, (real, sqlite_files.log_files(real)[0])):
        _keep(source, os.path.join(folder, os.path.basename(source)))
    for parent, _, names in os.walk(folder):
        for each in (*names, "."):
            durable_files.sync(os.path.join(parent, each))
    os.rename(draft, os.path.join(folder, REPORT))
    for each in (folder, os.path.dirname(folder)):
        durable_files.sync_directory(each)


def _fill(path: str, pages: Pages, options: Options) -> Iterator[str]:
    """Fill the empty file at `path` with the salvaged rows, and yield the lines of the report."""
    folder = os.path.dirname(path)
    migrate(path)
    with _temporary_files_in(folder), closing(apsw.Connection(path)) as new:
        # An unfinished file is discarded, and the finished one is synced once.
        for pragma, value in (("journal_mode", "OFF"), ("synchronous", "OFF"), ("cache_size", -CACHE_KIB)):
            new.pragma(pragma, value)
        new.execute("BEGIN; DELETE FROM notes")
        copier, indexes = RowCopier(pages, new), list(new.execute(_INDEXES))
        new.execute(";".join(f"DROP INDEX {name}" for name, _ in indexes))
        options.tell("copying the readable rows")
        if not copier.copy():
            raise ServiceUnavailable("No row is readable. Check the path of the database, or restore a backup.")
        options.tell("building the indexes")
        new.execute(";".join((repair.DROP_REPLACED, *(sql for _, sql in indexes))))
        if pages.is_log_cut:
            newest_ms = new.execute("SELECT modified_ms FROM versions ORDER BY sequence DESC LIMIT 1").get
            since = (
                "" if newest_ms is None else f" The last object that is left was written at {exact_time(newest_ms)}."
            )
            yield (
                f"write-ahead log: it is damaged, so the latest changes may be lost.{since} Later changes of policies, "
                "ACLs, locks, users and keys may be undone too, so repeat them before you let other clients in"
            )
        yield from repair.repair_buckets(new, options.region, runtime.now_ms())
        yield from describe_gaps(new, copier.trees)
        yield from repair.repair_objects(new, copier.trees, options.is_intact, os.path.join(folder, "data"))
        new.execute("COMMIT")


@contextmanager
def _temporary_files_in(folder: str) -> Iterator[None]:
    """Make SQLite sort beside the database, because /tmp may be too small. The setting is that of the whole process."""
    with closing(apsw.Connection(":memory:")) as connection:
        connection.pragma("temp_store_directory", folder)
        try:
            yield
        finally:
            connection.pragma("temp_store_directory", "")


def _keep(source: str, target: str) -> None:
    try:
        os.link(source, target)
    except OSError:  # the file system has no hard links
        with open(source, "rb") as old, open(durable_files.create(target), "wb") as kept:
            shutil.copyfileobj(old, kept)


def _finish(real: str, state: StateFile) -> str | None:
    """Run step 4 and return the path of the report, or discard a salvage that did not reach step 3."""
    folder = _work_folder(real)
    if os.path.exists(os.path.join(folder, _NEW)) or not os.path.exists(os.path.join(folder, REPORT)):
        _discard(folder)
        return None
    durable_files.sync_directory(os.path.dirname(real))
    log, index = sqlite_files.log_files(real)
    with suppress(FileNotFoundError):
        if filecmp.cmp(
            log, os.path.join(folder, os.path.basename(log)), shallow=False
        ):  # or a server has started since
            os.unlink(log)
            os.unlink(index)
    sqlite_files.unmark_damaged(real)
    durable_files.sync_directory(os.path.dirname(real))
    if not sqlite_files.has_log(real):
        state.write(StateRecord.CONTENT, None)
    report = unaccepted_report(real)
    if report is None or os.path.exists(os.path.dirname(report)):  # a restore has replaced the new database since
        report = os.path.join(os.path.dirname(real), _free_name(real), REPORT)
    os.rename(folder, os.path.dirname(report))
    durable_files.sync_directory(os.path.dirname(real))
    return report


def _discard(folder: str) -> None:
    if os.path.isdir(folder):
        with suppress(FileNotFoundError):
            os.unlink(os.path.join(folder, REPORT))  # first, or an interruption would look like step 3
            durable_files.sync_directory(folder)
        shutil.rmtree(folder)


def _work_folder(real: str) -> str:
    return f"{real}.salvaging"


def _free_name(real: str) -> str:
    path = f"{real}.salvage-{time.strftime('%Y%m%dT%H%M%SZ', time.gmtime())}"
    while os.path.lexists(path):
        path += "+"
    return os.path.basename(path)
