"""The objects from MinIO's volume are existing objects for replication, and no deleted version comes back."""

from __future__ import annotations

import uuid

import pytest

from tests.support.commands import MASTER_KEY
from tests.support.comparer import assert_alike, assert_holds, snapshot
from tests.support.fault_proxy import FaultProxy
from tests.support.replicas import Sender
from tests.support.replication import (
    ON,
    Site,
    listing,
    put_rules,
    replicate_deletions,
    rule,
    settings,
    versioned,
)
from tests.support.waiting import wait_until
from tests.system.migration.sides import migrate
from tests.system.migration.volume import sample
from tests.system.migration.volume.lab import Minio, OnVolume
from tests.system.released.stores import unpack

EXISTING = {"ExistingObjectReplication": ON}
TARGET = ("endpoint", "access_key", "secret_key")


class Administered(OnVolume):
    def environment(self):
        return super().environment() | self.environ  # with the token


def site_on(volume):
    return Administered(volume, environ=settings(BLEEPSTORE_ENCRYPTION_KEYS=MASTER_KEY))


@pytest.fixture
def there(start_server):
    return Site(start_server(environ=settings()))


def ids(site, bucket):
    return {each["VersionId"] for each in listing(site.s3, bucket)}


def receive_replica(server, bucket):
    version_id = str(uuid.uuid4())
    assert Sender(server, bucket).put(version_id).status == 200
    return version_id


@pytest.mark.parametrize("is_released", [False, True])
def test_a_rule_for_existing_objects_sends_what_was_taken_over_but_no_replicas(tmp_path, there, is_released):
    volume = (
        unpack("take-over-v0.28/schema8-local", tmp_path).data_dir if is_released else sample.unpack(tmp_path / "v")
    )
    with site_on(volume).running() as ours:
        here, received = Site(ours), receive_replica(ours, "history")
        copies = {name: versioned(there.s3, locks=name == "locked") for name in ("history", "locked")}
        arns = {name: here.add_target(name, there, copy) for name, copy in copies.items()}
        put_rules(here.s3, "history", rule(arns["history"]))
        here.settle("history")
        assert ids(there, copies["history"]) == set()
        for name, arn in arns.items():
            put_rules(here.s3, name, rule(arn, **EXISTING))
        wait_until(lambda: len(ids(there, copies["history"])) == len(ids(there, copies["locked"])) == 3, "the replicas")
        here.settle("history")
        assert ids(there, copies["history"]) == ids(here, "history") - {received}
        assert_alike(here.s3, "locked", there.s3, copies["locked"])


def test_what_minio_had_received_as_a_replica_stays_one(tmp_path, here):
    """Its original is at another site, which may have deleted it. A second migration keeps the difference, too."""
    with Minio(tmp_path / "volume").running() as minio:
        bucket = versioned(minio.client())
        own = minio.client().put_object(Bucket=bucket, Key="own")["VersionId"]
        receive_replica(minio, bucket)
    with site_on(minio.data_dir).running() as ours:
        migrate(here, ours)
        for s3 in (ours.client(), here.client()):
            put_rules(s3, bucket, rule(f"arn:aws:s3:::{(copy := versioned(s3))}", **EXISTING))
            # A scan goes in key order, and the replica's key comes first.
            found = wait_until(lambda s3=s3, copy=copy: listing(s3, copy), "the replica")
            assert [each["VersionId"] for each in found] == [own]


def test_replicating_back_to_the_source_of_a_migration_changes_nothing_there(tmp_path, there):
    with Minio(tmp_path / "volume").running() as minio:
        old = minio.client()
        old.create_bucket(Bucket="data")
        old.put_object(Bucket="data", Key="k", Body=b"before versioning")
        old.put_bucket_versioning(Bucket="data", VersioningConfiguration=ON)
        expired = [(key, old.put_object(Bucket="data", Key=key, Body=b"old")["VersionId"]) for key in ("a", "b")]
        for key in ("a", "k"):
            old.put_object(Bucket="data", Key=key, Body=b"new")
        old.delete_object(Bucket="data", Key="b")
        migrate(there.server, minio)
        for key, version_id in expired:
            old.delete_object(Bucket="data", Key=key, VersionId=version_id)
        before, keys = snapshot(old, "data"), {name: getattr(minio, name) for name in TARGET}
        put_rules(there.s3, "data", rule(there.add_target("data", there, "data", **keys), **EXISTING))
        there.settle("data")
        assert there.server.log().count("which has deleted it") >= len(expired)
        assert_holds(old, "data", before)
        there.s3.put_object(Bucket="data", Key="k", Body=b"newest")
        there.settle("data")
        assert old.get_object(Bucket="data", Key="k")["Body"].read() == b"newest"


def test_a_version_whose_deletion_is_on_its_way_is_not_sent_back(tmp_path):
    """Both sites have taken over the same versions."""
    first, second = (site_on(sample.unpack(tmp_path / name)) for name in ("first", "second"))
    with first.running(), second.running(), FaultProxy(first.endpoint) as proxy:
        here, there = Site(first), Site(second)
        replicate_deletions(there, "history", there.add_target("history", here, "history", endpoint=proxy.url))
        there.settle("history")
        proxy.go_away()
        deleted = there.s3.head_object(Bucket="history", Key="k")["VersionId"]
        there.s3.delete_object(Bucket="history", Key="k", VersionId=deleted)
        put_rules(here.s3, "history", rule(here.add_target("history", there, "history"), **EXISTING))
        here.settle("history")
        assert "may have changed or deleted it" in first.log()
        assert deleted not in ids(there, "history")
        proxy.come_back()
        wait_until(lambda: deleted not in ids(here, "history"), "the deletion")
        assert ids(here, "history") == ids(there, "history")
