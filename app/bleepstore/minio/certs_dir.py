"""Reads what MinIO's certificate directory holds besides the server's own pair.

    public.crt, private.key              the server's pair; see config/minio/options.py
    NAME/public.crt, NAME/private.key    a pair for further host names
    CAs/*                                authorities for outgoing connections

An unusable file is named in the log. It stops the start only if the server would otherwise fall back to plain HTTP.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from importlib.util import find_spec
from typing import Final

from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError
from bleepstore.config.minio.options import CERT_FILE, KEY_FILE
from bleepstore.server.certificate import FILE_MAX_BYTES, Certificate, names_in
from bleepstore.util import pem, syscalls
from bleepstore.util.text_files import read_bytes

AUTHORITIES: Final = "CAs"
PAIRS_MAX: Final = 64  # each process reads every pair once a second
AUTHORITY_FILES_MAX: Final = 1_000
NAMED_MAX: Final = 20  # the most unused files that the log lists by name


def with_certificates(config: Config, directory: str) -> Config:
    """Return the configuration with the directory's further pairs, its CAs, and the files that are not used."""
    pairs: list[tuple[str, str]] = []
    unused: list[tuple[str, str]] = []
    authorities, is_secure = "", bool(config.server.tls.cert_file)
    for path in _entries(directory, unused):
        name = os.path.basename(path)
        try:
            if name == AUTHORITIES and os.path.isdir(path):
                authorities = "".join(_authorities(path, unused))
            elif name in (CERT_FILE, KEY_FILE):
                if not is_secure:
                    raise ConfigError(f"HTTPS needs both {CERT_FILE} and {KEY_FILE}")
            elif not os.path.isdir(path):
                raise ConfigError(f"only {CERT_FILE}, {KEY_FILE} and directories are read")
            elif not is_secure:
                raise ConfigError(f"HTTPS is off, because {directory} lacks {CERT_FILE} or {KEY_FILE}")
            elif len(pairs) == PAIRS_MAX:
                raise ConfigError(f"at most {PAIRS_MAX} further certificates are served")
            else:
                pairs.append(_pair(path))
        except ConfigError as error:
            unused.append((path, str(error).removeprefix("server.tls: ")))
    if (more := len(unused) - NAMED_MAX) > 0:
        unused[NAMED_MAX:] = [(directory, f"{more} more files are not used")]
    return replace(config, further_pairs=tuple(pairs), authorities=authorities, unused_files=tuple(unused))


def why_no_https(directory: str) -> str:
    """Return why the server's pair cannot be taken from a directory that may be meant to have one, or ""."""
    try:
        is_meant = not {CERT_FILE, KEY_FILE}.isdisjoint(os.listdir(directory))
    except OSError as error:
        if isinstance(error, FileNotFoundError) and not os.path.islink(directory):
            return ""  # MinIO's chart names a directory even without TLS
        return f"{directory}: {error.strerror}"
    for path in (os.path.join(directory, name) for name in (CERT_FILE, KEY_FILE) if is_meant):
        try:
            os.stat(path)
        except OSError as error:
            return f"{path}: {error.strerror}"
    return ""


def trust(authorities: str) -> None:
    """Add CAs to the default authorities of this process and its children. A configured CA file replaces those.

    OpenSSL reads SSL_CERT_FILE. The cloud SDKs ignore it, and read REQUESTS_CA_BUNDLE.
    """
    import ssl

    for_sdks = os.environ.get("REQUESTS_CA_BUNDLE") or os.environ.get("CURL_CA_BUNDLE") or _bundle_of_sdks()
    defaults = {"SSL_CERT_FILE": ssl.get_default_verify_paths().cafile, "REQUESTS_CA_BUNDLE": for_sdks}
    for variable, path in defaults.items():
        with suppress(OSError):  # the operator's variable names a directory or a missing file, so it stays as it is
            before = read_bytes(path) if path else b""
            os.environ[variable] = syscalls.lasting_file("authorities", before + b"\n" + authorities.encode())


def _bundle_of_sdks() -> str | None:
    """Return the CA file that the installed SDKs use by default, without importing them."""
    found = find_spec("certifi") or find_spec("botocore")
    return os.path.join(os.path.dirname(found.origin), "cacert.pem") if found and found.origin else None


def _entries(directory: str, unused: list[tuple[str, str]]) -> list[str]:
    """Return the sorted paths in a directory. Hidden names are omitted: Kubernetes has its own in a mounted secret."""
    try:
        return sorted(os.path.join(directory, name) for name in os.listdir(directory) if not name.startswith("."))
    except OSError as error:
        unused.append((directory, f"it cannot be read: {error.strerror}"))
        return []


def _pair(directory: str) -> tuple[str, str]:
    """Return the paths of a usable certificate and its key. Raises: ConfigError."""
    pair = os.path.join(directory, CERT_FILE), os.path.join(directory, KEY_FILE)
    if not all(map(os.path.isfile, pair)):
        raise ConfigError(f"it needs both {CERT_FILE} and {KEY_FILE}")
    if not names_in(Certificate(*pair).contents[0]):
        raise ConfigError(f"{CERT_FILE} has no DNS name among its subject alternative names")
    return pair


def _authorities(directory: str, unused: list[tuple[str, str]]) -> Iterator[str]:
    for number, path in enumerate(_entries(directory, unused)):
        try:
            if number >= AUTHORITY_FILES_MAX:
                raise ValueError(f"comes after the {AUTHORITY_FILES_MAX} files that are read")
            if not os.path.isfile(path):
                raise ValueError("is not a file")
            yield pem.certificates(read_bytes(path, FILE_MAX_BYTES))
        except OSError as error:
            unused.append((path, f"it cannot be read: {error.strerror}"))
        except ValueError as error:
            unused.append((path, f"it {error}"))
