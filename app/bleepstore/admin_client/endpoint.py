"""Builds the URL at which a command can reach the configured server on the same machine."""

from __future__ import annotations

from bleepstore.config import Config

# Clients cannot connect to a wildcard address, so URLs use the loopback address instead.
LOOPBACK_FOR_WILDCARD = {"0.0.0.0": "127.0.0.1", "::": "::1"}  # noqa: S104  # compared, not bound


def endpoint(config: Config, host: str = "", port: int = 0) -> str:
    """Return the URL at which a command on this machine can reach the server.

    By default, this is the URL of the S3 port. To reach another listener, pass its `host` and `port`. If only `port` is
    given, that listener is assumed to listen on all addresses.
    """
    host = host or ("::" if port and ":" in config.server.host else "0.0.0.0" if port else config.server.host)  # noqa: S104
    host = LOOPBACK_FOR_WILDCARD.get(host, host)
    host = f"[{host}]" if ":" in host and not host.startswith("[") else host
    return f"{'https' if config.server.tls.cert_file else 'http'}://{host}:{port or config.server.port}"
