"""Prepares the identity key at startup, together with the spare passphrase in `auth.spare_identity_key_file`."""

from __future__ import annotations

import os
import secrets
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from bleepstore.config import Config
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error
from bleepstore.metadata import properties
from bleepstore.util import durable_files

SPARE_MIN_BYTES: Final = 32  # unlike other passphrases, a spare is not stretched
SPARE_MAX_BYTES: Final = 4_096


def prepare_identity_key(config: Config, store: Store, warn: Callable[[str], object]) -> None:
    """Check the identity key, and let the spare passphrase open it. Raises: IdentityKeyUnknown.

    A spare that cannot be saved, as on a full disk, only causes a warning.
    """
    has_key, path = properties.IDENTITY_KEY.text(store.metadata) is not None, config.auth.spare_identity_key_file
    if has_key:
        store.identities().key.check()
        if config.auth.former_identity_key and (name := _first_lost_key(store)):
            warn(f"auth.former_identity_key does not open every lost access key: {name} still cannot be used")
    if not path:
        return
    try:
        if not os.path.lexists(path):
            durable_files.replace(os.path.abspath(path), secrets.token_hex(SPARE_MIN_BYTES).encode())
        if not (spare := read_spare(path)):
            raise ValueError(f"{path} is unreadable, or has fewer than {SPARE_MIN_BYTES} characters")
        # Each node has its own spare, which could not open a key that another node creates later.
        if has_key or config.is_cluster:
            store.identities().key.add_spare(spare)
    except (OSError, S3Error, ValueError) as error:
        warn(f"there is no spare identity key, so a new secret key for root needs auth.former_identity_key: {error}")


def read_spare(path: str) -> bytes:
    """Return the spare passphrase, or b"" if there is no usable one."""
    with suppress(OSError), open(path, "rb") as file:
        if len(spare := file.read(SPARE_MAX_BYTES).strip()) >= SPARE_MIN_BYTES:
            return spare
    return b""


def _first_lost_key(store: Store) -> str:
    """Return the name of an access key whose secret is unreadable since the identity key was reset, or ""."""
    from bleepstore.domain.identities import AccessKey

    identities = store.identities()
    keys = () if all(identities.key.open_retired()) else identities.all(AccessKey)
    return next((key.name for key in keys if not identities.key.can_unseal(key.sealed, key.name)), "")
