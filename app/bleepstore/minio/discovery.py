"""Chooses the running server that a command means, and applies that server's record to the command's settings.

A command means the server that uses its data directory. Without --data-dir, it also means a server that had the same
BLEEPSTORE_DATA_DIR and overrode it, as in one container. In case of doubt, the command keeps its own settings.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace

from bleepstore.config import Config, ConfigError, all_settings
from bleepstore.config.kinds import errors_in, fill
from bleepstore.config.minio import options as minio
from bleepstore.config.sources.readers import DATA_DIR, config_file, data_dir
from bleepstore.minio.bitnami import PLACE_SETTINGS, holds_data
from bleepstore.minio.record import ADDRESSES, DISKS, TLS_FILES, Record, real, running, variables
from bleepstore.observe.terminal import notify
from bleepstore.runtime.data_lock import LOCK_NAME
from bleepstore.util.procinfo import lock_holders

SOURCE = "the running server"


def find(overrides: Mapping[str, str], path: str | None, *, uses_data: bool) -> Record | None:
    """Return the record that applies to a command, with only the settings that the command has not chosen itself.

    `path` is that of --config. Raises: ConfigError.
    """
    directory, file = real(data_dir(overrides, os.environ)), real(config_file(path, os.environ))
    records = [each for each, owner in running() if _is_trusted(owner, directory) and _fits(each, overrides, file)]
    found = [each for each in records if each["directory"] == directory]
    if not found and DATA_DIR not in overrides:
        found = [each for each in records if each["variable_directory"] == directory]
        if found and _is_in_use(directory):
            return None  # a server without flags has no record
    if not found:
        return None
    record = found[0]
    is_elsewhere = record["directory"] != directory
    if len(found) > 1 or (uses_data and is_elsewhere and holds_data(directory)):
        servers = ", ".join(sorted(f"{each['directory']} on port {each['settings']['server.port']}" for each in found))
        notify(f"using {directory} and the configured address. To choose a running server, give --data-dir: {servers}")
        return None
    if uses_data and is_elsewhere:
        notify(f"using {record['directory']}, the data directory of the running server")
    unseen = (PLACE_SETTINGS - {DISKS} | (set() if file else {"config"})) & {*record["flags"]} - {*overrides}
    if uses_data and unseen:
        flags = ", ".join(f"--{name}" for name in sorted(unseen))
        notify(
            f"the running server was started with {flags}. Give the same here, or this command may use another store"
        )
    # The server may have reloaded its configuration file, which this command reads too.
    names = {name for name in record["settings"] if not file or name in record["flags"]} - {*_chosen(record, overrides)}
    return record | {"settings": {name: record["settings"][name] for name in names}}


def place(record: Record) -> dict[str, str]:
    """Return the overrides that lead to the server's data."""
    found = {DISKS: record["settings"][DISKS]} if DISKS in record["settings"] else {}
    return found | ({DATA_DIR: record["directory"]} if record["directory"] != record["variable_directory"] else {})


def with_addresses(record: Record, config: Config, sources: dict[str, str]) -> tuple[Config, dict[str, str]]:
    """Apply the server's addresses and certificate. Raises: ConfigError.

    Call this after dropping privileges: the server's user wrote the record, so root must not open the files in it.
    """
    settings, recorded = all_settings(), record["settings"]
    with errors_in(SOURCE, ConfigError):
        values = {name: settings[name].kind.parse(recorded[name]) for name in {*ADDRESSES, *TLS_FILES} & {*recorded}}
    sources = sources | dict.fromkeys(values, SOURCE)
    return replace(fill(config, values), sources=sources), sources


def _is_trusted(owner: int, directory: str) -> bool:
    """Return whether to believe a user's record. In the image, the operator has chosen every user."""
    with suppress(OSError):
        return owner in (0, os.geteuid()) or "BLEEPSTORE_RUN_AS" in os.environ or owner == os.stat(directory).st_uid
    return False


def _fits(record: Record, overrides: Mapping[str, str], file: str) -> bool:
    """Return False if the command has chosen another configuration file, port or set of disks than this server's."""
    chosen, settings = _chosen(record, overrides), record["settings"]
    port = settings["server.port"]
    is_same_place = chosen.get("server.port", port) == port and not (DISKS in chosen and DISKS in settings)
    return is_same_place and file in ("", record["config_file"])


def _chosen(record: Record, overrides: Mapping[str, str]) -> dict[str, str]:
    """Return the command's flags, and its variables that the server did not have. Raises: ConfigError."""
    own = {name: value for name, value in variables().items() if record["variables"].get(name) != value}
    chosen = {name: value for name, (value, _) in minio.from_environment(own).items()}
    return (
        chosen
        | {name: own[each.variable] for name, each in all_settings().items() if each.variable in own}
        | {**overrides}
    )


def _is_in_use(directory: str) -> bool:
    with suppress(OSError):
        return bool(lock_holders(os.stat(os.path.join(directory, LOCK_NAME)).st_ino))
    return False
