"""The settings that the URLs imply for this node, and their record, from which the other commands get them.

The record is a JSON object of the settings in RECORDED. Each start rewrites it, so it may be lost.
"""

from __future__ import annotations

import json
import os
import secrets
import socket
from collections.abc import Mapping, Sequence
from typing import Final

from bleepstore.cluster.greetings import derived_secret
from bleepstore.cluster.node import state
from bleepstore.config import Config
from bleepstore.config.checks.cluster import DISKS, WILDCARDS
from bleepstore.config.kinds import ConfigError, Given, fill, host_and_port, host_with_port, walk
from bleepstore.config.minio.data_dir import check_minio_data
from bleepstore.config.minio.options import NODE_DIRECTORY, NODE_RECORD
from bleepstore.config.model import all_settings
from bleepstore.config.sources.readers import DEFAULT, FLAG, resolve
from bleepstore.minio.distributed import own_node, urls
from bleepstore.observe.terminal import notify
from bleepstore.util import file_modes

# In the image, root reads the record, which the server's user can write. So no setting here may name a file to read.
RECORDED: Final = (
    "cluster.node_id",
    "cluster.peers",
    "cluster.bind_addr",
    "cluster.advertise_addr",
    "cluster.data_dir",
    DISKS,
    "server.host",
    "server.port",
)
RECORD_MAX_BYTES: Final = 1 << 20
SPARE_FILE: Final = "spare-identity-key"


class FromUrls:
    """Supplies the settings of `server URL…` to `load_with_sources`. `source` says where the URLs were given."""

    def __init__(self, patterns: Sequence[str], source: str) -> None:
        self._patterns, self._source = patterns, source
        self._node: dict[str, Given] = {}  # kept, so that a reload does not depend on DNS

    def __call__(self, config: Config, given: Mapping[str, Given]) -> dict[str, Given]:
        if not config.cluster.secret:
            derived_secret.check_password(config.auth)
        if self._patterns[0].startswith("https://") and not config.server.tls.cert_file:
            raise ConfigError("server: https:// URLs need --certs-dir, a directory with public.crt and private.key")
        self._node = self._node or {
            name: Given(value, self._source, FLAG)
            for name, value in _node_settings(self._patterns, config, given).items()
            if name == DISKS or not _is_chosen(given, name)
        }
        return self._node | _secrets(config, given, self._node)


def from_record(path: str, config: Config, given: Mapping[str, Given], *, uses_data: bool) -> dict[str, Given]:
    """Supply a server's recorded settings to `load_with_sources`. Only flags override them. Raises: ConfigError."""
    try:
        with open(os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK), "rb") as file:
            values = dict(json.loads(file.read(RECORD_MAX_BYTES)))
    except OSError as error:
        raise ConfigError(f"cannot read {path}: {error.strerror}") from None
    except ValueError, TypeError:
        raise ConfigError(f"{path} is damaged. Restart the server, which writes it again") from None
    node = {
        name: Given(values[name], f"the record {path}", FLAG)
        for name in RECORDED
        if name in values and not (_is_chosen(given, name) and given[name].rank == FLAG)
    }
    if uses_data:
        return node | _secrets(config, given, node)
    # A health check calls no other node, so it must not pay for the slow hash while the cluster forms.
    return node | {"cluster.secret": Given(secrets.token_hex(32), "a placeholder", DEFAULT)}


def record(config: Config, data_dir: str) -> None:
    """Record the node's settings on its first drive, and in `data_dir` unless that is empty. A failure only warns."""
    values = {each.path: each.default for each in walk(config) if each.path in RECORDED}
    values["cluster.data_dir"] = os.path.abspath(config.cluster.data_dir)
    if config.server.host in WILDCARDS:
        del values["server.host"]  # with a public address, every command would demand root's password
    for directory in filter(None, (config.storage.erasure.disks[0], data_dir)):
        path = os.path.join(directory, NODE_RECORD)
        try:
            file_modes.make_directories(os.path.dirname(path))
            state.write(path, json.dumps(values, indent=1).encode())
        except OSError as error:
            notify(f"cannot write {path}, which other commands need: {error.strerror}")


def _node_settings(patterns: Sequence[str], config: Config, given: Mapping[str, Given]) -> dict[str, object]:
    nodes = urls.parse(patterns, config.server.port)
    own = own_node.find(list(nodes), config, socket.gethostname())
    for drive in nodes[own]:
        check_minio_data(drive)
    host = "::" if ":" in own.host and config.server.host in WILDCARDS else config.server.host
    port = host_and_port(config.cluster.bind_addr)[1] if _is_chosen(given, "cluster.bind_addr") else own.peer_port
    # The node's state is on its first drive, unless the drives have changed places.
    homes = [os.path.join(drive, NODE_DIRECTORY) for drive in nodes[own]]
    used = (each for each in homes if os.path.exists(os.path.join(each, state.STATE_FILE)))
    return {
        "cluster.node_id": own.node_id,
        "cluster.peers": list(config.cluster.peers) or urls.peer_addresses(list(nodes), port - own.peer_port),
        "cluster.bind_addr": host_with_port(host, port),
        "cluster.advertise_addr": host_with_port(own.host, port),
        "cluster.data_dir": next(used, homes[0]),
        DISKS: nodes[own],
    }


def _is_chosen(given: Mapping[str, Given], name: str) -> bool:
    """Return whether the operator has set this very setting. The image's data directory does not outlive a container."""
    return name in given and bool(given[name].value) and given[name].source not in ("--data-dir", "BLEEPSTORE_DATA_DIR")


def _secrets(config: Config, given: Mapping[str, Given], node: dict[str, Given]) -> dict[str, Given]:
    """Return the settings that keep the cluster and the users' keys working when root's password changes."""
    config, found = fill(config, resolve(all_settings(), node)), {}
    if not config.cluster.secret:
        found["cluster.secret"] = derived_secret.find(config)
    if not config.auth.identity_key and "auth.spare_identity_key_file" not in given:
        spare = os.path.join(config.cluster.data_dir, SPARE_FILE)
        found["auth.spare_identity_key_file"] = Given(spare, "the command's default", DEFAULT)
    return found
