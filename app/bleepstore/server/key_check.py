"""Checks a new configuration's encryption keys against the store, before a reload applies that configuration.

Two kinds of key are checked: the master keys, which encrypt objects, and the identity key, which encrypts the secrets
of stored users. `server.state_file` is rehearsed in the same process.
"""

from __future__ import annotations

import os
from contextlib import closing, suppress
from typing import Final

from bleepstore.bootstrap import features
from bleepstore.bootstrap.store_factory import build_store, check_master_keys
from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError
from bleepstore.core.feature import Start
from bleepstore.core.identities.sealing_key import IdentityKeyUnknown
from bleepstore.domain.errors import S3Error
from bleepstore.metadata.base import MetadataUnavailable
from bleepstore.runtime.fork import fork, wait_for_exit

_ACCEPTED: Final = "accepted"


def check_in_child(config: Config, *, has_new_keys: bool) -> None:
    """Check the configured encryption keys (master keys and identity key) against the stored data. Raises: ConfigError.

    The check runs in a forked child process. Gunicorn's master must not open the database itself, because the workers
    would inherit the connection.

    `has_new_keys` is True if the configuration being reloaded changes `encryption`. If the metadata store is
    unreachable, the check fails when `has_new_keys` is True and passes otherwise.
    """
    reading, writing = os.pipe()

    def report() -> None:
        os.write(writing, _check(config, has_new_keys).encode())

    child = fork(report)
    os.close(writing)
    with open(reading, encoding="utf-8") as pipe:
        result = pipe.read()
    with suppress(ChildProcessError):  # Gunicorn may already have reaped the child
        wait_for_exit(child)
    if result != _ACCEPTED:
        raise ConfigError(result or "the process that checks the keys has failed")


def _check(config: Config, has_new_keys: bool) -> str:
    """Check the configured encryption keys against the stored data. Return _ACCEPTED, or the reason for rejection."""
    store = build_store(config)
    try:
        store.metadata.open()
        with closing(store.metadata):
            store.identities().key.require_decryptable()
            if has_new_keys:
                # Keep the check short: the master cannot replace workers while it waits for the result.
                check_master_keys(config, store, may_read_all=False)
            features.check(config, Start(store, warn=lambda _: None, is_whole=False))
    except (IdentityKeyUnknown, ConfigError) as error:
        return str(error)
    except MetadataUnavailable as error:
        return f"encryption.keys cannot be checked: {error.advice}" if has_new_keys else _ACCEPTED
    except S3Error as error:
        return error.message if has_new_keys else _ACCEPTED
    return _ACCEPTED
