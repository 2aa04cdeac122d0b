"""The secret of a cluster that was started with MinIO's command line, and without `cluster.secret`.

    DRIVE/.bleepstore/cluster-secret    64 hexadecimal digits, mode 0600, on each of the node's drives

A node derives the secret from root's credentials until it has stored it. See specs/peers.md.
"""

from __future__ import annotations

import hashlib
import os
import re
from logging import getLogger
from typing import Final

from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError, Given
from bleepstore.config.minio.options import NODE_DIRECTORY
from bleepstore.config.sections.auth import DEFAULT_SECRET_KEY, Auth
from bleepstore.config.sources.readers import DEFAULT
from bleepstore.storage.erasure.disks.directory import IDENTITY
from bleepstore.storage.peers.credentials import write_private
from bleepstore.util import durable_files, file_modes

FILE: Final = f"{NODE_DIRECTORY}/cluster-secret"
PUBLIC_PASSWORDS: Final = (DEFAULT_SECRET_KEY, "minioadmin")
PASSWORD_CHARS_MIN: Final = 8  # as in MinIO
FILE_MAX_BYTES: Final = 128

# The sources of `cluster.secret`.
DERIVED: Final = "derived from root's password"
STORED: Final = "stored on the drives"

ADVICE: Final = (
    "this node derives the cluster's secret from root's user and password, which must be the same on all nodes. If "
    f"they have changed since the cluster formed, set BLEEPSTORE_CLUSTER_SECRET to the content of {FILE} on a drive "
    "of another node"
)

_log = getLogger("bleepstore.cluster")


def check_password(auth: Auth) -> None:
    """Raise ConfigError if anyone could guess a secret that is derived from root's password."""
    if auth.secret_key in PUBLIC_PASSWORDS or len(auth.secret_key) < PASSWORD_CHARS_MIN:
        raise ConfigError(
            "the nodes of this cluster authenticate each other with root's password, which must not be a default or "
            f"have fewer than {PASSWORD_CHARS_MIN} characters. Set MINIO_ROOT_USER and MINIO_ROOT_PASSWORD to the same "
            "values on all nodes. Create a password with `openssl rand -hex 20`"
        )


def find(config: Config) -> Given:
    """Return the secret that a drive holds, or else derive it, which is slow. Raises: ConfigError."""
    for drive in config.storage.erasure.disks:
        try:
            if secret := _read(drive):
                return Given(secret, STORED, DEFAULT)
        except PermissionError as error:
            raise ConfigError(f"cannot read {error.filename}: {error.strerror}") from None
    check_password(config.auth)
    # New nodes must arrive at the secret of existing clusters, so the salt and the parameters can never change.
    password, salt = config.auth.secret_key.encode(), f"bleepstore cluster secret {config.auth.access_key}".encode()
    key = hashlib.scrypt(password, salt=salt, n=1 << 16, r=8, p=2, maxmem=128 << 20, dklen=32)
    return Given(key.hex(), DERIVED, DEFAULT)


def store(config: Config) -> None:
    """Save a derived secret on each mounted drive. Call this only after another member has accepted the secret."""
    if config.sources.get("cluster.secret") not in (DERIVED, STORED):
        return
    for drive in config.storage.erasure.disks:
        try:
            if os.path.exists(os.path.join(drive, IDENTITY)) and _read(drive) != config.cluster.secret:
                file_modes.make_directories(directory := os.path.join(drive, NODE_DIRECTORY))
                write_private(os.path.join(drive, FILE), f"{config.cluster.secret}\n")
                durable_files.sync_directory(directory)
                durable_files.sync_directory(drive)
        except OSError as error:  # a failed drive must not stop the node
            _log.warning("cluster.state_not_saved", extra={"reason": f"{drive}/{FILE}: {error.strerror}"})


def _read(drive: str) -> str | None:
    """Return a drive's copy of the secret, or None if it is missing or damaged. Raises: PermissionError."""
    try:  # root reads this file in the container, so never follow a link that the server's user has planted
        with open(os.open(os.path.join(drive, FILE), os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK), "rb") as file:
            found = re.fullmatch(rb"([0-9a-f]{64})\s*", file.read(FILE_MAX_BYTES) or b"")
    except PermissionError:
        raise
    except OSError:
        return None
    return found[1].decode() if found else None
