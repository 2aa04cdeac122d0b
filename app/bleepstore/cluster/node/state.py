"""What a node remembers about itself and its cluster. Only the node's supervisor changes these files while it runs.

DATA_DIR/node.json     {"format": 1, and the fields of NodeState by name}
DATA_DIR/layout.json   the newest layout that the node knows, in case its disks are lost
DATA_DIR/record-format-N   empty; see storage/peers/record_format.py
DATA_DIR/key-fingerprints, DATA_DIR/encrypts-by-default   see greetings/master_keys.py; the server writes the first
DATA_DIR/raft/         rqlite's directory
DATA_DIR/secret        only on a single machine: a generated secret for its voters
DATA_DIR/voters.port   only on a single machine: the port of `cluster.bind_addr`, for commands
"""

from __future__ import annotations

import json
import os
import secrets
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass, field, fields, replace
from typing import Any, Final

from bleepstore.config.sections import cluster as settings
from bleepstore.managed_rqlite import PORT_FILE, SECRET_FILE
from bleepstore.storage.erasure.layout import LAYOUT_FILE, Layout, Node
from bleepstore.util import durable_files, file_modes

FORMAT: Final = 1
STATE_FILE: Final = settings.STATE_FILE
RAFT_DIRECTORY: Final = settings.RAFT_DIRECTORY
CONVERTING: Final = settings.CONVERTING
CONVERTED_SUFFIX: Final = ".converted"  # of the embedded database, which a conversion keeps


class Refusal(Exception):
    """The node refuses to start, or to do what it was asked. The message names the cause and the remedy."""


class Waiting(Exception):
    """The node cannot serve yet. The message says what it is waiting for."""


@dataclass(frozen=True, slots=True)
class NodeState:
    """The content of node.json. The fields are stored by name, so they must not be renamed."""

    node: str  # the setting `cluster.node_id`
    incarnation: str  # a random id of this data directory
    pool: str = ""  # the cluster's id; empty until a layout lists this incarnation
    counter: int = 0  # grows while the node is in service, and is stored before any other node is told
    seen: Mapping[str, int] = field(default_factory=dict)  # each other incarnation's highest known counter
    is_formed: bool = False  # whether all the nodes of the first layout have joined
    is_outdated: bool = False  # whether another node has proved that this directory is an old copy
    is_founding: bool = False  # whether this node is starting a new Raft cluster
    raft_counter: int = 0  # the lowest value that the stamp in the Raft directory may have; 0: no Raft state yet
    raft_address: str = ""  # the address at which Raft knows this node; empty: it has yet to join
    voters: tuple[str, ...] = ()  # the Raft ids of the voters, as last seen


class StateFile:
    """The state of a running node. Any thread may read `state`, which changes only after the file has."""

    def __init__(self, directory: str, state: NodeState) -> None:
        self.directory = directory
        self.state = state

    def update(self, **changes: Any) -> None:
        """Store new values for some fields, unless they are unchanged. Raises: OSError."""
        self.store(replace(self.state, **changes))

    def store(self, state: NodeState) -> None:
        if state != self.state:
            save(self.directory, state)
            self.state = state


def new(node_id: str) -> NodeState:
    """Return the state of a node that belongs to no cluster."""
    return NodeState(node_id, secrets.token_hex(16))


def raft_id(node: Node | NodeState) -> str:
    """Return a node's id in Raft. It includes the incarnation, because a wiped voter has forgotten its votes."""
    return f"{node.node if isinstance(node, NodeState) else node.id}-{node.incarnation[:8]}"


def replace_advice(node_id: str, new_address: str = "") -> str:
    """Return a clause that tells the operator how to replace a node."""
    if new_address:
        return f"run `bleepstore cluster replace {node_id} --address {new_address}` on another node"
    return f"run `bleepstore cluster replace {node_id}` on another node"


def load(directory: str) -> NodeState | None:
    """Return the state in a data directory, or None if there is none. Raises: Refusal, OSError."""
    path = os.path.join(directory, STATE_FILE)
    if (text := read(path)) is None:
        return None
    try:
        found = json.loads(text)
        if found["format"] > FORMAT:
            raise Refusal(f"{path} was written by a newer version of BleepStore: run that version")
        values = {each.name: found[each.name] for each in fields(NodeState)}
        values["voters"] = tuple(values["voters"])
        state, example = NodeState(**values), new("")
        if any(type(value) is not type(getattr(example, name)) for name, value in values.items()):
            raise TypeError
    except ValueError, TypeError, KeyError:
        raise Refusal(f"{path} is damaged. Rename it and start the node, which then says how to rejoin") from None
    return state


def save(directory: str, state: NodeState) -> None:
    """Store the state durably, creating the directory if necessary. Raises: OSError."""
    file_modes.make_directories(directory)
    write(os.path.join(directory, STATE_FILE), json.dumps({"format": FORMAT, **asdict(state)}, indent=1).encode())


def save_layout(directory: str, layout: Layout) -> None:
    write(os.path.join(directory, LAYOUT_FILE), layout.dump())


def ensure_secret(directory: str) -> None:
    """Generate the secret of a single machine, unless it has one. Raises: OSError."""
    if not read(path := os.path.join(directory, SECRET_FILE)):
        write(path, secrets.token_hex(32).encode())


def save_port(directory: str, port: int) -> None:
    """Save the port of a single machine's voters for commands. If the write fails, commands use their own settings."""
    path, content = os.path.join(directory, PORT_FILE), str(port).encode()
    if (saved := read(path)) != content:
        if saved is not None:
            os.unlink(path)
        with suppress(OSError):
            write(path, content)


def read(path: str) -> bytes | None:
    """Return the content of a small file, or None if it does not exist. Raises: OSError."""
    try:
        with open(path, "rb") as file:
            return file.read()
    except FileNotFoundError:
        return None


def write(path: str, content: bytes) -> None:
    """Replace a file atomically and durably. Only one thread at a time may write to a path. Raises: OSError."""
    try:
        durable_files.replace(path, content)
    except OSError as error:
        error.filename = path
        raise
