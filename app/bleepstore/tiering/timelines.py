"""Selects the files that are the store's history, by the cold tier's ownership marker (I12).

A timeline's name is a *generation* and random digits. Servers that start at the same moment begin timelines of the same
generation, and the loser may leave files behind. The order of names therefore does not show which server won.
"""

from __future__ import annotations

from collections.abc import Sequence

from bleepstore.core.ownership.marker import OwnershipMarker
from bleepstore.storage.directory.upstream import TIMELINE
from bleepstore.tiering.history import FORK, LogFile, parse_name


def followed(marker: OwnershipMarker | None, files: Sequence[LogFile]) -> list[LogFile]:
    """Return the files of one timeline per generation, oldest first. The last one has the store's newest state.

    Timelines that an adoption or a rebuild has abandoned are included, because each was once the store's history.
    """
    if not files:
        return []
    newest = max(_candidates(marker, files) or files, key=_progress).timeline
    chosen = {generation(newest): newest}
    kept = []
    for file in sorted(files, key=_progress, reverse=True):
        number = generation(file.timeline)
        if number > generation(newest):
            continue
        chosen.setdefault(number, file.timeline)
        if chosen[number] == file.timeline:
            kept.append(file)
            if file.kind == FORK:
                chosen.setdefault(generation(file.link), file.link)
    return sorted(kept)


def generation(timeline: str) -> int:
    return int(timeline.partition("_")[0]) if TIMELINE.fullmatch(timeline) else 0


def _candidates(marker: OwnershipMarker | None, files: Sequence[LogFile]) -> list[LogFile]:
    """Return the files that may have the newest state, or [] if the marker does not identify any."""
    if marker is None:
        return []
    shipped = [file for file in files if file.kind != FORK]
    if own := [file for file in files if file.timeline == marker.timeline]:
        family = {marker.timeline}  # in a copy of a cold tier, the marker may be older than the files
        for file in files:
            if file.kind == FORK and file.link in family:
                family.add(file.timeline)
        return own + [file for file in shipped if file.timeline in family]
    # The marker's server has stored nothing yet, so the state is that of its predecessor or of a faster rival.
    before = parse_name(marker.newest_file)
    rivals = [file for file in shipped if generation(file.timeline) >= generation(marker.timeline)]
    return rivals or [file for file in files if before is not None and file.timeline == before.timeline]


def _progress(file: LogFile) -> tuple[int, int, int]:
    """Return a sort key that ranks competing timelines by progress. The loser stops after one unconfirmed upload."""
    return generation(file.timeline), file.last, file.last_ms
