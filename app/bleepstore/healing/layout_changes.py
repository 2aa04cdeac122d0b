"""Changes a pool's layout, and brings the newest version to every disk.

The metadata orders the changes: a new version is first written to the system property `layout` by compare-and-set, and
only then to the disks. After a crash between the two steps, the next call of `synchronise` completes the change. The
disks are the authority if the property is older or belongs to another pool, as it does after a backup was restored.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import replace
from typing import Final

from bleepstore.domain.errors import ServiceUnavailable, SlowDown
from bleepstore.healing import survey_state
from bleepstore.healing.parallel import in_parallel
from bleepstore.metadata.base import MetadataStore
from bleepstore.storage.erasure.disk import LAYOUT, Disk, DiskUnavailable, PoolRefused
from bleepstore.storage.erasure.layout import Layout, Member, UnreadableLayout
from bleepstore.storage.erasure.pool import Pool

NOTE: Final = "layout"
TRIES_MAX: Final = 20
ANSWER_MAX_S: Final = 5.0


class StaleLayout(ServiceUnavailable):
    """The layout has changed since the caller read it. The caller must stop, and start again with the new one."""

    default = "The layout of the disks has changed meanwhile. Try again."


def change(metadata: MetadataStore, pool: Pool, edit: Callable[[Layout], Layout]) -> Layout:
    """Replace the newest layout by `edit(layout)`, with the next version number, and return the result.

    `edit` is called again if another change comes first. It can raise to refuse the change, or return its argument to
    leave the layout as it is.
    """
    _learn_from_all_disks(pool)
    for _ in range(TRIES_MAX):
        layout, text = _newest(metadata, pool)
        edited = edit(layout)
        if edited == layout:
            return layout
        if fault := edited.fault():
            raise PoolRefused(f"the layout would be invalid: {fault}")
        # Blobs may have been stored by this version, even if it is replaced before any surveyor has seen it.
        survey_state.update(metadata, layout)
        edited = replace(edited, version=layout.version + 1)
        if metadata.put_note(NOTE, edited.dump().decode(), text):
            pool.publish(edited)
            return edited
    raise SlowDown("Other processes keep changing the layout of the disks. Try again.")


def synchronise(metadata: MetadataStore, pool: Pool) -> Layout:
    """Return the newest layout. If only the metadata or only the disks have it, first copy it to the other."""
    return _newest(metadata, pool)[0]


def fence(disk: Disk, layout: Layout) -> bool:
    """Write a layout to a disk that has an older one. Return False if the disk has a newer one instead.

    Afterwards, every writer and healer that uses an older layout learns of this one from the disk.

    Raises: DiskUnavailable; SlowDown if the disk is full.
    """
    text = disk.read_document(LAYOUT)
    if text == layout.dump():
        return True
    try:
        found = None if text is None else Layout.load(text)
    except UnreadableLayout:
        found = None  # the disk itself refuses to replace a layout of a newer format
    if found is None or found.version < layout.version:
        disk.write_document(LAYOUT, layout.dump())
        found = Layout.load(disk.read_document(LAYOUT) or b"")
    return found == layout


def replacing(layout: Layout, old: Member, new: Member) -> Layout:
    """Give `new` the positions of `old`, which stays in the layout as a draining disk in case it comes back."""
    before, after = layout.disks.index(old), len(layout.disks)
    sets = tuple(tuple(after if index == before else index for index in each) for each in layout.sets)
    return replace(layout, disks=(*layout.disks, new), sets=sets)


def without(layout: Layout, gone: Collection[Member]) -> Layout:
    """Return the layout without some of its draining disks."""
    disks = tuple(each for each in layout.disks if each not in gone)
    sets = tuple(tuple(disks.index(layout.disks[index]) for index in each) for each in layout.sets)
    return replace(layout, disks=disks, sets=sets)


def _learn_from_all_disks(pool: Pool) -> None:
    """Fetch a newer layout from other nodes' disks, in case both this node and the metadata are out of date."""

    def read(member: Member) -> Layout | None:
        try:
            return Layout.load(pool.disk(member).read_document(LAYOUT) or b"")
        except (DiskUnavailable, UnreadableLayout):
            return None

    layout = pool.refresh()
    for found in in_parallel(read, layout.disks, timeout_s=ANSWER_MAX_S).values():
        if found is not None and found.pool == layout.pool and found.version > pool.layout.version:
            pool.publish(found)


def _newest(metadata: MetadataStore, pool: Pool) -> tuple[Layout, str]:
    """Return the newest layout, and the value of the system property, which holds the same layout."""
    for _ in range(TRIES_MAX):
        text = metadata.note(NOTE)
        layout = pool.refresh()
        if text is not None:
            noted = Layout.load(text.encode())
            if noted.pool == layout.pool and noted.version > layout.version:
                pool.publish(noted)
                layout = noted
            if noted == layout:
                return layout, text
        if metadata.put_note(NOTE, layout.dump().decode(), text):
            return layout, layout.dump().decode()
    raise SlowDown("Other processes keep changing the layout of the disks. Try again.")
