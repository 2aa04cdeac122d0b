"""Prints the error message of a failed command."""

from __future__ import annotations

from bleepstore.config import Config
from bleepstore.domain.errors import S3Error
from bleepstore.metadata.base import MetadataUnavailable
from bleepstore.observe.terminal import notify, printable_lines
from bleepstore.runtime.data_lock import DataLocked
from bleepstore.storage.base import PlaceUnavailable
from bleepstore.util import logins
from bleepstore.util.file_modes import with_user_advice


def print_error(error: Exception, where: str = "") -> int:
    """Print an error on standard error, with the details meant for operators, and return exit code 1."""
    if isinstance(error, OSError):
        reason = f"{error.filename or 'input or output'}: {error.strerror or error}"
    elif isinstance(error, DataLocked):
        reason = f"{error}. Stop the server first."
    else:
        reason = reason_of(error)
    text = f"{where}{': ' if where else ''}{with_user_advice(reason)}"
    notify(printable_lines(logins.masked_in(text)))
    return 1


def reason_of(error: Exception) -> str:
    """Return the error's advice for operators if it has any, otherwise its message."""
    if isinstance(error, MetadataUnavailable | PlaceUnavailable) and error.advice:
        return logins.masked_in(error.advice)
    return logins.masked_in(error.message if isinstance(error, S3Error) else str(error))


def reason_in(config: Config, error: Exception) -> str:
    """Like `reason_of`, but add what must be running if the metadata is in the server's own rqlite."""
    if not config.manages_rqlite or not isinstance(error, MetadataUnavailable):
        return reason_of(error)
    reason = reason_of(error).rstrip(".")
    if config.is_cluster:
        return f"{reason}; the metadata needs a majority of its voters, see `bleepstore cluster status`"
    return (
        f"{reason}; the metadata is on the disks, so the server must be running and ready, and this command needs its "
        "--data-dir. If that directory has been emptied, restart the server"
    )
