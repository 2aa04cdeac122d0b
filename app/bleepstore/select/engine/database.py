"""Opens a DuckDB database that can read only its sessions' memory files, and converts its errors to S3's."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from importlib.resources import files
from typing import Final

import duckdb

from bleepstore.domain import errors
from bleepstore.select.formats.base import Session
from bleepstore.util import syscalls

_SETTINGS: Final = {
    "threads": "1",  # each session runs in its caller's thread
    "temp_directory": "",  # never spill to a disk
    "autoinstall_known_extensions": "false",
    "autoload_known_extensions": "false",
    "python_enable_replacements": "false",
    "enable_external_file_cache": "false",  # the memory files change with every batch
    "async_threads": "0",  # reading a memory file takes less time than handing the read to another thread
    # These passes copy or compare whole expressions, and only help statements that read several tables.
    "disabled_optimizers": "join_order, projection_pullup, projection_placement, aggregate_reuse, common_subplan",
}
_RAISED_BY_MACRO: Final = re.compile(r"Invalid Input Error: \[(\w+)\] (.*)")


@contextmanager
def open_sessions(count: int, memory_bytes: int) -> Iterator[list[Session]]:
    """Yield sessions on a new database. An error of DuckDB in the block is raised as an S3Error."""
    limit = f"{memory_bytes}B"
    with s3_errors(), duckdb.connect(config={**_SETTINGS, "memory_limit": limit}) as database, ExitStack() as stack:
        opened = [stack.enter_context(syscalls.reopenable_file("select")) for _ in range(count)]
        sessions = [Session(database.cursor(), file.fileno(), name) for file, name in opened]
        database.execute(f"SET allowed_paths = [{', '.join(session.path for session in sessions)}]")
        database.execute("SET GLOBAL TimeZone = 'UTC'")
        database.execute("SET enable_external_access = false; SET lock_configuration = true")
        database.execute(files("bleepstore.select.sql").joinpath("macros.sql").read_text())
        yield sessions


@contextmanager
def s3_errors() -> Iterator[None]:
    try:
        yield
    except (duckdb.Error, MemoryError) as error:
        raise as_s3_error(error) from error


def is_about_a_value(error: duckdb.Error) -> bool:
    """Return whether the statement has failed on a value, and not while it was planned or a batch was read."""
    is_out_of_type = isinstance(error, duckdb.ConversionException | duckdb.OutOfRangeException)
    return is_out_of_type or bool(_RAISED_BY_MACRO.match(str(error)))


def as_s3_error(error: Exception) -> errors.S3Error:
    line = str(error).partition("\n")[0]  # the other lines quote the generated statement
    if isinstance(error, MemoryError | duckdb.OutOfMemoryException) or "bad_alloc" in line:
        return errors.QueryLimitExceeded("The query needs more memory than select.memory_bytes allows.")
    if found := _RAISED_BY_MACRO.match(line):
        raised: errors.S3Error = getattr(errors, found[1])(found[2])
        return raised
    message = line.partition(": ")[2].partition(" when casting from source column")[0]
    if message.startswith("Malformed JSON"):
        return errors.JSONParsingError(message)
    if isinstance(error, duckdb.ConversionException):
        return errors.CastFailed(message)
    if isinstance(error, duckdb.OutOfRangeException):
        return errors.IntegerOverflow(message)
    if isinstance(error, duckdb.ProgrammingError):
        return errors.EvaluatorInvalidArguments(message)
    return errors.InternalError(line)
