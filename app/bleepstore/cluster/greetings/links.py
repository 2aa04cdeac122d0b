"""Tests all links between the nodes. Raft would notice a broken link between followers only after losing its leader.

    node.links   {nodes: [id]}   -> {broken: {id: reason}}

Each test opens new connections, because an established one outlives a wrong DNS entry or a new firewall rule.
"""

from __future__ import annotations

import socket
import time
from collections.abc import Callable, Sequence
from typing import Any, Final

from bleepstore.cluster.greetings import hello
from bleepstore.config import Config
from bleepstore.config.kinds import host_and_port
from bleepstore.domain.errors import S3Error
from bleepstore.managed_rqlite import http_address, raft_address
from bleepstore.runtime.may_hang import in_parallel
from bleepstore.storage.erasure.layout import Layout, Node
from bleepstore.storage.peers.errors import RemoteError

ROUTE: Final = "node.links"
TEST_MAX_S: Final = 3.0
KEEP_S: Final = 1.0  # how long a success is reused, because every node asks every other at each scrape


def broken_links(config: Config, nodes: Sequence[Node]) -> list[str]:
    """Have each of these nodes test its links to the others, and return a sentence for each failure."""

    def ask(node: Node) -> list[str]:
        others = [each.id for each in nodes if each != node]
        try:
            broken = hello.call(config, node.address, ROUTE, {"nodes": others}, 2 * TEST_MAX_S)["broken"]
        except (S3Error, RemoteError) as error:
            return [f"{node.id} has not tested its links: {error}"]
        return [f"{node.id} cannot reach {other}: {reason}" for other, reason in broken.items()]

    return [sentence for found in in_parallel(ask, nodes).values() for sentence in found]


class LinkTests:
    """Handles the route `node.links`. It connects only to nodes that the layout lists."""

    def __init__(self, config: Config, layout: Callable[[], Layout | None]) -> None:
        self._config = config
        self._layout = layout
        self._good_until_s: dict[str, float] = {}

    def __call__(self, fields: dict[str, Any]) -> dict[str, Any]:
        layout, now_s = self._layout(), time.monotonic()
        asked = [each for each in (layout.nodes if layout else ()) if each.id in fields["nodes"]]
        due = [each for each in asked if now_s >= self._good_until_s.get(each.id, now_s)]
        found = in_parallel(self._test, due, timeout_s=TEST_MAX_S)
        silent = f"One of its ports did not answer within {TEST_MAX_S:g} seconds."
        return {"broken": {each.id: reason for each in due if (reason := found.get(each, silent))}}

    def _test(self, node: Node) -> str:
        """Return why a node cannot be reached, or ""."""
        try:
            greeting = hello.greet(self._config, node.address)
        except (S3Error, RemoteError, ValueError) as error:
            return str(error)
        if greeting.incarnation != node.incarnation:
            return f"Another node, {greeting.node}, answers at {node.address}."
        for address in (http_address(node.address), raft_address(node.address)) if greeting.has_leader else ():
            try:
                socket.create_connection(host_and_port(address), TEST_MAX_S).close()
            except OSError as error:
                return f"The connection to its rqlite at {address} failed: {error.strerror or error}."
        self._good_until_s[node.id] = time.monotonic() + KEEP_S
        return ""
