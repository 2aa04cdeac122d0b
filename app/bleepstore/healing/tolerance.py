"""Computes how many more disks or nodes a set can lose before one of its blobs becomes unreadable."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable
from operator import attrgetter

from bleepstore.storage.erasure.layout import Layout, Member

Domain = Callable[[Member], str]

BY_DISK: Domain = attrgetter("id")


def tolerance(layouts: Iterable[Layout], set_number: int, holders: Collection[str], domain: Domain = BY_DISK) -> int:
    """Return how many failure domains can be lost in the worst case, or -1 if blobs are already unreadable.

    Each blob of the set is stored according to one of `layouts`. Only the disks whose ids are in `holders` count.
    """
    return min(_tolerance(each.disks_of(set_number), each.target.data, holders, domain) for each in layouts)


def _tolerance(disks: Iterable[Member], needed: int, holders: Collection[str], domain: Domain) -> int:
    counts = sorted(Counter(domain(each) for each in disks if each.id in holders).values())
    lost = -1
    while sum(counts) >= needed:
        counts.pop()  # in the worst case, the domain with the most fragments fails next
        lost += 1
    return lost
