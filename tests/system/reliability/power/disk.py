"""A simulated disk that tracks what was synced, and produces the states that a power cut could leave.

* File: each page or sector written since the file's last sync may or may not survive, in any order.

* Directory: each name created, renamed or removed since the directory's last sync may be in any state that it has had
  since that sync.

So a synced file may have no name, a deleted file may reappear, and a later write may survive without an earlier one.
Real file systems give stronger guarantees: most preserve the order of directory changes. Code that is safe on this disk
is therefore safe on them too.
"""

from __future__ import annotations

import enum
import os
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from random import Random

PAGE_BYTES = 4_096
SECTOR_BYTES = 512


class Cut(enum.Enum):
    """What a power cut does to the changes that were not synced."""

    NOTHING_KEPT = enum.auto()
    ONLY_DELETIONS = enum.auto()  # the worst case for code that deletes before its commit is durable
    ALL_KEPT = enum.auto()  # the same as killing the process
    ANY = enum.auto()


@dataclass(eq=False)
class File:
    """A simulated file.

    `pending` has the writes (offset, bytes) and new lengths since the last sync. `settled` counts the earlier changes.
    """

    synced: bytes = b""
    pending: list[tuple[int, bytes] | int] = field(default_factory=list)
    settled: int = 0

    def settle(self, until: int) -> None:
        """Make the first `until` changes durable."""
        count = max(until - self.settled, 0)
        if count:
            self.synced = _applied(self.synced, self.pending[:count])
            del self.pending[:count]
            self.settled += count

    def after(self, cut: Cut, random: Random) -> bytes:
        if not self.pending or cut in (Cut.NOTHING_KEPT, Cut.ONLY_DELETIONS):
            return self.synced
        fate = random.choice(("kept", "lost", "pages", "sectors")) if cut is Cut.ANY else "kept"
        if fate == "lost":
            return self.synced
        if fate == "kept":
            return _applied(self.synced, self.pending)
        return _torn(self.synced, self.pending, PAGE_BYTES if fate == "pages" else SECTOR_BYTES, random)


@dataclass(eq=False)
class Folder:
    """A simulated directory. `pending` has the (name, node) changes since the last sync. A None node is a removal."""

    synced: dict[str, Node] = field(default_factory=dict)
    now: dict[str, Node] = field(default_factory=dict)
    pending: list[tuple[str, Node | None]] = field(default_factory=list)
    settled: int = 0

    def put(self, name: str, node: Node | None) -> None:
        self.pending.append((name, node))
        _name(self.now, name, node)

    def settle(self, until: int) -> None:
        """Make the first `until` changes durable."""
        count = max(until - self.settled, 0)
        for name, node in self.pending[:count]:
            _name(self.synced, name, node)
        del self.pending[:count]
        self.settled += count

    def after(self, cut: Cut, random: Random) -> dict[str, Node]:
        if not self.pending or cut is Cut.NOTHING_KEPT:
            return self.synced
        if cut is Cut.ALL_KEPT:
            return self.now
        by_name = defaultdict(list)
        for name, node in self.pending:
            by_name[name].append(node)
        names = dict(self.synced)
        for name, nodes in by_name.items():
            if cut is Cut.ONLY_DELETIONS:
                count = len(nodes) if nodes[-1] is None else 0
            else:
                count = random.randint(0, len(nodes))
            if count:
                _name(names, name, nodes[count - 1])
        return names


type Node = File | Folder


class Disk:
    """A simulated directory tree. It has a method for each kind of `Step`."""

    def __init__(self, root: str) -> None:
        """Start from the current contents of `root`, and treat them as synced."""
        self._root = root
        self._tree = _read(root)
        self._unnamed: dict[str, File] = {}  # by the paths that the kernel makes up for them
        self._syncs: dict[object, tuple[Node, int]] = {}

    def create(self, path: str, _: object = None) -> None:
        folder, name = self._place(path)
        if name not in folder.now:
            folder.put(name, File())

    def create_unnamed(self, path: str, _: object = None) -> None:
        self._unnamed[path] = File()

    def link(self, path: str, existing: str) -> None:
        folder, name = self._place(path)
        folder.put(name, self._file(existing))

    def exchange(self, path: str, other_path: str) -> None:
        (folder, name), (other, other_name) = self._place(path), self._place(other_path)
        node, other_node = folder.now[name], other.now[other_name]
        folder.put(name, other_node)
        other.put(other_name, node)

    def make_folder(self, path: str, _: object = None) -> None:
        if path != self._root:
            folder, name = self._place(path)
            folder.put(name, Folder())

    def remove(self, path: str, _: object = None) -> None:
        folder, name = self._place(path)
        folder.put(name, None)

    def rename(self, path: str, new: str) -> None:
        folder, name = self._place(path)
        other, new_name = self._place(new)
        other.put(new_name, folder.now[name])
        folder.put(name, None)

    def write(self, path: str, change: tuple[int, bytes]) -> None:
        self._file(path).pending.append(change)

    def resize(self, path: str, size_bytes: int) -> None:
        self._file(path).pending.append(size_bytes)

    def extend(self, path: str, size_bytes: int) -> None:
        """Ignore preallocation. It is only used for space that is memory-mapped or never read, which no state needs."""

    def begin_sync(self, path: str, sync: object) -> None:
        node = self._node(path)
        if node is not None:
            self._syncs[sync] = (node, node.settled + len(node.pending))

    def sync_file_range(self, path: str, _: object) -> None:
        """Beginning a writeback makes nothing durable."""

    def end_sync(self, path: str, sync: object) -> None:
        node, until = self._syncs.pop(sync, (None, 0))
        if node is not None:
            node.settle(until)

    def after(self, cut: Cut, random: Random) -> Iterator[tuple[str, bytes | None]]:
        """Yield (path below the root, bytes) for each file that survives a power cut now. Directories have None."""
        seen: dict[int, bytes] = {}  # a file with two names has the same content under both
        yield from _walk("", self._tree, cut, random, seen)

    def _file(self, path: str) -> File:
        node = self._node(path)
        # Data written to an unlinked file is lost when its last descriptor is closed.
        return node if isinstance(node, File) else File()

    def _node(self, path: str) -> Node | None:
        if path == self._root:
            return self._tree
        folder, name = self._place(path)
        return folder.now.get(name) or self._unnamed.get(path)

    def _place(self, path: str) -> tuple[Folder, str]:
        """Return the parent directory of a path, and the path's last component."""
        folder = self._tree
        *folders, name = path.removeprefix(f"{self._root}/").split("/")
        for each in folders:
            below = folder.now.get(each)
            if not isinstance(below, Folder):
                return Folder(), name
            folder = below
        return folder, name


def _read(path: str) -> Folder:
    found: dict[str, Node] = {}
    for entry in os.scandir(path):
        found[entry.name] = _read(entry.path) if entry.is_dir() else File(Path(entry.path).read_bytes())
    return Folder(dict(found), dict(found))


def _name(names: dict[str, Node], name: str, node: Node | None) -> None:
    if node is None:
        names.pop(name, None)
    else:
        names[name] = node


def _walk(
    path: str, folder: Folder, cut: Cut, random: Random, seen: dict[int, bytes]
) -> Iterator[tuple[str, bytes | None]]:
    for name, node in folder.after(cut, random).items():
        where = f"{path}/{name}" if path else name
        if isinstance(node, Folder):
            yield where, None
            yield from _walk(where, node, cut, random, seen)
        else:
            if id(node) not in seen:
                seen[id(node)] = node.after(cut, random)
            yield where, seen[id(node)]


def _applied(content: bytes, changes: list[tuple[int, bytes] | int]) -> bytes:
    result = bytearray(content)
    for change in changes:
        if isinstance(change, int):
            _resize(result, change)
        else:
            offset, data = change
            _resize(result, max(len(result), offset))
            result[offset : offset + len(data)] = data
    return bytes(result)


def _torn(content: bytes, changes: list[tuple[int, bytes] | int], unit_bytes: int, random: Random) -> bytes:
    """Return the content after torn writes.

    Each unit of `unit_bytes` keeps a random prefix of the changes, independently of its neighbours. So does the length.
    """
    result = bytearray(content)
    counts: dict[int, int] = defaultdict(lambda: random.randint(0, len(changes)))
    length = len(content)
    length_count = random.randint(0, len(changes))
    for number, change in enumerate(changes):
        if isinstance(change, int):
            length = change if number < length_count else length
            continue
        offset, data = change
        length = max(length, offset + len(data)) if number < length_count else length
        _resize(result, max(len(result), offset + len(data)))
        for unit in range(offset // unit_bytes, (offset + len(data) - 1) // unit_bytes + 1):
            if number < counts[unit]:
                begin, end = max(offset, unit * unit_bytes), min(offset + len(data), (unit + 1) * unit_bytes)
                result[begin:end] = data[begin - offset : end - offset]
    _resize(result, length)
    return bytes(result)


def _resize(content: bytearray, size_bytes: int) -> None:
    if size_bytes < len(content):
        del content[size_bytes:]
    else:
        content.extend(bytes(size_bytes - len(content)))
