"""Where records of access logs wait for their delivery."""

from __future__ import annotations

import os
import re
from dataclasses import fields
from hashlib import sha256
from typing import Final

from bleepstore.config.model import Config

# They may change while records wait.
_SECRETS: Final = re.compile(r"(?<=//)[^/@]*@|(?<=password=)[^&\s]*|(?<=AccountKey=)[^;]*")


def waiting_dir(config: Config) -> str | None:
    """Return the directory for records that wait, or None if nothing of the server is to outlive it.

    Servers without data in local files have no lock on their data directory, so those of several stores may use the same.
    Each store has a folder of its own there, named after the settings that say where its metadata are.
    """
    engine = config.metadata.engine
    if config.data_dir is not None or engine == "memory":
        return config.data_dir
    settings = getattr(config.metadata, engine, None)  # a plug-in has none here
    chosen = [] if settings is None else [(each.name, getattr(settings, each.name)) for each in fields(settings)]
    text = _SECRETS.sub("", repr([(name, value) for name, value in chosen if value and name != "password"]))
    home = os.path.dirname(config.metadata.sqlite.path) or "."  # as --data-dir says
    return os.path.join(home, f"{engine}-{sha256(text.encode()).hexdigest()[:12]}")


__all__ = ["waiting_dir"]
