"""Memory-mapped metric values: they survive any exit of the process that wrote them, and never crash that process."""

from __future__ import annotations

import fcntl
import os
import threading
from pathlib import Path

import pytest

from bleepstore.observe.metrics import mmap_values, worker_files
from bleepstore.observe.metrics.mmap_values import MmapValues, read
from bleepstore.observe.metrics.registry import Metrics
from bleepstore.runtime import server_directory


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
            server_directory.remove_left_over(str(tmp_path), worker_files.DIRECTORY_PREFIX)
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
        server_directory.remove_left_over(str(tmp_path), worker_files.DIRECTORY_PREFIX)
        flock(descriptor, operation)

    monkeypatch.setattr(fcntl, "flock", lock_after_a_clean_up)
    assert os.path.isdir(server_directory.create(str(tmp_path), worker_files.DIRECTORY_PREFIX))
