"""The schedule of reports, and runs that fail or are interrupted. The tests hold the clock and step the runner."""

from __future__ import annotations

import csv
import gzip
import itertools
import json
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import pytest

from bleepstore.core.buckets.quotas import set_bucket_quota
from bleepstore.core.clock.moment import Moment
from bleepstore.core.iterate import versions_of
from bleepstore.core.objects.read import chunks, open_content
from bleepstore.core.objects.write import NewObject, delete_object, put_object
from bleepstore.domain.config.reports import Configuration, Destination, Filter, Kind
from bleepstore.domain.names import new_op_id
from bleepstore.domain.payload import BytesPayload
from bleepstore.domain.types import Attributes, NewBucket, ReplicationChange, VersionChange
from bleepstore.jobs.reports import analytics, configurations, inventory, run
from bleepstore.jobs.reports.metrics import report_gauges
from bleepstore.jobs.reports.runner import ReportRunner
from bleepstore.jobs.reports.status import Status, Statuses
from bleepstore.metadata.base import MetadataStore
from bleepstore.storage.memory.backend import MemoryStorage
from tests.support.stores import store_of

HOUR_MS, DAY_MS, MIB = 3_600_000, 86_400_000, 1 << 20
WEDNESDAY_NOON_MS = int(datetime(2026, 2, 18, 12, tzinfo=UTC).timestamp() * 1_000)
DAILY = Configuration("all", destination=Destination("reports"))


class World:
    """A store with the buckets "source" and "reports". Each call of `step` handles one page of objects."""

    def __init__(self, metadata: MetadataStore) -> None:
        self.now_ms = WEDNESDAY_NOON_MS
        storage = MemoryStorage()
        storage.open()
        self.store = store_of(metadata, storage, lambda: self.now_ms)
        self.create("source")
        self.create("reports")
        self.restart()

    def restart(self) -> None:
        self.runner = ReportRunner(self.store, "test", monotonic=itertools.count().__next__)

    def create(self, name: str, owner_id: str = "owner") -> None:
        self.store.metadata.create_bucket(NewBucket(name, owner_id, "us-east-1", self.now_ms), new_op_id())

    def put(self, *keys: str, bucket: str = "source", size_bytes: int = 1, **fields: Any) -> None:
        for key in keys:
            put_object(self.store, NewObject(bucket, key, "owner", **fields), BytesPayload(bytes(size_bytes)), None)

    def drop(self, name: str) -> None:
        for key in self.listed(name):
            delete_object(self.store, name, key, None, "owner", None)
        self.store.metadata.delete_bucket(name, new_op_id(), self.now_ms)

    def configure(self, new: Configuration = DAILY, kind: Kind = Kind.INVENTORY, bucket: str = "source") -> None:
        configurations.put(self.store, self.store.metadata.bucket(bucket), kind, new, lambda *_: None)

    def step(self) -> bool:
        return self.runner.run(Moment(0, self.now_ms, (), self.now_ms))

    def after(self, waited_ms: int) -> None:
        """Let time pass, and complete one round."""
        self.now_ms += waited_ms
        while self.step():
            pass

    def listed(self, bucket: str = "reports") -> list[str]:
        return [each.key for each in versions_of(self.store.metadata, bucket)]

    def manifests(self) -> list[str]:
        return [key for key in self.listed() if key.endswith("manifest.json")]

    def read(self, key: str) -> bytes:
        version = self.store.metadata.look_up("reports", key, inline=True).version
        assert version is not None
        return b"".join(chunks(open_content(self.store, version, 0, version.size_bytes)))

    def status(self, kind: Kind = Kind.INVENTORY) -> Status:
        bucket = self.store.metadata.bucket("source")
        return Statuses(self.store, bucket).of(kind, configurations.get(bucket, kind, "all"))

    def gauges(self) -> list[float]:
        """Return the number of failed inventories, and the seconds by which one is overdue."""
        return [metric.samples[0].value for metric in report_gauges(self.store)]

    def export(self) -> list[list[str]]:
        return list(csv.reader(self.read("source/all.csv").decode().splitlines()))


@pytest.fixture
def world(metadata: MetadataStore, monkeypatch: pytest.MonkeyPatch) -> World:
    monkeypatch.setattr(run, "PAGE_ROWS", 2)
    monkeypatch.setattr(inventory, "FILE_BYTES", 1)
    return World(metadata)


def test_reports_are_due_at_the_first_midnight_and_then_daily_or_on_sundays(world: World) -> None:
    for each in (DAILY, replace(DAILY, id="weekly", is_weekly=True), replace(DAILY, id="off", is_enabled=False)):
        world.configure(each)
    for _ in range(2 * 12):
        world.after(12 * HOUR_MS)
        world.after(0)
        world.configure(replace(DAILY, fields=("Size",)))  # replacing a configuration does not move its schedule
    assert world.manifests() == [
        *(f"source/all/2026-02-{day}T00-00Z/manifest.json" for day in range(19, 29)),
        *(f"source/all/2026-03-0{day}T00-00Z/manifest.json" for day in (1, 2)),
        *(f"source/weekly/2026-{day}T00-00Z/manifest.json" for day in ("02-19", "02-22", "03-01")),
    ]


def test_missed_days_give_one_report_and_a_clock_that_is_set_back_stops_nothing(world: World) -> None:
    world.configure()
    for waited_ms, count in ((5 * DAY_MS, 1), (0, 1), (-400 * DAY_MS, 2), (0, 2), (DAY_MS, 3)):
        world.after(waited_ms)
        assert len(world.manifests()) == count


def test_an_interrupted_run_leaves_no_manifest_and_is_repeated(world: World) -> None:
    world.put(*"abcde")
    world.configure()
    world.after(0)
    world.now_ms += 13 * HOUR_MS
    world.step()
    assert [key.split("/")[2] for key in world.listed()] == ["data"]
    assert world.gauges() == [0, 3_600]
    world.restart()
    world.after(0)
    (manifest,) = world.manifests()
    files = [gzip.decompress(world.read(each["key"])) for each in json.loads(world.read(manifest))["files"]]
    assert [data.count(b"\n") for data in files] == [2, 2, 1]
    assert b"".join(files).decode().split() == [f'"source","{key}"' for key in "abcde"]
    assert (world.gauges(), world.status().objects) == ([0, 0], 5)


def test_a_failed_run_removes_its_files_and_is_retried_after_a_growing_wait(world: World) -> None:
    world.put(*"abcde")
    world.configure()
    set_bucket_quota(world.store, "reports", None, 2)
    for waited_ms, failures in ((12 * HOUR_MS, 1), (59_000, 1), (1_000, 2), (60_000, 2), (60_000, 3)):
        world.after(waited_ms)
        assert (world.status().failures, world.listed()) == (failures, [])
    assert world.status().error.startswith("QuotaExceeded: ")
    assert world.gauges() == [1, 180]
    set_bucket_quota(world.store, "reports", None, None)
    world.after(HOUR_MS)
    assert (len(world.manifests()), world.status().error, world.gauges()) == (1, "", [0, 0])


def test_a_run_that_cannot_write_its_manifest_removes_its_files(world: World) -> None:
    world.put(*"abc")
    world.configure()
    set_bucket_quota(world.store, "reports", None, 2)
    world.after(DAY_MS)
    assert (world.status().failures, world.listed()) == (1, [])


@pytest.mark.parametrize("name", ["source", "reports"])
def test_a_bucket_whose_name_passes_to_another_owner_during_a_run_is_left_alone(world: World, name: str) -> None:
    world.put(*"abc")
    world.configure()
    world.now_ms += DAY_MS
    world.step()
    world.drop(name)
    world.create(name, "stranger")
    world.put("secret")
    world.after(0)
    assert world.listed() == []


def test_a_bucket_with_many_reports_does_not_hold_up_another(world: World) -> None:
    world.create("zebra")
    for bucket, id_ in (("source", "a"), ("source", "b"), ("zebra", "c")):
        world.configure(replace(DAILY, id=id_), bucket=bucket)
    for waited_ms, ids in ((DAY_MS, "ac"), (0, "abc")):
        world.after(waited_ms)
        assert [key.split("/")[1] for key in world.manifests()] == list(ids)


def test_a_request_during_a_run_causes_another_run(world: World) -> None:
    world.put(*"abc")
    world.configure(replace(DAILY, is_enabled=False))
    for _ in range(2):
        configurations.request_run(world.store, world.store.metadata.bucket("source"), Kind.INVENTORY, "all")
        world.step()
    world.put("0")  # the first run has passed this key
    for _ in range(3):
        world.after(60_000)
    assert (len(world.manifests()), world.status().objects) == (2, 4)


def test_the_replication_status_omits_the_state_of_each_destination(world: World) -> None:
    world.put("a")
    change = VersionChange(replication=ReplicationChange(None, "REPLICA 1f2e:P"))
    world.store.metadata.update_version("source", "a", None, change, new_op_id())
    world.configure(replace(DAILY, fields=("ReplicationStatus",)))
    world.after(DAY_MS)
    (data,) = (key for key in world.listed() if "/data/" in key)
    assert gzip.decompress(world.read(data)) == b'"source","a","REPLICA"\n'


def test_an_analysis_counts_by_class_and_age_and_keeps_earlier_days(world: World) -> None:
    tags = (("team", "=a"),)
    world.put("in/old", size_bytes=MIB, tags=tags)
    world.now_ms += 14 * DAY_MS
    world.put("in/cold", size_bytes=MIB // 2, tags=tags, attributes=Attributes(storage_class="GLACIER"))
    world.put("in/small", size_bytes=MIB // 16, tags=tags)
    world.put("out", tags=tags)
    world.put("in/untagged")
    world.configure(replace(DAILY, filter=Filter("in/", tags)), Kind.ANALYTICS)
    world.after(12 * HOUR_MS)
    world.after(DAY_MS)
    configurations.request_run(world.store, world.store.metadata.bucket("source"), Kind.ANALYTICS, "all")
    world.after(0)  # replaces the rows of the same day
    header, *rows = world.export()
    assert (header[0], header[5], header[7]) == ("Date", "ObjectCount", "Storage_MB")
    assert {(*row[1:3], row[6], *row[8:]) for row in rows} == {("all", "prefix=in/&tag:team=%3Da", *[""] * 6)}
    assert [(row[0], *row[3:6], row[7]) for row in rows] == [
        ("03-05-2026", "GLACIER", "000-014", "1", "0.500000"),
        ("03-05-2026", "STANDARD", "000-014", "1", "1.000000"),
        ("03-06-2026", "GLACIER", "000-014", "1", "0.500000"),
        ("03-06-2026", "STANDARD", "015-029", "1", "1.000000"),
        ("03-05-2026", "GLACIER", "ALL", "1", "0.500000"),
        ("03-05-2026", "STANDARD", "ALL", "2", "1.062500"),
        ("03-06-2026", "GLACIER", "ALL", "1", "0.500000"),
        ("03-06-2026", "STANDARD", "ALL", "2", "1.062500"),
    ]


def test_a_full_export_loses_its_oldest_days(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(analytics, "EXPORT_MAX_BYTES", 400)
    world.configure(replace(DAILY, id="-1"), Kind.ANALYTICS)
    for _ in range(4):
        world.after(120 * DAY_MS)
    rows = list(csv.reader(world.read("source/-1.csv").decode().splitlines()))
    assert [row[:2] for row in rows[1:]] == [["02-13-2027", "'-1"], ["06-13-2027", "'-1"]]


def test_an_analysis_does_not_overwrite_an_object_that_is_not_an_export(world: World) -> None:
    world.put("source/all.csv", bucket="reports")
    world.configure(kind=Kind.ANALYTICS)
    world.after(DAY_MS)
    assert "is not an analytics export" in world.status(Kind.ANALYTICS).error
    assert world.read("source/all.csv") == b"\0"


@pytest.mark.parametrize("row", [b"," * 12 + b"\n", (b"x" * 30_000 + b",") * 12 + b"\n"], ids=["many", "long"])
def test_an_analysis_does_not_parse_rows_that_no_export_has(world: World, row: bytes) -> None:
    world.configure(kind=Kind.ANALYTICS)
    world.after(DAY_MS)
    body = world.read("source/all.csv") + row * (MIB // len(row))
    put_object(world.store, NewObject("reports", "source/all.csv", "owner"), BytesPayload(body), None)
    world.after(DAY_MS)
    assert "is not an analytics export" in world.status(Kind.ANALYTICS).error


def test_an_inventory_whose_destination_was_emptied_gets_no_manifest(world: World) -> None:
    world.put(*"abcde")
    world.configure()
    world.now_ms += DAY_MS
    while not world.listed():
        assert world.step()
    world.drop("reports")
    world.create("reports")
    world.after(0)
    assert ("was deleted" in world.status().error, world.listed()) == (True, [])
