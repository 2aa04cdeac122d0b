"""The index that maps a multipart object's byte ranges to parts, and its parts to offsets.

The index is run-length encoded: a run is a series of consecutively numbered parts of the same size. Usually only the
last part differs in size, so 10,000 parts need only two runs. Part numbers ascend and may have gaps.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import lru_cache
from itertools import starmap

from bleepstore.domain.types import PartRun, Upload
from bleepstore.util.frozen import frozen_dataclass

PART_NUMBER_MAX = 10_000
REPLICA_ID_HEADER = "x-bleepstore-version-id"  # among an upload's stored headers


@frozen_dataclass
class Stretch:
    """A byte range that spans the parts `first_number` to `last_number`, with no gaps in the part numbers.

    The range starts `skip_bytes` into the first part, is `length_bytes` long, and ends within the last part.
    """

    first_number: int
    last_number: int
    skip_bytes: int
    length_bytes: int


def runs_of(parts: Iterable[tuple[int, int]]) -> tuple[PartRun, ...]:
    """Build a multipart object's run-length encoded part index from (part number, size in bytes) pairs.

    The part numbers must be strictly ascending.
    """
    runs: list[PartRun] = []
    first = count = size = 0
    for number, size_bytes in parts:
        assert number > first + count - 1, "part numbers ascend"
        if count and number == first + count and size_bytes == size:
            count += 1
            continue
        if count:
            runs.append(PartRun(first, count, size))
        first, count, size = number, 1, size_bytes
    if count:
        runs.append(PartRun(first, count, size))
    return tuple(runs)


def load_runs(stored: Iterable[Sequence[int]]) -> tuple[PartRun, ...]:
    """Build runs from their stored fields. The versions of an appended object share these objects, which saves memory."""
    return tuple(starmap(_shared_run, stored))


_shared_run = lru_cache(PART_NUMBER_MAX + 2_000)(PartRun)  # about 300 bytes each


def number_ranges(runs: Iterable[PartRun]) -> list[tuple[int, int]]:
    """Return the first and the last of each series of consecutive part numbers, whatever the sizes of the parts."""
    ranges: list[tuple[int, int]] = []
    for run in runs:
        first = ranges.pop()[0] if ranges and ranges[-1][1] + 1 == run.first_number else run.first_number
        ranges.append((first, run.first_number + run.count - 1))
    return ranges


def total_size_bytes(runs: Iterable[PartRun]) -> int:
    return sum(run.count * run.size_bytes for run in runs)


def part_sizes(runs: Iterable[PartRun], after_number: int = 0, limit: int = PART_NUMBER_MAX) -> list[tuple[int, int]]:
    """Return (number, size in bytes) for up to `limit` parts numbered above `after_number`, in ascending order."""
    parts: list[tuple[int, int]] = []
    for run in runs:
        end = run.first_number + run.count
        for number in range(max(run.first_number, after_number + 1), end):
            if len(parts) >= limit:
                return parts
            parts.append((number, run.size_bytes))
    return parts


def locate_part(runs: Iterable[PartRun], number: int) -> tuple[int, int] | None:
    """Return (offset in the object, size) of one part in bytes, or None if the object has no part of that number."""
    offset = 0
    for run in runs:
        index = number - run.first_number
        if 0 <= index < run.count:
            return offset + index * run.size_bytes, run.size_bytes
        offset += run.count * run.size_bytes
    return None


def locate(runs: Iterable[PartRun], start: int, length: int) -> list[Stretch]:
    """Return the parts that hold the bytes [start, start + length) of the object, in order.

    The parts are grouped into stretches of consecutive part numbers. A stretch never spans a gap in the numbers, so a
    reader never reads a part that does not belong to the object. For an empty range, the result is empty. Bytes beyond
    the end of the object are ignored.
    """
    stretches: list[Stretch] = []
    position, end = 0, start + length
    for run in runs:
        run_end = position + run.count * run.size_bytes
        if position >= end:
            break
        begin, stop = max(start, position), min(end, run_end)
        if begin < stop:
            first, skip_bytes = divmod(begin - position, run.size_bytes)
            last = (stop - 1 - position) // run.size_bytes
            found = Stretch(run.first_number + first, run.first_number + last, skip_bytes, stop - begin)
            _append(stretches, found)
        position = run_end
    return stretches


def _append(stretches: list[Stretch], found: Stretch) -> None:
    """Append `found` to `stretches`, or merge it with the last stretch if the two have consecutive part numbers."""
    if stretches and stretches[-1].last_number + 1 == found.first_number:
        before = stretches[-1]
        length_bytes = before.length_bytes + found.length_bytes
        stretches[-1] = Stretch(before.first_number, found.last_number, before.skip_bytes, length_bytes)
    else:
        stretches.append(found)


def replica_id_of(upload: Upload) -> str:
    """Return the version id of the replica that an upload will become, or "" for an ordinary upload."""
    return next((value for name, value in upload.attributes.headers if name == REPLICA_ID_HEADER), "")
