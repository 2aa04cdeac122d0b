"""A unit with Type=notify hears that the server is ready, from the process that it has started."""

from __future__ import annotations

import socket
import struct
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.cluster import free_range
from tests.support.waiting import PATIENCE_S
from tests.system.cluster.url_nodes import UrlNode, url_nodes

CREDENTIALS = struct.Struct("3i")  # the process, the user and the group


@pytest.fixture
def manager(tmp_path_factory: pytest.TempPathFactory) -> Iterator[socket.socket]:
    """Provide a socket like systemd's, which learns the sender of each message."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as listener:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
        listener.bind(str(tmp_path_factory.mktemp("sd") / "notify"))
        listener.settimeout(PATIENCE_S)
        yield listener


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[list[UrlNode]]:
    yield from url_nodes(tmp_path, 4)


def assert_reports_ready(node: UrlNode, manager: socket.socket) -> None:
    text, [(_, _, sender)], *_ = manager.recvmsg(1_024, socket.CMSG_SPACE(CREDENTIALS.size))
    assert (text, CREDENTIALS.unpack(sender)[0]) == (b"READY=1", node.pid)
    node.client().list_buckets()


def test_several_drives_report_that_they_are_ready(nodes, manager):
    node = nodes[0]
    node.peers, node.address = [f"{node.data_dir}/d{{1...4}}"], f"127.0.0.1:{free_range(7)}"
    node.environ = {"NOTIFY_SOCKET": manager.getsockname()}
    node.start(wait=False)
    assert_reports_ready(node, manager)


def test_a_node_is_ready_only_once_its_cluster_has_formed(nodes, manager):
    first, second, third, _ = nodes
    first.environ = {"NOTIFY_SOCKET": manager.getsockname()}
    first.start_until("node.waiting")
    manager.setblocking(False)
    with pytest.raises(BlockingIOError):
        manager.recv(1)
    manager.settimeout(PATIENCE_S)
    second.start(wait=False)
    third.start(wait=False)
    assert_reports_ready(first, manager)
