"""Opens and locks a backup repository, and rejects one that would be lost with the store."""

from __future__ import annotations

import os
import secrets
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress

from bleepstore.backup.repo_lock import RepositoryLock
from bleepstore.backup.repositories.directory import DirectoryRepository
from bleepstore.backup.repository import Repository, RepositoryError
from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError
from bleepstore.config.sections.client import ClientCertificate
from bleepstore.domain.errors import NoSuchBucket
from bleepstore.metadata.base import MetadataStore
from bleepstore.runtime.may_hang import TimeLimit
from bleepstore.util import extras, mounts

CHECK_MAX_S = 2.0  # a cold tier on a hung mount must not prevent a backup


@contextmanager
def open_repository(
    repository: str, endpoint_url: str, certificate: ClientCertificate, *, makes: bool
) -> Iterator[Repository]:
    """Open the backup repository at `repository`, which is a directory or an s3:// URL.

    If `makes` is true, a missing directory is created. Raises: ConfigError, RepositoryError.
    """
    scheme, separator, rest = repository.partition("://")
    target: Repository
    if separator and scheme != "s3":
        raise ConfigError(f"{repository}: expected a directory, or s3://bucket/prefix")
    if separator:
        bucket, _, prefix = rest.partition("/")
        if not bucket:
            raise ConfigError(f"{repository}: expected s3://bucket/prefix")
        try:
            from bleepstore.backup.repositories.s3 import S3Repository
        except ImportError:
            raise ConfigError(extras.needs(repository, "aws")) from None
        target = S3Repository(bucket, prefix.strip("/"), endpoint_url, certificate=certificate)
    else:
        target = DirectoryRepository(repository, makes=makes)
    with closing(target):
        yield target


@contextmanager
def locked_for_reading(target: Repository) -> Iterator[Callable[[], object]]:
    """Lock the backup repository while a snapshot is read, so that a concurrent backup cannot prune the snapshot.

    The context's value is a function that renews the lock. Call it often, or the lock expires.
    """
    repository_lock = RepositoryLock(target, f"{time.time_ns() // 1_000_000:x}-{secrets.token_hex(8)}")
    try:
        repository_lock.enter(lambda: None)
    except RepositoryError:
        yield lambda: None  # the repository is read-only, so continue without a lock
        return
    try:
        yield repository_lock.renew
    finally:
        with suppress(RepositoryError):
            repository_lock.leave()


def reject_own_bucket(target: Repository, metadata: MetadataStore) -> None:
    """Reject a bucket of the store itself, under any address (I12). Raises: ConfigError, RepositoryError.

    A file that is written to such a repository appears in the store's metadata.
    """
    if not target.url:
        return
    name = f"running/{secrets.token_hex(8)}"  # if this process is killed, the file expires like a lock
    bucket, _, key = f"{target.url.removeprefix('s3://')}/{name}".partition("/")
    with suppress(NoSuchBucket):
        metadata.bucket(bucket)
        target.put(name, [], 0)
        try:
            version = metadata.look_up(bucket, key).version
        finally:
            target.delete(name)
        if version is not None:
            raise ConfigError(f"{target.location} is a bucket of this store, so the backup would be lost with it")


def reject_data_directory(repository: str, config: Config) -> None:
    """Reject a backup repository that is one of the store's directories, or overlaps its cold tier. Raises: ConfigError."""
    if os.path.realpath(repository) in _own_directories(config):
        raise ConfigError(
            f"{repository} is where the store keeps its data: choose another directory, preferably on another disk"
        )
    if (cold := config.storage.cold_directory) and "://" not in repository:
        with suppress(TimeoutError):
            if TimeLimit(CHECK_MAX_S).call(
                lambda: mounts.contains(cold, repository) or mounts.contains(repository, cold)
            ):
                raise ConfigError(
                    f"{repository} overlaps the store's cold tier, {cold}: choose another directory, so that neither is "
                    "inside the other"
                )


def shared_disk_warning(repository: str, config: Config) -> str:
    """Return a warning if the repository is below one of the store's directories, on the same file system."""
    real = os.path.realpath(repository)
    for own in _own_directories(config) if os.path.isdir(repository) else ():
        if real.startswith(own + os.sep) and os.stat(real).st_dev == os.stat(own).st_dev:
            return f"{repository} is inside {own}, so the backups would be lost with the store. Choose another disk"
    return ""


def _own_directories(config: Config) -> list[str]:
    root_dir = config.storage.local.root_dir if config.storage.uses_root_dir else None
    return [os.path.realpath(each) for each in (config.data_dir, root_dir, *config.storage.erasure.disks) if each]
