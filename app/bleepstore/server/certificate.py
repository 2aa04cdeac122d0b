"""Checks the TLS certificate and its private key in the master process.

A bad file then causes one clear error instead of a failure in every worker.
"""

from __future__ import annotations

import ssl
from typing import TYPE_CHECKING

from bleepstore.config.kinds import ConfigError
from bleepstore.util.text_files import plain_path

if TYPE_CHECKING:
    from bleepstore.config import Config


def check_certificate(config: Config) -> None:
    """Check that the configured TLS certificate and key can be loaded. Raises: ConfigError."""
    tls = config.server.tls

    def no_password() -> bytes:
        raise ConfigError(f"server.tls.key_file: {tls.key_file} has a password; remove it with `openssl pkey`")

    if tls.cert_file:
        try:
            with plain_path(tls.cert_file) as cert, plain_path(tls.key_file) as key:
                ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(cert, key, no_password)
        except OSError as error:  # includes SSLError
            raise ConfigError(f"server.tls: {tls.cert_file} and {tls.key_file} do not work together: {error}") from None
