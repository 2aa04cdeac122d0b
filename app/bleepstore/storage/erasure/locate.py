"""Finds and verifies the fragments of a blob, wherever they are."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import NamedTuple

from bleepstore.domain.types import BlobRef
from bleepstore.storage.erasure.calls import DiskCalls, has_answered
from bleepstore.storage.erasure.code import Code
from bleepstore.storage.erasure.disk import READ_BLOCKS_MAX, Disk, Fragment, FragmentDamaged
from bleepstore.storage.erasure.layout import Member


class Located(NamedTuple):
    member: Member
    fragment: Fragment


class Found(NamedTuple):
    """What the disks know about a blob."""

    fragments: list[Located]
    damaged: list[Member]  # the disks that have a fragment whose description is damaged
    silent: list[Member]  # the disks that did not answer


def locate(
    calls: DiskCalls, ref: BlobRef, members: Iterable[Member] | None = None, listed: Mapping[Member, Code] | None = None
) -> Found:
    """Ask disks for their fragments of a blob, without verifying the blocks. By default, all disks are asked.

    `listed` has the disks that are known to have only one file of the blob. They need not search if that is cached.
    """
    found, searched = Found([], [], []), []
    for member in calls.pool.layout.disks if members is None else members:
        code = listed.get(member) if listed and calls.pool.is_up(member) else None
        if code and (cached := calls.pool.disk(member).read_at_once(ref, code, 0, 0)):
            found.fragments.append(Located(member, cached[0]))
        else:
            searched.append(member)
    results = calls.each(searched, lambda disk: disk.find(ref))
    for member, result in results.items():
        if not isinstance(result, Exception):
            found.fragments.extend(Located(member, fragment) for fragment in result)
        elif isinstance(result, FragmentDamaged):
            found.damaged.append(member)
        elif not has_answered(result):
            found.silent.append(member)
    return found


def is_intact(calls: DiskCalls, ref: BlobRef, located: Located, on_read: Callable[[int], object] = bool) -> bool:
    """Read a whole fragment, and return whether it still exists and all of its blocks match their checksums.

    `on_read` is called with the number of bytes after each read. Raises: DiskUnavailable.
    """
    member, fragment = located
    for first in range(0, fragment.code.blocks(fragment.blob_bytes) or 1, READ_BLOCKS_MAX):
        result = calls.each([member], partial(read_blocks, ref, fragment.code, first, READ_BLOCKS_MAX))[member]
        if isinstance(result, Exception):
            if has_answered(result):
                return False
            raise result
        on_read(len(result[1]))
    return True


def read_blocks(ref: BlobRef, code: Code, first: int, count: int, disk: Disk) -> tuple[Fragment, bytes]:
    return disk.read(ref, code, first, count)
