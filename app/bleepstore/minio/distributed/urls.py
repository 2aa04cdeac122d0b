"""Parses the URLs of a cluster's drives, and gives each node an id and its ports."""

from __future__ import annotations

import hashlib
import os
import re
from collections.abc import Sequence
from typing import Final, NamedTuple

from bleepstore.config.checks.cluster import DISKS_MAX, VOTERS, expand_ranges
from bleepstore.config.kinds import ConfigError, host_with_port
from bleepstore.config.sections.server import PORT_MAX
from bleepstore.config.values.addresses import hostname
from bleepstore.storage.erasure.layout import NODES_MAX

USUAL_PORT: Final = 9000
PEER_PORTS: Final = 3  # the peer protocol, rqlite's API and Raft
PEER_PORT_DISTANCE: Final = 300
ID_CHARS_MAX: Final = 63

_URL: Final = re.compile(r"https?://(?:\[([0-9A-Fa-f:.]+)\]|([\w.-]+))(?::(\d{1,5}))?/+([^?#{},]+)", re.ASCII)


class Endpoint(NamedTuple):
    """A node's S3 address. Existing clusters depend on `node_id` and `peer_port`, so their rules must not change."""

    host: str
    port: int

    def __str__(self) -> str:
        return host_with_port(self.host, self.port)

    @property
    def node_id(self) -> str:
        name = self.host.replace(":", "_") + ("" if self.port == USUAL_PORT else f"-{self.port}")
        if len(name) <= ID_CHARS_MAX:
            return name
        ending = f"-{hashlib.sha256(name.encode()).hexdigest()[:8]}"
        return name.partition(".")[0][: ID_CHARS_MAX - len(ending)] + ending

    @property
    def peer_port(self) -> int:
        """9300 for the port 9000, 9303 for 9001, and so on, so that nodes on consecutive ports can share a host."""
        return self.port + PEER_PORT_DISTANCE + (PEER_PORTS - 1) * (self.port % 100)


def parse(urls: Sequence[str], default_port: int) -> dict[Endpoint, list[str]]:
    """Return the drives of each node, in the order given. MinIO's server pools are merged. Raises: ConfigError."""
    if any("@" in url.partition("://")[2].partition("/")[0] for url in urls):
        raise ConfigError("server: a URL must not contain a user or a password")
    if len({url.partition("://")[0] for url in urls}) > 1:
        raise ConfigError("server: give only directories, only http:// URLs, or only https:// URLs")
    nodes: dict[Endpoint, list[str]] = {}
    for url in (each for pattern in urls for each in expand_ranges(pattern, "server")):
        node, drive = _split(url, default_port)
        if drive in nodes.setdefault(node, []):
            raise ConfigError(f"server: {url} is listed twice")
        nodes[node].append(drive)
        if len(nodes) > NODES_MAX or len(nodes[node]) > DISKS_MAX:
            raise ConfigError(f"server: the URLs can name at most {NODES_MAX} nodes, with {DISKS_MAX} drives each")
    if len(nodes) < VOTERS:
        raise ConfigError(
            f"server: a cluster needs {VOTERS} nodes to survive the loss of one, but the URLs name {len(nodes)}. "
            "For a single machine, give its directories instead"
        )
    _check_drives(nodes)
    return nodes


def peer_addresses(nodes: Sequence[Endpoint], shift: int) -> list[str]:
    """Return the value of `cluster.peers`, with `shift` added to each port. Raises: ConfigError."""
    taken = set(nodes)
    for node in nodes:
        for port in range(node.peer_port + shift, node.peer_port + shift + PEER_PORTS):
            if not 0 < port <= PORT_MAX or (node.host, port) in taken:
                raise ConfigError(
                    f"server: {node} would need the port {port} for the cluster, which is out of range or has another "
                    "use. Choose other ports in the URLs, or set cluster.bind_addr and cluster.peers"
                )
            taken.add(Endpoint(node.host, port))
    return [host_with_port(node.host, node.peer_port + shift) for node in nodes]


def _split(url: str, default_port: int) -> tuple[Endpoint, str]:
    if found := _URL.fullmatch(url):
        node = Endpoint((found[1] or found[2]).lower().removesuffix("."), int(found[3] or default_port))
        drive = os.path.normpath("/" + found[4].lstrip("/"))
        if node.host and not hostname(node.host) and 0 < node.port <= PORT_MAX and drive != "/":
            return node, drive
    raise ConfigError(f"server: expected http://HOST[:PORT]/DIRECTORY, with ranges such as {{1...4}}, not {url!r}")


def _check_drives(nodes: dict[Endpoint, list[str]]) -> None:
    users: dict[tuple[str, str], Endpoint] = {}
    for node, drives in nodes.items():
        for drive in drives:
            if (other := users.setdefault((node.host, drive), node)) != node:
                raise ConfigError(f"server: {other} and {node} are on one host, so they cannot both use {drive}")
