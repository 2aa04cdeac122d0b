"""Memory-mapped metric values: they survive any exit of the process that wrote them, and never crash that process."""

from __future__ import annotations

import fcntl
import os
import threading
from pathlib import Path

import pytest

from bleepstore.observe.metrics import mmap_values, worker_files
from bleepstore.observe.metrics.cached_responses import (
    BEGUN,
    COUNT,
    ENDED,
    NEW_COUNT,
    NEW_SECONDS,
    PACKED,
    PACKED_PER_S,
    SETTLE_THRESHOLD,
    WIDTH,
    CachedResponseCounts,
    unpack_record,
)
from bleepstore.observe.metrics.mmap_values import MmapValues, read
from bleepstore.observe.metrics.registry import Metrics


def test_a_successor_continues_from_its_predecessors_counts(tmp_path: Path) -> None:
    path = str(tmp_path / "a.cells")
    first = MmapValues(path)
    offset = first.offset(("requests", "GetObject", 200), 3)
    first.values[offset + 1] += 5.0
    second = MmapValues(path)
    assert second.offset(("requests", "GetObject", 200), 3) == offset
    second.values[offset + 1] += 1.0
    assert dict(read(path))["requests", "GetObject", 200] == [0.0, 6.0, 0.0]


def test_readers_see_only_complete_records(tmp_path: Path) -> None:
    """A process that dies while creating a record leaves no visible record. Its successor overwrites the remains."""
    path = str(tmp_path / "a.cells")
    writer = MmapValues(path)
    writer.values[writer.offset(("whole",), 1)] = 1.0
    end = int(writer.values[1])
    for index in range(end, end + 20):
        writer.values[index] = 7.0  # a partial record left by the dead process
    assert dict(read(path)).keys() == {("lost",), ("whole",)}
    offset = MmapValues(path).offset(("next",), 4)
    assert offset > end
    assert dict(read(path))["next",] == [0.0] * 4


def test_an_empty_file_has_no_records(tmp_path: Path) -> None:
    (tmp_path / "empty").touch()
    assert list(read(str(tmp_path / "empty"))) == []


def test_a_full_disk_drops_new_series_without_raising(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    path = str(tmp_path / "a.cells")
    full = MmapValues(path)

    def no_room(file: int, offset: int, length: int) -> None:
        raise OSError(28, "no space left on device")

    monkeypatch.setattr(os, "posix_fallocate", no_room)
    places = {full.offset((f"name-{number}",), mmap_values.VALUES_MAX) for number in range(200)}
    assert len(places) < 70  # those that fit in the allocated space, plus one shared by the rest
    for offset in places:
        full.values[offset] += 1.0
    assert sum(values[0] for key, values in read(path) if key[0] != "lost") == len(places) - 1


def test_a_file_at_its_size_limit_accepts_no_new_records(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(mmap_values, "FILE_MAX_BYTES", 1 << 16)
    full = MmapValues(str(tmp_path / "a.cells"))
    places = [full.offset((number,), mmap_values.VALUES_MAX) for number in range(100)]
    assert len(set(places)) < 70
    assert places[-1] == places[-2]


def _record(owner: MmapValues) -> list[float]:
    (values,) = (values for key, values in owner.read() if key[0] == "repeat")
    return values


def test_settling_packed_counts_loses_no_request() -> None:
    owner = MmapValues()
    repeats = CachedResponseCounts(owner)
    offset = repeats.offset("GetObject", 1024)
    assert offset is not None
    for _ in range(3 * SETTLE_THRESHOLD):
        owner.values[offset] += 1.0 + 0.00003 * PACKED_PER_S
        repeats.settle()
    count, seconds = unpack_record(_record(owner))
    assert count == 3 * SETTLE_THRESHOLD
    assert seconds == pytest.approx(3 * SETTLE_THRESHOLD * 0.00003, rel=1e-5)
    assert _record(owner)[COUNT] == 3 * SETTLE_THRESHOLD


def test_a_large_packed_duration_does_not_overflow_into_the_count() -> None:
    """If the gevent hub stalls for minutes, the duration packed into the fraction must not overflow into the count."""
    owner = MmapValues()
    offset = CachedResponseCounts(owner).offset("GetObject", 0)
    assert offset is not None
    owner.values[offset] += 400_000 * (1.0 + 0.0005 * PACKED_PER_S)
    count, seconds = unpack_record(_record(owner))
    assert count == 400_000
    assert seconds == pytest.approx(200.0)


class _Dies(Exception):
    """Stands in for SIGKILL."""


class _Mortal:
    """A memory view whose owner dies after `writes` writes."""

    def __init__(self, values: memoryview[float], writes: int) -> None:
        self._values, self._left = values, writes

    def __getitem__(self, index: slice | int) -> object:
        return self._values[index]

    def __setitem__(self, index: int, value: float) -> None:
        if not self._left:
            raise _Dies
        self._left -= 1
        self._values[index] = value


@pytest.mark.parametrize("writes", range(8))
def test_a_worker_that_is_killed_while_it_settles_loses_no_request(writes: int, tmp_path: Path) -> None:
    path = str(tmp_path / "a.cells")
    owner = MmapValues(path)
    repeats = CachedResponseCounts(owner)
    offset = repeats.offset("GetObject", 7)
    assert offset is not None
    for _ in range(2):  # start with counts that were already settled
        owner.values[offset] += 5_000.25
        repeats.settle()
    owner.values[offset] += 4_500.5
    seconds = 1.0 / PACKED_PER_S
    repeats._values = _Mortal(owner.values, writes)  # type: ignore[assignment]
    try:
        repeats.settle()
        assert writes >= 7
    except _Dies:
        assert writes < 7
    values = next(values for key, values in read(path) if key[0] == "repeat")
    assert unpack_record(values) == pytest.approx((14_500, seconds))
    heir = MmapValues(path)
    again = CachedResponseCounts(heir).offset("GetObject", 7)
    assert again == offset
    heir.values[offset] += 1.0
    values = next(values for key, values in read(path) if key[0] == "repeat")
    assert unpack_record(values) == pytest.approx((14_501, seconds))
    assert values[ENDED] == values[BEGUN]


def test_a_read_during_settling_sees_the_new_totals() -> None:
    values = [0.0] * WIDTH
    values[PACKED], values[COUNT], values[ENDED], values[BEGUN] = 10.0, 5.0, 1.0, 2.0
    values[NEW_COUNT], values[NEW_SECONDS] = 15.0, 0.5
    assert unpack_record(values) == (15.0, 0.5)


def test_a_worker_without_space_for_its_file_logs_once_and_keeps_running(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    def no_room(file: int, offset: int, length: int) -> None:
        raise OSError(28, "no space left on device")

    monkeypatch.setenv(worker_files.DIRECTORY_VARIABLE, str(tmp_path))
    monkeypatch.setattr(os, "posix_fallocate", no_room)
    metrics = Metrics()
    metrics.open()
    metrics.requests.service("GET", "/healthz", 200, 0.001, 1)
    metrics.render()
    assert [record.message for record in caplog.records] == ["metrics.no_room"]


def test_start_up_clean_up_tolerates_directories_that_disappear(tmp_path: Path) -> None:
    is_over = threading.Event()

    def come_and_go() -> None:
        while not is_over.is_set():
            for name in "abcdefgh":
                (tmp_path / f"{worker_files.DIRECTORY_PREFIX}{name}").mkdir()
            for name in "abcdefgh":
                (tmp_path / f"{worker_files.DIRECTORY_PREFIX}{name}").rmdir()

    other = threading.Thread(target=come_and_go)
    other.start()
    try:
        for _ in range(3_000):
            worker_files.remove_left_over(str(tmp_path))
    finally:
        is_over.set()
        other.join()


def test_a_directory_that_another_starting_server_removes_before_it_is_locked_is_not_used(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The nodes of a cluster on one machine start at the same time."""
    flock = fcntl.flock

    def lock_after_a_clean_up(descriptor: int, operation: int) -> None:
        monkeypatch.setattr(fcntl, "flock", flock)
        worker_files.remove_left_over(str(tmp_path))
        flock(descriptor, operation)

    monkeypatch.setattr(fcntl, "flock", lock_after_a_clean_up)
    assert os.path.isdir(worker_files._make_directory(str(tmp_path)))
