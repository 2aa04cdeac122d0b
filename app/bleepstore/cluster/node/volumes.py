"""Keeps nodes whose volumes are not mounted from forming a second cluster in the empty mount points.

Such a node looks new, so the evidence has to be outside its volume. No one source exists on every machine:

    /etc/fstab                                 lists a volume that is not mounted
    DATA_DIR/.bleepstore/pool-NODE-HASH        the id of the node's cluster; HASH stands for `cluster.data_dir`
    STATE_HOME/bleepstore/pool-NODE-HASH       the same, for a node whose whole data directory is on the volume

One founder with evidence is enough, because a cluster forms only when all are ready.
"""

from __future__ import annotations

import hashlib
import os
import re
from contextlib import suppress
from logging import getLogger
from pathlib import Path
from typing import Final

from bleepstore.cluster.machine import own_pool
from bleepstore.cluster.node import state
from bleepstore.cluster.node.state import Waiting
from bleepstore.cluster.node.url_checks import has_urls
from bleepstore.config import Config
from bleepstore.config.minio.options import NODE_DIRECTORY
from bleepstore.util import durable_files, file_modes
from bleepstore.util.mounts import mount_of, mounts

FSTAB: Final = "/etc/fstab"
HASH_CHARS: Final = 12

_log = getLogger("bleepstore.cluster")


class Volumes:
    """The evidence that a node's volumes are not mounted.

    It is read once, so a node that began in an empty mount point must restart before it uses the real volume.
    """

    def __init__(self, config: Config) -> None:
        self._config = config
        self._directory = os.path.abspath(config.cluster.data_dir)
        self._data_dir = os.path.dirname(os.path.abspath(config.metadata.sqlite.path))
        digest = hashlib.sha256(os.fsencode(self._directory)).hexdigest()[:HASH_CHARS]
        name = f"{own_pool.POOL_FILE}-{config.cluster.node_id}-{digest}"
        home = os.environ.get("XDG_STATE_HOME") or os.path.expanduser("~/.local/state")
        folders = [os.path.join(home, "bleepstore")] if os.path.isabs(home) else []
        if not has_urls(config):  # url_checks.py has its own file there
            folders.append(os.path.join(self._data_dir, NODE_DIRECTORY))
        self._pools = {path: _text(path).strip() for path in (os.path.join(each, name) for each in folders)}
        self._unmounted = _unmounted([self._directory, *config.storage.erasure.disks])

    def check_mounted(self) -> None:
        """Check that this empty node is not in an empty mount point, as far as /etc/fstab tells. Raises: Waiting."""
        if self._unmounted:
            raise Waiting(
                f"{self._unmounted} is not mounted, although {FSTAB} lists it, so this node neither forms nor joins a "
                "cluster. Mount it, or remove its line, and restart this node"
            )

    def check_new(self) -> None:
        """Check that this node may form a new cluster. Raises: Waiting."""
        self.check_mounted()
        tokens = {own_pool.token(pool): path for path, pool in self._pools.items() if pool}
        if tokens and self._config.storage.adopt not in tokens:
            token, path = min(tokens.items())
            raise Waiting(
                f"{self._directory} is empty, but {path} names the cluster that was there. Mount its volume, and "
                "restart this node. If the volumes of all nodes are lost for good, start every node with "
                f"`--storage.adopt {token}` to create an empty store"
            )

    def follow(self, pool: str) -> None:
        """Remember the cluster that this node belongs to, wherever that is possible and outlasts its volume."""
        for path, known in self._pools.items():
            if known != pool:
                self._pools[path] = pool
                try:
                    if known or self._is_outside(path):
                        _write(path, pool)
                except OSError as error:  # normal in a container, and for a user without a home
                    _log.debug("cluster.state_not_saved", extra={"reason": f"{path}: {error.strerror}"})

    def _is_outside(self, path: str) -> bool:
        if Path(path).is_relative_to(self._data_dir) and not Path(self._directory).is_relative_to(self._data_dir):
            return True
        table = mounts()
        return mount_of(table, Path(path).resolve()) != mount_of(table, Path(self._directory).resolve())


def _unmounted(directories: list[str]) -> str:
    """Return a mount point of /etc/fstab that would hold one of the directories but is not in use, or ""."""
    mounted = {"/", *(each.point for each in mounts())}
    for field in re.findall(r"^[ \t]*[^#\s]\S*[ \t]+(/\S*)", _text(FSTAB), re.MULTILINE):
        point: str = os.path.realpath(field.replace(r"\040", " "))
        is_needed = any(Path(os.path.realpath(each)).is_relative_to(point) for each in directories)
        if is_needed and point not in mounted and not os.path.ismount(point):
            return point
    return ""


def _text(path: str) -> str:
    with suppress(OSError):
        return os.fsdecode(state.read(path) or b"")
    return ""


def _write(path: str, pool: str) -> None:
    existing = Path(file_modes.nearest_existing(path))
    file_modes.make_directories(os.path.dirname(path))
    state.write(path, f"{pool}\n".encode())
    for folder in Path(path).parents[1:]:
        if folder.is_relative_to(existing):
            durable_files.sync_directory(str(folder))
