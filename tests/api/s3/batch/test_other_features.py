"""Tests batch jobs together with quotas, inventories, notifications and replication."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from tests.api.s3 import notified
from tests.conftest import StartServer
from tests.support import replication
from tests.support.comparer import assert_holds, snapshot
from tests.support.jobs import TAG, Jobs, allow, generated, outcome, rows
from tests.support.replication import Site
from tests.support.waiting import wait_until
from tests.support.webhooks import Receiver

pytestmark = pytest.mark.full


@pytest.fixture(scope="module")
def receiver() -> Iterator[Receiver]:
    with Receiver() as running:
        yield running


@pytest.fixture(scope="module")
def site(shared_server: StartServer, receiver: Receiver) -> Site:
    return Site(shared_server(environ=replication.settings(**notified.webhooks(primary=receiver))))


@pytest.fixture(scope="module")
def jobs(site: Site) -> Jobs:
    return Jobs(site.server)


@pytest.fixture
def bucket(site: Site) -> str:
    return replication.versioned(site.s3)


def copy_to(bucket: str) -> dict[str, Any]:
    return {"S3PutObjectCopy": {"TargetResource": f"arn:aws:s3:::{bucket}", "TargetKeyPrefix": "copies"}}


def test_copies_count_towards_the_quota_of_the_creator(jobs: Jobs, site: Site, bucket: str) -> None:
    for key in "abc":
        jobs.s3.put_object(Bucket=bucket, Key=key)
    name, creator = jobs.user(allow(["s3:CreateJob", "iam:PassRole"]))
    assert site.admin.ask("PUT", f"/admin/users/{name}/quota", {"max_objects": 2, "max_bytes": None}).status == 200
    request = jobs.request(copy_to(bucket), rows(bucket, "abc"), Report={"Enabled": False})
    assert outcome(jobs.wait(creator.create_job(**request)["JobId"])) == ("Complete", 2, 1)


def test_a_job_reads_an_inventory_of_this_server(jobs: Jobs, site: Site, bucket: str) -> None:
    keys = ["-a", "=b c+d", "=b c+d", "é,\n"]
    ids = [jobs.s3.put_object(Bucket=bucket, Key=key)["VersionId"] for key in keys]
    destination = {"Bucket": f"arn:aws:s3:::{jobs.bucket}", "Format": "CSV", "Prefix": bucket}
    configuration = {
        "Id": "all", "IsEnabled": True, "IncludedObjectVersions": "All", "Schedule": {"Frequency": "Weekly"},
        "OptionalFields": ["Size", "ETag"], "Destination": {"S3BucketDestination": destination},
    }  # fmt: skip
    jobs.s3.put_bucket_inventory_configuration(Bucket=bucket, Id="all", InventoryConfiguration=configuration)
    site.admin.ask("POST", f"/admin/buckets/{bucket}/reports/inventory/all/run")

    def manifest() -> Any:
        stored = jobs.s3.list_objects_v2(Bucket=jobs.bucket, Prefix=bucket).get("Contents", [])
        return next((each for each in stored if each["Key"].endswith("manifest.json")), None)

    found = wait_until(manifest, "the inventory")
    location = {"ObjectArn": f"arn:aws:s3:::{jobs.bucket}/{found['Key']}", "ETag": found["ETag"]}
    job = jobs.run(TAG, Manifest={"Spec": {"Format": "S3InventoryReport_CSV_20161130"}, "Location": location})
    assert outcome(job) == ("Complete", len(keys), 0)
    for key, version_id in zip(keys, ids, strict=True):
        assert jobs.s3.get_object_tagging(Bucket=bucket, Key=key, VersionId=version_id)["TagSet"]


def test_changes_by_a_job_are_notified_and_replicated(jobs: Jobs, site: Site, receiver: Receiver) -> None:
    source, replica = site.pair(site)
    jobs.s3.put_object(Bucket=jobs.bucket, Key="a", Body=b"text")
    notified.configure(jobs.s3, source, notified.rule("s3:ObjectCreated:*", "s3:ObjectTagging:*"))
    jobs.run(copy_to(source), rows(jobs.bucket, "a"))
    job = jobs.run(TAG, rows(source, ["copies/a"]))
    records = [each["Records"][0] for each in notified.messages(receiver, source, 2) if "Records" in each]
    assert [each["eventName"] for each in records] == ["ObjectCreated:Copy", "ObjectTagging:Put"]
    assert records[1]["userIdentity"]["principalId"].endswith(f"/job-{job['JobId']}")
    wait_until(lambda: replication.listing(jobs.s3, replica), "the replica")
    wait_until(lambda: jobs.s3.get_object_tagging(Bucket=replica, Key="copies/a")["TagSet"], "the replica's tags")


def test_a_job_replicates_existing_versions_if_its_role_may(
    jobs: Jobs, site: Site, bucket: str, start_server: StartServer
) -> None:
    other = Site(start_server(environ=replication.settings()))
    for key, body in (("in/a", b"1"), ("in/a", b"2" * 100_000), ("in/b", b"3"), ("out", b"4")):
        jobs.s3.put_object(Bucket=bucket, Key=key, Body=body)
    jobs.s3.delete_object(Bucket=bucket, Key="in/b")
    replica = replication.versioned(other.s3)
    rule = replication.rule(site.add_target(bucket, other, replica), Filter={"Prefix": "in/"})
    replication.put_rules(jobs.s3, bucket, rule)
    replicate: dict[str, Any] = {"S3ReplicateObject": {}}
    missing = generated(bucket, EligibleForReplication=True, ObjectReplicationStatuses=["NONE", "FAILED"])

    reader = jobs.role(allow(["s3:Get*", "s3:List*", "s3:PutObject"]))
    assert outcome(jobs.run(replicate, ManifestGenerator=missing, RoleArn=reader)) == ("Complete", 0, 4)
    assert replication.listing(other.s3, replica) == []

    job = jobs.run(replicate, ManifestGenerator=missing)
    assert outcome(job) == ("Complete", 4, 0)
    assert_holds(other.s3, replica, snapshot(jobs.s3, bucket, prefix="in/"))
    expected = jobs.s3.list_object_versions(Bucket=bucket)["Versions"]
    assert [row[2] for row in jobs.report(job)[:2]] == [each["VersionId"] for each in expected[1::-1]]
    assert "names no objects" in jobs.run(replicate, ManifestGenerator=missing)["FailureReasons"][0]["FailureReason"]
    failed = jobs.report(jobs.run(replicate, rows(bucket, ["out", "absent"])))
    assert [row[5] for row in failed] == ["InvalidRequest", "NoSuchKey"]

    everything, one = (generated(bucket, EligibleForReplication=True), generated(bucket, ObjectSizeGreaterThanBytes=9))
    for status, selected, result in (("Enabled", everything, (4, 0)), ("Suspended", one, (0, 1))):
        for key, versions in snapshot(other.s3, replica).items():
            for each in versions:
                other.s3.delete_object(Bucket=replica, Key=key, VersionId=each["VersionId"])
        other.s3.put_bucket_versioning(Bucket=replica, VersioningConfiguration={"Status": status})
        assert outcome(jobs.run(replicate, ManifestGenerator=selected))[1:] == result
        assert_holds(other.s3, replica, snapshot(jobs.s3, bucket, prefix="in/") if result[0] else {})
