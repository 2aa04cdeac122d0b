"""The work that a manifest may cause, and jobs whose bucket changes while they run."""

from __future__ import annotations

import gzip
import json
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from typing import Any

import pytest

from bleepstore.core.iterate import versions_of
from bleepstore.domain.batch import Job, JobStatus
from bleepstore.jobs.batch import execution, manifests, progress as checkpoints, runner, selections
from tests.support.faulty import Countdown, Crash, faulty
from tests.unit.core.world import BUCKET, md5
from tests.unit.jobs.batch.definitions import ARN, COPY_IN_PLACE, GENERATOR, KEYS, LISTED, MANIFEST
from tests.unit.jobs.batch.site import WRITES, BatchWorld

ROWS = b"".join(b"bucket,%s,%032d\n" % (key, number) for key in (b"a", b"b") for number in range(5))
FILE = {"key": "rows", "MD5checksum": md5(ROWS)}
COPY = COPY_IN_PLACE.replace("<StorageClass>", "<TargetKeyPrefix>in/copies</TargetKeyPrefix><StorageClass>")


@pytest.fixture
def site(monkeypatch: pytest.MonkeyPatch) -> BatchWorld:
    monkeypatch.setattr(execution, "BATCH_TASKS", 2)
    monkeypatch.setattr(selections, "PAGE_ROWS", 2)
    return BatchWorld()


def inventory(**changes: object) -> bytes:
    usual = {"fileFormat": "CSV", "destinationBucket": ARN, "fileSchema": "Bucket, Key, VersionId", "files": [FILE]}
    return json.dumps(usual | changes).encode()


def job_for(site: BatchWorld, manifest: bytes) -> Job:
    site.put("rows", ROWS)
    site.put("own", manifest)
    source = MANIFEST.replace("/list", "/own").replace(md5(LISTED), md5(manifest))
    if manifest.startswith(b"{"):
        source = source.replace("S3BatchOperations_CSV_20180820", "S3InventoryReport_CSV_20161130")
    return site.job("j", COPY, source)


@pytest.mark.parametrize(
    ("manifest", "words"),
    [
        (gzip.compress((b" " * 60_000 + b"\n") * 90), "500 times its size"),
        (b"\x1f\x8b\x08\x00" + bytes(6) + b"\0\0\0\xff\xff" * 300_000, "without a line"),
        (b"\n" * 101 + ROWS, "100 empty rows"),
        (inventory(), "more than 4 versions"),
        (inventory(files=[FILE, FILE]), "twice"),
        (inventory(more=[[]] * 100_000), "200000 values"),
        (inventory(fileSchema="Bucket, Key" + "," * 99), "not the manifest.json"),
        (inventory(files=[FILE | {"key": ""}]), "not the manifest.json"),
        (inventory(destinationBucket="\ud800"), "not the manifest.json"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_manifest_beyond_a_limit_fails_its_job(
    site: BatchWorld, monkeypatch: pytest.MonkeyPatch, manifest: bytes, words: str
) -> None:
    monkeypatch.setitem(vars(manifests), "EMPTY_ROWS_MAX", 100)
    monkeypatch.setitem(vars(manifests), "KEY_VERSIONS_MAX", 4)
    site.create(job_for(site, manifest))
    site.step(site.runner())
    assert (site.found("j").status, site.found("j").counts.done) == (JobStatus.FAILED, 0)
    assert words in site.found("j").failures[0].reason


def test_other_jobs_run_while_a_slow_manifest_is_checked(site: BatchWorld, monkeypatch: pytest.MonkeyPatch) -> None:
    worker = site.runner()
    site.create(site.job("other"))
    site.step(worker, 1)
    monkeypatch.setitem(vars(execution), "SLICE_MAX_S", 0)
    site.create(replace(job_for(site, b"\n" * 20 + b"bucket,list"), priority=2))
    site.step(worker, 20)
    assert [site.found(name).status for name in ("other", "j")] == ["Complete", "Preparing"]
    site.step(worker)
    assert site.reported("j") == ["list"]


def test_an_inventory_resumes_among_the_versions_of_a_key(site: BatchWorld) -> None:
    site.create(job_for(site, inventory()))
    for _ in range(10):
        site.step(site.runner(), 1)
    report = "".join(site._read(each.key) for each in versions_of(site.metadata, BUCKET, "job-j/results/"))
    assert "".join(row.split(",")[2][-1] for row in report.splitlines()) == "4321043210"


@pytest.mark.full
@pytest.mark.usefixtures("site")
def test_newer_objects_are_reported_once_and_do_not_end_the_job(monkeypatch: pytest.MonkeyPatch) -> None:
    """The job's own copies and report are newer too, and are in the listed folder."""
    monkeypatch.setattr(runner, "THRESHOLD_TASKS", 2)
    for fail_at in range(1, 30):
        site = BatchWorld()
        site.create(site.job("j", COPY, GENERATOR.replace("in/<", "in/</member><member>job-<")))
        for key in (*KEYS[:3], "in/copies/by-a-client"):
            site.put(key, b"newer")
        with suppress(Crash):
            site.step(site.runner(faulty(site.metadata, Countdown(fail_at, after=True), WRITES)))
        site.step(site.runner())
        assert (site.found("j").status, site.found("j").counts[:2]) == (JobStatus.COMPLETE, (2, 0))
        assert site.found("j").total == 2
        assert site.found("j").status_reason == "Objects that were left out because they are newer than the job: 4."
        assert site.reported("j") == [*KEYS, "in/copies/by-a-client"]


def test_newer_objects_are_not_counted_as_tasks_while_the_job_runs(site: BatchWorld) -> None:
    site.create(site.job("j", source=GENERATOR))
    site.put(KEYS[0], b"newer")
    runner_ = site.runner()
    site.step(runner_, 1)
    assert site.found("j").total == 4
    site.step(runner_, 1)
    stored = checkpoints.read_all(site.metadata)["j"]
    assert (stored.task_counts.failed, stored.counts.failed) == (0, 1), "earlier releases subtract it themselves"


def test_a_job_says_how_many_objects_have_gone(site: BatchWorld) -> None:
    site.create(site.job("j", source=GENERATOR))
    site.step(site.runner(), 1)
    for key in KEYS[:2]:
        site.delete(key)
    site.step(site.runner())
    assert "no longer match: 2 of 5." in site.found("j").status_reason


def test_a_copy_onto_itself_does_not_undo_a_write_of_a_client(site: BatchWorld) -> None:
    class ClientWritesFirst(Countdown):
        def run(self, call: Callable[..., Any], *args: Any, **options: Any) -> Any:
            if args[0].key == KEYS[0]:
                site.put(KEYS[0], b"newer")
            return call(*args, **options)

    site.create(site.job("j", COPY_IN_PLACE, GENERATOR))
    site.step(site.runner(faulty(site.metadata, ClientWritesFirst(0), ("publish",))))
    assert (site.version(KEYS[0]).etag, site.found("j").counts[:2]) == (md5(b"newer"), (4, 1))
