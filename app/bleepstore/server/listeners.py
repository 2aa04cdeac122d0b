"""The addresses on which the server listens: S3, and optionally metrics, the console, administration and websites."""

from __future__ import annotations

import socket
from collections.abc import Sequence
from functools import cache
from typing import Final

from bleepstore.config import Config
from bleepstore.config.kinds import host_and_port, host_with_port
from bleepstore.config.values.addresses import AUTO
from bleepstore.s3.routing.service_paths import ADMIN, CONSOLE, WEBSITE
from bleepstore.util.frozen import frozen_dataclass

S3: Final = ""  # the name of the S3 listener
METRICS: Final = "metrics"
GRPC: Final = "grpc"

# The connection limit of each listener other than S3 and websites. These connections are counted separately from S3's.
# A worker that has reached its limit of S3 clients therefore still serves probes and scrapers, and those never displace
# S3 clients.
SERVICE_CONNECTIONS_MAX: Final = 64
CONSOLE_CONNECTIONS_MAX: Final = 256  # a browser keeps up to six connections open
CONSOLE_WEIGHT: Final = 1 / 8  # its share of scarce file descriptors, relative to the share of S3


@frozen_dataclass
class Listener:
    """An address on which the server listens. `bind` is in Gunicorn's format, "host:port" or "[host]:port".

    `name` is the listener's purpose, such as "metrics" or "console". It determines which URL paths are served on the
    address (see s3/routing/service_paths.py).
    """

    name: str
    bind: str


def listeners(config: Config) -> tuple[Listener, ...]:
    """Return the configured listeners, with S3 first. A worker inherits its sockets in the same order."""
    server, observability = config.server, config.observability
    host, console = server.host, config.console_address
    if server.dual_stack and host == "0.0.0.0" and _has_dual_stack():  # noqa: S104
        host = "::"
        if console and (server.console_bind == AUTO or console.startswith(":")):
            console = host_with_port(host, host_and_port(console)[1])
    found = [Listener(S3, host_with_port(host, server.port))]
    binds = (
        (METRICS, observability.metrics_bind),
        (CONSOLE, console),
        (ADMIN, config.admin_address),
        (WEBSITE, server.website_bind),
    )
    found += [Listener(name, _with_host(bind, config)) for name, bind in binds if bind]
    return tuple(found)


def grpc_bind(config: Config) -> str:
    """Return the address of the gRPC API, or "" if it is off. Its own process listens there, not Gunicorn."""
    return config.server.grpc_bind and _with_host(config.server.grpc_bind, config)


def names_of(binds: Sequence[str], *configs: Config) -> tuple[str, ...]:
    """Return the name of the listener (such as "metrics" or "console") for each address in `binds`.

    A reload can change the configured addresses while the old sockets stay open, so an address may appear only in an
    earlier configuration. Each address is therefore looked up in all of `configs`, and the first match wins. If there
    is no match, the name is `S3`.
    """
    names = {each.bind: each.name for config in reversed(configs) for each in listeners(config)}
    return tuple(names.get(bind, S3) for bind in binds)


@cache
def _has_dual_stack() -> bool:
    """Return whether a socket on [::] also accepts IPv4. Gunicorn leaves that choice to the system."""
    try:
        with socket.socket(socket.AF_INET6) as probe:
            probe.bind(("::", 0))
            return not probe.getsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY)
    except OSError:
        return False


def _with_host(bind: str, config: Config) -> str:
    host, port = host_and_port(bind)
    # Without a host, listen on all addresses of the main port's family (IPv4 or IPv6).
    return host_with_port(host or ("::" if ":" in config.server.host else "0.0.0.0"), port)  # noqa: S104
