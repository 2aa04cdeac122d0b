"""Keeps a server from starting empty when its SQLite database is lost and a safety copy exists."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from bleepstore.config.kinds import ConfigError
from bleepstore.util import safety_copies
from bleepstore.util.sqlite_files import has_bytes

if TYPE_CHECKING:
    from collections.abc import Callable

    from bleepstore.config import Config


def check_database(config: Config, warn: Callable[[str], None]) -> None:
    """Name the newest copy if the database is missing or empty.

    Raises: ConfigError if the store's objects directory has outlived the database.
    """
    database = config.metadata.path
    if config.metadata.engine != "sqlite" or has_bytes(database):
        return
    if not (advice := safety_copies.restore_advice(database)):
        return
    problem, directory = "empty" if os.path.exists(database) else "missing", safety_copies.directory_of(database)
    has_objects = config.storage.backend == "local" and os.path.isdir(f"{config.storage.local.root_dir}/blobs")
    if has_objects and not config.storage.adopt:
        raise ConfigError(
            f"{database} is {problem}. Nothing was changed.{advice}\n"
            f"To start with a new, empty database instead, move {directory} away."
        )
    warn(
        f"{database} is {problem}, so the server starts with a new, empty database. The safety copies of the former "
        f"one are held. To go back to the newest, stop the server, move the new database away, and run "
        f"{advice.splitlines()[-1].strip()}"
    )
