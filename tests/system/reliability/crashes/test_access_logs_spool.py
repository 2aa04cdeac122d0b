"""Tests for the spool in which access log records wait for delivery, with a fake clock."""

from __future__ import annotations

import logging
from dataclasses import replace
from pathlib import Path

import pytest

from bleepstore.core.access_logs import config as access_logs, spool as spools
from bleepstore.core.access_logs.delivery import Deliverer
from bleepstore.core.access_logs.spool import Spool, SpooledRecord, read, waiting_files
from bleepstore.domain import encryption
from bleepstore.domain.config.access_logs import DOCUMENT, Configuration, Source, dump
from bleepstore.domain.errors import InvalidTargetBucketForLogging
from bleepstore.domain.types import ListQuery, NewBucket
from tests.support.disks import mount_tmpfs, unmount
from tests.unit.core.world import BUCKET, OWNER, World

NEVER_S = 1e9  # as the sealing interval, so that files are never sealed because of their age
TARGET = "target"
KEEP_S = 3_600.0


class Logged:
    """A bucket with access logging, the spool for its records, and the deliverer."""

    def __init__(self, data_dir: Path) -> None:
        self.world = World()
        self.spool = Spool(str(data_dir), NEVER_S, wall_clock_s=lambda: self.world.clock_ms / 1_000)
        self.deliverer = Deliverer(self.world.store, self.spool, keep_s=KEEP_S, monotonic=lambda: 0.0)
        document = dump(Configuration(TARGET, "logs/"))
        self.world.metadata.put_document(BUCKET, DOCUMENT, document, self.world.op())
        self.source = access_logs.source_of(self.world.metadata.bucket(BUCKET), document)

    def make_target(self, owner_id: str = OWNER) -> None:
        new = NewBucket(TARGET, owner_id, "us-east-1", self.world.clock_ms)
        self.world.metadata.create_bucket(new, self.world.op())

    def record(self, request_id: str) -> SpooledRecord:
        return SpooledRecord(self.source, self.world.clock_ms, request_id, f"record of {request_id}")

    def deliver(self) -> None:
        """Seal the current spool file, and deliver every record that can be delivered."""
        self.spool.seal()
        self.world.later(10)
        for step in self.deliverer.steps:
            while step.run(self.deliverer._current_moment()):
                pass

    @property
    def delivered(self) -> list[str]:
        page = self.world.metadata.list_current(ListQuery(TARGET))
        versions = [self.world.metadata.look_up(TARGET, entry.key, inline=True).version for entry in page.entries]
        texts = [version.content.inline or b"" for version in versions if version is not None]
        return [line.rpartition(" ")[2] for text in texts for line in text.decode().splitlines()]

    @property
    def waiting(self) -> list[str]:
        return [record.request_id for file in waiting_files(self.spool.directory) for record in read(file.path)]


@pytest.fixture
def logged(tmp_path: Path) -> Logged:
    return Logged(tmp_path)


def test_nothing_is_created_before_the_first_record(logged: Logged, tmp_path: Path) -> None:
    logged.deliver()
    assert list(tmp_path.iterdir()) == []


def test_a_file_is_deleted_when_its_records_are_delivered(logged: Logged) -> None:
    logged.make_target()
    logged.spool.add([logged.record("1"), logged.record("2")])
    logged.deliver()
    assert logged.delivered == ["1", "2"]
    assert list(Path(logged.spool.directory).iterdir()) == []


def test_records_of_several_workers_are_delivered_in_one_object(logged: Logged, tmp_path: Path) -> None:
    logged.make_target()
    other = Spool(str(tmp_path), NEVER_S, wall_clock_s=lambda: logged.world.clock_ms / 1_000)
    logged.spool.add([logged.record("1")])
    other.add([logged.record("2")])
    other.seal()
    logged.deliver()
    assert sorted(logged.delivered) == ["1", "2"]
    assert len(logged.world.metadata.list_current(ListQuery(TARGET)).entries) == 1


def test_truncated_spool_file_loses_only_its_last_record(logged: Logged) -> None:
    logged.make_target()
    for number in range(3):
        logged.spool.add([logged.record(str(number))])
    logged.spool.seal()
    (file,) = Path(logged.spool.directory).iterdir()
    file.write_bytes(file.read_bytes()[:-5])
    logged.deliver()
    assert logged.delivered == ["0", "1"]


def test_streamed_response_has_one_record_delivered_after_completion(logged: Logged) -> None:
    logged.make_target()
    logged.spool.begin(logged.record("long"))
    logged.spool.add([logged.record("short")])
    logged.deliver()
    assert logged.delivered == ["short"]
    logged.spool.add([logged.record("long")])
    logged.deliver()
    assert logged.delivered == ["short", "long"]


def test_open_spool_file_of_a_running_worker_is_not_ready_for_delivery(logged: Logged) -> None:
    logged.spool.add([logged.record("1")])
    assert waiting_files(logged.spool.directory) == []


def test_records_are_dropped_when_they_were_undeliverable_for_too_long(
    logged: Logged, caplog: pytest.LogCaptureFixture
) -> None:
    lost: list[int] = []
    logged.spool.count_lost = lost.append
    logged.spool.add([logged.record("1")])
    with caplog.at_level(logging.WARNING, "bleepstore.access_logs"):
        logged.deliver()
        logged.world.later(KEEP_S / 2)
        logged.spool.add([logged.record("2")])
        logged.deliver()
        assert sorted(logged.waiting) == ["1", "2"]
        assert lost == []
        logged.world.later(KEEP_S * 0.6)
        logged.deliver()
    assert logged.waiting == ["2"]
    assert lost == [1]
    assert "access_logs.lost" in caplog.messages


def test_target_bucket_recreated_by_another_owner_gets_no_records(logged: Logged) -> None:
    logged.make_target(owner_id="b" * 64)
    logged.spool.add([logged.record("1")])
    logged.deliver()
    assert logged.delivered == []
    assert logged.waiting == ["1"]


def test_target_bucket_with_a_missing_encryption_key_is_rejected(logged: Logged) -> None:
    logged.make_target()
    store = replace(logged.world.store, access_logs=logged.spool)
    source, wanted = store.metadata.bucket(BUCKET), Configuration(TARGET, "")
    access_logs.put_configuration(store, source, wanted)
    default = encryption.dump_configuration(encryption.Configuration(encryption.SSE_KMS, "key"))
    store.metadata.put_document(TARGET, encryption.DOCUMENT, default, logged.world.op())
    with pytest.raises(InvalidTargetBucketForLogging, match="no key"):
        access_logs.put_configuration(store, source, wanted)


def test_missing_target_neither_blocks_nor_duplicates_other_deliveries(logged: Logged) -> None:
    logged.make_target()
    gone = Source(BUCKET, OWNER, "us-east-1", dump(Configuration("gone", "")))
    unreadable = Source(BUCKET, OWNER, "us-east-1", '["of a later version"]')
    for number, source in enumerate((gone, logged.source, unreadable)):
        logged.spool.add([logged.record(str(number))._replace(source=source)])
    for _ in range(3):
        logged.deliver()
    assert logged.delivered == ["1"]
    assert sorted(logged.waiting) == ["0", "2"]


def test_oldest_records_are_dropped_when_the_spool_is_full(logged: Logged, monkeypatch: pytest.MonkeyPatch) -> None:
    for number in range(10):
        logged.spool.add([logged.record(str(number))._replace(line="x" * 1_000)])
        logged.spool.seal()
        logged.world.later(1)
    monkeypatch.setattr(spools, "SPOOL_MAX_BYTES", 5_000)
    assert spools.trim(logged.spool.directory) == 6
    assert logged.waiting == ["6", "7", "8", "9"]


def test_spool_file_is_sealed_early_at_its_size_limit(logged: Logged, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(spools, "FILE_MAX_BYTES", 5_000)
    logged.make_target()
    for number in range(12):
        logged.spool.add([logged.record(str(number))._replace(line=f"{'x' * 1_000} {number}")])
        logged.world.jump(1)
    assert logged.waiting == [str(number) for number in range(10)]
    logged.deliver()
    assert logged.delivered == [str(number) for number in range(12)]


def test_full_disk_drops_records_but_corrupts_none(tmp_path: Path) -> None:
    mount_tmpfs(tmp_path, "1m")
    try:
        logged = Logged(tmp_path)
        logged.make_target()
        lost: list[int] = []
        logged.spool.count_lost = lost.append
        filler = tmp_path / "filler"
        logged.spool.add([logged.record("before")])
        with pytest.raises(OSError, match="No space left"):
            filler.write_bytes(bytes(2 << 20))
        for number in range(10):
            logged.spool.add([logged.record(str(number))._replace(line=f"{'x' * 1_000} {number}")])
        filler.unlink()
        logged.spool.add([logged.record("after")])
        logged.deliver()
        assert 0 < sum(lost) < 10
        assert logged.delivered == ["before", *map(str, range(10 - sum(lost))), "after"]
    finally:
        unmount(tmp_path)
