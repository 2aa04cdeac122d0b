"""The addresses and credentials of the rqlite that `serve` runs. The package `cluster` runs it.

`registry` needs them to build the metadata engine of a node, so this module must not import `cluster`.
"""

from __future__ import annotations

import os
from contextlib import suppress
from dataclasses import replace
from typing import Final

from bleepstore.config import Config
from bleepstore.config.checks.cluster import VOTERS
from bleepstore.config.kinds import ConfigError, host_and_port, host_with_port
from bleepstore.config.sections.metadata import Raft
from bleepstore.storage.erasure.layout import LAYOUT_FILE, Layout, UnreadableLayout
from bleepstore.storage.peers import credentials

USER: Final = "bleepstore"
SECRET_FILE: Final = "secret"  # in `cluster.data_dir`; cluster/node/state.py lists the other files
PORT_FILE: Final = "voters.port"


def connected(config: Config) -> Config:
    """Return `config` with the settings `metadata.raft` that reach the rqlite of `serve`, this node's first.

    Any other configuration is returned unchanged. Raises: ConfigError.
    """
    if not config.manages_rqlite:
        return config
    try:
        if config.is_cluster:
            layout = load_layout(config.cluster.data_dir)
            others = [each.address for each in (layout.nodes if layout else ()) if each.id != config.cluster.node_id]
            raft = raft_settings(config, [config.cluster.advertise_addr, *others])
        else:
            raft = raft_settings(local := of_running_server(config), seat_addresses(local))
    except OSError as error:
        raise ConfigError(f"cluster.data_dir: {error}") from error
    return replace(config, metadata=replace(config.metadata, raft=raft))


def raft_settings(config: Config, addresses: list[str]) -> Raft:
    """Return the settings that reach rqlite on the nodes with these addresses. Raises: OSError."""
    # If the server has never run, there is nothing to connect to, and `config check` must not create any files.
    has_run = config.cluster.secret and os.path.isdir(config.cluster.data_dir)
    return replace(
        config.metadata.raft,
        urls=tuple(map(http_url, addresses)),
        username=USER,
        password=credentials.password(config.cluster.secret),
        ca_file=certificates(config).ca if has_run else "",
        tls_server_name=credentials.SERVER_NAME,
    )


def on_loopback(config: Config) -> Config:
    """Return the cluster settings of a single machine whose disks hold the voters. Raises: OSError.

    The secret is the file `secret` in `cluster.data_dir`, or empty if there is none. It only guards the ports against
    other users of the machine, so it may be lost while the server is stopped.
    """
    address = host_with_port("127.0.0.1", host_and_port(config.cluster.bind_addr)[1])
    secret = ""
    with suppress(FileNotFoundError), open(os.path.join(config.cluster.data_dir, SECRET_FILE), "rb") as file:
        secret = file.read().decode(errors="replace")
    cluster = replace(config.cluster, node_id="local", bind_addr=address, advertise_addr=address, secret=secret)
    return replace(config, cluster=cluster)


def of_running_server(config: Config) -> Config:
    """Like `on_loopback`, but with the server's own ports, which a command is seldom given. Raises: OSError."""
    with suppress(FileNotFoundError, ValueError), open(os.path.join(config.cluster.data_dir, PORT_FILE), "rb") as file:
        config = replace(config, cluster=replace(config.cluster, bind_addr=f":{int(file.read())}"))
    return on_loopback(config)


def seat_addresses(config: Config) -> list[str]:
    """Return the addresses of a single machine's voters. Like a node, each uses the two ports after its address."""
    return [with_port_offset(config.cluster.advertise_addr, 2 * number) for number in range(VOTERS)]


def certificates(config: Config) -> credentials.CertificateFiles:
    return credentials.ensure_files(config.cluster.secret, os.path.join(config.cluster.data_dir, "tls"))


def load_layout(directory: str) -> Layout | None:
    """Return the node's copy of the layout. Return None if it is missing or unreadable. Raises: OSError."""
    with suppress(FileNotFoundError, UnreadableLayout), open(os.path.join(directory, LAYOUT_FILE), "rb") as file:
        return Layout.load(file.read())
    return None  # the disks and the other nodes have copies


def http_url(address: str) -> str:
    """Return the URL of rqlite's HTTP API on the node with this address."""
    return f"https://{http_address(address)}"


def http_address(address: str) -> str:
    return with_port_offset(address, 1)


def raft_address(address: str) -> str:
    """Return the address of the Raft port of the node with this address."""
    return with_port_offset(address, 2)


def with_port_offset(address: str, offset: int) -> str:
    host, port = host_and_port(address)
    return host_with_port(host, port + offset)
