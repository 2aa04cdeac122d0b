"""Large tables stay within the memory for transfers."""

from __future__ import annotations

import json
import re
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest
import requests

from tests.conftest import StartServer
from tests.support.iceberg import BASE, append
from tests.support.signing import Draft, sign
from tests.support.waiting import wait_until
from tests.system.iceberg.lake import Table, expect

MIB = 1 << 20
LIMIT_BYTES = 128 * MIB


@pytest.fixture
def table(start_server: StartServer) -> Table:
    """A table of 12 MiB."""
    server = start_server(environ={"BLEEPSTORE_SERVER_LIMITS_TRANSFER_MEMORY_BYTES": str(LIMIT_BYTES)})
    server.client().create_bucket(Bucket="lake")
    created = Table.created(server)
    expect(200, created.set_property("large", "x" * (12 * MIB)))
    return created


def counted_bytes(table: Table) -> float:
    found = re.search(
        r"^bleepstore_transfer_memory_bytes (.*)", requests.get(f"{table.server.endpoint}/metrics").text, re.MULTILINE
    )
    assert found
    return float(found[1])


def test_slow_loads_share_one_text_which_is_counted(table: Table) -> None:
    request = sign(Draft("GET", f"{BASE}/lake/{table.path}"), table.catalog.keys).wire()
    with ExitStack() as stack:
        for _ in range(20):
            client = stack.enter_context(socket.socket())
            client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4_096)
            client.connect(("127.0.0.1", table.server.port))
            client.sendall(request)
            assert client.recv(12) == b"HTTP/1.1 200"
        assert 12 * MIB < counted_bytes(table) < LIMIT_BYTES / 2
    wait_until(lambda: not counted_bytes(table), "the memory to be returned")


def test_a_body_is_counted_before_it_arrives(table: Table) -> None:
    head = sign(Draft("POST", f"{BASE}/lake/{table.path}"), table.catalog.keys).head(length=10 * MIB)
    with socket.create_connection(("127.0.0.1", table.server.port)) as client:
        client.sendall(head)
        wait_until(lambda: counted_bytes(table) >= 10 * MIB, "the body to be counted")
    wait_until(lambda: not counted_bytes(table), "the memory to be returned")


def test_commits_that_exceed_the_memory_together_wait_and_all_succeed(table: Table) -> None:
    with ThreadPoolExecutor(12) as pool:
        assert set(pool.map(lambda number: table.set_property(f"p{number}").status, range(12))) == {200}
    metadata = table.metadata()
    assert {f"p{number}" for number in range(12)} <= metadata["properties"].keys()
    assert len(json.dumps(expect(200, table.send("POST", table.path, append(metadata, 1))))) > 12 * MIB
