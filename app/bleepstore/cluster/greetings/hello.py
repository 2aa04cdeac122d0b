"""The calls that other supervisors and commands make to a supervisor.

    node.hello     {}         -> the fields of Hello
    node.layout    {}         -> {layout}: the text of `Layout.dump`
    node.prepare   {}         -> {node, disks}: the fields of a Node and of its Members
    node.pause     {seconds}  -> {}
    node.room      {}         -> {bytes}: the free space on the Raft directory's disk, plus its databases

A reader ignores fields that it does not know, and uses the default for those that are absent.
"""

from __future__ import annotations

import hmac
from collections.abc import Mapping
from contextlib import closing
from dataclasses import astuple, dataclass, field, fields
from typing import Any, Final

from bleepstore.cluster.node.state import Refusal
from bleepstore.config import Config
from bleepstore.config.paths.description import describe_locations
from bleepstore.storage.erasure.layout import Layout, Member, Node
from bleepstore.storage.peers.client import Peer
from bleepstore.storage.peers.credentials import derive_key
from bleepstore.storage.peers.handshake import Identity

COLD_TIER: Final = "the cold tier"  # in `Hello.settings`
HELLO_MAX_S: Final = 5.0
PREPARE_MAX_S: Final = 60.0

# The values of `Hello.status`.
WAITING: Final = "waiting"  # for other nodes, a leader or an operator's command
REFUSED: Final = "refused"  # the node must not take part until an operator has acted
STARTING: Final = "starting"
SERVING: Final = "serving"
PAUSED: Final = "paused"
STOPPING: Final = "stopping"

_ANY_NODE: Final = Identity()


@dataclass(frozen=True, slots=True)
class Hello:
    """A node's greeting: its identity and current state. The fields are sent by name, so they must not be renamed."""

    node: str
    incarnation: str
    address: str  # the setting `cluster.advertise_addr`
    run: str = ""  # a random id of the supervisor process
    pool: str = ""  # empty while the node belongs to no cluster
    status: str = WAITING
    reason: str = ""  # why the node is waiting or refused
    release: str = ""
    clock_ms: int = 0  # the wall clock
    uptime_s: int = 0
    layout_version: int = 0
    counter: int = 0  # 0 until the node has been admitted
    seen: Mapping[str, int] = field(default_factory=dict)  # see NodeState
    settings: Mapping[str, str] = field(default_factory=dict)  # see `shared_settings`
    founders: tuple[str, ...] = ()  # the incarnations with which the node is ready to form a new cluster
    is_formed: bool = False
    has_raft: bool = False  # whether the node's rqlite has ever been a member
    has_leader: bool = False  # whether the node's rqlite knows a leader
    operation: str = ""  # the id and the number of the newest commit in the node's database; see gaps.py
    operation_number: int = 0
    voter: str = ""  # the state of the node's rqlited, as JSON; see voter_reports.py
    record_format: int = 0  # see storage/peers/record_format.py
    zone: str = ""  # the setting `cluster.zone`; the layout may still have another
    cold_tier_error: str = ""  # why the node cannot read from the cold tier; see tiering/raft/read_check.py
    outsiders: str = ""  # the nodes that its URLs name but that are not members, as space-separated addresses
    code_objection: str = ""  # set only by empty nodes; see `founding.objection`
    has_clients: bool = True  # whether the node has just had requests; see node/idle.py
    master_keys: str = ""  # their fingerprints, separated by spaces; see master_keys.py
    encrypts_by_default: bool = False  # whether the node knows that all nodes have had its master key

    def to_json(self) -> dict[str, Any]:
        return {name: getattr(self, name) for name in self.__slots__}  # `asdict` would copy every value

    @classmethod
    def parse(cls, found: Any) -> Hello:
        """Build a Hello from JSON. Raises: ValueError."""
        example = cls("", "", "")
        try:
            values = {each.name: found[each.name] for each in fields(cls) if each.name in found}
            values["founders"] = tuple(values.get("founders", ()))
            hello = cls(**values)
            is_valid = (
                all(type(getattr(hello, name)) is type(getattr(example, name)) for name in values)
                and all(type(each) is int for each in hello.seen.values())
                and all(type(each) is str for each in (*hello.settings.values(), *hello.founders))
            )
        except TypeError:
            is_valid = False
        if not is_valid:
            raise ValueError("the greeting is malformed")
        return hello


def shared_settings(config: Config) -> dict[str, str]:
    """Return the settings on which all nodes must agree, by name. Secrets are replaced by keyed digests."""
    auth, erasure = config.auth, config.storage.erasure

    def digest(*values: object) -> str:
        return "#" + hmac.digest(derive_key(config.cluster.secret, "settings"), repr(values).encode(), "sha256").hex()

    tiered = {}
    if config.storage.backend == "tiered":
        tiered = {COLD_TIER: describe_locations(config)["cold_tier"], "storage.tiered": digest(config.storage.tiered)}
    return {
        "auth.access_key": digest(auth.access_key),
        "auth.secret_key": digest(auth.secret_key),
        "auth.identity_key": digest(auth.identity_key),
        "encryption.keys": digest(*map(astuple, config.encryption.keys)),
        "metadata.engine": config.metadata.engine,
        "metadata.raft.urls": "set" if config.metadata.engine == "raft" and not config.manages_rqlite else "empty",
        "storage.erasure.data": str(erasure.data),
        "storage.erasure.parity": str(erasure.parity),
        "storage.backend": config.storage.backend,
        **tiered,
    }


def greet(config: Config, address: str) -> Hello:
    """Fetch a node's greeting. This changes nothing on the node. Raises: PeerUnavailable."""
    return Hello.parse(call(config, address, "node.hello", {}, HELLO_MAX_S))


def fetch_layout(config: Config, address: str) -> Layout:
    """Return a node's layout. Raises: PeerUnavailable, UnreadableLayout, Refusal if the node has none."""
    return Layout.load(call(config, address, "node.layout", {}, HELLO_MAX_S)["layout"].encode())


def prepare(config: Config, address: str) -> tuple[Node, list[Member]]:
    """Make a node ready to be listed in a layout, and return it with its disks. The call may be repeated.

    A node that is refused because of its data directory gets a new incarnation. Its disks keep their ids.
    Raises: PeerUnavailable; Refusal if the node is a member already, or if its settings differ from the cluster's.
    """
    found = call(config, address, "node.prepare", {}, PREPARE_MAX_S)
    return Node(**found["node"]), [Member(**each) for each in found["disks"]]


def pause(config: Config, address: str, seconds: float) -> None:
    """Stop a node's S3 server for `seconds`, and wait until it has exited. 0 ends a pause. Raises: PeerUnavailable."""
    call(config, address, "node.pause", {"seconds": seconds}, config.server.shutdown_timeout_s + PREPARE_MAX_S)


def available_bytes(config: Config, address: str) -> int:
    """Return how much disk space a node has for its metadata. Raises: PeerUnavailable."""
    return int(call(config, address, "node.room", {}, HELLO_MAX_S)["bytes"])


def call(
    config: Config, address: str, route: str, payload: dict[str, Any], timeout_s: float, expected: Identity = _ANY_NODE
) -> dict[str, Any]:
    """Call a supervisor's route on a new connection. Raises: Refusal, and the errors of `Peer.call`."""
    with closing(Peer(config, address, lambda: Identity(config.cluster.node_id), expected)) as peer:
        return peer.call(route, payload, timeout_s, errors=(Refusal,))
