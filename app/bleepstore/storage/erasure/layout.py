"""The layout: the document that lists a pool's nodes and disks, and says which disks store which blobs.

A *pool* is the group of disks that one `erasure` backend uses. The first two hexadecimal digits of a blob's reference
select one of 256 *sets*, and the layout lists the disks of each set. Every disk keeps a copy of the layout, and the
copy with the highest version applies. It is stored as a sealed document (sealed.py):

    {"format": 1, "checksum": "…", "pool": "9c1e…", "version": 7, "code": [4, 2],
     "nodes": [{"id": "a", "address": "10.0.0.1:9300", "incarnation": "77d0…"}, …],
     "disks": [{"id": "5be2…", "node": "a", "path": "/disk1", "size_bytes": 4000787030016}, …],
     "sets": ["000305010402", …]}

If the nodes have zones, each also has the member "zone", and the format is 2. Releases before 0.19 refuse that format,
whereas they would take an unknown member in format 1 for damage, and overwrite the layout.
"""

from __future__ import annotations

import functools
from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import asdict, dataclass, replace
from typing import Final

from bleepstore.config.sections.cluster import DATA_MAX, PARITY_MAX
from bleepstore.domain.types import BlobRef
from bleepstore.storage.erasure import sealed
from bleepstore.storage.erasure.code import Code

LAYOUT_FILE: Final = "layout.json"  # in the data directory of a node, whose supervisor writes it
FORMAT: Final = 1
FORMAT_WITH_ZONES: Final = 2
SETS: Final = 256
DISKS_MAX: Final = 256  # a set stores each index in one byte
NODES_MAX: Final = 64
_INTEGER_MAX: Final = (1 << 63) - 1


class UnreadableLayout(ValueError):
    """The layout is damaged, or was written by a newer release."""


class NewerLayout(UnreadableLayout):
    """The layout is intact, but was written by a newer release. It must not be overwritten."""


@dataclass(frozen=True, slots=True)
class Node:
    """A node of a cluster. The fields are stored by name, so they must not be renamed."""

    id: str  # the setting `cluster.node_id`
    address: str  # HOST:PORT of the node's peer listener
    incarnation: str  # a random id of the node's data directory; a wiped node has a new one
    zone: str = ""  # the setting `cluster.zone` as of the node's arrival or the last rebalance

    def to_json(self) -> dict[str, str]:
        return {name: value for name, value in asdict(self).items() if value or name != "zone"}


@dataclass(frozen=True, slots=True)
class Member:
    """A disk of the pool. The fields are stored by name, so they must not be renamed."""

    id: str  # a random id, which is also stored on the disk
    node: str  # the id of the disk's node, or "" if the pool is on one machine and has no nodes
    path: str  # for operators: where the disk was mounted when it was added
    size_bytes: int = 0  # the capacity when the disk was added or rebalanced; a larger disk belongs to more sets

    def __hash__(self) -> int:
        return hash(self.id)

    @property
    def name(self) -> str:
        """How messages refer to the disk."""
        return f"{self.node}:{self.path}" if self.node else self.path


@dataclass(frozen=True, slots=True)
class Layout:
    """One version of a pool's layout.

    `sets[n][i]` is the index in `disks` of the disk that stores fragment `i` of the blobs in set `n`. A disk that is in
    no set is being drained: it is still read, but gets no new fragments.
    """

    pool: str  # a random id of the pool, which also identifies a cluster
    version: int
    code: Code
    disks: tuple[Member, ...]
    sets: tuple[tuple[int, ...], ...]
    nodes: tuple[Node, ...] = ()

    @property
    def target(self) -> Code:
        """The code in which to store blobs: `code`, or copies while the pool has too few disks or nodes for it."""
        width = len(self.sets[0])
        return self.code if width == self.code.width else Code(1, width - 1)

    @property
    def draining(self) -> tuple[Member, ...]:
        """The disks that are in no set."""
        used = set().union(*self.sets)
        return tuple(disk for index, disk in enumerate(self.disks) if index not in used)

    @property
    def pending_copies(self) -> int:
        """How many disks record that a blob needs healing. While all of them are away, no tolerance is promised."""
        return max(2, self.code.parity)

    @property
    def has_zones(self) -> bool:
        return bool(self.nodes and self.nodes[0].zone)  # either all nodes have a zone, or none has

    @property
    def zones(self) -> dict[str, str]:
        """The zone of each node, by the node's id."""
        return {node.id: node.zone for node in self.nodes}

    def disks_of(self, set_number: int) -> tuple[Member, ...]:
        """Return the disks of a set, in the order of their fragments."""
        return tuple(map(self.disks.__getitem__, self.sets[set_number]))

    def domain(self, disk: Member) -> str:
        """Return a disk's failure domain: its node if the pool has several nodes, otherwise the disk itself."""
        return disk.node if len(self.nodes) > 1 else disk.id

    def spread(self, disks: Iterable[Member]) -> list[Member]:
        """Order disks so that the first few are in as many zones as possible, and then in as many failure domains."""
        zones = self.zones
        return in_turns(in_turns(disks, self.domain), lambda disk: zones.get(disk.node, ""))

    def dump(self) -> bytes:
        """Return the layout as JSON. Each set is written as a string, with two hexadecimal digits for each disk."""
        fields = asdict(replace(self, sets=()))  # copying the sets number by number would take milliseconds
        fields |= {"sets": [bytes(each).hex() for each in self.sets], "nodes": [each.to_json() for each in self.nodes]}
        return sealed.dump(fields, FORMAT_WITH_ZONES if self.has_zones else FORMAT)

    @classmethod
    def load(cls, text: bytes) -> Layout:
        """Parse and validate the result of `dump`. Raises: UnreadableLayout."""
        return cls._parse(bytes(text))

    @classmethod
    @functools.lru_cache(maxsize=4)  # every commit and every refresh reads the layout, which seldom changes
    def _parse(cls, text: bytes) -> Layout:
        try:
            found = sealed.load(text, FORMAT_WITH_ZONES)
            layout = cls(
                pool=found["pool"], version=found["version"], code=Code(*found["code"]),
                disks=tuple(Member(**each) for each in found["disks"]),
                sets=tuple(tuple(bytes.fromhex(each)) for each in found["sets"]),
                nodes=tuple(Node(**each) for each in found["nodes"]),
            )  # fmt: skip
        except sealed.NewerFormat as error:
            raise NewerLayout(f"the layout {error}") from error
        except (ValueError, TypeError, KeyError) as error:
            raise UnreadableLayout("the layout is damaged") from error
        if fault := layout.fault():
            raise UnreadableLayout(f"the layout is invalid: {fault}")
        return layout

    def fault(self) -> str | None:
        """Return the first rule that the layout breaks, or None if it is valid."""
        return self._fault_in_fields() or self._fault_in_members() or self._fault_in_sets()

    def _fault_in_fields(self) -> str | None:
        names = [self.pool, *(disk.id for disk in self.disks)]
        names += [text for node in self.nodes for text in (node.id, node.address, node.incarnation)]
        texts = [text for disk in self.disks for text in (disk.node, disk.path)] + [node.zone for node in self.nodes]
        if not all(isinstance(each, str) for each in names + texts) or not all(names):
            return "an id, an address or a path is missing or is not text"
        if any(bool(node.zone) != self.has_zones for node in self.nodes):
            return "some nodes have a zone, and others have none"
        if not _is_between(self.version, 1, _INTEGER_MAX):
            return "the version is not a positive integer"
        if not all(_is_between(disk.size_bytes, 0, _INTEGER_MAX) for disk in self.disks):
            return "the size of a disk is not a number of bytes"
        if not (_is_between(self.code.data, 1, DATA_MAX) and _is_between(self.code.parity, 0, PARITY_MAX)):
            return f"a code has 1 to {DATA_MAX} data fragments and at most {PARITY_MAX} parity fragments"
        return None

    def _fault_in_members(self) -> str | None:
        if not 1 <= len(self.disks) <= DISKS_MAX or len(self.nodes) > NODES_MAX:
            return f"a pool has 1 to {DISKS_MAX} disks and at most {NODES_MAX} nodes"
        for what, values in (
            ("disks have the id", [disk.id for disk in self.disks]),
            ("nodes have the id", [node.id for node in self.nodes]),
            ("nodes have the address", [node.address for node in self.nodes]),
        ):
            for value, count in Counter(values).items():
                if count > 1:
                    return f"{count} {what} {value}"
        nodes = {node.id for node in self.nodes} or {""}
        for disk in self.disks:
            if disk.node not in nodes:
                return f"the disk {disk.path} belongs to the node {disk.node!r}, which is not listed"
        return None

    def _fault_in_sets(self) -> str | None:
        if len(self.sets) != SETS:
            return f"there are {len(self.sets)} sets instead of {SETS}"
        width = len(self.sets[0])
        if width != self.code.width and not 1 <= width <= self.code.parity + 1:
            return f"sets of {width} disks do not suit the code {self.code}"
        for number, indexes in enumerate(self.sets):
            if not len(indexes) == len(set(indexes)) == width or max(indexes) >= len(self.disks):
                return f"set {number} does not consist of {width} different disks of the pool"
        return None


def set_of(ref: BlobRef) -> int:
    """Return the number of the set that stores a blob."""
    return int(ref[:2], 16)


def in_turns[T](items: Iterable[T], group: Callable[[T], str]) -> list[T]:
    """Return the first item of each group, then the second of each, and so on. Otherwise the order is kept."""
    seen, turns = Counter[str](), {}
    for item in items:
        turns[item] = seen[group(item)]
        seen[group(item)] += 1
    return sorted(turns, key=turns.__getitem__)


def _is_between(value: object, least: int, most: int) -> bool:
    return type(value) is int and least <= value <= most
