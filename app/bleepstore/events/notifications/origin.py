"""The URL at which receivers of MinIO's records can reach this server.

It never comes from a request's Host header. A writer could otherwise direct receivers to any address.
"""

from __future__ import annotations

import socket
from contextlib import suppress
from functools import lru_cache
from typing import Final

from bleepstore import runtime
from bleepstore.config.sections.server import Server

_ALL_INTERFACES: Final = ("", "0.0.0.0", "::")  # noqa: S104 - nothing is bound here


def endpoint(server: Server) -> str:
    if server.public_url:
        return server.public_url.rstrip("/")
    host = _own_address() if server.host in _ALL_INTERFACES else server.host
    return f"{'https' if server.tls.cert_file else 'http'}://{f'[{host}]' if ':' in host else host}:{server.port}"


@lru_cache(maxsize=1)
def _own_address() -> str:
    """Return this host's IP address, or else its name. In Kubernetes, pods cannot resolve each other's names."""
    name = socket.gethostname()
    with suppress(OSError, UnicodeError):
        if not (address := runtime.offload(socket.gethostbyname, name)).startswith("127."):
            return address
    return name
