"""Checks that the SQLite library is new enough and, if several processes write to one database, safe for that use.

SQLite 3.7.0 to 3.51.2 can corrupt a database if one process restarts the WAL while another commits. In a server with
several workers, these two operations overlap all the time. Source: the release notes of SQLite 3.51.3.
"""

from __future__ import annotations

from bleepstore.config.kinds import ConfigError

SAFE_VERSION = (3, 51, 3)
OLDEST_VERSION = (3, 39, 0)  # for IS DISTINCT FROM, RETURNING and UPDATE … FROM


def is_safe_for_multiple_writers(version: str) -> bool:
    """Return whether this SQLite version, such as "3.51.3", lets several processes write to one database safely."""
    return _parts(version) >= SAFE_VERSION


def check_library(version: str, workers: int) -> None:
    """Check that the library is new enough, and safe for this number of workers. Raises: ConfigError."""
    if _parts(version) < OLDEST_VERSION:
        raise ConfigError(f"metadata.engine: SQLite {version} is too old; {_text(OLDEST_VERSION)} or newer is needed")
    if workers > 1 and not is_safe_for_multiple_writers(version):
        raise ConfigError(
            f"server.workers: {workers} workers need SQLite {_text(SAFE_VERSION)} or newer, "
            f"and this is {version}, which "
            "can corrupt a database that several processes write. Upgrade the package apsw, or set server.workers to 1."
        )


def _parts(version: str) -> tuple[int, ...]:
    return tuple(int(part) for part in version.split(".")[:3])


def _text(version: tuple[int, ...]) -> str:
    return ".".join(str(part) for part in version)
