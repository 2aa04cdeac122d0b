"""Translates MinIO's environment variables and its command line (`server DIR --address …`) into settings.

MinIO's variables override the configuration file, and BLEEPSTORE_ variables override MinIO's. The server logs the names
of the variables that have no effect, and restrictions.py refuses those that restrict. Source: "Settings", MinIO
documentation.
"""

from __future__ import annotations

import os
import re
from collections.abc import Mapping
from dataclasses import replace
from typing import TYPE_CHECKING

from bleepstore.config.kinds import ConfigError, Given, fill
from bleepstore.config.paths.relative import unquoted
from bleepstore.config.sections.cluster import PARITY_MAX
from bleepstore.config.sections.storage import endpoint
from bleepstore.util.text_files import read_text

if TYPE_CHECKING:
    from bleepstore.config.model import Config

# In MinIO's order of precedence: the first variable that is set wins.
VARIABLES = {
    "MINIO_ROOT_USER": "auth.access_key",
    "MINIO_ROOT_USER_FILE": "auth.access_key_file",
    "MINIO_ROOT_PASSWORD": "auth.secret_key",
    "MINIO_ROOT_PASSWORD_FILE": "auth.secret_key_file",
    "MINIO_ACCESS_KEY": "auth.access_key",
    "MINIO_ACCESS_KEY_FILE": "auth.access_key_file",
    "MINIO_SECRET_KEY": "auth.secret_key",
    "MINIO_SECRET_KEY_FILE": "auth.secret_key_file",
    "MINIO_DEFAULT_BUCKETS": "server.default_buckets",
    "MINIO_CONSOLE_ADDRESS": "server.console_bind",
    "MINIO_BROWSER_REDIRECT_URL": "server.console_url",
    "MINIO_SERVER_URL": "server.public_url",
    "MINIO_API_CORS_ALLOW_ORIGIN": "server.cors_origins",
    "MINIO_DOMAIN": "server.domain",
    "MINIO_KMS_SECRET_KEY": "encryption.keys",
    "MINIO_KMS_SECRET_KEY_FILE": "encryption.keys_file",
    "MINIO_KMS_AUTO_ENCRYPTION": "encryption.by_default",
    "MINIO_IDENTITY_OPENID_CONFIG_URL": "auth.openid_config_url",
    "MINIO_IDENTITY_OPENID_CLIENT_ID": "auth.openid_client_id",
    "MINIO_IDENTITY_OPENID_CLIENT_SECRET": "auth.openid_client_secret",
    "MINIO_IDENTITY_OPENID_SCOPES": "auth.openid_scopes",
    "MINIO_IDENTITY_OPENID_CLAIM_NAME": "auth.openid_claim_name",
    "MINIO_PROMETHEUS_AUTH_TYPE": "observability.metrics_public",
    "MINIO_SITE_REGION": "server.region",
    "MINIO_REGION": "server.region",
    "MINIO_REGION_NAME": "server.region",
}
ENV_FILE = "MINIO_CONFIG_ENV_FILE"
OPENID_SWITCH = "MINIO_IDENTITY_OPENID_ENABLE"
UPLOAD_EXPIRY = "MINIO_API_STALE_UPLOADS_EXPIRY"
STORAGE_CLASS = "MINIO_STORAGE_CLASS_STANDARD"
UPLOAD_EXPIRY_DAYS, UPLOAD_EXPIRY_DAYS_MAX = 7, 3_650  # the default and the limit of storage.upload_expiry_days
SECRETS_DIR = "/run/secrets"  # the base directory of relative secret file names
_IMAGES_KEY_FILE = "MINIO_KMS_SECRET_KEY_FILE", "kms_master_key"  # MinIO's image sets this even without such a file
CERT_FILE, KEY_FILE = "public.crt", "private.key"  # in --certs-dir
CERTS_DIR = "~/.minio/certs"  # the default of --certs-dir

# For Bitnami's image; see minio/bitnami.py. Our image has no /bitnami, so that directory comes from a mount.
DATA_DIR, BITNAMI_ROOT, BITNAMI_DATA_DIR = "MINIO_DATA_DIR", "/bitnami", "/bitnami/minio/data"
BITNAMI_CERTS_VARIABLE, BITNAMI_CERTS_DIR, BITNAMI_SCHEME = "MINIO_CERTS_DIR", "/certs", "MINIO_SCHEME"

# For `server URL…`; see minio/distributed.
NODE_DIRECTORY = ".bleepstore"  # on each drive; the first drive's is `cluster.data_dir`
NODE_RECORD = f"{NODE_DIRECTORY}/server.json"
VOLUMES, ARGUMENTS = "MINIO_VOLUMES", "the server's arguments"  # the sources of the URLs

_RANGE = re.compile(r"\{\d+\.\.\.\d+\}")
_ON = ("", "on", "true", "t", "1", "enabled")
_DURATION = re.compile(r"(\d{1,9}(?:\.\d{1,9})?)([smhd])", re.ASCII)
_UNITS_S = {"s": 1, "m": 60, "h": 3_600, "d": 86_400}
ENV_FILE_MAX_BYTES = 1 << 20
_ASSIGNMENT = re.compile(r"(?:export\s+)?([\w.-]+)\s*=\s*(.*)")
_BETWEEN_BUCKETS = re.compile(r"[;\s]+")  # Bitnami's image accepts these separators as well as commas


def with_env_file(environ: Mapping[str, str]) -> Mapping[str, str]:
    r"""Return `environ`, overridden by the MINIO_ variables from the file at the path in MINIO_CONFIG_ENV_FILE.

    A missing file is not an error, because MinIO's container image sets the variable to a path that usually does not
    exist.

    As in MinIO, values are taken literally, except that surrounding quotes are removed. The file is not parsed with
    shlex or dotenv, because they would alter passwords that contain "\\" or " #".

    Raises: ConfigError.
    """
    path = environ.get(ENV_FILE, "")
    if not os.path.exists(path):
        return environ
    try:
        lines = [line.strip() for line in read_text(path, ENV_FILE_MAX_BYTES).split("\n")]
    except ValueError as error:
        raise ConfigError(f"{ENV_FILE}: {error}") from None
    found = dict(environ)
    for number, line in enumerate(lines, 1):
        if line and not line.startswith("#"):
            assignment = _ASSIGNMENT.fullmatch(line)
            if assignment is None:
                raise ConfigError(f"{ENV_FILE}: {path}: line {number}: expected NAME=VALUE")
            name, value = assignment.groups()
            if name.startswith("MINIO_") and name != ENV_FILE:
                found[name] = unquoted(value)
    return found


def check_env_file_remains(in_force: Config, wanted: Config) -> None:
    """Reject a configuration reload if MinIO's environment file (MINIO_CONFIG_ENV_FILE) has disappeared.

    The file may have held the root user's credentials, which the reloaded configuration would then lack.

    Raises: ConfigError.
    """
    if ENV_FILE in wanted.ignored_variables and ENV_FILE not in in_force.ignored_variables:
        raise ConfigError(f"{ENV_FILE}: the file is gone, or the server's user cannot access its directory")


def from_environment(environ: Mapping[str, str]) -> dict[str, tuple[str, str]]:
    """Return the settings given by MinIO's environment variables, as {setting: (value, variable name)}.

    As in MinIO, the white space around a value does not count, and empty variables are ignored.
    """
    given: dict[str, tuple[str, str]] = {}
    for variable, path in VARIABLES.items():
        value = environ.get(variable, "").strip()
        # A key can be given directly or in a file. The first variable that is set wins.
        is_set = path in given or f"{path}_file" in given or path.removesuffix("_file") in given
        if path == "server.default_buckets":
            value = _BETWEEN_BUCKETS.sub(",", value)
        elif path == "observability.metrics_public" and value:
            value = "true" if value.lower() == "public" else "false"
        elif path in ("server.console_url", "server.public_url") and endpoint(value):
            continue  # not a URL; only the console needs it, so the server starts and lists it as ignored
        elif (variable, value) == _IMAGES_KEY_FILE and not os.path.lexists(_secret_path(value)):
            continue
        if value and not is_set:
            given[path] = _secret_path(value) if path.endswith("_file") else value, variable
    if is_off(environ.get(OPENID_SWITCH, "")):
        given = {path: entry for path, entry in given.items() if not path.startswith("auth.openid_")}
        given["auth.openid_config_url"] = "", OPENID_SWITCH
    # Only a longer time than ours protects anything: the parts of a slow upload.
    if (days := -(-(seconds_in(environ.get(UPLOAD_EXPIRY, "")) or 0) // _UNITS_S["d"])) > UPLOAD_EXPIRY_DAYS:
        given["storage.upload_expiry_days"] = str(min(days, UPLOAD_EXPIRY_DAYS_MAX)), UPLOAD_EXPIRY
    address = environ.get("MINIO_ADDRESS", "").strip()
    if address:
        given |= {path: (value, "MINIO_ADDRESS") for path, value in _address("MINIO_ADDRESS", address).items()}
    return given


def is_off(value: str) -> bool:
    """Return whether a switch has a value that does not turn it on. An empty one has its default."""
    return value.strip().lower() not in _ON


def seconds_in(text: str) -> int | None:
    """Parse a duration such as "1h30m". Return None for any other text."""
    if not text.strip() or _DURATION.sub("", text.strip()):
        return None
    return int(sum(float(number) * _UNITS_S[unit] for number, unit in _DURATION.findall(text)))


def _address(source: str, text: str) -> dict[str, str]:
    """Convert "host:port" to the settings `server.host` and `server.port`.

    For ":9000", the result contains only `server.port`. Raises: ConfigError.
    """
    host, colon, port = text.rpartition(":")
    if not colon or not port.isdecimal():
        raise ConfigError(f"{source}: expected HOST:PORT or :PORT, not {text!r}")
    return {"server.port": port} | ({"server.host": host.strip("[]")} if host else {})


def volumes(arguments: list[str]) -> list[str]:
    """Return the directories or URLs of `server`, which default to MINIO_VOLUMES. Raises: ConfigError."""
    return arguments or with_env_file(os.environ).get(VOLUMES, "").split()


def has_urls(arguments: list[str]) -> bool:
    """Return whether `server` is to run a node of a cluster. Raises: ConfigError."""
    return any(each.startswith(("http://", "https://")) for each in volumes(arguments))


def overrides(
    directories: list[str], address: str | None, console_address: str | None, certs_dir: str | None
) -> dict[str, str]:
    """Convert the arguments of `server DIRECTORY --address … --certs-dir …` to settings. Raises: ConfigError.

    URLs are left to minio/distributed, because their meaning depends on other settings.
    """
    directories = volumes(directories)
    if not directories:
        raise ConfigError("server: give a directory for the data, or one directory on each of several drives")
    if has_urls(directories):
        flags = {}
    elif len(directories) == 1 and not _RANGE.search(directories[0]):
        flags = {"data_dir": directories[0]}
    else:
        flags = {"storage.erasure.disks": ",".join(directories)}
    if address is not None:
        flags |= {"server.host": "0.0.0.0"} | _address("--address", address)  # noqa: S104  # as MinIO does
        if not address.startswith(":"):
            flags["server.dual_stack"] = "false"
    if console_address is not None:
        flags["server.console_bind"] = console_address
    return flags | pair_in(certs_dir)


def pair_in(certs_dir: str | None) -> dict[str, str]:
    """Return the settings for HTTPS, if the directory has both files."""
    if certs_dir is None:
        return {}
    names = {"server.tls.cert_file": CERT_FILE, "server.tls.key_file": KEY_FILE}
    files = {path: os.path.join(certs_dir, name) for path, name in names.items()}
    return files if all(map(os.path.exists, files.values())) else {}


# Defaults in which `server` differs from `serve`: listen on all addresses, accept Signature Version 2 and any region,
# and allow cross-origin requests from any origin.
DEFAULTS = {
    "server.host": "0.0.0.0",  # noqa: S104
    "server.dual_stack": "true",
    "server.region": "",
    "server.cors_origins": "*",
    "auth.allow_v2": "true",
    "encryption.by_default": "false",  # a master key alone encrypts nothing in MinIO
}


def completed(config: Config, given: Mapping[str, Given], environ: Mapping[str, str]) -> Config:
    """Return the configuration with the final adjustments for MinIO compatibility.

    * The names of the MINIO_ variables that had no effect are recorded in `ignored_variables`.
    * MINIO_BROWSER=off switches the console off.
    * MINIO_STORAGE_CLASS_STANDARD gives the parity of a new pool.
    * The default CORS origin "*" is removed if authentication is off or the secret key is the default. Otherwise any
      web page, opened in a browser that can reach the server, would have full access to the store.
    """
    origins = given.get("server.cors_origins")
    if origins is not None and not origins.rank and not (config.auth.enabled and "auth.secret_key" in given):
        config = replace(config, server=replace(config.server, cors_origins=()))
    used = {entry.source for entry in given.values()}
    if (
        is_off(environ.get("MINIO_BROWSER", ""))
        and config.server.console_bind
        and "server.console_enabled" not in given
    ):
        config = replace(config, server=replace(config.server, console_enabled=False))
        used.add("MINIO_BROWSER")
    used |= {name for name in (OPENID_SWITCH, "MINIO_BROWSER") if not is_off(environ.get(name, ""))}
    if config.storage.uses_pool and (storage_class := environ.get(STORAGE_CLASS, "").strip()):
        config = fill(config, {"storage.erasure.minio_parity": _parity(storage_class)})
        used.add(STORAGE_CLASS)
    if os.path.exists(environ.get(ENV_FILE, "")):
        used.add(ENV_FILE)
    if config.data_dir:
        directory = os.path.abspath(config.data_dir).removesuffix(f"/{NODE_DIRECTORY}")
        used |= {name for name in (VOLUMES, DATA_DIR) if os.path.abspath(environ.get(name, "")) == directory}
    names = {name for name, value in environ.items() if name.startswith("MINIO_") and value}
    return replace(config, ignored_variables=tuple(sorted(names - used)))


def _parity(storage_class: str) -> int:
    found = re.fullmatch(r"EC:(\d{1,2})", storage_class, re.ASCII)
    if found is None or int(found[1]) > PARITY_MAX:
        raise ConfigError(f"{STORAGE_CLASS}: expected EC:0 to EC:{PARITY_MAX}, not {storage_class!r}")
    return int(found[1])


def _secret_path(name: str) -> str:
    return name if os.path.isabs(name) or os.path.exists(name) else os.path.join(SECRETS_DIR, name)
