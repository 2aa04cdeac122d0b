"""The certificates and the password that the nodes derive from their secret."""

from __future__ import annotations

import hashlib
import json
import subprocess
import sys
from contextlib import ExitStack, suppress
from http.client import HTTPConnection
from pathlib import Path
from socket import create_connection

import pytest

from bleepstore.config.model import Config
from bleepstore.config.sections.cluster import Cluster
from bleepstore.storage.peers import credentials
from bleepstore.storage.peers.credentials import SERVER_NAME, ensure_files
from tests.support.databases import Rqlite
from tests.support.peers import SECRET, Listener
from tests.support.ports import free_port
from tests.support.waiting import PATIENCE_S, wait_until


def test_every_node_and_release_derives_the_same_credentials(node_dir: Path) -> None:
    """Nodes of different releases must accept each other, so these values must never change."""
    authority = Path(ensure_files(SECRET, node_dir / "tls").ca).read_bytes()
    assert hashlib.sha256(authority).hexdigest()[:16] == "fed75073672e8b78"
    assert credentials.password(SECRET)[:16] == "ada3b6640e2e82a5"
    assert credentials.derive_key(SECRET, "handshake").hex()[:16] == "2ae06dfeb0402907"


def test_a_changed_secret_gets_new_private_files_and_the_node_removes_the_old(node_dir: Path) -> None:
    directory = node_dir / "tls"
    current, other = ensure_files(SECRET, directory), ensure_files("another secret", directory)
    for ours, theirs in zip(map(Path, current), map(Path, other), strict=True):
        assert ours.read_bytes() != theirs.read_bytes()
        assert ours.stat().st_mode & 0o777 == 0o600
    with Listener(node_dir, tls=True):
        assert set(map(str, directory.iterdir())) == set(current)


def test_a_missing_file_is_recreated_and_a_damaged_one_is_named(tmp_path: Path, node_dir: Path) -> None:
    (tmp_path / "tls").mkdir()
    shared = ensure_files(SECRET, node_dir / "tls")
    (tmp_path / "tls" / Path(shared.ca).name).write_bytes(Path(shared.ca).read_bytes())
    key = Path(ensure_files(SECRET, tmp_path / "tls").key)
    assert key.read_bytes() == Path(shared.key).read_bytes()
    key.write_text("")
    with pytest.raises(OSError, match="damaged: delete them"):
        credentials.tls_context(Config(cluster=Cluster(data_dir=str(tmp_path), secret=SECRET)), is_server=True)


@pytest.mark.ci
def test_creating_the_files_does_not_load_cryptography(tmp_path: Path) -> None:
    program = (
        "import sys; from bleepstore.storage.peers import client, credentials, server;"
        "credentials.ensure_files('secret', sys.argv[1]); print('cryptography' in sys.modules)"
    )
    assert subprocess.check_output([sys.executable, "-c", program, tmp_path], text=True) == "False\n"


@pytest.mark.full
def test_rqlite_nodes_form_a_cluster_over_mutual_tls(tmp_path: Path) -> None:
    files = ensure_files(SECRET, tmp_path / "tls")
    flags = ["-node-verify-server-name", SERVER_NAME]
    for side in ("node", "http"):
        flags += [f"-{side}-ca-cert", files.ca, f"-{side}-cert", files.cert, f"-{side}-key", files.key]
        flags += [f"-{side}-verify-client"]
    context = credentials.tls_context(Config(cluster=Cluster(data_dir=str(tmp_path), secret=SECRET)), is_server=False)
    addresses = [f"127.0.0.1:{free_port()}" for _ in range(2)]
    nodes = [Rqlite(tmp_path, f"node{number}", address, addresses) for number, address in enumerate(addresses)]

    def all_are_reachable() -> bool:
        connection = HTTPConnection(SERVER_NAME)
        with suppress(OSError), create_connection(("127.0.0.1", nodes[0].port), PATIENCE_S) as plain:
            connection.sock = context.wrap_socket(plain, server_hostname=SERVER_NAME)
            with connection.sock:
                connection.request("GET", "/nodes?ver=2")
                with connection.getresponse() as response:
                    found = json.load(response)["nodes"] if response.status == 200 else []
            return [node["reachable"] for node in found] == [True, True] and any(node["leader"] for node in found)
        return False

    with ExitStack() as stack:
        for node in nodes:
            process = stack.enter_context(node.launch(flags))
            stack.callback(process.kill)
        wait_until(all_are_reachable, "a cluster of two nodes")
