"""The server's listeners: the S3 port, one for websites, one for administration, and ports for some of the service's paths."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from bleepstore.config.kinds import host_and_port
from bleepstore.s3.routing.service_paths import ADMIN, WEBSITE

if TYPE_CHECKING:
    from bleepstore.config import Config

S3: Final = ""  # the name of S3's listener
METRICS: Final = "metrics"
CONSOLE: Final = "console"

# A service listener is for a few probes and scrapers. Their connections are counted separately from those of S3, so a
# full worker still answers them, and they never take the place of S3 clients.
SERVICE_CONNECTIONS_MAX: Final = 64


@dataclass(frozen=True, slots=True)
class Listener:
    """An address that the server listens on. `bind` has gunicorn's form, "host:port" or "[host]:port".

    s3/routing/service_paths.py defines which paths a listener of this `name` answers.
    """

    name: str
    bind: str


def listeners(config: Config) -> tuple[Listener, ...]:
    """Return the configured listeners, S3's first. The sockets that a worker inherits have the same order."""
    server, observability = config.server, config.observability
    found = [Listener(S3, _bind(server.host, server.port))]
    binds = (
        (METRICS, observability.metrics_bind),
        (CONSOLE, server.console_bind),
        (ADMIN, config.admin_address),
        (WEBSITE, server.website_bind),
    )
    for name, bind in binds:
        if bind:
            host, port = host_and_port(bind)
            # Without a host, listen on all addresses of the main port's family (IPv4 or IPv6).
            found.append(Listener(name, _bind(host or ("::" if ":" in server.host else "0.0.0.0"), port)))  # noqa: S104
    return tuple(found)


def names_of(binds: Sequence[str], *configs: Config) -> tuple[str, ...]:
    """Return the listener name of each address in `binds`, from the first configuration that contains it, else S3's.

    Several configurations are needed after a reload that changed the configured addresses but kept the open sockets.
    """
    names = {each.bind: each.name for config in reversed(configs) for each in listeners(config)}
    return tuple(names.get(bind, S3) for bind in binds)


def _bind(host: str, port: int) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
