"""An operator's mistakes with disks are named, and change no file."""

from __future__ import annotations

import shutil
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from bleepstore.domain.errors import SlowDown
from bleepstore.storage.erasure import placement, sealed
from bleepstore.storage.erasure.code import COPY, Code
from bleepstore.storage.erasure.disk import DiskUnavailable, PoolRefused
from bleepstore.storage.erasure.layout import Node
from bleepstore.storage.erasure.pool import Pool
from tests.contract.disk_contract import OTHER, REF
from tests.support.damage import flip
from tests.support.pools import Disks, put_fragment, snapshot

pytestmark = pytest.mark.ci


@pytest.fixture
def disks(tmp_path: Path) -> Iterator[Disks]:
    with Disks(tmp_path, 2) as disks:
        for number in range(2):
            put_fragment(disks.disk(number), REF, bytes([number]))
        yield disks


def assert_refused(disks: Disks, attempt: Callable[[], object], message: str) -> None:
    before = snapshot(disks.root)
    with pytest.raises(PoolRefused, match=message):
        attempt()
    assert snapshot(disks.root) == before


def opened(disks: Disks, paths: list[Path] | None = None, **options: object) -> Pool:
    pool = disks.another_pool(paths, **options)
    pool.open()
    return pool


def warns(pool: Pool, text: str) -> bool:
    return any(text in each for each in pool.warnings())


def swap(one: Path, other: Path) -> None:
    one.rename(one.with_suffix(".held"))
    other.rename(one)
    one.with_suffix(".held").rename(other)


def test_swapped_disks_are_harmless_on_one_machine(disks: Disks) -> None:
    swap(*disks.paths)
    disks.pool.refresh()
    for pool in (disks.pool, opened(disks)):
        assert [pool.disk(disks.member(n)).read(REF, COPY, 0, 1)[1] for n in range(2)] == [b"\0", b"\1"]


def test_disks_that_are_swapped_between_nodes_are_refused(tmp_path: Path) -> None:
    with Disks(tmp_path, 2, is_created=False) as disks:
        pools = [disks.another_pool([path], node=node) for path, node in zip(disks.paths, "ab", strict=True)]
        members = [pool.prepare(pool.paths[0]) for pool in pools]
        layout = placement.first_layout("p", Code(1, 2), members, [Node(name, f"{name}:1", "i") for name in "ab"])
        assert [pool.publish(layout) for pool in pools] == [1, 1]
        assert_refused(disks, disks.another_pool().open, "disk of the node a, but this is a server without a cluster")
        swap(*disks.paths)
        restarted = disks.another_pool(disks.paths[:1], node="a")
        assert_refused(disks, restarted.open, "disk0 holds a disk of the node b, but this is the node a")
        pools[0].refresh()
        assert (pools[0].local_disks(), warns(pools[0], "disk of the node b")) == ([], True)


def test_a_directory_that_is_listed_twice_or_inside_another_is_refused(tmp_path: Path) -> None:
    with Disks(tmp_path, 2, is_created=False) as disks:
        (tmp_path / "link").symlink_to(disks.path(0))
        for extra, message in (("disk0", "same directory"), ("link", "same directory"), ("disk0/in", "is inside")):
            assert_refused(disks, disks.another_pool([*disks.paths, tmp_path / extra]).create, message)


def test_a_copied_disk_is_refused_and_a_running_pool_keeps_the_original(disks: Disks) -> None:
    copy = disks.root / "copy"
    running = opened(disks, [copy, *disks.paths])
    shutil.copytree(disks.path(1), copy, symlinks=True)
    assert_refused(disks, disks.another_pool([*disks.paths, copy]).open, "same disk, so one is a copy")
    running.refresh()
    assert sorted(Path(disk.path) for disk in running.local_disks()) == disks.paths
    assert warns(running, "one is a copy")


def test_the_pool_runs_without_an_unmounted_disk_and_does_not_adopt_its_mount_point(disks: Disks) -> None:
    member = disks.member(0)
    disks.unplug(0)
    pool = opened(disks)
    assert (pool.create(), pool.publish(pool.layout), pool.is_up(member)) == (disks.pool.layout, 1, False)
    with pytest.raises(DiskUnavailable, match="is missing"):
        put_fragment(pool.disk(member), OTHER, b"x")
    assert warns(pool, "disk0 is empty, so the pool runs without it")
    disks.plug(0)
    assert pool.disk(member).read(REF, COPY, 0, 1)[1] == b"\0"


def test_disks_of_two_pools_are_refused_and_a_running_pool_keeps_its_own(disks: Disks) -> None:
    with Disks(disks.root / "other", 2) as other:
        other.pool.publish(placement.rebalanced(other.pool.layout, other.pool.layout.disks, ()))
    layout = disks.pool.layout
    swap(disks.path(0), other.path(0))
    for attempt in (Pool.open, Pool.known_layout, Pool.create):
        assert_refused(disks, lambda attempt=attempt: attempt(disks.another_pool()), "disks of two pools are mixed")
    assert (disks.pool.refresh(), len(disks.pool.local_disks())) == (layout, 1)


@pytest.mark.parametrize("has_layout", [True, False])
def test_a_replaced_disk_that_comes_back_is_not_used(disks: Disks, has_layout: bool) -> None:
    old = disks.member(0)
    disks.unplug(0)
    members = (disks.pool.prepare(old.path), *disks.pool.layout.disks[1:])
    disks.pool.publish(placement.rebalanced(disks.pool.layout, members, ()))
    returned = disks.path(0).with_suffix(".unplugged")
    if not has_layout:
        (returned / "documents/layout").unlink()
    pool = opened(disks, [returned, *disks.paths])
    assert (pool.layout.version, pool.is_up(old)) == (2, False)
    assert warns(pool, "unplugged holds a disk that was replaced or removed")
    if has_layout:
        assert pool.prepare(str(returned)).id == old.id  # an operator can take it back
    else:
        assert_refused(disks, lambda: pool.prepare(str(returned)), "whose layout is lost")


def test_a_damaged_disk_of_another_pool_gets_no_new_identity(disks: Disks, tmp_path: Path) -> None:
    (tmp_path / "other").mkdir()
    with Disks(tmp_path / "other", 2) as other:
        flip(other.path(0) / "disk.json", -5)
        assert_refused(other, lambda: disks.pool.prepare(str(other.path(0))), "is damaged")


@pytest.mark.parametrize(
    ("name", "message"),
    [
        ("photos/cat.jpg", r"disk1 contains other files \(photos\)"),
        ("tmp/notes.txt", r"contains other files \(tmp\)"),
        (".minio.sys/format.json", "holds MinIO's data"),
        ("fragments/copies/x", r"files of a disk but no disk\.json"),
        ("disk.json", r"disk\.json is damaged"),
    ],
)
def test_a_directory_with_other_files_does_not_become_a_disk(tmp_path: Path, name: str, message: str) -> None:
    with Disks(tmp_path, 2, is_created=False) as disks:
        file = disks.path(1) / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text("someone's data")
        assert_refused(disks, disks.pool.create, message)
        assert_refused(disks, lambda: disks.pool.prepare(str(disks.path(1))), message)


def test_the_files_of_the_file_system_and_of_the_server_are_no_obstacle(tmp_path: Path) -> None:
    with Disks(tmp_path, 2, is_created=False) as disks:
        for name in ("lost+found", "raft", "metadata.db", "metadata.db-wal", ".lock"):
            (disks.path(0) / name).mkdir()
        assert disks.pool.create().code == Code(1, 1)


def test_a_path_that_is_a_file_is_refused(tmp_path: Path) -> None:
    with Disks(tmp_path, 2, is_created=False) as disks:
        disks.path(0).rmdir()
        disks.path(0).touch()
        assert_refused(disks, disks.pool.create, "disk0 cannot become a disk")


def test_a_disk_with_a_damaged_identity_is_missing(disks: Disks) -> None:
    flip(disks.path(0) / "disk.json", -5)
    pool = opened(disks)
    assert (pool.is_up(disks.member(0)), warns(pool, "disk.json is damaged")) == (False, True)


def test_used_disks_do_not_form_a_new_pool_when_their_layouts_are_lost(disks: Disks) -> None:
    for path in disks.paths:
        (path / "documents/layout").unlink()
    assert_refused(disks, disks.another_pool().create, "has been used, but no disk has the layout")


@pytest.mark.parametrize("name", ["disk.json", "documents/layout"])
def test_a_disk_of_a_newer_release_is_refused(disks: Disks, name: str) -> None:
    disk = disks.disk(0)
    (disks.path(0) / name).write_bytes(sealed.dump({}, 3))
    assert_refused(disks, disks.another_pool().open, "newer version of BleepStore")
    with pytest.raises(DiskUnavailable):
        disk.write_document("layout", disks.pool.layout.dump())


def test_settings_that_contradict_the_pool_are_refused(disks: Disks) -> None:
    assert_refused(disks, disks.another_pool(parity=2).open, "parity is 2, but the pool was created with the code 1.1")
    assert opened(disks, data=1, parity=1).layout == disks.pool.layout


def test_too_few_disks_are_refused_or_store_copies(tmp_path: Path) -> None:
    with Disks(tmp_path, 2, is_created=False) as disks:
        assert_refused(disks, disks.another_pool(parity=3).create, "more parity than disks")
        assert_refused(disks, disks.another_pool(disks.paths[:1]).create, "at least two disks")
        pool = disks.another_pool(data=4, parity=2)
        assert (pool.create().target, warns(pool, "4+2 needs 6 disks")) == (Code(1, 1), True)


def test_a_full_disk_is_read_and_can_still_be_managed(disks: Disks) -> None:
    pool, member = opened(disks, reserve_bytes=1 << 60), disks.member(0)
    disk = pool.disk(member)
    with pytest.raises(SlowDown, match="nearly full"):
        put_fragment(disk, OTHER, b"x")
    assert (pool.is_up(member), pool.is_writable(member), warns(pool, "disk0 is full")) == (True, False, True)
    assert disk.read(REF, COPY, 0, 1)[1] == b"\0"
    disk.add_pending(REF)
    assert pool.publish(placement.rebalanced(pool.layout, pool.layout.disks, ())) == 2


def test_disks_on_one_file_system_cause_one_warning(disks: Disks, caplog: pytest.LogCaptureFixture) -> None:
    caplog.clear()
    opened(disks).refresh()
    assert [record.reason for record in caplog.records] == [
        f"{disks.path(0)}, {disks.path(1)} are on one file system, so they will fail together"
    ]
