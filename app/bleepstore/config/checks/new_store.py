"""Rejects mistakes in the credentials, user names and endpoint URLs that are configured for a new store.

An existing store whose configuration has one of these mistakes keeps working.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from bleepstore.config.checks.backends import config_of
from bleepstore.config.kinds import ConfigError, Given
from bleepstore.config.paths.relative import unquoted
from bleepstore.config.sources.readers import SHARED_CREDENTIALS
from bleepstore.config.values.users import User
from bleepstore.domain.names import canonical_id

if TYPE_CHECKING:
    from bleepstore.config.model import Config


def check_new(config: Config, given: Mapping[str, Given]) -> None:
    """Check the configuration of a store that is about to be created.

    Do nothing if the store already exists, so that these checks never stop a working store.

    Raises: ConfigError if a credential is enclosed in quotes, a user's ID is derived from a name that is not in Unicode
    NFC, or an endpoint URL ends with the bucket name.
    """
    if config.metadata.path and os.path.exists(config.metadata.path):
        return
    _check_quotes(given)
    for user in decomposed(config):
        raise ConfigError(
            f"auth.users: the name {composed(user.name)} is written with separate accents (Unicode NFD, as in macOS "
            "file names), which would give the user a different id. Retype the name, or set the user's id"
        )
    _check_endpoint("storage.aws", config)
    for backend in config.storage.backends:
        _check_endpoint(f"storage.backends: {backend.name}.aws", config_of(config, backend))


def decomposed(config: Config) -> list[User]:
    """Return the users whose ID is derived from a name that is not in Unicode normal form NFC.

    An example is a name written with combining accents. The same name in NFC looks identical, but would give the user a
    different ID.
    """
    return [
        user
        for user in config.auth.users
        if not user.name.isascii() and composed(user.name) != user.name and user.id == canonical_id(user.name)
    ]


def composed(name: str) -> str:
    import unicodedata  # imported lazily: it uses 1 MB, and most servers never need it

    return unicodedata.normalize("NFC", name)


def _check_quotes(given: Mapping[str, Given]) -> None:
    """Raise ConfigError if a credential in a BLEEPSTORE_* environment variable is enclosed in quotes.

    The server cannot know whether clients will use the credential with or without the quotes.
    """
    for path in SHARED_CREDENTIALS:
        entry = given.get(path)
        if entry and entry.source.startswith("BLEEPSTORE_") and unquoted(text := str(entry.value or "")) != text:
            raise ConfigError(
                f"{entry.source}: its value is in quotes, which `docker --env-file` and lists in Compose files do not "
                "strip. Remove them here and in clients. If they are part of the value, put it in a file: "
                f"{entry.source}_FILE"
            )


def _check_endpoint(source: str, config: Config) -> None:
    """Reject an endpoint URL that ends with the bucket name. Raises: ConfigError.

    With such a URL, blobs could be written and read but not listed, so garbage collection would fail.
    """
    aws = config.storage.aws
    path = urlsplit(aws.endpoint_url).path.strip("/")
    if config.storage.backend == "aws" and aws.bucket and path.split("/")[-1] == aws.bucket:
        raise ConfigError(f"{source}.endpoint_url: ends with the bucket, which has its own setting; leave /{path} out")
