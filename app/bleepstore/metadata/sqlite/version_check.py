"""Checks of SQLite's version: is it new enough, and may several processes write with it?

SQLite 3.7.0 to 3.51.2 can corrupt a database when one process restarts the WAL file while another one commits, which
several workers do all the time.
Source: the release notes of SQLite 3.51.3.
"""

from __future__ import annotations

from bleepstore.config.kinds import ConfigError

SAFE_VERSION = (3, 51, 3)
OLDEST_VERSION = (3, 39, 0)  # for IS DISTINCT FROM, RETURNING and UPDATE … FROM


def is_safe_for_several(version: str) -> bool:
    """Return whether several processes may write with a library of this version, such as "3.51.3"."""
    return _parts(version) >= SAFE_VERSION


def check_library(version: str, workers: int) -> None:
    """Raises: ConfigError if the library is too old, or unsafe for this number of workers."""
    if _parts(version) < OLDEST_VERSION:
        raise ConfigError(f"metadata.engine: SQLite {version} is too old; {_text(OLDEST_VERSION)} or newer is needed")
    if workers > 1 and not is_safe_for_several(version):
        raise ConfigError(
            f"server.workers: {workers} workers need SQLite {_text(SAFE_VERSION)} or newer, and this is {version}, which "
            "can corrupt a database that several processes write. Upgrade the package apsw, or set server.workers to 1."
        )


def _parts(version: str) -> tuple[int, ...]:
    return tuple(int(part) for part in version.split(".")[:3])


def _text(version: tuple[int, ...]) -> str:
    return ".".join(str(part) for part in version)
