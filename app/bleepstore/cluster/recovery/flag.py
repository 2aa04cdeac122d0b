"""Tells the first server after `cluster recover` that the metadata may have lost commits, so that it suspends deletes.

The ownership marker cannot reveal such a loss reliably. It is renewed only every 20 seconds, and a survivor that lagged
behind has an old one.

VOTER_DIR/recovered   empty; it is kept beside the recovered log until the metadata has recorded the suspension
DATA_DIR/recovered    only on a single machine: the path of that file, so that no start has to search a hung disk
"""

from __future__ import annotations

import os
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from bleepstore.cluster.node import state
from bleepstore.storage.local import files

if TYPE_CHECKING:
    from bleepstore.config import Config
    from bleepstore.core.ownership.monitor import OwnershipMonitor

NAME: Final = "recovered"
REASON: Final = "the metadata was recovered from a single voter, and may lack acknowledged writes"


def put(voter_directory: str) -> None:
    """Set the flag in a recovered voter's directory. Raises: OSError."""
    state.write(os.path.join(voter_directory, NAME), b"")


def announce(data_dir: str, voter_directory: str) -> None:
    """If a single machine's voter has the flag, write the flag's path to the data directory. Raises: OSError."""
    if os.path.exists(flag := os.path.join(voter_directory, NAME)):
        state.write(os.path.join(data_dir, NAME), os.fsencode(flag))


def suspend_deletes(config: Config, monitor: OwnershipMonitor) -> None:
    """If the flag is set, suspend deletes on all backends, and then remove the flag. Raises: S3Error, OSError."""
    data_dir = config.cluster.data_dir
    pointer = state.read(pointer_path := os.path.join(data_dir, NAME))
    flag = os.fsdecode(pointer) if pointer else os.path.join(data_dir, state.RAFT_DIRECTORY, NAME)
    if pointer or os.path.exists(flag):
        monitor.suspend_everywhere(REASON)
        with suppress(OSError):  # a disk that has just failed must not keep the server from starting
            files.unlink(flag)
        files.unlink(pointer_path)
