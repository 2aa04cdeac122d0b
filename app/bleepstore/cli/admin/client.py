"""Finds the administration API from a command's flags and configuration."""

from __future__ import annotations

import socket
from contextlib import suppress
from typing import Final
from urllib.parse import urlsplit

from bleepstore.admin_client.connection import CONFIG_HINT, TIMEOUT_S, AdminConnection
from bleepstore.admin_client.endpoint import endpoint
from bleepstore.cli.trust import trusting
from bleepstore.config import Config, ConfigError
from bleepstore.config.kinds import fill, host_and_port
from bleepstore.config.values.addresses import AUTO
from bleepstore.domain.admin_error import AdminError
from bleepstore.util import logins

__all__ = ["ENDPOINT_VARIABLE", "AdminClient", "AdminError"]

ENDPOINT_VARIABLE: Final = "BLEEPSTORE_ADMIN_ENDPOINT"


class AdminClient(AdminConnection):
    """A client for the administration API at `url`. If `url` is empty, the address comes from the configuration.

    `cert_file` is the certificate of the server or of its authority, if the system does not trust that authority.

    Raises: ConfigError if neither `url` nor the configuration gives an address.
    """

    def __init__(self, config: Config, url: str = "", cert_file: str = "") -> None:
        # The container image sets "auto", which derives the address from the S3 port. That address is wrong if the
        # server gets its port or TLS settings from a configuration file that this command was not given.
        hint = f". {CONFIG_HINT}" if not url and config.server.admin_bind in ("", AUTO) else ""
        cert_file = cert_file or ("" if url else config.server.tls.cert_file)
        url = url or endpoint(config, *host_and_port(config.admin_address or _automatic_address(config)))
        url = logins.removed(url)  # it is never sent, and messages quote the URL
        base = url.rstrip("/") if "://" in url else f"http://{url.rstrip('/')}"
        parts = urlsplit(base)
        if parts.scheme not in ("http", "https") or not parts.hostname or parts.path:
            raise ConfigError(f"--endpoint-url: expected http://HOST:PORT or https://HOST:PORT, not {url}")
        super().__init__(config, base, trusting(cert_file, config.client) if parts.scheme == "https" else None, hint)


def _automatic_address(config: Config) -> str:
    """Guess the address of the administration API when none is configured.

    `bleepstore serve --dev` implies `server.admin_bind: auto`, so the guess is the address that this setting gives.

    If the guess is wrong, another program could be listening on that port, and could capture a bearer token and reuse
    it. No guess is therefore made if `auth.admin_token` is set.

    Raises: ConfigError if that token is set, or if no process listens at the guessed address.
    """
    address = fill(config, {"server.admin_bind": AUTO}).admin_address
    reason = "none is configured"
    if config.auth.admin_token:
        reason += ", and auth.admin_token is never sent to a guessed address"
    elif address:
        with suppress(OSError), socket.create_connection(host_and_port(address), TIMEOUT_S):
            return address
        reason += f", and nothing responds at the usual address, {address}"
    raise ConfigError(
        f"the address of the administration API is not known: {reason}. {CONFIG_HINT}. If it has "
        "another S3 port, add --port. The server needs --server.admin_bind auto, which `serve --dev` implies. For any "
        f"other server, use --endpoint-url http://HOST:PORT or the variable {ENDPOINT_VARIABLE}"
    )
