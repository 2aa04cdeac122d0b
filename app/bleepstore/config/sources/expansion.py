"""Expands references to environment variables, written ${NAME}, in a configuration file."""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from typing import Final

from bleepstore.config.kinds import ConfigError, Given, errors_in
from bleepstore.config.paths.relative import DATA_PATHS, SearchDirs
from bleepstore.config.sources.readers import FILE, SECRET_FILES
from bleepstore.config.sources.variables import Variables, escaped, mapped

_DATA_KEYS: Final = frozenset(name.rpartition(".")[2] for name in DATA_PATHS)  # also match the keys of named backends


def expand(
    given: Mapping[str, Given], environ: Mapping[str, str], search_dirs: SearchDirs | None, data_dir: str
) -> dict[str, Given]:
    """Expand ${NAME} in the settings that come from the configuration file. Raises: ConfigError.

    A setting is skipped if an environment variable or a command-line flag overrides it.
    """
    bases = [".", data_dir, *((search_dirs.home, *search_dirs.others) if search_dirs else ())]

    def expand_text(variables: Variables, key: str, text: str) -> str:
        paths = (os.path.join(base, os.path.expanduser(text)) for base in bases)
        if key in _DATA_KEYS and any(map(os.path.lexists, paths)):  # the expanded path would get a new, empty store
            raise ValueError(f"{text} exists with exactly this name; to keep using it, write {escaped(text)}")
        return variables.expand_text(text)

    expanded = dict(given)
    for name, entry in given.items():
        if entry.rank != FILE or _is_overridden_by_file(name, given):
            continue
        variables = Variables(environ)
        with errors_in(entry.source, ConfigError):
            value = mapped(entry.value, name.rpartition(".")[2], partial(expand_text, variables))
        used = ", ".join(dict.fromkeys(variables.used))
        source = f"{entry.source} (with {used})" if used else entry.source
        if used and value == "" and f"{name}_file" in SECRET_FILES:  # Compose passes an unset variable as an empty one
            raise ConfigError(f"{source}: must not be empty")
        expanded[name] = replace(entry, value=value, source=source)
    return expanded


def _is_overridden_by_file(name: str, given: Mapping[str, Given]) -> bool:
    """Return whether the secret setting `name` is overridden by its counterpart `<name>_file`.

    That is the case if an environment variable or a command-line flag sets `<name>_file`.
    """
    rival = given.get(f"{name}_file")
    return f"{name}_file" in SECRET_FILES and rival is not None and rival.rank > FILE and bool(rival.value)
