"""Chooses the directory in which access log records are spooled until they are delivered."""

from __future__ import annotations

import os
import re
from dataclasses import fields
from hashlib import sha256
from typing import Final

from bleepstore.config.model import Config

SPOOL_NAME: Final = "access_logs"  # in that directory

# Secrets are left out of the directory's name, because they may change while records are spooled.
_SECRETS: Final = re.compile(r"(?<=//)[^/@]*@|(?<=password=)[^&\s]*|(?<=AccountKey=)[^;]*")


def access_log_spool_dir(config: Config) -> str | None:
    """Return the directory for spooled access log records, or None if the server keeps nothing on disk.

    Unrelated stores must not mix their records. A store that keeps metadata or blobs in local files can use its data
    directory, because a lock keeps other stores out.

    If both metadata and blobs are remote, there is no such lock, and several stores may share the data directory. Each
    store then uses a subdirectory named after a hash of its metadata engine's settings.
    """
    engine = config.metadata.engine
    if config.data_dir is not None or engine == "memory":
        return config.data_dir
    settings = getattr(config.metadata, engine, None)  # a plug-in engine has no settings section
    chosen = [] if settings is None else [(each.name, getattr(settings, each.name)) for each in fields(settings)]
    text = _SECRETS.sub("", repr([(name, value) for name, value in chosen if value and name != "password"]))
    home = os.path.dirname(config.metadata.sqlite.path) or "."  # follows --data-dir
    return os.path.join(home, f"{engine}-{sha256(text.encode()).hexdigest()[:12]}")
