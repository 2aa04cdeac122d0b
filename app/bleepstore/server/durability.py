"""Finds the databases that may lose acknowledged writes. Only a server refuses them, so that commands can rescue data."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from bleepstore.config import Config
from bleepstore.config.checks.backends import config_of
from bleepstore.config.kinds import ConfigError
from bleepstore.metadata.base import MetadataUnavailable
from bleepstore.runtime.may_hang import in_parallel
from bleepstore.util import mounts

ANSWER_MAX_S: Final = 5.0
# Other network file systems only get a warning. One of them, 9p, is how Docker Desktop mounts any directory.
_REFUSED_KINDS: Final = frozenset({"nfs", "nfs4", "cifs", "smb3", "smbfs"})
_OR_ACCEPT: Final = "To accept that risk instead, set metadata.accept_weak_durability to true"


def require_none(problems: Iterable[str]) -> None:
    """Raise ConfigError for the first of the problems."""
    for problem in problems:
        raise ConfigError(problem)


def file_system_problems(config: Config, table: Sequence[mounts.Mount] | None = None) -> Iterator[str]:
    """Yield a refusal for each SQLite database on NFS or SMB. `table` defaults to this process's mounts."""
    if config.metadata.accept_weak_durability:
        return
    table = mounts.mounts() if table is None else table
    for setting, path in sqlite_paths(config):
        if (kind := mounts.network_kind(table, path)) in _REFUSED_KINDS:
            yield (
                f"{os.path.abspath(path)} is on a network file system ({kind}), where failed locks or syncs can destroy "
                f"an SQLite database. Move it to a local disk or a block device, and set {setting}. {_OR_ACCEPT}"
            )


def sqlite_paths(config: Config) -> Iterator[tuple[str, str]]:
    """Yield the setting and the path of each SQLite database that the server keeps, including those of its rqlite."""
    if config.metadata.engine == "sqlite":
        yield "metadata.sqlite.path", config.metadata.path
    if config.storage.backend == "sqlite":
        yield "storage.sqlite.path", config.storage.sqlite.path
    for each in config.storage.backends:
        if (storage := config_of(config, each).storage).backend == "sqlite":
            yield f"storage.backends.{each.name}.sqlite.path", storage.sqlite.path
    if config.manages_rqlite and config.is_cluster:
        yield "cluster.data_dir", config.cluster.data_dir
    elif config.manages_rqlite:
        yield from (("storage.erasure.disks", disk) for disk in config.storage.erasure.disks)


def program_problems(config: Config) -> Iterator[str]:
    """Yield a refusal if the rqlited that the server would run is a stock one. Raises: Refusal if it is unusable."""
    if config.manages_rqlite and not config.metadata.accept_weak_durability:
        from bleepstore.cluster.voters.rqlited import stock_warning

        if warning := stock_warning(config):
            yield f"{warning} {_OR_ACCEPT}"


def service_problems(config: Config) -> Iterator[str]:
    """Yield a refusal for an outside Redis or rqlite that may lose writes. One that does not answer is not judged."""
    settings = config.metadata
    if settings.accept_weak_durability:
        return
    if settings.engine == "redis" and settings.redis.require_persistence:
        from bleepstore.metadata.engines.redis import hides_settings

        if hides_settings(settings.redis.url):
            yield (
                "Redis does not answer CONFIG GET, so it may sync only once a second and lose acknowledged writes. "
                "Allow that command (with ACLs: +config|get), or use a Redis that does. If you know that it syncs every "
                "write, or accept the risk, set metadata.accept_weak_durability to true"
            )
    elif settings.engine == "raft" and not config.manages_rqlite and (urls := _stock_rqlites(config)):
        yield (
            f"the rqlite at {', '.join(urls)} lacks BleepStore's patches, so a power cut can lose acknowledged writes. "
            f"Run BleepStore's build of rqlited there (see docs/operate/rqlited.md). {_OR_ACCEPT}"
        )


def _stock_rqlites(config: Config) -> list[str]:
    from bleepstore.cluster.voters import build
    from bleepstore.metadata.rqlite.admin import RqliteAdmin

    def is_stock(url: str) -> bool:
        try:
            return not build.is_patched(RqliteAdmin(config.metadata.raft, url).stats().version)
        except MetadataUnavailable:
            return False

    answers = in_parallel(is_stock, config.metadata.raft.urls, timeout_s=ANSWER_MAX_S)
    return sorted(url for url, answer in answers.items() if answer)
