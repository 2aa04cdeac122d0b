"""The keys, certificates and passwords that every node derives from the cluster's secret.

The certificate files are named after a fingerprint of the secret:

    DATA_DIR/tls/<fingerprint>-ca.pem, <fingerprint>-cert.pem, <fingerprint>-key.pem

A command that is given a wrong secret therefore cannot replace the files that a running node uses.
"""

from __future__ import annotations

import hmac
import json
import os
import re
import secrets
import ssl
import subprocess
import sys
from typing import Final, NamedTuple

from bleepstore.config.model import Config
from bleepstore.storage.local import files
from bleepstore.util import durable_files, file_modes

SERVER_NAME: Final = "bleepstore-node"  # the name in every node's certificate
DERIVE_MAX_S: Final = 60

_PROGRAM: Final = os.path.join(os.path.dirname(__file__), "certificates.py")
_FILE_NAME: Final = re.compile(r"[0-9a-f]{16}-(ca|cert|key)\.pem.*")


class CertificateFiles(NamedTuple):
    """The paths of three PEM files."""

    ca: str
    cert: str
    key: str


def derive_key(secret: str, purpose: str) -> bytes:
    """Return 32 bytes that reveal neither the secret nor the key for any other purpose."""
    return hmac.digest(secret.encode(errors="surrogateescape"), f"bleepstore cluster {purpose}".encode(), "sha256")


def password(secret: str) -> str:
    """Return the password of rqlite's user."""
    return derive_key(secret, "rqlite password").hex()


def ensure_files(secret: str, directory: str | os.PathLike[str]) -> CertificateFiles:
    """Return the certificate files for a secret, creating any that are missing. Raises: OSError.

    Several processes may call this at once, because they all write the same content.
    """
    paths = _paths(secret, directory)
    if not all(map(files.exists, paths)):
        file_modes.make_directories(directory)
        for path, content in zip(paths, _derive_certificates(secret), strict=True):
            write_private(path, content)
    return paths


def remove_outdated_files(config: Config) -> None:
    """Remove the certificate files of other secrets. Only the process that runs the node may call this."""
    directory = _directory(config)
    current = _paths(config.cluster.secret, directory)
    for name in files.names(directory):
        path = os.path.join(directory, name)
        if _FILE_NAME.fullmatch(name) and not path.startswith(current):
            files.unlink(path)


def tls_context(config: Config, *, is_server: bool) -> ssl.SSLContext:
    """Return a context for mutual TLS, which trusts only the cluster's authority. Raises: OSError."""
    directory = _directory(config)
    paths = ensure_files(config.cluster.secret, directory)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if is_server else ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.verify_mode = ssl.CERT_REQUIRED
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    if is_server:
        context.num_tickets = 0  # sessions are never resumed
    try:
        context.load_verify_locations(paths.ca)
        context.load_cert_chain(paths.cert, paths.key)
    except ssl.SSLError as error:
        raise OSError(
            f"the certificates in {directory} are damaged: delete them, and the node recreates them"
        ) from error
    return context


def _directory(config: Config) -> str:
    return os.path.abspath(os.path.join(config.cluster.data_dir, "tls"))


def _paths(secret: str, directory: str | os.PathLike[str]) -> CertificateFiles:
    prefix = os.path.join(os.path.abspath(directory), derive_key(secret, "fingerprint").hex()[:16])
    return CertificateFiles(*(f"{prefix}-{kind}.pem" for kind in CertificateFiles._fields))


def _derive_certificates(secret: str) -> list[str]:
    seed = derive_key(secret, "authority key") + derive_key(secret, "node key")
    # With -P, Python does not search the program's directory, whose modules could hide those of the standard library.
    command = [sys.executable, "-P", _PROGRAM, SERVER_NAME]
    try:
        done = subprocess.run(command, input=seed, capture_output=True, timeout=DERIVE_MAX_S, check=False)
    except subprocess.TimeoutExpired as error:
        raise OSError(f"the cluster's certificates were not created within {DERIVE_MAX_S} s") from error
    try:
        return list(json.loads(done.stdout))
    except ValueError as error:
        cause = done.stderr.decode(errors="replace").strip().rpartition("\n")[2]
        raise OSError(f"cannot create the cluster's certificates: {cause}") from error


def write_private(path: str, content: str) -> None:
    """Create or replace a file durably, with mode 0600. Several processes may do so at once."""
    durable_files.replace(path, content.encode("ascii"), f"{path}.{secrets.token_hex(8)}", 0o600)
