"""Looks for the blobs that an export file refers to, without changing the storage."""

from __future__ import annotations

from collections.abc import Iterable
from functools import cached_property, partial

from bleepstore import registry
from bleepstore.backup.workers import PROBLEMS_MAX, Workers
from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError
from bleepstore.core.ownership.check import blob_exists
from bleepstore.domain.errors import S3Error, ServiceUnavailable
from bleepstore.domain.types import BlobRef
from bleepstore.runtime import DISK
from bleepstore.storage.base import MAIN, ObjectStorage, name_in


class BlobFinder:
    """Creates the backends on first use. `has` is thread-safe once `holders` has been called for the blob."""

    def __init__(self, config: Config) -> None:
        self._config = config
        self._holders: dict[str, list[ObjectStorage]] = {}
        self._opened: list[ObjectStorage] = []

    def has(self, blob: BlobRef) -> bool:
        # A backend without an ownership marker cannot be read before `open`, so assume that it has the blob.
        return any(not each.keeps_mark or blob_exists(each, blob) for each in self.holders(blob))

    def holders(self, blob: BlobRef) -> list[ObjectStorage]:
        """Return the blob's backend, and the cold tier if it has one."""
        name, settings = name_in(blob), self._config.storage
        if name not in self._holders:
            holders = [self._storage.holder(blob)]
            if name == MAIN and settings.backend == "tiered":
                holders.append(registry.cold_storage(self._config))
            for each in holders:
                if each.keeps_mark and each.threads is not DISK:  # otherwise each read would create a client
                    each.open()
                    self._opened.append(each)
            self._holders[name] = holders
        return self._holders[name]

    def close(self) -> None:
        for each in self._opened:
            each.close()

    @cached_property
    def _storage(self) -> ObjectStorage:
        return registry.object_storages(self._config)


def find_missing(finder: BlobFinder, blobs: Iterable[tuple[BlobRef, str]]) -> tuple[list[str], Exception | None]:
    """Return the objects whose blobs are missing, and the error that has ended the search early, if any."""
    missing: dict[str, None] = {}
    seen: set[str] = set()

    def done(name: str, is_there: bool) -> None:
        if not is_there:
            missing[name] = None

    try:
        with Workers(lambda: None) as workers:
            for blob, name in blobs:
                if name_in(blob) not in seen and not any(each.read_mark() for each in finder.holders(blob)):
                    raise ServiceUnavailable(f"No server has used the storage backend {name_in(blob)}.")
                seen.add(name_in(blob))
                workers.submit(partial(finder.has, blob), partial(done, name))
                if len(missing) >= PROBLEMS_MAX:
                    break
    except (ConfigError, S3Error, OSError) as error:
        return list(missing), error
    return list(missing), None
