"""The extra checks of a node that is started with MinIO-style drive URLs.

    DATA_DIR/.bleepstore/pool-NODE    the id of the node's cluster

Such a node keeps its state on its first drive, so without its drives it looks like a new node. This file is outside the
drives, in the server's data directory. It keeps the nodes from forming a second cluster in empty mount points.
"""

from __future__ import annotations

import os
from logging import getLogger
from typing import Final

from bleepstore.cluster.machine import own_pool
from bleepstore.cluster.node import state
from bleepstore.cluster.node.state import Refusal, Waiting
from bleepstore.config import Config
from bleepstore.config.checks.cluster import DISKS
from bleepstore.config.minio.options import ARGUMENTS, NODE_DIRECTORY, VOLUMES
from bleepstore.storage.erasure.layout import Layout
from bleepstore.util import durable_files, file_modes

_URLS: Final = (ARGUMENTS, VOLUMES)  # the sources of the settings that the URLs imply
_UNPROTECTED: Final = "set --data-dir to a writable directory, or the node cannot tell unmounted drives from new ones"

_log = getLogger("bleepstore.cluster")


def has_urls(config: Config) -> bool:
    return config.sources.get(DISKS) in _URLS


class UrlNode:
    """What a node that is started with URLs remembers of its cluster outside its drives."""

    def __init__(self, config: Config, pool: str) -> None:
        """`pool` is the cluster that the node's state names, or "". Raises: Refusal if the node remembers another."""
        self.outsiders: list[str] = []  # the peer addresses of the nodes in the URLs that are not members
        self._config = config
        # The URLs have replaced `cluster.data_dir`, but the embedded database's path is still in the data directory.
        self._data_dir = os.path.dirname(os.path.abspath(config.metadata.sqlite.path))
        self._path = os.path.join(self._data_dir, NODE_DIRECTORY, f"{own_pool.POOL_FILE}-{config.cluster.node_id}")
        self._pool = ""
        try:
            self._pool = (state.read(self._path) or b"").decode(errors="replace").strip()
        except OSError as error:
            self._warn(error)
        if pool and pool != self._pool and self._is_bound:
            raise Refusal(
                f"{self._path} names the cluster {self._pool}, but the drives belong to {pool}. Mount the right "
                f"drives, or start with `--storage.adopt {own_pool.token(self._pool)}` to use these"
            )

    def check_new(self) -> None:
        """Check that this node may form a new cluster. Raises: Waiting."""
        if self._is_bound:
            raise Waiting(
                f"{self._path} names a cluster whose drives are not among "
                f"{', '.join(self._config.storage.erasure.disks)}. Mount them, and restart this node. If the drives of "
                f"all nodes are lost for good, start every node with `--storage.adopt {own_pool.token(self._pool)}` "
                "to create an empty store"
            )

    def follow(self, layout: Layout) -> None:
        """Remember the cluster that this node belongs to, and log each node in the URLs that does not belong to it."""
        if layout.pool != self._pool:
            self._pool = layout.pool
            try:
                file_modes.make_directories(os.path.dirname(self._path))
                state.write(self._path, f"{layout.pool}\n".encode())
                durable_files.sync_directory(self._data_dir)
            except OSError as error:
                self._warn(error)
        outsiders = self._outsiders(layout)
        for address in outsiders:
            if address not in self.outsiders:
                _log.warning("cluster.node_not_joined", extra={"address": address, "advice": join_advice(address)})
        self.outsiders = outsiders

    @property
    def _is_bound(self) -> bool:
        """Whether the node remembers a cluster that the operator has not given up."""
        return bool(self._pool) and self._config.storage.adopt != own_pool.token(self._pool)

    def _outsiders(self, layout: Layout) -> list[str]:
        peers, members = self._config.cluster.peers, {each.address for each in layout.nodes}
        # A member may advertise another address than its URL implies, so an unknown address alone proves nothing.
        if self._config.sources.get("cluster.peers") not in _URLS or len(peers) <= len(members):
            return []
        return [each for each in peers if each not in members]

    def _warn(self, error: OSError) -> None:
        _log.warning(
            "cluster.state_not_saved", extra={"reason": f"{self._path}: {error.strerror}", "advice": _UNPROTECTED}
        )


def join_advice(address: str) -> str:
    return f"Start that node and run `bleepstore cluster join {address}` on a member, or remove its URLs."
