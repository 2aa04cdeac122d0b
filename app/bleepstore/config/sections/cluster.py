"""The settings of a cluster's node, and of the `erasure` backend."""

from __future__ import annotations

import re
from dataclasses import field

from bleepstore.config.kinds import Auto, AutoOr, Choice, Flag, Integer, Size, Text, TextList, secret_setting, setting
from bleepstore.config.paths.relative import FilePath
from bleepstore.config.values.addresses import bind
from bleepstore.util.frozen import frozen_dataclass

DATA_MAX = 16
PARITY_MAX = 8

# What a node keeps in `cluster.data_dir`. See cluster/node/state.py.
STATE_FILE = "node.json"
RAFT_DIRECTORY = "raft"
CONVERTING = "converting"  # a file that exists while `bleepstore cluster init` is unfinished

_NODE_ID = re.compile(r"[A-Za-z0-9_.-]{0,63}", re.ASCII)


def node_id(text: str) -> str | None:
    """Return an error message unless `text` is a valid name of a node or a zone, or empty."""
    return None if _NODE_ID.fullmatch(text) else f"expected up to 63 letters, digits and any of _.-, not {text!r}"


_NAME = Text(node_id)


@frozen_dataclass
class Cluster:
    node_id: str = setting("", _NAME, "name of this node, unique in the cluster; empty: the host name")
    peers: tuple[str, ...] = setting(
        (),
        TextList(Text(bind)),
        "comma-separated HOST:PORT addresses of the cluster's nodes, which may include this one; empty: no cluster",
    )
    discovery: str = setting(
        "static",
        Choice(("static", "dns")),
        "how to find the nodes; static: each peer is one node; dns: each peer's name resolves to several",
    )
    expected_nodes: int = setting(3, Integer(1, 64), "with discovery: dns, the number of nodes that form a new cluster")
    auto_join: bool = setting(
        False, Flag(), "a new, empty node joins the cluster by itself, once all nodes in cluster.peers are running"
    )
    bind_addr: str = setting(
        "0.0.0.0:9300", Text(bind), "HOST:PORT on which to listen for other nodes; rqlite takes the next two ports"
    )
    advertise_addr: str = setting(
        "", Text(bind), "HOST:PORT at which other nodes reach this one; empty: derived from bind_addr and the host name"
    )
    data_dir: str = setting(
        "./data/cluster", FilePath(), "directory for this node's state, its metadata and, by default, its object data"
    )
    secret: str = secret_setting(
        "secret by which the nodes authenticate each other: at least 32 characters, and the same on every node"
    )
    secret_file: str = setting("", FilePath(), "file to read cluster.secret from")
    tls: bool = setting(True, Flag(), "encrypt object data between nodes; metadata is always encrypted")
    rqlited: str = setting(
        "rqlited", Text(), "the rqlited program, as a path or a name on PATH; by default the wheel's own, if it has one"
    )
    read_consistency: str = setting(
        "linearizable",
        Choice(("eventual", "bounded", "session", "leader", "linearizable", "strong")),
        "consistency level of reads with the raft engine; other engines always see every acknowledged write",
    )
    zone: str = setting("", _NAME, "name of this node's rack or availability zone; empty: no zones")


@frozen_dataclass
class Erasure:
    disks: tuple[str, ...] = setting(
        (), TextList(FilePath()), "comma-separated directories, one on each disk; /disk{1...4} stands for four"
    )
    data: int | Auto = setting(
        "auto",
        AutoOr(Integer(1, DATA_MAX)),
        "data fragments per blob; 1: store copies; auto: depends on the number of disks",
    )
    parity: int | Auto = setting(
        "auto", AutoOr(Integer(1, PARITY_MAX)), "parity fragments per blob, which is how many disks may be lost"
    )
    packs: bool = setting(
        True, Flag(), "append small fragments to shared files, on ext4 and XFS; false: a file for each"
    )
    scrub_every_days: int = setting(30, Integer(0, 3_650), "days between automatic scrubs of each disk; 0: disabled")
    scrub_bytes_per_s: int = setting(
        32 << 20, Size(1, 1 << 40), "bytes per second that an automatic scrub reads from each disk"
    )
    heal_bytes_per_s: int = setting(
        0, Size(0, 1 << 40), "bytes per second that each healing task reads and writes; 0: no limit"
    )
    # Not a setting. The parity in MINIO_STORAGE_CLASS_STANDARD. Unlike `parity`, it may differ from an existing pool's.
    minio_parity: int | None = field(default=None, compare=False)
