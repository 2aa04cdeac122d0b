"""Expands references to environment variables, written ${NAME}, in a configuration file.

Earlier releases treated ${NAME} as literal text. Two rules keep stores that were created with those releases working:

 * A data path is not expanded if a file or directory exists under the unexpanded name.
 * If an encryption key contains ${NAME}, those releases encrypted users' secrets with that literal text. The
   literal text is therefore kept as a fallback key.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import replace
from typing import Final, NamedTuple

from bleepstore.config.kinds import ConfigError, Given, errors_in
from bleepstore.config.paths.relative import DATA_PATHS, SearchDirs
from bleepstore.config.sources.readers import FILE, SECRET_FILES
from bleepstore.config.sources.variables import Variables

_DATA_KEYS: Final = frozenset(name.rpartition(".")[2] for name in DATA_PATHS)  # also match the keys of named backends
_IDENTITY_KEYS: Final = ("auth.identity_key", "auth.secret_key", "auth.former_identity_key")


class Expanded(NamedTuple):
    """The result of expanding ${NAME} references in the settings.

    * `given`: the settings after expansion.
    * `kept_paths`: the data paths that were not expanded, because a file or directory exists under the literal name.
    * `identity_keys`: the encryption keys (`_IDENTITY_KEYS`) that the expansion changed, in their unexpanded form.
      Earlier releases did not expand ${NAME}, so they encrypted users' secrets with these literal strings.
    """

    given: dict[str, Given]
    kept_paths: tuple[str, ...]
    identity_keys: tuple[str, ...]


def expand(
    given: Mapping[str, Given], environ: Mapping[str, str], search_dirs: SearchDirs | None, data_dir: str
) -> Expanded:
    """Expand ${NAME} in the settings that come from the configuration file. Raises: ConfigError.

    A setting is skipped if an environment variable or a command-line flag overrides it.
    """
    bases = [".", data_dir, *((search_dirs.home, *search_dirs.others) if search_dirs else ())]
    kept: list[str] = []

    def keeps(key: str, text: str) -> bool:
        paths = (os.path.join(base, os.path.expanduser(text)) for base in bases)
        exists = key in _DATA_KEYS and any(map(os.path.lexists, paths))
        if exists:
            kept.append(text)
        return exists

    expanded = dict(given)
    for name, entry in given.items():
        if entry.rank != FILE or _is_overridden_by_file(name, given):
            continue
        variables = Variables(environ)
        with errors_in(entry.source, ConfigError):
            value = variables.expand(entry.value, name.rpartition(".")[2], keeps)
        used = ", ".join(dict.fromkeys(variables.used))
        source = f"{entry.source} (with {used})" if used else entry.source
        if used and value == "" and f"{name}_file" in SECRET_FILES:  # Compose passes an unset variable as an empty one
            raise ConfigError(f"{source}: must not be empty")
        expanded[name] = replace(entry, value=value, source=source)
    literal = (given[name].value for name in _IDENTITY_KEYS if name in given and given[name] != expanded[name])
    return Expanded(expanded, tuple(kept), tuple(map(str, literal)))


def _is_overridden_by_file(name: str, given: Mapping[str, Given]) -> bool:
    """Return whether the secret setting `name` is overridden by its counterpart `<name>_file`.

    That is the case if an environment variable or a command-line flag sets `<name>_file`.
    """
    rival = given.get(f"{name}_file")
    return f"{name}_file" in SECRET_FILES and rival is not None and rival.rank > FILE and bool(rival.value)
