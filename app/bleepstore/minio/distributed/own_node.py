"""Finds out which of the URLs' nodes this process is. All nodes get the same command line."""

from __future__ import annotations

import socket
import time
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from bleepstore.config import Config
from bleepstore.config.checks.cluster import WILDCARDS
from bleepstore.config.kinds import ConfigError
from bleepstore.minio.distributed.urls import Endpoint
from bleepstore.observe.terminal import notify

RESOLVE_MAX_S: Final = 60.0  # an orchestrator may publish a container's name only after it has started
RESOLVE_EVERY_S: Final = 1.0


def find(nodes: Sequence[Endpoint], config: Config, host_name: str, wait_s: float = RESOLVE_MAX_S) -> Endpoint:
    """Return the node with this server's port and name, or else with one of its addresses. Raises: ConfigError."""
    server, host_name = config.server, host_name.lower()
    candidates = [each for each in nodes if each.port == server.port]
    if not candidates:
        raise ConfigError(f"server: no URL has this server's port, {server.port}. Give its port with --address :PORT")
    for named in (
        [each for each in candidates if each.node_id == config.cluster.node_id],
        [each for each in candidates if each.host == server.host.lower()],
        [each for each in candidates if _is_same_name(each.host, host_name) and server.host in WILDCARDS],
    ):
        if len(named) == 1:
            return named[0]
    local, unresolved = _by_address(candidates, server.host, wait_s)
    if len(local) == 1:
        return local[0]
    cause = f"{local[0]} and {local[1]} are both" if local else "none of the URLs is"
    raise ConfigError(
        f"server: {cause} this machine, whose host name is {host_name}. "
        + (f"Cannot resolve {', '.join(unresolved)}. " if unresolved else "")
        + f"Set BLEEPSTORE_CLUSTER_NODE_ID to one of {', '.join(each.node_id for each in candidates)}"
    )


def _is_same_name(one: str, other: str) -> bool:
    """Return whether two names are equal, except that one may lack the domain."""
    return f"{one}.".startswith(f"{other}.") or other.startswith(f"{one}.")


def _by_address(nodes: Sequence[Endpoint], listen_host: str, wait_s: float) -> tuple[list[Endpoint], list[str]]:
    """Return the nodes at whose address this server will listen, and the names that do not resolve."""
    until_s, is_reported = time.monotonic() + wait_s, False
    while True:
        found = {each: _addresses(each.host) for each in nodes}
        if listen_host in WILDCARDS:
            own = {address for addresses in found.values() for address in addresses if _is_local(address)}
        else:
            own = _addresses(listen_host)
        local, unresolved = (
            [each for each in nodes if found[each] & own],
            [each.host for each in nodes if not found[each]],
        )
        if local or not unresolved or time.monotonic() >= until_s:
            return local, unresolved
        if not is_reported:
            notify(f"waiting for DNS, because this node may be {' or '.join(unresolved)}")
            is_reported = True
        time.sleep(RESOLVE_EVERY_S)


def _addresses(host: str) -> set[str]:
    with suppress(OSError):
        return {str(each[4][0]) for each in socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)}
    return set()


def _is_local(address: str) -> bool:
    with suppress(OSError), socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET) as probe:
        probe.bind((address, 0))
        return True
    return False
