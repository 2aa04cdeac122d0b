"""Remembers a single machine's pool, so that the server does not create a second store in empty mount points.

The file `pool` in `cluster.data_dir` holds the pool's id. Releases before 0.12 left only the file `secret` there, which
shows that a pool exists, but not which.
"""

from __future__ import annotations

import os
from typing import Final

from bleepstore.cluster.node import state
from bleepstore.cluster.node.state import Waiting
from bleepstore.config import Config
from bleepstore.managed_rqlite import SECRET_FILE
from bleepstore.storage.erasure.pool import Pool

POOL_FILE: Final = "pool"
UNKNOWN: Final = "unknown"
TOKEN_CHARS: Final = 12


def find_or_create(config: Config, pool: Pool) -> None:
    """Check that `pool` is the one this machine remembers, or create the first pool. Raises: Waiting, PoolRefused."""
    directory = config.cluster.data_dir
    path = os.path.join(directory, POOL_FILE)
    own = (state.read(path) or b"").decode(errors="replace").strip()
    if not own and os.path.exists(os.path.join(directory, SECRET_FILE)):
        own = UNKNOWN
    found = pool.known_layout()
    if own and config.storage.adopt != token(own):
        if found is None:
            raise Waiting(
                f"{directory} belongs to a store whose disks are not among {', '.join(pool.paths)}. Mount them. If "
                f"they are lost for good, start with `--storage.adopt {token(own)}` to create an empty store"
            )
        if own not in (UNKNOWN, found.pool):
            raise Waiting(
                f"{directory} belongs to the pool {own}, but the disks hold the pool {found.pool}. Mount the right "
                f"disks and restart, or start with `--storage.adopt {token(own)}` to use these"
            )
    if (pool_id := pool.create().pool) != own:
        state.write(path, f"{pool_id}\n".encode())


def token(pool_id: str) -> str:
    """Return the value of `storage.adopt` with which the operator abandons a remembered pool."""
    return f"pool-{pool_id[:TOKEN_CHARS]}"
