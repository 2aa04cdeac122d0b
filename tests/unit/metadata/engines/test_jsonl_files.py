"""The local engine's files: torn last lines, damage, compaction, full disks, and a second process."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path

import pytest

from bleepstore.domain.errors import SlowDown
from bleepstore.metadata.base import MetadataUnavailable
from bleepstore.metadata.engines.jsonl import LinesKeyspace
from bleepstore.metadata.kv.keyspace import Batch, Conflict
from tests.support.disks import mount_tmpfs, unmount
from tests.support.waiting import wait_until
from tests.unit.metadata.engines.keyspaces import opened_files

S = b"scope"
END = b"\xfe"


def put(keyspace: LinesKeyspace, **values: bytes | None) -> None:
    keyspace.commit(S, Batch({}, {key.encode(): value for key, value in values.items()}))


def held(keyspace: LinesKeyspace) -> Mapping[bytes, bytes]:
    return {key: entry.value for key, entry in keyspace.scan(S, b"", END, 10_000)}


def files(folder: Path) -> list[Path]:
    return sorted(folder.glob("commits-*"))


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """Return a directory that contains three commits."""
    keyspace = opened_files(tmp_path / "lines")
    for name in ("a", "b", "c"):
        put(keyspace, **{name: b"\x00\xff\n" + name.encode()})
    keyspace.close()
    return tmp_path / "lines"


@pytest.mark.parametrize("cut_bytes", [2, 20, 40])
def test_a_torn_last_line_is_truncated_and_writes_continue(folder: Path, cut_bytes: int) -> None:
    """R-02: an incomplete line belongs to a commit that was never acknowledged."""
    (file,) = files(folder)
    os.truncate(file, file.stat().st_size - cut_bytes)
    keyspace = opened_files(folder)
    assert held(keyspace) == {b"a": b"\x00\xff\na", b"b": b"\x00\xff\nb"}
    put(keyspace, d=b"4")
    keyspace.close()
    again = opened_files(folder)
    assert held(again).keys() == {b"a", b"b", b"d"}
    again.close()


@pytest.mark.parametrize(
    "saved",
    [bytes.rstrip, lambda text: text + b"\n\n", lambda text: b"\xef\xbb\xbf" + text.replace(b"\n", b"\r\n")],
    ids=["no last newline", "empty lines", "Windows"],
)
def test_a_file_that_an_editor_has_saved_loses_nothing(folder: Path, saved: Callable[[bytes], bytes]) -> None:
    (file,) = files(folder)
    file.write_bytes(saved(file.read_bytes()))
    keyspace = opened_files(folder)
    put(keyspace, d=b"4")
    keyspace.close()
    again = opened_files(folder)
    assert held(again).keys() == {b"a", b"b", b"c", b"d"}
    again.close()


def test_a_damaged_line_in_mid_file_prevents_opening_and_is_reported_by_number(folder: Path) -> None:
    (file,) = files(folder)
    lines = file.read_bytes().splitlines(keepends=True)
    lines[1] = lines[1].replace(b"b", b"x", 1)
    file.write_bytes(b"".join(lines))
    with pytest.raises(MetadataUnavailable) as refused:
        opened_files(folder)
    assert f"{file}, line 2, is damaged: its checksum is wrong" in refused.value.advice
    assert str(folder) not in refused.value.message, "clients do not see paths"
    assert file.read_bytes() == b"".join(lines)


def test_a_second_process_cannot_open_the_keyspace(folder: Path) -> None:
    first = opened_files(folder)
    with pytest.raises(MetadataUnavailable) as refused:
        opened_files(folder)
    assert "another process uses the metadata" in refused.value.advice
    first.close()
    opened_files(folder).close()


def test_compaction_keeps_live_values_and_drops_obsolete_ones(tmp_path: Path) -> None:
    keyspace, expected = opened_files(tmp_path, compact_min_bytes=20_000), {}
    for number in range(600):
        name, value = f"k{number % 7}", os.urandom(100)
        put(keyspace, **{name: value})
        expected[name.encode()] = value
    settle(keyspace)  # a write starts no compaction while one runs, so the next write starts any that is overdue
    put(keyspace, k0=None)
    del expected[b"k0"]
    settle(keyspace)
    assert held(keyspace) == expected
    assert sum(file.stat().st_size for file in files(tmp_path)) < 60_000, "600 values take 90,000 bytes"
    keyspace.close()
    again = opened_files(tmp_path, compact_min_bytes=20_000)
    assert held(again) == expected
    again.close()


def test_deleting_most_keys_shrinks_the_files_without_waiting_for_the_log_to_grow(tmp_path: Path) -> None:
    keyspace, names = opened_files(tmp_path, compact_min_bytes=20_000), [f"k{number}" for number in range(50)]
    put(keyspace, **dict.fromkeys(names, os.urandom(1_000)))
    settle(keyspace)
    put(keyspace, **dict.fromkeys(names[1:]))
    keyspace.release_space()
    put(keyspace, lease=b"renewed")
    settle(keyspace)
    assert held(keyspace).keys() == {b"k0", b"lease"}
    assert sum(file.stat().st_size for file in files(tmp_path)) < 5_000
    keyspace.close()


def test_files_stay_in_order_when_the_newest_commits_were_deletions(tmp_path: Path) -> None:
    """The rows that survive a compaction may be older than the file's name implies.

    New files must still sort after the compacted file.
    """
    for number in range(12):
        keyspace = opened_files(tmp_path, compact_min_bytes=1_000)
        put(keyspace, **{f"keep{number}": b"x"})
        for _ in range(20):
            put(keyspace, gone=bytes(50))
            put(keyspace, gone=None)
        settle(keyspace)
        assert len(held(keyspace)) == number + 1
        keyspace.close()


@pytest.mark.parametrize("left", ["commits-00000000000000000009.jsonl.new", "commits-00000000000000000009.jsonl"])
def test_files_left_by_an_interrupted_compaction_are_harmless(folder: Path, left: str) -> None:
    (file,) = files(folder)
    os.truncate(file, file.stat().st_size - 2)
    (folder / left).write_bytes(b"" if left.endswith("l") else b'"compacted"\n[1')
    keyspace = opened_files(folder)
    assert held(keyspace).keys() == {b"a", b"b"}
    put(keyspace, d=b"4")
    keyspace.close()
    keyspace = opened_files(folder)
    assert held(keyspace).keys() == {b"a", b"b", b"d"}
    keyspace.close()


def test_a_commit_with_a_failed_check_writes_nothing(folder: Path) -> None:
    keyspace = opened_files(folder)
    before = files(folder)[-1].stat().st_size
    with pytest.raises(Conflict):
        keyspace.commit(S, Batch({b"a": None}, {b"z": b""}))
    assert files(folder)[-1].stat().st_size == before
    keyspace.close()


@pytest.fixture
def small_disk(tmp_path: Path) -> Iterator[Path]:
    mount_tmpfs(tmp_path, "1m")
    yield tmp_path
    unmount(tmp_path)


def fill(keyspace: LinesKeyspace) -> set[bytes]:
    """Write until a write is rejected, and return the acknowledged keys."""
    acknowledged: set[bytes] = set()
    for number in range(1_000):
        try:
            put(keyspace, **{f"k{number}": os.urandom(5_000)})
        except SlowDown:
            return acknowledged
        acknowledged.add(f"k{number}".encode())
    raise AssertionError("the disk never gets full")


@pytest.mark.full
def test_writes_are_rejected_on_a_full_disk_until_space_is_freed(small_disk: Path) -> None:
    """R-11: acknowledged writes survive, reads continue, and no restart is needed."""
    keyspace = opened_files(small_disk / "lines")
    (small_disk / "others").write_bytes(bytes(300_000))
    acknowledged = fill(keyspace)
    assert held(keyspace).keys() == acknowledged
    assert "disk is full" in keyspace.trouble()
    assert not keyspace.check().ok
    (small_disk / "others").unlink()
    assert keyspace.check().ok
    put(keyspace, after=b"x")
    assert keyspace.trouble() == ""
    keyspace.close()
    again = opened_files(small_disk / "lines")
    assert held(again).keys() == acknowledged | {b"after"}
    again.close()


def settle(keyspace: LinesKeyspace) -> None:
    wait_until(lambda: not keyspace._is_compacting, "the compaction to end")
