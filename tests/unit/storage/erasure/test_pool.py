"""How a pool is created, finds its disks, follows the layout and copes with disks that fail."""

from __future__ import annotations

import os
import shutil
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import pytest

from bleepstore.domain.errors import SlowDown
from bleepstore.storage.erasure import placement, pool as pool_module
from bleepstore.storage.erasure.breaker import FULL_S
from bleepstore.storage.erasure.code import COPY, Code
from bleepstore.storage.erasure.disk import DiskUnavailable, FragmentDamaged, PoolRefused
from bleepstore.storage.erasure.disks.local import HUNG_S
from bleepstore.storage.erasure.layout import Node
from bleepstore.storage.erasure.pool import REFRESH_EVERY_S, PoolMissing
from tests.contract.disk_contract import REF
from tests.support.damage import flip
from tests.support.pools import Disks, put_fragment, snapshot
from tests.support.process_tree import open_files
from tests.support.waiting import PATIENCE_S, eventually


@pytest.fixture
def disks(tmp_path: Path) -> Iterator[Disks]:
    with Disks(tmp_path, 3) as disks:
        yield disks


def test_nothing_is_written_until_the_pool_is_created(tmp_path: Path) -> None:
    with Disks(tmp_path, 4, is_created=False) as disks:
        disks.path(3).rmdir()
        assert disks.pool.known_layout() is None
        with pytest.raises(PoolMissing):
            disks.pool.refresh()
        assert sorted(tmp_path.rglob("*")) == disks.paths[:3]
        other = disks.another_pool()
        layout = other.create()
        assert (layout.version, layout.code, disks.pool.layout) == (1, Code(2, 2), layout)


def test_processes_that_create_a_pool_at_once_agree(tmp_path: Path) -> None:
    with Disks(tmp_path, 3, is_created=False) as disks, ThreadPoolExecutor(3) as threads:
        pools = [disks.another_pool(disks.paths[n:] + disks.paths[:n]) for n in range(3)]
        (layout,) = set(threads.map(lambda pool: pool.create(), pools))
        assert [disks.disk(n).read_document("layout") for n in range(3)] == [layout.dump()] * 3


@pytest.mark.parametrize("step", [1, pytest.param(0, marks=pytest.mark.full)], ids=["some", "all"])
def test_creation_can_be_repeated_after_it_stopped_at_any_sync(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, step: int
) -> None:
    fsync = os.fsync
    for survived in (0, 1, 4, 7) if step else range(20):
        left = iter(range(survived))

        def stop(fd: int, left: Iterator[int] = left) -> None:
            if next(left, None) is None:
                raise OSError(5, "stopped")
            fsync(fd)

        with Disks(tmp_path / str(survived), 2, is_created=False) as disks:
            with monkeypatch.context() as patch, suppress(PoolRefused, PoolMissing):
                patch.setattr(os, "fsync", stop)
                disks.pool.create()
            again = disks.another_pool()
            assert [again.is_up(member) for member in again.create().disks] == [True, True]


def test_the_newest_intact_layout_wins(disks: Disks) -> None:
    for number, version in ((1, 2), (2, 3)):
        disks.disk(number).write_document("layout", replace(disks.pool.layout, version=version).dump())
    flip(disks.path(2) / "documents/layout", -2, bit=2)  # the version would read 7
    assert (disks.pool.layout.version, disks.pool.refresh().version, disks.disk(2).state().layout_version) == (1, 2, 0)
    assert f"{disks.path(2)}: the layout is damaged" in disks.pool.warnings()
    assert disks.pool.publish(disks.pool.layout) == 3
    assert [disks.disk(number).state().layout_version for number in range(3)] == [2, 2, 2]


def test_publish_counts_the_disks_that_answer_and_the_layout_never_goes_back(disks: Disks) -> None:
    old = disks.pool.layout
    disks.unplug(0)
    assert disks.pool.publish(replace(old, version=2)) == 2
    disks.pool.adopt(old)
    disks.unplug(1)
    disks.unplug(2)
    disks.plug(0)
    assert disks.pool.layout.version == 2
    for offer in (disks.pool.adopt, disks.pool.publish):
        with pytest.raises(PoolRefused, match="belongs to the pool other"):
            offer(replace(old, version=9, pool="other"))


def test_a_disk_that_has_left_the_pool_can_be_unmounted(tmp_path: Path) -> None:
    def is_open(path: Path) -> bool:
        return any(target.startswith(f"{path}/") for _, target in open_files())

    with Disks(tmp_path, 4) as disks:
        layout, staying = disks.pool.layout, [disks.member(number) for number in range(3)]
        for number in (0, 3):
            put_fragment(disks.disk(number), REF, b"content")
        assert is_open(disks.path(3))
        disks.pool.publish(
            replace(placement.first_layout(layout.pool, Code(1, 1), staying), version=layout.version + 1)
        )
        assert eventually(lambda: disks.pool.refresh() and not is_open(disks.path(3)))
        assert is_open(disks.path(0))


def test_a_busy_pool_notices_changes_without_being_asked(disks: Disks) -> None:
    member = disks.member(0)
    disks.unplug(0)
    disks.plug(0, is_noticed=False)
    disks.disk(1).write_document("layout", replace(disks.pool.layout, version=2).dump())
    assert (disks.pool.is_up(member), disks.pool.layout.version) == (False, 1)

    def is_noticed() -> bool:
        disks.now_s += REFRESH_EVERY_S
        return disks.pool.is_up(member) and disks.pool.layout.version == 2

    assert eventually(is_noticed)


def test_a_disk_is_down_after_a_failure_until_it_answers_again(disks: Disks) -> None:
    pool, member = disks.pool, disks.member(0)
    pool.failed(member, FragmentDamaged())
    pool.failed(member, SlowDown())
    assert (pool.is_up(member), pool.is_writable(member)) == (True, False)
    disks.now_s += FULL_S
    assert pool.is_writable(member)
    disks.unplug(0)
    pool.failed(member, TimeoutError())
    assert not pool.probe(member)
    disks.plug(0)
    assert pool.is_up(member)
    pool.failed(member, TimeoutError())
    assert (pool.is_up(member), pool.probe(member), pool.is_up(member)) == (False, True, True)


def test_a_disk_that_answers_but_keeps_failing_is_retried_less_and_less_often(disks: Disks) -> None:
    pool, member = disks.pool, disks.member(0)

    def outage_s() -> float:
        pool.failed(member, DiskUnavailable("The storage is not available: Input/output error."))
        began_s = disks.now_s
        while pool.refresh() and not pool.is_up(member):
            disks.now_s += 2
        return disks.now_s - began_s

    assert [outage_s() for _ in range(7)] == [0, 2, 4, 8, 16, 30, 30]
    pool.failed(member, DiskUnavailable())
    assert (pool.probe(member), pool.is_up(member)) == (True, True)  # a request that needs the disk does not wait
    disks.now_s += 31
    assert outage_s() == 0


def test_a_hung_disk_blocks_neither_the_pool_nor_the_other_disks(disks: Disks, monkeypatch: pytest.MonkeyPatch) -> None:
    """Reading a named pipe blocks in the kernel, as reading a hung disk does."""
    monkeypatch.setattr(pool_module, "REFRESH_WAIT_MAX_S", 0.01)
    monkeypatch.setattr(pool_module, "WAIT_MAX_S", 0.01)
    pool, member, pipe = disks.pool, disks.member(0), disks.path(0) / "documents/layout"
    pipe.unlink()
    os.mkfifo(pipe)
    try:
        disks.disk(1).write_document("layout", replace(pool.layout, version=2).dump())
        assert eventually(lambda: pool.refresh().version == 2)

        def is_down() -> bool:
            disks.now_s += HUNG_S
            return not pool.is_up(member)

        assert eventually(is_down)
        with pytest.raises(DiskUnavailable, match="has not answered"):
            pool.disk(member).state()
        assert put_fragment(disks.disk(1), REF, b"x") == 2
        started = disks.another_pool()
        assert eventually(lambda: started.known_layout() and started.is_up(disks.member(1)))
        assert f"{disks.path(0)} does not respond" in started.warnings()
    finally:
        both_ends = os.open(pipe, os.O_RDWR)
        pipe.unlink()
        os.close(both_ends)
    assert eventually(lambda: pool.refresh() and pool.is_up(member))


def test_a_disk_stays_down_while_a_write_is_stuck(disks: Disks, monkeypatch: pytest.MonkeyPatch) -> None:
    entered, released = threading.Event(), threading.Event()
    monkeypatch.setattr(os, "fsync", lambda fd: entered.set() or released.wait(PATIENCE_S))
    pool, member = disks.pool, disks.member(0)
    with ThreadPoolExecutor(1) as threads:
        threads.submit(put_fragment, disks.disk(0), REF, b"x")
        assert entered.wait(PATIENCE_S)
        disks.now_s += REFRESH_EVERY_S
        pool.failed(member, TimeoutError())
        pool.refresh()
        was_up = pool.probe(member) or pool.is_up(member)
        released.set()
    pool.refresh()
    assert (was_up, pool.is_up(member)) == (False, True)


def test_a_disk_that_hangs_in_statvfs_is_not_asked_again(disks: Disks, monkeypatch: pytest.MonkeyPatch) -> None:
    disk, statvfs = disks.disk(0), os.statvfs

    def hang(path: str) -> os.statvfs_result:
        monkeypatch.undo()
        disks.now_s += 2 * HUNG_S
        with pytest.raises(DiskUnavailable, match="has not answered"):
            disk.state()
        return statvfs(path)

    monkeypatch.setattr(os, "statvfs", hang)
    disk.state()


def test_an_added_disk_is_found_at_its_recorded_path_but_not_by_a_copy_of_the_pool(disks: Disks) -> None:
    running, layout = disks.another_pool(), disks.pool.layout
    running.open()
    added = disks.pool.prepare(str(disks.root / "added"))
    assert disks.pool.prepare(added.path) == added
    assert disks.pool.publish(placement.rebalanced(layout, (*layout.disks, added), ())) == 4
    running.refresh()
    started = disks.another_pool()
    started.open()
    assert (running.is_up(added), started.is_up(added)) == (True, True)

    copy = disks.another_pool([shutil.copytree(path, path.with_suffix(".copy"), symlinks=True) for path in disks.paths])
    copy.open()
    assert not copy.is_up(added)
    with pytest.raises(PoolRefused, match=r"not listed in storage\.erasure\.disks"):
        copy.prepare(str(disks.root / "another"))


def test_a_node_without_its_disks_takes_the_layout_from_its_data_directory(tmp_path: Path) -> None:
    file = tmp_path / "layout.json"
    with Disks(tmp_path, 1, is_created=False, node="a", layout_file=str(file)) as disks:
        member = disks.pool.prepare(str(disks.path(0)))
        layout = placement.first_layout("p", Code(1, 2), [member], [Node("a", "a:1", "i")])
        disks.wipe(0)
        file.write_bytes(layout.dump())
        assert (disks.pool.layout, disks.pool.is_up(member)) == (layout, False)
        file.write_bytes(replace(layout, version=2).dump())
        assert disks.pool.refresh().version == 2


def test_a_directory_of_the_local_backend_becomes_a_disk_only_on_request(tmp_path: Path) -> None:
    with Disks(tmp_path, 2, is_created=False) as disks:
        root = disks.path(0)
        for directory in ("blobs/4/f", "tmp"):
            (root / directory).mkdir(parents=True)
        (root / "identity.json").write_text("{}")
        (root / "blobs/4/f" / REF).write_bytes(b"object")
        before = snapshot(tmp_path)
        for attempt in (disks.pool.create, lambda: disks.pool.prepare(str(root))):
            with pytest.raises(PoolRefused, match="`local` backend"):
                attempt()
        assert snapshot(tmp_path) == before
        member = disks.pool.prepare(str(root), adopts_blobs=True)
        assert disks.pool.disk(member).read(REF, COPY, 0, 1)[1] == b"object"
