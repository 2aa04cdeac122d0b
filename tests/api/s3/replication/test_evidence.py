"""COMPLETED stays true while the destination is reconfigured, emptied, replaced or written to (I12, I14, I15)."""

from __future__ import annotations

import subprocess
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from tests.api.s3.replication.links import link
from tests.conftest import StartServer
from tests.support.comparer import HISTORY, IDS_AND_TIMES, assert_alike, assert_holds, snapshot
from tests.support.components import require_mc
from tests.support.replication import (
    ON,
    Service,
    Site,
    put_rules,
    rule,
    settings,
    status_of,
    versioned,
)
from tests.support.servers import boto_client
from tests.support.waiting import PATIENCE_S, wait_until
from tests.system.reliability.aftermath import run

pytestmark = pytest.mark.full
TAGS = {"TagSet": [{"Key": "case", "Value": "7"}]}


@pytest.fixture(params=["here", "there", "minio"])
def other(request: pytest.FixtureRequest) -> Any:
    return request.getfixturevalue(request.param)


def mc(service: Service, home: Path, *words: str) -> None:
    url = service.endpoint.replace("//", f"//{service.access_key}:{service.secret_key}@")
    environ = {"MC_HOST_far": url, "HOME": str(home), "PATH": "/usr/bin:/bin"}
    subprocess.run([require_mc(), "--config-dir", str(home), *words], env=environ, check=True, timeout=PATIENCE_S)


def test_nothing_is_sent_while_versioning_is_suspended(here: Site, other: Any) -> None:
    pair = link(here, other)
    pair.set_versioning("Suspended")
    pair.far.put_object(Bucket=pair.replica, Key="k", Body=b"its own")
    before = snapshot(pair.far, pair.replica)
    pair.put("k", b"1", b"2")
    here.s3.delete_object(Bucket=pair.source, Key="k")
    pair.wait_for("outage", "versioning")
    assert_holds(pair.far, pair.replica, before)
    pair.empty()
    pair.set_versioning("Enabled")
    pair.assert_alike()


def test_keys_that_minio_cannot_hold_fail_and_change_nothing(here: Site, minio: Service, tmp_path: Path) -> None:
    pair = link(here, minio)
    mc(minio, tmp_path, "version", "enable", f"far/{pair.replica}", "--excluded-prefixes", "*/scratch/")
    pair.put("report", b"real")
    pair.put("folder/", b"")
    pair.assert_alike()
    before, unfit = snapshot(pair.far, pair.replica), ("/report", "a//b", "data/", "folder__XLDIR__", "a/scratch/b")
    for key in unfit:
        pair.put(key, b"other")
    here.s3.delete_object(Bucket=pair.source, Key="//report")
    pair.put("gone/", b"")
    here.s3.delete_object(Bucket=pair.source, Key="gone/")
    here.settle(pair.source)
    assert {status_of(here.s3, pair.source, key) for key in unfit} == {"FAILED"}
    scan = here.resync(pair.source)
    assert (scan["replicated"], scan["failed"]) == (0, len(unfit) + 1)
    assert_holds(pair.far, pair.replica, before)


def test_a_minio_over_its_quota_is_an_outage(here: Site, minio: Service, tmp_path: Path) -> None:
    pair = link(here, minio)
    mc(minio, tmp_path, "quota", "set", f"far/{pair.replica}", "--size", "10KiB")
    pair.put("k", bytes(50_000), bytes(300_000))
    pair.wait_for("outage", "Quota")
    mc(minio, tmp_path, "quota", "clear", f"far/{pair.replica}")
    pair.assert_alike()


def test_only_a_release_ends_the_destinations_legal_hold(here: Site, other: Any) -> None:
    s3, pair = here.s3, link(here, other, locks=True)
    ours, theirs = ({"Bucket": bucket, "Key": "k"} for bucket in (pair.source, pair.replica))
    short, long = ({"Mode": "GOVERNANCE", "RetainUntilDate": datetime(year, 1, 1, tzinfo=UTC)} for year in (2120, 2121))
    pair.put("k", b"x", ObjectLockLegalHoldStatus="OFF")
    pair.assert_alike()
    pair.far.put_object_legal_hold(**theirs, LegalHold={"Status": "ON"})
    pair.far.put_object_retention(**theirs, Retention=long)
    locked = snapshot(pair.far, pair.replica)
    s3.put_object_retention(**ours, Retention=short)
    s3.put_object_tagging(**ours, Tagging=TAGS)
    pair.assert_alike("LegalHold", "ObjectLockRetainUntilDate")
    assert pair.status()["failed"] == 0
    assert here.resync(pair.source)["failed"] == 1
    assert_holds(pair.far, pair.replica, locked, ["Tags"])
    s3.put_object_legal_hold(**ours, LegalHold={"Status": "OFF"})
    pair.assert_alike("ObjectLockRetainUntilDate")


def test_an_emptied_destination_is_refilled_in_order(here: Site, other: Any) -> None:
    pair = link(here, other)
    pair.put("k", b"1", b"2", b"3", Tagging="a=b")
    here.s3.delete_object(Bucket=pair.source, Key="k")
    pair.put("last", b"4")
    pair.assert_alike()
    pair.empty()
    # A change of the configuration brings the periodic check forward.
    here.add_target(pair.source, here, versioned(here.s3))
    wait_until(lambda: pair.status()["scan"]["kind"] == "compare", "the comparison")
    pair.assert_alike()


def test_an_emptied_destination_is_only_reported_if_refilling_is_off(start_server: Any, there: Site) -> None:
    here = Site(start_server(environ=settings(BLEEPSTORE_FEED_REFILL_REPLICAS="false")))
    pair = link(here, there)
    pair.put("k", b"1")
    pair.assert_alike()
    pair.empty()
    here.add_target(pair.source, here, versioned(here.s3))
    wait_until(lambda: "lost a replica" in (pair.status()["last_failure"] or ""), "the report")
    assert not snapshot(pair.far, pair.replica)
    here.resync(pair.source)
    pair.assert_alike()


def test_a_bucket_that_was_created_again_is_refilled(here: Site, there: Site) -> None:
    pair = link(here, there)
    pair.put("before", b"1")
    pair.assert_alike()
    pair.empty()
    pair.far.delete_bucket(Bucket=pair.replica)
    pair.far.create_bucket(Bucket=pair.replica, ObjectLockEnabledForBucket=True)
    pair.put("after", b"2")
    wait_until(lambda: pair.status()["scan"]["kind"] == "resync", "the comparison")
    pair.assert_alike()


def test_a_target_that_moves_between_services_is_filled_at_each(here: Site, there: Site, minio: Service) -> None:
    pair = link(here, there)
    pair.put("k", b"1", b"2")
    here.s3.delete_object(Bucket=pair.source, Key="k")
    pair.assert_alike()
    for far, fields in ((boto_client(*minio), minio._asdict()), (here.s3, {})):
        far.create_bucket(Bucket=pair.replica, ObjectLockEnabledForBucket=True)
        here.add_target(pair.source, here, pair.replica, replaces=pair.arn, **fields)
        pair.far, pair.not_kept = far, IDS_AND_TIMES
        pair.put("k", b"3")
        pair.assert_alike()


def test_a_resync_reports_later_writes_at_the_destination_and_leaves_them(here: Site, other: Any) -> None:
    pair = link(here, other)
    pair.put("k", b"ours")
    pair.assert_alike()
    pair.far.put_object(Bucket=pair.replica, Key="k", Body=b"written after a failover")
    before = snapshot(pair.far, pair.replica)
    assert here.resync(pair.source)["failed"] == 1
    assert_holds(pair.far, pair.replica, before)


def test_a_resync_makes_the_right_version_current_at_another_service(here: Site, minio: Service) -> None:
    pair = link(here, minio)
    for key in ("repeated", "hidden"):
        pair.put(key, b"old", b"new")
    pair.assert_alike()
    pair.far.put_object(Bucket=pair.replica, Key="repeated", Body=b"old")
    pair.far.delete_object(Bucket=pair.replica, Key="hidden")
    assert [here.resync(pair.source)["replicated"] for _ in range(2)] == [2, 0]
    pair.assert_alike(HISTORY)


def test_a_null_version_with_other_metadata_is_not_taken_for_the_replica(here: Site, there: Site) -> None:
    name = "null-metadata"
    for site, owner in ((here, "us"), (there, "them")):
        site.s3.create_bucket(Bucket=name)
        site.s3.put_object(Bucket=name, Key="k", Body=b"same", Metadata={"owner": owner})
        site.s3.put_bucket_versioning(Bucket=name, VersioningConfiguration=ON)
    put_rules(here.s3, name, rule(here.add_target(name, there, name), ExistingObjectReplication=ON))
    here.settle(name)
    assert status_of(here.s3, name, "k") == "FAILED"
    assert here.resync(name)["failed"] == 1
    assert "x-amz-meta-owner" in here.status(name)[0]["last_failure"]


def test_the_change_of_a_replica_reaches_its_copies_but_not_its_original(here: Site, other: Any) -> None:
    """Migrated objects and those of a refilled site are replicas."""
    s3, pair, origin = here.s3, link(here, other, locks=True), versioned(here.s3, locks=True)
    put_rules(s3, origin, rule(f"arn:aws:s3:::{pair.source}"))
    s3.put_object(Bucket=origin, Key="k", Body=b"x")
    here.settle(origin)
    original, arns = snapshot(s3, origin), enumerate((pair.arn, f"arn:aws:s3:::{origin}"))
    put_rules(s3, pair.source, *(rule(arn, ID=arn, Priority=n, ExistingObjectReplication=ON) for n, arn in arns))
    here.resync(pair.source)
    s3.put_object_legal_hold(Bucket=pair.source, Key="k", LegalHold={"Status": "ON"})
    s3.put_object_tagging(Bucket=pair.source, Key="k", Tagging=TAGS)
    pair.assert_alike()
    here.resync(pair.source)
    assert_holds(s3, origin, original)


@pytest.mark.parametrize(("name", "load"), [("there", "restore"), ("minio", "restore"), ("minio", "import")])
def test_a_restored_store_adds_what_is_missing_and_undoes_nothing(
    request: pytest.FixtureRequest, start_server: StartServer, tmp_path: Path, name: str, load: str
) -> None:
    here = Site(start_server(environ=settings()))
    server, pair, saved = here.server, link(here, request.getfixturevalue(name)), str(tmp_path / "saved")
    for key in ("tagged", "lost"):
        pair.put(key, b"x")
        pair.assert_alike()
    pair.set_versioning("Suspended")
    pair.put("waiting", b"old")
    here.s3.put_object_tagging(Bucket=pair.source, Key="tagged", Tagging=TAGS)
    run(server, *(("backup", saved) if load == "restore" else ("export", "--with-secrets", saved)))
    pair.set_versioning("Enabled")
    pair.put("waiting", b"new")
    here.s3.delete_object_tagging(Bucket=pair.source, Key="tagged")
    pair.assert_alike()
    latest = snapshot(pair.far, pair.replica)

    server.kill9()
    pair.far.delete_object(Bucket=pair.replica, Key="lost", VersionId=latest["lost"][0]["VersionId"])
    server.data_dir = tmp_path / "restored"
    run(server, load, saved, "--confirm")
    server.start()
    wait_until(lambda: (pair.status()["scan"] or {}).get("kind") == "compare", "the comparison")
    here.settle(pair.source)
    assert_holds(pair.far, pair.replica, latest, pair.not_kept)
    assert pair.status()["scan"]["failed"] == 2
    here.resync(pair.source)
    assert_alike(here.s3, pair.source, pair.far, pair.replica, pair.not_kept, prefix="tagged")
