"""The layout: the document that lists a pool's nodes and disks, and says which disks store which blobs.

A *pool* is the group of disks that one `erasure` backend uses. The first two hexadecimal digits of a blob's reference
select one of 256 *sets*, and the layout lists the disks of each set. Every disk keeps a copy of the layout, and the
copy with the highest version applies.
"""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass
from typing import Any, Final

from bleepstore.domain.types import BlobRef
from bleepstore.storage.erasure.code import Code

FORMAT: Final = 1
SETS: Final = 256


class UnreadableLayout(ValueError):
    """The layout is damaged, or was written by a newer release."""


@dataclass(frozen=True, slots=True)
class Node:
    """A node of a cluster. The fields are stored by name, so they must not be renamed."""

    id: str  # the setting `cluster.node_id`
    address: str  # HOST:PORT of the node's peer listener
    incarnation: str  # a random id of the node's data directory; a wiped node has a new one


@dataclass(frozen=True, slots=True)
class Member:
    """A disk of the pool. The fields are stored by name, so they must not be renamed."""

    id: str  # a random id, which is also stored on the disk
    node: str  # the id of the disk's node, or "" if the pool is on one machine and has no nodes
    path: str  # for operators: where the disk was mounted when it was added
    size_bytes: int = 0  # the capacity when the disk was added; a larger disk belongs to more sets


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
        """The code in which blobs belong: `code`, or copies while the pool has too few disks or nodes for `code`."""
        width = len(self.sets[0])
        return self.code if width == self.code.width else Code(1, width - 1)

    def disks_of(self, set_number: int) -> tuple[Member, ...]:
        """Return the disks of a set, in the order of their fragments."""
        return tuple(self.disks[index] for index in self.sets[set_number])

    def domain(self, disk: Member) -> str:
        """Return a disk's failure domain: its node if the pool has several nodes, otherwise the disk itself."""
        return disk.node if len(self.nodes) > 1 else disk.id

    def dump(self) -> bytes:
        """Return the layout as JSON. Each set is written as a string, with two hexadecimal digits for each disk."""
        document = asdict(self) | {"format": FORMAT, "sets": [bytes(each).hex() for each in self.sets]}
        return json.dumps(document, separators=(",", ":")).encode()

    @classmethod
    def load(cls, text: bytes) -> Layout:
        """Parse the result of `dump`. Raises: UnreadableLayout."""
        try:
            found: dict[str, Any] = json.loads(text)
            if found["format"] > FORMAT:
                raise UnreadableLayout("the layout was written by a newer version of BleepStore: run that version")
            return cls(
                found["pool"],
                found["version"],
                Code(*found["code"]),
                tuple(Member(**each) for each in found["disks"]),
                tuple(tuple(bytes.fromhex(each)) for each in found["sets"]),
                tuple(Node(**each) for each in found["nodes"]),
            )
        except UnreadableLayout:
            raise
        except (ValueError, TypeError, KeyError) as error:
            raise UnreadableLayout("the layout is damaged") from error


def set_of(ref: BlobRef) -> int:
    """Return the number of the set that stores a blob."""
    return int(ref[:2], 16)
