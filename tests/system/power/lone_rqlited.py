"""One rqlited without BleepStore, so that no other voter and no repair can cover up what it loses."""

from __future__ import annotations

import http.client
import json
import socket
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from random import Random
from typing import Any, Self

from tests.support.components import require_python
from tests.support.ports import free_port
from tests.support.waiting import PATIENCE_S, wait_until
from tests.system.power.disks import Kept, PoweredDisk
from tests.system.power.gate import Gate

ROWS = 20
FLAGS = "-raft-timeout 50ms -raft-election-timeout 50ms -raft-leader-lease-timeout 50ms -raft-snap-int 1h"
APPEND_ENTRIES, REQUEST_VOTE, TIMEOUT_NOW = 0, 1, 3

_FILL = (
    "WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c LIMIT {rows}) "
    "INSERT INTO {table} SELECT printf('%01000d', n) FROM c"
)


class Lone:
    """Each `write` fills a new table, so a later write cannot restore the pages of an earlier one."""

    def __init__(self, program: str, disk: PoweredDisk, gate: Gate, name: str = "one") -> None:
        self.program, self.disk, self.gate, self.name = program, disk, gate, name
        self.directory = disk.path / name
        self.port = free_port()
        self.address = f"127.0.0.1:{self.port + 1}"
        self.tables: list[str] = []
        self._log = disk.path.with_name(f"{name}.log")
        self._process: subprocess.Popen[bytes] | None = None

    @classmethod
    @contextmanager
    def on_new_disk(cls, program: str, folder: Path, file_system: str = "ext4") -> Iterator[Self]:
        with ExitStack() as stack:
            stack.callback((disk := PoweredDisk(folder / "disk", file_system)).remove)
            lone = cls(program, disk, stack.enter_context(closing(Gate(disk.path))))
            stack.callback(lone.kill)
            yield lone

    def launch(self, *flags: str) -> None:
        addresses = ("-http-addr", f"127.0.0.1:{self.port}", "-raft-addr", self.address)
        command = [self.program, "-node-id", self.name, *addresses, *FLAGS.split(), *flags, self.directory]
        with self._log.open("wb") as log:
            self._process = self.gate.submit(lambda: subprocess.Popen(command, stdout=log, stderr=log)).result()

    def start(self, ready: str = "/readyz", *flags: str) -> Self:
        self.launch(*flags)
        wait_until(lambda: self.has_exited() or self.call(ready)[0] == 200, "rqlited to start")
        assert not self.has_exited(), f"does not start: {self.log()[-500:]}"
        return self

    def kill(self) -> None:
        if self._process is not None:
            self._process.kill()
            self._process.wait()

    def cut(self, kept: Kept, seed: object = 0) -> None:
        self.kill()
        self.disk.cut(kept, Random(str(seed)))
        self.gate.set_rule()

    def has_exited(self) -> bool:
        return self._process is None or self._process.poll() is not None

    def log(self) -> str:
        return self._log.read_text()

    def call(self, target: str, body: bytes | list[str] | None = None) -> tuple[int, bytes]:
        """Send a GET, or a POST if there is a body. The status is 0 if the process did not answer."""
        headers = {"Content-Type": "application/json" if isinstance(body, list) else "application/octet-stream"}
        with closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE_S)) as connection:
            try:
                content = json.dumps(body) if isinstance(body, list) else body
                connection.request("GET" if body is None else "POST", target, content, headers)
                response = connection.getresponse()
                return response.status, response.read()
            except OSError, http.client.HTTPException:
                return 0, b""

    def write(self) -> None:
        table = f"t{len(self.tables)}"
        status, reply = self.call("/db/execute", [f"CREATE TABLE {table} (x)", _FILL.format(rows=ROWS, table=table)])
        assert (status, b"error" in reply) == (200, False), f"cannot write: {reply!r}"
        self.tables.append(table)

    def force_members(self, *voters: str, non_voter: str = "") -> None:
        """Make the stopped node a member of a cluster with the nodes at these addresses."""
        others = [
            {"id": each, "address": each, "non_voter": each == non_voter} for each in (*voters, non_voter) if each
        ]
        peers = self.directory / "raft/peers.json"
        peers.write_text(json.dumps([{"id": self.name, "address": self.address}, *others]))
        subprocess.run(["sync", "--file-system", peers], check=True)

    def snapshot(self) -> int:
        """Take a snapshot that leaves almost no log, and return the HTTP status."""
        return self.call("/snapshot?trailing_logs=1", b"")[0]

    def rows(self, tables: list[str], level: str = "strong") -> list[Any]:
        queries = ["PRAGMA integrity_check", *(f"SELECT count(DISTINCT x) FROM {each}" for each in tables)]
        status, reply = self.call(f"/db/query?level={level}", queries)
        results = json.loads(reply).get("results", []) if status == 200 else []
        return [each.get("error") or each["values"][0][0] for each in results]

    def assert_whole(self) -> None:
        found = self.rows(self.tables)
        assert found == ["ok", *[ROWS] * len(self.tables)], f"lost commits: {found}"

    @contextmanager
    def follower(self) -> Iterator[Lone]:
        other = Lone(self.program, self.disk, self.gate, f"{self.name}-follower")
        try:
            other.launch("-raft-non-voter", "-join", self.address, "-join-interval", "100ms", "-join-attempts", "600")
            yield other
        finally:
            other.kill()

    @contextmanager
    def raft_request(self, kind: int, sender: str, **fields: object) -> Iterator[Iterator[Any]]:
        """Send a request as the member at the address `sender`. The result yields an error text and the response."""
        msgpack = require_python("msgpack")
        request = {"ProtocolVersion": 3, "ID": sender, "Addr": sender, **fields}
        with socket.create_connection(("127.0.0.1", self.port + 1), PATIENCE_S) as connection:
            connection.sendall(bytes([1, kind]) + msgpack.packb(request))  # 1 selects Raft on rqlite's shared port
            with connection.makefile("rb", buffering=0) as replies:
                yield msgpack.Unpacker(replies)
