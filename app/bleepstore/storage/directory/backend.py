"""The storage of a cold tier in a directory, and the rules for where such a tier may be and may start."""

from __future__ import annotations

import os
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final, Self

from bleepstore.config import Config
from bleepstore.config.checks.origins import data_paths
from bleepstore.config.kinds import ConfigError
from bleepstore.runtime.may_hang import TimeLimit
from bleepstore.storage.base import MARK_NAME
from bleepstore.storage.directory.upstream import LOG, Directory
from bleepstore.storage.local import files
from bleepstore.storage.remote.backend import RemoteStorage
from bleepstore.storage.remote.retry import Kind, Trouble, UpstreamError
from bleepstore.util import durable_files, file_modes, mounts

CHECK_MAX_S: Final = 2.0  # a hung mount must not keep the server from starting


class DirectoryStorage(RemoteStorage):
    """A cold tier in the directory `path`. `own` has the paths of the store's other data."""

    name = "directory"
    keeps_mark = True

    def __init__(self, path: str, own: tuple[str, ...] = ()) -> None:
        self._directory = Directory(path)
        super().__init__(lambda: self._directory)
        self.path = path
        self._own = own

    @classmethod
    def from_config(cls, config: Config) -> Self:
        """Raises: ConfigError if the directory overlaps other data."""
        path = os.path.normpath(config.storage.cold_directory)
        own = {each: f"store's {what}" for what, each in data_paths(config) if what != "cold tier"}
        own = ({config.data_dir: "store's data directory"} if config.data_dir else {}) | own
        others = own | {each.path: f"origin {each.name}" for each in config.storage.origins if each.path}
        if config.backup.repository.startswith("/"):
            others[config.backup.repository] = "backup repository"
        with suppress(TimeoutError):
            TimeLimit(CHECK_MAX_S).call(partial(_refuse_overlap, path, others))
        return cls(path, tuple(own))

    def is_blank(self) -> bool:
        """Return whether a new store may start a tier here. Raises: S3Error.

        The directory must exist, and be on another mount than the system and the store. Otherwise it could be the mount
        point of a missing disk.
        """

        def look() -> bool:
            if not os.path.isdir(self.path) or files.exists(f"{self.path}/{LOG}"):
                return False
            return _mount_of(self.path).point not in {_mount_of(each).point for each in ("/", *self._own)}

        return self._run("get", look)

    def initialise(self) -> bool:
        """Make the directory an empty cold tier, and create it if its parent exists.

        Return False, and change nothing, if a store has used it as one. Raises: S3Error, also if it has other files.
        """

        def create() -> bool:
            self._directory.require_own()
            if self._directory.has_timeline() or files.exists(f"{self.path}/{MARK_NAME}"):
                return False
            if not os.path.isdir(parent := os.path.dirname(self.path)):
                raise UpstreamError(Trouble(Kind.REFUSED, "ENOENT", f"{parent} does not exist. Is its disk mounted?"))
            for folder in (self.path, f"{self.path}/{LOG}"):
                with suppress(FileExistsError):
                    file_modes.make_directory(folder)
                with suppress(PermissionError):  # the directory's parent may be private
                    durable_files.sync_directory(os.path.dirname(folder))
            return True

        return self._run("put", create)

    def objection(self) -> str:
        """Return why no tier may begin in the directory, or "" if that is not known now. Each write checks again."""
        with suppress(OSError):
            return TimeLimit(CHECK_MAX_S).call(self._directory.objection)
        return ""

    def same_disk_warning(self) -> str:
        def look() -> str:
            device = os.stat(self.path).st_dev
            for each in map(os.path.abspath, self._own):
                if os.stat(file_modes.nearest_existing(each)).st_dev == device:
                    return f"{self.path} is on the same file system as {each}, so one failed disk would lose both tiers"
            return ""

        with suppress(OSError):  # the shipper reports a missing directory
            return TimeLimit(CHECK_MAX_S).call(look)
        return ""

    def clean_up(self) -> int:
        return self._run("delete", self._directory.clean_up)

    def _run[T](self, op: str, function: Callable[[], T]) -> T:
        with self._connected() as (_, calls):
            return calls.run(op, lambda: self._directory.call(function))


def _refuse_overlap(path: str, others: dict[str, str]) -> None:
    for other, what in others.items():
        if mounts.contains(path, other) or mounts.contains(other, path):
            raise ConfigError(
                f"storage.tiered.directory: {path} overlaps the {what}, {os.path.abspath(other)}. Choose a directory on "
                "another disk, so that neither is inside the other"
            )


def _mount_of(path: str) -> mounts.Mount:
    return mounts.mount_of(mounts.mounts(), Path(os.path.realpath(path)))
