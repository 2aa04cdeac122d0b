"""Works out which pool a machine's directories form, and names the operator's mistakes. The functions do no I/O.

A *mistake* leaves it unclear which data is the right one, so the server refuses to start. A *warning* concerns a
directory that the pool can do without. In both cases the server leaves the directory untouched.
"""

from __future__ import annotations

import itertools
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from shlex import quote

from bleepstore.storage.erasure import placement
from bleepstore.storage.erasure.disks.local import LocalDisk
from bleepstore.storage.erasure.layout import Layout, Member


@dataclass(frozen=True, slots=True)
class Finding:
    """What a directory contained when the pool last looked at it."""

    path: str
    disk: LocalDisk | None = None
    layout: Layout | None = None
    inode: tuple[int, int] | None = None  # device and inode of the directory, if it exists
    is_writable: bool = False
    is_used: bool = False  # True if the disk has ever stored a document or a fragment
    warning: str = ""  # what is wrong with the directory; "" if it is a sound disk or is empty
    mistake: str = ""
    is_listed: bool = True  # False if the path comes from the layout or from a command, not from the settings


@dataclass(slots=True)
class Assembly:
    layout: Layout | None = None
    usable: dict[str, Finding] = field(default_factory=dict)  # by disk id; includes disks that wait to be added
    mistakes: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)

    def lacks_new_disk(self, previous: Assembly, node: str) -> bool:
        """Return whether the layout has gained a disk of this machine that has not been found yet."""
        added = {*self.layout.disks} - {*previous.layout.disks} if self.layout and previous.layout else set()
        return any(member.node == node and member.id not in self.usable for member in added)


def assemble(findings: Sequence[Finding], node: str, previous: Assembly, offered: Sequence[Layout | None]) -> Assembly:
    """Combine the findings and the layouts from other sources.

    In a conflict, the pool and the paths in `previous` take precedence over disks that have appeared since.
    """
    listed = [found for found in findings if found.is_listed]
    result = Assembly(mistakes=overlaps(listed))
    if first := next(filter(None, (previous.layout, *offered, *(found.layout for found in listed))), None):
        layouts = filter(None, (first, *offered, *(found.layout for found in findings)))
        result.layout = max((each for each in layouts if each.pool == first.pool), key=lambda each: each.version)
    members = {member.id: member for member in result.layout.disks} if result.layout else {}
    in_use = {each.path for each in previous.usable.values()}
    for found in sorted(findings, key=lambda each: each.path not in in_use):
        if not found.is_listed:
            # The path may have been given another use since, which is no mistake.
            is_wanted = found.disk and (found.disk.id in members or not found.is_used)
            if found.disk and is_wanted and not _conflict(found, findings, result, members, node):
                result.usable[found.disk.id] = found
            continue
        if found.warning:
            result.warnings.append(found.warning)
        if mistake := found.mistake or _conflict(found, findings, result, members, node):
            result.mistakes.append(mistake)
        elif found.disk is None:
            if not found.warning and result.layout:
                result.warnings.append(
                    f"{found.path} is empty, so the pool runs without it: mount its disk. If the disk is new, run "
                    f"`bleepstore disk replace {quote(found.path)}` in place of a lost one, or else "
                    f"`bleepstore disk add {quote(found.path)}`"
                )
        elif result.layout and found.is_used and found.disk.id not in members:
            result.warnings.append(
                f"{found.path} holds a disk that was replaced or removed, so the pool does not use it: unmount it, or "
                f"take it back with `bleepstore disk add {quote(found.path)}`"
            )
        else:
            result.usable[found.disk.id] = found
    if result.layout:
        result.warnings += _weaknesses(result.layout, result.usable, node)
    return result


def unlisted_paths(layout: Layout, node: str, listed: Collection[str]) -> set[str]:
    """Return the paths at which the layout records disks of this machine that the settings do not list.

    The result is empty if the settings list none of the recorded paths. The listed directories may then be a copy of
    the pool, and a server that runs on the copy must not touch the original.
    """
    recorded = {member.path for member in layout.disks if member.node == node}
    return set() if recorded.isdisjoint(listed) else recorded.difference(listed)


def contradictions(layout: Layout | None, data: int | None, parity: int | None) -> list[str]:
    """Return a mistake for each setting that differs from the pool's code. None stands for `auto`."""
    if layout is None:
        return []
    return [
        f"storage.erasure.{name} is {wanted}, but the pool was created with the code {layout.code}, which cannot be "
        f"changed: set it to {actual} or auto"
        for name, wanted, actual in zip(("data", "parity"), (data, parity), layout.code, strict=True)
        if wanted not in (None, actual)
    ]


def overlaps(findings: Sequence[Finding]) -> list[str]:
    """Return a mistake for each pair of directories that are the same or are nested."""
    mistakes = []
    for one, other in itertools.combinations(sorted(findings, key=lambda each: each.path), 2):
        if one.path == other.path or (one.inode and one.inode == other.inode):
            mistakes.append(f"{one.path} and {other.path} are the same directory: list each disk once")
        elif other.path.startswith(one.path + "/"):
            mistakes.append(f"{other.path} is inside {one.path}: give each disk a directory of its own")
    return mistakes


def _conflict(
    found: Finding, findings: Sequence[Finding], so_far: Assembly, members: dict[str, Member], node: str
) -> str | None:
    if found.disk is None:
        return None
    layout = so_far.layout
    if layout and found.layout and found.layout.pool != layout.pool:
        others = ", ".join(each.path for each in findings if each.layout and each.layout.pool == layout.pool)
        return (
            f"disks of two pools are mixed: {found.path} belongs to the pool {found.layout.pool}, and "
            f"{others or 'this server'} to the pool {layout.pool}; list the disks of one pool only"
        )
    if twin := so_far.usable.get(found.disk.id):
        return f"{found.path} and {twin.path} hold the same disk, so one is a copy: remove the copy"
    member = members.get(found.disk.id)
    if member and member.node != node:
        return (
            f"{found.path} holds a disk of {_owner(member.node)}, but this is {_owner(node)}: move the disk back, or "
            "correct the cluster settings"
        )
    return None


def _owner(node: str) -> str:
    return f"the node {node}" if node else "a server without a cluster"


def _weaknesses(layout: Layout, usable: dict[str, Finding], node: str) -> list[str]:
    warnings = []
    by_device: dict[int, list[str]] = {}
    for member in layout.disks:
        if found := usable.get(member.id):
            if found.inode:
                by_device.setdefault(found.inode[0], []).append(found.path)
            if not found.is_writable:
                warnings.append(f"{found.path} is full or read-only, so it gets no new fragments")
        elif member.node == node:
            warnings.append(f"the disk {member.id}, which was added at {member.path}, is missing")
    warnings += (
        f"{', '.join(paths)} are on one file system, so they will fail together"
        for paths in by_device.values()
        if len(paths) > 1
    )
    if reason := placement.shortfall(layout):
        warnings.append(f"blobs are stored as copies ({layout.target}) until the pool has grown: {reason}")
    return warnings
