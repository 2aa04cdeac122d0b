"""The format of the cold tier's history files, and the choice of the files that rebuild a given log position.

    log/TIMELINE/LAST-FIRST-LAST_MS-FIRST_MS-SIZE-LINK.KIND

    KIND         Contents                                          LINK
    checkpoint   the database at the position LAST                 the SHA-256 of the contents
    segment      the commits from FIRST to LAST                    the SHA-256 of the contents
    fork         nothing: the timeline continues another at LAST   the other timeline

The contents are compressed with gzip. A segment has four big-endian 64-bit integers for each commit (position, time,
sequence number, length), followed by its changes. The segments of one timeline may overlap, and then agree.
"""

from __future__ import annotations

import re
import struct
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from bleepstore.domain.dates import exact_time
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.storage.directory.upstream import TIMELINE
from bleepstore.tiering.log import Commit

PREFIX: Final = "log/"
CHECKPOINT, SEGMENT, FORK = "checkpoint", "segment", "fork"

_NAME: Final = re.compile(
    rf"{PREFIX}({TIMELINE.pattern})/(\d{{16}})-(\d+)-(\d+)-(\d+)-(\d+)-(\w+)\.({CHECKPOINT}|{SEGMENT}|{FORK})", re.ASCII
)
_HEADER: Final = struct.Struct(">4q")


class Gap(ServiceUnavailable):
    """The cold tier lacks a file that is needed to reach a position."""


class LogFile(NamedTuple):
    """The parsed name of a history file. Files sort from the oldest to the newest."""

    timeline: str
    last: int
    first: int
    last_ms: int
    first_ms: int
    size_bytes: int  # of the contents before compression
    link: str
    kind: str

    @property
    def name(self) -> str:
        numbers = f"{self.last:016}-{self.first}-{self.last_ms}-{self.first_ms}-{self.size_bytes}"
        return f"{PREFIX}{self.timeline}/{numbers}-{self.link}.{self.kind}"


class Replay(NamedTuple):
    """The commits (after, last] of a segment."""

    segment: LogFile
    after: int
    last: int


def parse_name(name: str) -> LogFile | None:
    found = _NAME.fullmatch(name)
    if found is None:
        return None
    last, first, last_ms, first_ms, size_bytes = map(int, found.group(2, 3, 4, 5, 6))
    return LogFile(
        timeline=found[1], last=last, first=first, last_ms=last_ms, first_ms=first_ms, size_bytes=size_bytes,
        link=found[7], kind=found[8],
    )  # fmt: skip


def encode(commits: Iterable[Commit]) -> bytes:
    return b"".join(_HEADER.pack(*commit[:3], len(commit.changes)) + commit.changes for commit in commits)


def decode(contents: bytes) -> Iterator[Commit]:
    end = 0
    while end < len(contents):
        position, committed_ms, sequence, length = _HEADER.unpack_from(contents, end)
        end += _HEADER.size + length
        yield Commit(position, committed_ms, sequence, contents[end - length : end])


def route(files: Iterable[LogFile], timeline: str, position: int) -> tuple[LogFile, list[Replay]]:
    """Return the last checkpoint at or before a position, and the segments to replay on it. Raises: Gap."""
    by_timeline = defaultdict(list)
    for file in files:
        by_timeline[file.timeline].append(file)
    replays: list[Replay] = []
    while bases := [file for file in by_timeline[timeline] if file.kind != SEGMENT and file.last <= position]:
        base = max(bases, key=lambda file: (file.last, file.kind == CHECKPOINT))
        replays[:0] = _cover(by_timeline.pop(timeline), base, position)
        if base.kind == CHECKPOINT:
            return base, replays
        timeline, position = base.link, base.last
    raise Gap(f"The cold tier has no checkpoint at or before position {position}.")


def _cover(files: Sequence[LogFile], base: LogFile, position: int) -> list[Replay]:
    replays = []
    reached = base
    for file in sorted(files, key=lambda each: (each.first, -each.last)):
        if file.kind == SEGMENT and reached.last < position and file.first <= reached.last + 1 <= file.last:
            replays.append(Replay(file, reached.last, min(file.last, position)))
            reached = file
    if reached.last < position:
        raise Gap(
            f"The cold tier lacks the commit at position {reached.last + 1}. "
            f"The last state before it is that of {exact_time(reached.last_ms)}."
        )
    return replays
