"""Reads settings from their sources: the file, the environment, the flags, and files that contain a secret."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Mapping
from typing import Any

from bleepstore.config.kinds import ConfigError, Given, Setting, Text, errors_in, unknown
from bleepstore.config.minio import options as minio
from bleepstore.config.paths.relative import FilePath, clean_path, unquoted
from bleepstore.config.sources.file_formats import read_document
from bleepstore.config.sources.variables import names_in
from bleepstore.config.values.addresses import AUTO
from bleepstore.config.values.keys import MasterKeyRing
from bleepstore.util.text_files import read_secret, read_text

DEFAULT, FILE, MINIO, ENVIRONMENT, FLAG = range(5)

# --data-dir and BLEEPSTORE_DATA_DIR supply these settings, unless they are set explicitly.
DATA_DIR = "data_dir"
IN_DATA_DIR = {
    "metadata.sqlite.path": "metadata.db",
    "metadata.rocksdb.path": "metadata.rocksdb",
    "metadata.local.root_dir": "metadata",
    "cluster.data_dir": "cluster",
    "storage.local.root_dir": "objects",
    "storage.sqlite.path": "objects.db",
    "storage.memory.snapshot_path": "memory.snapshot",
}

# In the overrides, the values of --origin, joined by NUL characters.
ORIGIN_FLAGS = "origin_flags"
EXCLUDE_FLAGS = "exclude_flags"  # the same for --origin-exclude
WRITABLE_FLAGS = "writable_flags"  # for --origin-writable
GATEWAY_FLAGS = "gateway_flags"  # for --gateway
FLAGS_OF_ORIGINS = frozenset({ORIGIN_FLAGS, EXCLUDE_FLAGS, WRITABLE_FLAGS, GATEWAY_FLAGS})

# Credentials that clients must also know.
SHARED_CREDENTIALS = ("auth.access_key", "auth.secret_key", "observability.metrics_token")

# Each of these settings names a file that holds the value of the same setting without "_file".
SECRET_FILES = frozenset(
    {
        "auth.access_key_file",
        "auth.admin_token_file",
        "auth.former_identity_key_file",
        "auth.identity_key_file",
        "auth.openid_client_secret_file",
        "auth.secret_key_file",
        "cluster.secret_file",
        "encryption.keys_file",
        "observability.metrics_token_file",
    }
)

# BLEEPSTORE_ variables that are not settings.
OTHER_VARIABLES = frozenset(
    {
        "BLEEPSTORE_ADMIN_ENDPOINT",
        "BLEEPSTORE_CONFIG",
        "BLEEPSTORE_DATA_DIR",
        "BLEEPSTORE_REQUIRE_COMPONENTS",
        "BLEEPSTORE_RUN_AS",
    }
)
# The chart may be used with an older image, which would refuse to start with an unknown setting, but ignores these.
CHART_SPARE_VARIABLE = "CHART_SPARE_IDENTITY_KEY_FILE"
CHART_JOIN_VARIABLE = "CHART_AUTO_JOIN"
TEST_VARIABLES = "BLEEPSTORE_TEST_"

# Kubernetes and container links inject these variables to describe a service whose name starts with "bleepstore".
_SERVICE_VARIABLE = re.compile(
    r"BLEEPSTORE\w*_(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)"
)
_SERVICE_URL = re.compile(r"(tcp|udp|sctp)://")


def gather(
    settings: Mapping[str, Setting],
    overrides: Mapping[str, str],
    environ: Mapping[str, str],
    file: str,
    defaults: Mapping[str, str],
) -> dict[str, Given]:
    """Collect the unparsed value of each setting that was given, from the source with the highest precedence.

    `file` is empty if there is no configuration file. `defaults` holds command-specific defaults. Raises: ConfigError.
    """
    given = {name: Given(value, "the command's default", DEFAULT) for name, value in defaults.items()}
    given |= _from_file(settings, file) if file else {}
    referred = {name for entry in given.values() for name in names_in(entry.value)}
    given |= {
        name: Given(value, variable, MINIO) for name, (value, variable) in minio.from_environment(environ).items()
    }
    variables, console, host = _from_environment(settings, environ, referred), "server.console_bind", "server.host"
    if console in variables and variables[console].value == AUTO and console in given:
        del variables[console]  # the image sets this variable, which must not override the operator's choice
    if host in variables and variables[host].value == "0.0.0.0" and host in given and given[host].rank == MINIO:  # noqa: S104
        del variables[host]  # likewise; MINIO_ADDRESS may keep the server off the network
    given |= variables
    given |= _from_flags(settings, overrides)
    _apply_data_dir(given, overrides, environ)
    # The chart cannot see an identity key in extraEnvFrom. A spare would undo its separation from the volume.
    has_own_key = any(given[name].value for name in given.keys() & {"auth.identity_key", "auth.identity_key_file"})
    if (spare := environ.get(CHART_SPARE_VARIABLE)) and not has_own_key:
        given.setdefault("auth.spare_identity_key_file", Given(spare, CHART_SPARE_VARIABLE, DEFAULT))
    if joins := environ.get(CHART_JOIN_VARIABLE):
        given.setdefault("cluster.auto_join", Given(joins, CHART_JOIN_VARIABLE, DEFAULT))
    return given


def resolve(settings: Mapping[str, Setting], given: dict[str, Given]) -> dict[str, object]:
    """Parse the raw values in `given`, and return them by setting name. Raises: ConfigError.

    This also reads secrets from their files. For example, if `auth.secret_key_file` is set, the content of that file
    becomes the value of `auth.secret_key`.

    The function modifies `given`: it adds an entry for each such secret, to record where the secret was configured.
    """
    values = {name: _parse(settings[name], entry) for name, entry in given.items()}
    for name in [name for name in values if name in SECRET_FILES]:
        target, entry = name.removesuffix("_file"), given[name]
        rival = given.get(target)
        if not values[name] or (rival and rival.rank > entry.rank):
            continue
        if rival and rival.rank == entry.rank:
            raise ConfigError(f"{entry.source}: {target} is given as well; leave one of them out")
        values[target] = _secret_from_file(settings[target], entry, str(values[name]))
        given[target] = Given(None, entry.source, entry.rank)
    return values


def _parse(setting: Setting, entry: Given) -> object:
    with errors_in(entry.source, ConfigError):
        return setting.kind.parse(entry.value)


def _secret_from_file(setting: Setting, entry: Given, path: str) -> object:
    with errors_in(entry.source, ConfigError):
        secret = read_secret(path)
        # Errors in a key file report line numbers, so its empty lines must be kept.
        return setting.kind.parse(read_text(path) if isinstance(setting.kind, MasterKeyRing) else secret)


# -- The file ----------------------------------------------------------------------------------------------------


def _from_file(settings: Mapping[str, Setting], path: str) -> dict[str, Given]:
    document = read_document(path)
    if document is None:
        return {}
    if not isinstance(document, dict):
        raise ConfigError(f"{path}: expected sections such as server: and storage: at the top")
    sections = {".".join(name.split(".")[:end]) for name in settings for end in range(1, name.count(".") + 1)} | {""}
    return {
        name: Given(value, f"{path}: {name}", FILE) for name, value in _leaves(path, document, "", settings, sections)
    }


def _leaves(
    path: str, node: dict[Any, Any], prefix: str, settings: Mapping[str, Setting], sections: set[str]
) -> Iterator[tuple[str, object]]:
    for key, value in node.items():
        name = f"{prefix}{key}"
        if name in settings:
            if type(value) is int and isinstance(settings[name].kind, Text):  # TOML loses a number's original text
                raise ConfigError(f"{path}: {name}: expected text; put it in quotes")
            yield name, value
        elif name not in sections:
            raise unknown(path, name, [*settings, *sections - {""}] if not prefix else settings)
        elif isinstance(value, dict):
            yield from _leaves(path, value, name + ".", settings, sections)
        elif value is not None:
            raise ConfigError(f"{path}: {name} is a section; its settings go below it, indented")


# -- The environment and the flags -------------------------------------------------------------------------------


def _from_environment(
    settings: Mapping[str, Setting], environ: Mapping[str, str], referred: set[str]
) -> dict[str, Given]:
    """Return the settings that are given as BLEEPSTORE_ environment variables.

    A BLEEPSTORE_ variable that matches no setting is an error. The variables in `referred` are exempt, because the
    configuration file refers to them as ${NAME}.
    """
    by_variable = {setting.variable: setting for setting in settings.values()}
    given = {}
    for variable, value in environ.items():
        if not variable.startswith("BLEEPSTORE_") or _is_not_ours(variable, value):
            continue
        if variable not in by_variable:
            if variable in referred:
                continue
            paths = {name: f"bleepstore.{setting.path}" for name, setting in by_variable.items()}
            raise unknown("environment", variable, [*by_variable, *OTHER_VARIABLES], paths)
        setting = by_variable[variable]
        given[setting.path] = Given(_without_quotes(setting, value), variable, ENVIRONMENT)
    return given


def _without_quotes(setting: Setting, value: str) -> str:
    """Strip the quotes around a value.

    Docker keeps such quotes if a variable comes from `--env-file` or from a list in a Compose file.

    Credentials and object key prefixes are returned unchanged, because their quotes may be intentional. File paths are
    also unchanged, because `clean_path` strips their quotes later.
    """
    if setting.path in SHARED_CREDENTIALS or setting.path.endswith(".prefix") or isinstance(setting.kind, FilePath):
        return value
    return unquoted(value)


def _is_not_ours(variable: str, value: str) -> bool:
    if variable in OTHER_VARIABLES or variable.startswith(TEST_VARIABLES):
        return True
    return bool(_SERVICE_VARIABLE.fullmatch(variable)) or (
        variable.endswith("_PORT") and bool(_SERVICE_URL.match(value))
    )


def _from_flags(settings: Mapping[str, Setting], overrides: Mapping[str, str]) -> dict[str, Given]:
    for name in overrides:
        if name not in settings and name not in (DATA_DIR, *FLAGS_OF_ORIGINS):
            raise unknown("command line", name, settings)
    return {name: Given(value, settings[name].flag, FLAG) for name, value in overrides.items() if name in settings}


def data_dir(overrides: Mapping[str, str], environ: Mapping[str, str]) -> str:
    """Return the data directory, or "" if none is given. Raises: ConfigError."""
    return _path("--data-dir", overrides.get(DATA_DIR), "BLEEPSTORE_DATA_DIR", environ)


def config_file(path: str | None, environ: Mapping[str, str]) -> str:
    """Return the path of the configuration file, or "" if none is given. Raises: ConfigError."""
    return _path("--config", path, "BLEEPSTORE_CONFIG", environ)


def _path(flag: str, path: str | None, variable: str, environ: Mapping[str, str]) -> str:
    with errors_in(variable if path is None else flag, ConfigError):
        return clean_path(environ.get(variable, "") if path is None else path)


def _apply_data_dir(given: dict[str, Given], overrides: Mapping[str, str], environ: Mapping[str, str]) -> None:
    by_flag, directory = DATA_DIR in overrides, data_dir(overrides, environ)
    if by_flag and not directory:
        raise ConfigError("--data-dir: expected a directory")
    if not directory:
        return
    source = "--data-dir" if by_flag else "BLEEPSTORE_DATA_DIR"
    for name, leaf in IN_DATA_DIR.items():
        given.setdefault(name, Given(os.path.join(directory, leaf), source, FLAG if by_flag else ENVIRONMENT))
