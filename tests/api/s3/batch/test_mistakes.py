"""Jobs that an operator can easily ask for, and that would do harm or nothing if they were taken literally."""

from __future__ import annotations

import gzip
import hashlib
import json
from collections.abc import Sequence
from typing import Any

import pytest
from botocore.exceptions import ClientError

from bleepstore.jobs.batch.execution import BATCH_TASKS
from tests.api.s3.naming import fresh_name
from tests.support.comparer import HISTORY, IDS_AND_TIMES, assert_alike, assert_holds, snapshot
from tests.support.jobs import Jobs, generated, outcome, rows

pytestmark = pytest.mark.full


def copy_to(bucket: str, **options: str) -> dict[str, Any]:
    return {"S3PutObjectCopy": {"TargetResource": f"arn:aws:s3:::{bucket}", **options}}


def write_versions(jobs: Jobs, bucket: str, key: str, *bodies: bytes) -> list[tuple[str, str]]:
    """Return the key and the id of each new version, newest first, as an inventory lists them."""
    jobs.s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    return [(key, jobs.s3.put_object(Bucket=bucket, Key=key, Body=body)["VersionId"]) for body in bodies][::-1]


def inventory(jobs: Jobs, bucket: str, versions: Sequence[tuple[str, str]]) -> dict[str, Any]:
    """Return the parameter Manifest for an inventory of all versions."""
    data = gzip.compress("".join(f'"{bucket}","{key}","{id_}"\n' for key, id_ in versions).encode())
    jobs.s3.put_object(Bucket=jobs.bucket, Key=f"{bucket}.csv.gz", Body=data)
    document = {
        "sourceBucket": bucket,
        "destinationBucket": f"arn:aws:s3:::{jobs.bucket}",
        "fileFormat": "CSV",
        "fileSchema": "Bucket, Key, VersionId",
        "files": [{"key": f"{bucket}.csv.gz", "MD5checksum": hashlib.md5(data, usedforsecurity=False).hexdigest()}],
    }
    return jobs.manifest(json.dumps(document).encode(), Format="S3InventoryReport_CSV_20161130")


@pytest.mark.parametrize("rows_before", [0, BATCH_TASKS - 2], ids=["within a batch", "at the end of a batch"])
def test_a_copy_of_all_versions_makes_the_newest_one_current(jobs: Jobs, bucket: str, rows_before: int) -> None:
    others = write_versions(jobs, bucket, "a", b"") * rows_before
    versions = write_versions(jobs, bucket, "b", b"old", b"newer", b"newest")
    job = jobs.run(copy_to(jobs.bucket, TargetKeyPrefix=bucket), Manifest=inventory(jobs, bucket, others + versions))
    assert outcome(job) == ("Complete", rows_before + 3, 0)
    assert jobs.s3.get_object(Bucket=jobs.bucket, Key=f"{bucket}/b")["Body"].read() == b"newest"


def test_an_inventory_of_all_versions_is_not_copied_onto_its_own_objects(jobs: Jobs, bucket: str) -> None:
    """With suspended versioning, the copy of an old version would destroy the current one."""
    old = write_versions(jobs, bucket, "a", b"old")
    jobs.s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Suspended"})
    jobs.s3.put_object(Bucket=bucket, Key="a", Body=b"the only copy")
    manifest = inventory(jobs, bucket, [("a", ""), *old])
    job = jobs.run(copy_to(bucket, StorageClass="STANDARD_IA"), Manifest=manifest)
    assert jobs.s3.get_object(Bucket=bucket, Key="a")["Body"].read() == b"the only copy"
    assert outcome(job) == ("Failed", 0, 0)
    assert "current versions" in job["FailureReasons"][0]["FailureReason"]
    assert outcome(jobs.run(copy_to(bucket, TargetKeyPrefix="copies"), Manifest=manifest)) == ("Complete", 2, 0)


def test_a_copy_to_a_missing_bucket_is_refused(jobs: Jobs) -> None:
    with pytest.raises(ClientError, match=r"BadRequestException.*no-such-target does not exist"):
        jobs.create(copy_to("no-such-target"), rows(jobs.bucket, ["a"]))


def test_a_key_with_more_versions_than_a_batch_holds_is_copied_in_order(jobs: Jobs, bucket: str) -> None:
    versions = write_versions(jobs, bucket, "é" * 500, *(b"%d" % number for number in range(25)))
    jobs.s3.create_bucket(Bucket=(target := fresh_name()))
    write_versions(jobs, target, "")
    assert outcome(jobs.run(copy_to(target), Manifest=inventory(jobs, bucket, versions))) == ("Complete", 25, 0)
    assert_alike(jobs.s3, bucket, jobs.s3, target, IDS_AND_TIMES)


def test_a_copy_is_complete_when_repeated_onto_itself_or_to_a_changed_target(jobs: Jobs, bucket: str) -> None:
    s3, keys = jobs.s3, ("a", "/a", "a/", "é +%")
    s3.create_bucket(Bucket=(target := fresh_name()))
    for key in keys:
        s3.put_object(Bucket=bucket, Key=key, Body=key * 30_000, Metadata={"m": "1"}, Tagging="t=1", ContentType="a/b")
    original = snapshot(s3, bucket)

    def copy(to: str, **options: str) -> None:
        assert outcome(jobs.run(copy_to(to, **options), ManifestGenerator=generated(bucket))) == ("Complete", 4, 0)
        assert_holds(s3, to, original, (HISTORY, *IDS_AND_TIMES))

    copy(target)
    copy(target)
    copy(bucket, StorageClass="STANDARD_IA")
    for status in ("Enabled", "Suspended"):
        s3.put_bucket_versioning(Bucket=target, VersioningConfiguration={"Status": status})
        s3.delete_objects(Bucket=target, Delete={"Objects": [{"Key": key} for key in keys]})
        copy(target)


@pytest.mark.each_engine
def test_a_generated_manifest_reports_the_objects_that_are_newer_than_the_job(jobs: Jobs, bucket: str) -> None:
    jobs.s3.create_bucket(Bucket=(target := fresh_name()))
    for key in ("kept", "replaced"):
        jobs.s3.put_object(Bucket=bucket, Key=key)
    job_id = jobs.create(copy_to(target), ManifestGenerator=generated(bucket), ConfirmationRequired=True)
    jobs.wait(job_id, "Suspended")
    for key in ("added", "replaced"):
        jobs.s3.put_object(Bucket=bucket, Key=key, Body=b"new")
    jobs.ask(job_id, "Ready")
    job = jobs.wait(job_id)
    assert (outcome(job), list(snapshot(jobs.s3, target))) == (("Complete", 1, 0), ["kept"])
    assert job["ProgressSummary"]["TotalNumberOfTasks"] == 1
    assert "newer than the job: 2." in job["StatusUpdateReason"]
    left_out = [row[1] for row in jobs.report(job) if (row[3], row[5]) == ("failed", "ObjectNewerThanJob")]
    assert outcome(jobs.run(copy_to(target), rows(bucket, left_out))) == ("Complete", 2, 0)
    assert_alike(jobs.s3, bucket, jobs.s3, target, IDS_AND_TIMES)


@pytest.mark.each_engine
def test_nothing_is_copied_to_a_new_bucket_with_the_name_of_the_target(jobs: Jobs, bucket: str) -> None:
    jobs.s3.put_object(Bucket=jobs.bucket, Key="a")
    job_id = jobs.create(copy_to(bucket), rows(jobs.bucket, "a"), ConfirmationRequired=True)
    jobs.wait(job_id, "Suspended")
    jobs.s3.delete_bucket(Bucket=bucket)
    jobs.s3.create_bucket(Bucket=bucket)
    jobs.ask(job_id, "Ready")
    assert (outcome(jobs.wait(job_id)), snapshot(jobs.s3, bucket)) == (("Failed", 0, 0), {})
