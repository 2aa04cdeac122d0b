"""Changes a pool's layout, and brings the newest version to every disk.

The metadata orders the changes: a new version is first written to the system property `layout` by compare-and-set, and
only then to the disks. After a crash between the two steps, the next call of `synchronise` completes the change. The
disks are the authority if the property is older or belongs to another pool, as it does after a backup was restored.

If the metadata is rolled back while the newest layout is only on disks that are away, the next change gives its version
to a second layout. When such a *rival* turns up, a further version replaces both.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import replace
from functools import partial
from typing import Final

from bleepstore.domain.errors import SlowDown
from bleepstore.healing import survey_state
from bleepstore.healing.survey_state import SurveyState
from bleepstore.metadata import properties
from bleepstore.metadata.base import RACES_MAX, MetadataStore
from bleepstore.runtime.may_hang import in_parallel
from bleepstore.storage.erasure.disk import LAYOUT, DiskUnavailable, PoolRefused
from bleepstore.storage.erasure.layout import DISKS_MAX, Layout, Member, UnreadableLayout
from bleepstore.storage.erasure.pool import Pool

ANSWER_MAX_S: Final = 5.0
_CONTENDED: Final = "Other processes keep changing the layout of the disks. Try again."


def change(metadata: MetadataStore, pool: Pool, edit: Callable[[Layout], Layout]) -> Layout:
    """Replace the newest layout by `edit(layout)`, with the next version number, and return the result.

    `edit` is called again if another change comes first. It can raise to refuse the change, or return its argument to
    leave the layout as it is.
    """
    found = _learn_from_all_disks(pool)
    for _ in range(RACES_MAX):
        layout, text = _newest(metadata, pool)
        rivals = {each for each in (*found, pool.layout) if _is_rival(each, layout)}
        edited = _with_disks_of(layout, rivals) if rivals else edit(layout)
        if edited == layout and not rivals:
            return layout
        if fault := edited.fault():
            raise PoolRefused(f"the layout would be invalid: {fault}")
        # Blobs may have been stored by this version, even if it is replaced before any surveyor has seen it.
        survey_state.update(metadata, layout)
        if rivals:
            survey_state.update(metadata, layout, partial(SurveyState.including, rivals={layout, *rivals}))
        edited = replace(edited, version=layout.version + 1)
        if properties.LAYOUT.swap(metadata, edited.dump().decode(), text):
            pool.publish(edited)
            if not rivals:
                return edited
    raise SlowDown(_CONTENDED)


def synchronise(metadata: MetadataStore, pool: Pool) -> Layout:
    """Return the newest layout. If only the metadata or only the disks have it, first copy it to the other."""
    layout = _newest(metadata, pool)[0]
    return reconcile(metadata, pool) if _is_rival(pool.layout, layout) else layout


def reconcile(metadata: MetadataStore, pool: Pool) -> Layout:
    """Like `synchronise`, but ask the disks of all nodes, and replace two layouts that have the same version."""
    return change(metadata, pool, lambda layout: layout)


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


def _is_rival(one: Layout, other: Layout) -> bool:
    return (one.pool, one.version) == (other.pool, other.version) and one != other


def _with_disks_of(layout: Layout, rivals: Collection[Layout]) -> Layout:
    """Add the disks that only the rivals list as draining disks, if the layout lists their nodes."""
    ids, nodes = {each.id for each in layout.disks}, {each.id for each in layout.nodes} or {""}
    others = {each.id: each for rival in rivals for each in rival.disks if each.id not in ids and each.node in nodes}
    return replace(layout, disks=(*layout.disks, *others.values())[:DISKS_MAX])


def _learn_from_all_disks(pool: Pool) -> list[Layout]:
    """Return the layouts of all disks, and publish a newer one, in case this node and the metadata are out of date."""

    def read(member: Member) -> Layout | None:
        try:
            return Layout.load(pool.disk(member).read_document(LAYOUT) or b"")
        except DiskUnavailable, UnreadableLayout:
            return None

    layout = pool.refresh()
    layouts = list(filter(None, in_parallel(read, layout.disks, timeout_s=ANSWER_MAX_S).values()))
    for found in layouts:
        if found.pool == layout.pool and found.version > pool.layout.version:
            pool.publish(found)
    return layouts


def _newest(metadata: MetadataStore, pool: Pool) -> tuple[Layout, str]:
    """Return the newest layout, and the value of the system property, which holds the same layout."""

    def newer(text: str) -> str:
        layout = pool.refresh()
        if text:
            noted = Layout.load(text.encode())
            if noted.pool == layout.pool and noted.version >= layout.version:
                if noted.version > layout.version:
                    pool.publish(noted)
                return text
        return layout.dump().decode()

    text = properties.LAYOUT.update(metadata, newer, SlowDown(_CONTENDED))
    return Layout.load(text.encode()), text
