"""Refuses a --data-dir that has no effect. Whoever gives it for a trial or a copy must not reach the real store."""

from __future__ import annotations

import os
from collections.abc import Mapping
from operator import attrgetter

from bleepstore.config import Config, ConfigError
from bleepstore.config.paths.relative import METADATA_PATHS, STORAGE_PATHS


def require_effect(directory: str, config: Config, sources: Mapping[str, str]) -> None:
    """Check that a store with its metadata in files keeps the metadata or the blobs in `directory`.

    Raises: ConfigError.
    """
    setting = METADATA_PATHS.get(config.metadata.engine)
    if setting is None or config.is_cluster or sources.get(setting, "--").startswith("--"):
        return
    paths = [config.metadata.path or ""]
    if blobs := STORAGE_PATHS.get(config.storage.backend):
        paths.append(attrgetter(blobs)(config))
    top = os.path.realpath(directory)
    if not any(os.path.commonpath([top, os.path.realpath(each)]) == top for each in paths):
        raise ConfigError(
            f"--data-dir {directory} would have no effect, because {sources[setting]} puts the metadata in "
            f"{os.path.abspath(paths[0])}. To use that store, leave out --data-dir. To use another, change the "
            "paths in a copy of the configuration"
        )
