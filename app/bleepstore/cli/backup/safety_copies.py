"""The `bleepstore safety-copies` commands, and `bleepstore restore` for a safety copy."""

from __future__ import annotations

import os
import sys
import tempfile
from argparse import Namespace
from collections.abc import Mapping
from functools import partial

from bleepstore.backup.format import CHUNK_BYTES
from bleepstore.backup.repository import BackupError
from bleepstore.backup.restore import restored_notes
from bleepstore.cli import confirm_restore
from bleepstore.cli.backup.repo_factory import require_room
from bleepstore.cli.exclusive import exclusive_use
from bleepstore.cli.failures import print_error
from bleepstore.cli.invocation import OK, Invocation
from bleepstore.config import Config, ConfigError
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata import properties
from bleepstore.metadata.sqlite import snapshot
from bleepstore.metadata.system_property import Transfer
from bleepstore.util import safety_copies
from bleepstore.util.sizes import decimal_size


def list_copies(invocation: Invocation) -> int:
    database = _database(invocation.config)
    try:
        copies = safety_copies.listed(database)
    except OSError as error:
        return print_error(error)
    for each in copies:
        print(f"{each.path}: {decimal_size(each.size_bytes)}{', held' if each.is_held else ''}")
    if not copies:
        print(f"there is no safety copy in {safety_copies.directory_of(database)}", file=sys.stderr)
    return OK


def release(invocation: Invocation) -> int:
    """Delete the named copies, or else all held ones."""
    database, names = _database(invocation.config), {os.path.basename(each) for each in invocation.options.names}
    try:
        copies = safety_copies.listed(database)
        if unknown := names - {each.name for each in copies}:
            raise BackupError(f"There is no safety copy {min(unknown)} in {safety_copies.directory_of(database)}.")
        if not names and (safety_copies.is_damaged(database) or not os.path.exists(database)):
            raise BackupError(f"{database} is damaged or missing, so you may need its copies. Name those to delete.")
        chosen = [each for each in copies if (each.name in names if names else each.is_held)]
        for each in chosen:
            safety_copies.remove(each)
            print(f"safety-copies: deleted {each.path}")
    except (BackupError, OSError) as error:
        return print_error(error)
    if not chosen:
        print(f"safety-copies: no copy is held in {safety_copies.directory_of(database)}")
    return OK


def restore(options: Namespace, config: Config) -> int:
    """Restore or verify the copy that `options.repository` names. Raises: BackupError, DataLocked, OSError, S3Error."""
    copy = options.repository
    if options.snapshot or not (options.verify or options.metadata_only):
        raise ConfigError(f"{copy} is one safety copy, without blobs; restore it with --metadata-only alone")
    if options.verify:
        with tempfile.TemporaryDirectory(prefix="bleepstore-", dir=options.scratch) as directory:
            require_room(os.path.dirname(directory), os.stat(copy).st_size)
            _load(copy, os.path.join(directory, "metadata.db"))
        print(f"restore: this safety copy is whole: {copy}")
        return OK
    database = _database(config)
    with exclusive_use(config):
        is_held = _load(copy, database, confirms=options.confirms)
    print(
        f"restore: {copy} is now {database}. The blobs of newer objects are kept, and the server's log says how to "
        "recover them. `bleepstore fsck --quick` names the objects whose blobs were deleted after the copy was made."
    )
    if is_held:
        confirm_restore.announce("restore", options)
    return OK


def _load(copy: str, database: str, *, confirms: bool = False) -> bool:
    """Return whether the store waits for `confirm-restore`, as it did when the copy was made."""
    edited: dict[str, str] = {}

    def edit(notes: Mapping[str, str]) -> dict[str, str]:
        edited.update(restored_notes(Transfer.METADATA_RESTORE, notes, is_held=False if confirms else None))
        return edited

    with open(copy, "rb") as file:
        if not os.fstat(file.fileno()).st_size:  # SQLite would take it for a new database
            raise BackupError(f"{copy} is empty.")
        chunks = iter(partial(file.read, CHUNK_BYTES), b"")
        try:
            snapshot.restore(database, chunks, edit)
        except ServiceUnavailable as error:
            raise BackupError(f"{copy}: {error.message}") from error
    return bool(edited.get(properties.RESTORE_HOLD.name))


def _database(config: Config) -> str:
    if config.metadata.engine != "sqlite":
        raise ConfigError(f"metadata.engine: only sqlite has safety copies, not {config.metadata.engine}")
    return config.metadata.path
