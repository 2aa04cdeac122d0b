"""Tells a node's workers when they may begin to encrypt by default: once every node could decrypt the objects.

Each greeting has fingerprints of its node's master keys. These files in the data directory connect the supervisor with
the server:

    key-fingerprints       those of the server's keys, because a reload changes them without the supervisor
    encrypts-by-default    empty. It stays while the node has any key, so that replacing one leaves no object plain
"""

from __future__ import annotations

import hmac
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

from bleepstore import runtime
from bleepstore.util import durable_files

if TYPE_CHECKING:
    from bleepstore.cluster.greetings.hello import Hello
    from bleepstore.config import Config

FINGERPRINTS: Final = "key-fingerprints"
BEGUN: Final = "encrypts-by-default"


class KeyAnnouncement:
    """Compares the nodes' master keys in the supervisor, and records when all have this node's."""

    def __init__(self, config: Config) -> None:
        self._reloaded, self._begun = (Path(config.cluster.data_dir, name) for name in (FINGERPRINTS, BEGUN))
        self._reloaded.unlink(missing_ok=True)
        self.fingerprints = _fingerprints(config)
        self.has_begun = False

    def follow(self, peers: Sequence[Hello], *, is_everybody: bool) -> None:
        """Compare this node's key with those of the members that answer. After an error, a later call tries again.

        A node that is new cannot ask one that is down, so it also begins if another node has.
        """
        with suppress(OSError):
            if self._reloaded.exists():
                self.fingerprints = self._reloaded.read_text()
            if not self.fingerprints:
                self._begun.unlink(missing_ok=True)
            self.has_begun = self._begun.exists()
            may_begin = is_everybody or any(each.encrypts_by_default for each in peers)
            if self.fingerprints and may_begin and not self.has_begun:
                used = self.fingerprints.split()[0]
                if all(used in each.master_keys.split() for each in peers):
                    self._begun.touch(0o600)
                    self.has_begun = True


class SharedKey:
    """Tells a worker whether all nodes have its master key."""

    def __init__(self, directory: str) -> None:
        self._begun = Path(directory, BEGUN)
        self._is_shared = False

    def is_shared(self) -> bool:
        self._is_shared = self._is_shared or runtime.offload(self._begun.exists)
        return self._is_shared


def note_reload(config: Config) -> None:
    """Tell the supervisor which keys the server has. On a full disk, it learns them at its next start."""
    with suppress(OSError):
        durable_files.replace(str(Path(config.cluster.data_dir, FINGERPRINTS)), _fingerprints(config).encode())


def _fingerprints(config: Config) -> str:
    """Name everything that the node can decrypt with. What wraps the data keys of SSE-S3 comes first."""
    settings = config.encryption
    if not (settings.keys or settings.kms):
        return ""
    ring = [hmac.digest(each.key, b"bleepstore key fingerprint", "sha256")[:16].hex() for each in settings.keys]
    return " ".join([*ring, *(f"kms:{each}" for each in (settings.kms, settings.former_kms) if each)])
