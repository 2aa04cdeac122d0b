"""Tells servers and commands when their SQLite database is lost and a safety copy exists."""

from __future__ import annotations

import os
from collections.abc import Callable

from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError
from bleepstore.util import safety_copies
from bleepstore.util.sqlite_files import has_bytes


def require_database(config: Config) -> None:
    """Refuse a command if the database is missing or empty, and there is a copy to name. Raises: ConfigError."""
    if loss := _loss(config):
        raise ConfigError("{}. Nothing was changed.{}".format(*loss))


def check_database(config: Config, warn: Callable[[str], None]) -> None:
    """Name the newest copy if the database is missing or empty.

    Raises: ConfigError if the store's objects directory has outlived the database.
    """
    if not (loss := _loss(config)):
        return
    (problem, advice), directory = loss, safety_copies.directory_of(config.metadata.path)
    has_objects = config.storage.backend == "local" and os.path.isdir(f"{config.storage.local.root_dir}/blobs")
    if has_objects and not config.storage.adopt:
        raise ConfigError(
            f"{problem}. Nothing was changed.{advice}\n"
            f"To start with a new, empty database instead, move {directory} away."
        )
    warn(
        f"{problem}, so the server starts with a new, empty database. The safety copies of the former "
        f"one are held. To go back to the newest, stop the server, move the new database away, and run "
        f"{advice.splitlines()[-1].strip()}"
    )


def _loss(config: Config) -> tuple[str, str] | None:
    """Return what is wrong, and how to restore a copy. Return None if the database is there, or has no copy."""
    database = config.metadata.path
    if config.metadata.engine != "sqlite" or has_bytes(database):
        return None
    advice = safety_copies.restore_advice(database)
    return (f"{database} is {'empty' if os.path.exists(database) else 'missing'}", advice) if advice else None
