"""Nodes that are started with MinIO's distributed command line, on consecutive ports of one host."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from pathlib import Path

from tests.support.cluster import RunningNode, free_range
from tests.support.components import require_database
from tests.support.servers import RunningServer
from tests.support.waiting import wait_until


class UrlNode(RunningNode):
    """A node whose `peers` are URLs. Its commands get none of the server's arguments, as under `docker exec`."""

    def command(self) -> list[str]:
        return [
            sys.executable, "-m", self.module, "server", "--address", f":{self.port}", "--workers", "1",
            "--data-dir", str(self.data_dir), "--cluster.bind_addr", self.address, *self.peers,
        ]  # fmt: skip

    def environment(self) -> dict[str, str]:
        return RunningServer.environment(self) | {"BLEEPSTORE_CLUSTER_RQLITED": require_database("rqlited")}

    @property
    def url(self) -> str:
        return f"{self.endpoint}{self.data_dir}/d{{1...2}}"

    def start_until(self, text: str) -> str:
        """Start the node, wait until it logs this text, and return what it has logged."""
        before = len(self.log())
        self.start(wait=False)
        wait_until(lambda: text in self.log()[before:], f"{self.log_path} to say {text!r}")
        return self.log()[before:]


def url_nodes(folder: Path, count: int) -> Iterator[list[UrlNode]]:
    """Yield nodes whose URLs name all but the last, and kill them afterwards."""
    while (first := free_range(4 * count)) % 100 > 100 - count:  # the peer ports are consecutive only within a hundred
        pass
    made = [
        UrlNode(folder / f"n{n}", port=first + n, address=f"127.0.0.1:{first + count + 3 * n}") for n in range(count)
    ]
    for node in made:
        node.peers = [each.url for each in made[:-1]]
    yield made
    for node in made:
        node.kill9()
