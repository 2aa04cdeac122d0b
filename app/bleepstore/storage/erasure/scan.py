"""Lists the blobs of a pool, by merging the listings of its disks set by set."""

from __future__ import annotations

import heapq
from collections.abc import Iterator, Sequence
from itertools import groupby

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.domain.types import BlobRef
from bleepstore.storage.base import BlobInfo
from bleepstore.storage.erasure import calls as limits
from bleepstore.storage.erasure.calls import Batch, DiskCalls
from bleepstore.storage.erasure.disk import Listed, is_full
from bleepstore.storage.erasure.layout import SETS, Layout, Member
from bleepstore.storage.erasure.locate import locate

Holders = dict[Member, list[Listed]]


def scan(calls: DiskCalls, before_ms: int, *, needs_sizes: bool) -> Iterator[BlobInfo]:
    """Yield each blob that has a fragment on a disk that answers, unless all its fragments are too young.

    A listing shows the size of an encoded blob only to within a few bytes of padding. If `needs_sizes` is true, one
    fragment of such a blob is therefore opened.

    Raises: ServiceUnavailable if no disk of a set answers.
    """
    for set_number in range(SETS):
        layout, silent = calls.pool.layout, set[Member]()
        for ref, holders in _merged(calls, layout, set_number, silent):
            entries = [entry for each in holders.values() for entry in each]
            modified_ms = min(entry.modified_ms for entry in entries)
            if modified_ms >= before_ms:
                continue
            entry = min(entries, key=lambda each: each.code)
            size_bytes = entry.size_bytes * entry.code.data
            if needs_sizes and entry.code.data > 1:
                size_bytes = _exact_size(calls, ref, holders, size_bytes)
            # Every acknowledged blob once had more fragments than it needs, unless its set has only one disk.
            is_lacking = any(member not in holders and member not in silent for member in layout.disks_of(set_number))
            yield BlobInfo(ref, size_bytes, modified_ms, is_remnant=is_lacking and len(holders) <= entry.code.data)
        if silent.issuperset(layout.disks_of(set_number)):
            raise ServiceUnavailable("The blobs cannot be listed, because too many disks are not available.")


def _merged(
    calls: DiskCalls, layout: Layout, set_number: int, silent: set[Member]
) -> Iterator[tuple[BlobRef, Holders]]:
    """Yield the blobs of a set in order, each with its fragments. Disks that fail are added to `silent`."""
    first_pages = _pages(calls, layout.disks, set_number, "")

    def listing(member: Member) -> Iterator[tuple[Listed, Member]]:
        page = first_pages.pop(member)
        while not isinstance(page, Exception):
            yield from ((entry, member) for entry in page)
            if not is_full(page):
                return
            page = _pages(calls, [member], set_number, page[-1].ref)[member]
        silent.add(member)

    merged = heapq.merge(*map(listing, layout.disks), key=lambda each: each[0].ref)
    for ref, group in groupby(merged, key=lambda each: each[0].ref):
        holders: Holders = {}
        for entry, member in group:
            holders.setdefault(member, []).append(entry)
        yield ref, holders


def _pages(
    calls: DiskCalls, members: Sequence[Member], set_number: int, after: str
) -> dict[Member, Sequence[Listed] | Exception]:
    batch = Batch[Sequence[Listed]](calls)
    for member in members:
        batch.start(member, lambda disk: disk.fragments(set_number, after))
    pages: dict[Member, Sequence[Listed] | Exception] = {}
    while batch.running and (page := batch.next(limits.WAIT_MAX_S)):  # a healthy disk may take seconds for a page
        pages[page[0]] = page[1]
    return pages | batch.give_up(batch.running)


def _exact_size(calls: DiskCalls, ref: BlobRef, holders: Holders, estimate: int) -> int:
    for member in sorted(holders, key=lambda member: member.node != calls.pool.node):
        for located in locate(calls, ref, [member]).fragments:
            return located.fragment.blob_bytes
    return estimate
