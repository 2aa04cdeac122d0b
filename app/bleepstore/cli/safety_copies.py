"""`bleepstore safety-copies list` and `release`."""

from __future__ import annotations

import os
import sys

from bleepstore.backup.repository import BackupError
from bleepstore.bootstrap.failures import print_error
from bleepstore.cli.invocation import OK, Commands, Invocation
from bleepstore.config import Config, ConfigError
from bleepstore.util import safety_copies
from bleepstore.util.sizes import decimal_size
from bleepstore.util.sqlite_files import is_marked_damaged


def add_command(commands: Commands, text: str) -> None:
    group = commands.group("safety-copies", text)
    group.parser.set_defaults(is_anonymous=True)
    group.add("list", list_copies, "List the safety copies, oldest first.")
    text = "Delete the held copies, which date from before damage, a salvage or a restore."
    parser = group.add("release", release, text, "[COPY …]")
    parser.add_argument("names", nargs="*", metavar="COPY", help="delete these copies instead, whether held or not")


def list_copies(invocation: Invocation) -> int:
    database = database_of(invocation.config)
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
    database, names = database_of(invocation.config), {os.path.basename(each) for each in invocation.options.names}
    try:
        copies = safety_copies.listed(database)
        if unknown := names - {each.name for each in copies}:
            raise BackupError(f"There is no safety copy {min(unknown)} in {safety_copies.directory_of(database)}.")
        if not names and (is_marked_damaged(database) or not os.path.exists(database)):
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


def database_of(config: Config) -> str:
    if config.metadata.engine != "sqlite":
        raise ConfigError(f"metadata.engine: only sqlite has safety copies, not {config.metadata.engine}")
    return config.metadata.path
