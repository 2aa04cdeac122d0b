"""Tests the sources of a job's tasks: CSV files, inventories and generated manifests."""

from __future__ import annotations

import gzip
import hashlib
import json
import re
from datetime import UTC, datetime
from typing import Any

import pytest

from tests.support.jobs import TAG, Jobs, generated, outcome, rows
from tests.support.saved_as import ENCODED

pytestmark = pytest.mark.full

INVENTORY = "S3InventoryReport_CSV_20161130"


def failure(job: Any) -> str:
    assert outcome(job) == ("Failed", 0, 0)
    return "{FailureCode}: {FailureReason}".format_map(job["FailureReasons"][0])


@pytest.mark.parametrize("way", [*ENCODED, "old-mac"])
def test_a_manifest_is_read_however_it_was_saved(jobs: Jobs, bucket: str, way: str) -> None:
    text = f'Bucket,Key\n{bucket},été\n"{bucket}","a,b"\n'
    job = jobs.run(TAG, text.replace("\n", "\r").encode() if way == "old-mac" else ENCODED[way](text))
    assert [row[1] for row in jobs.report(job)] == ["%C3%A9t%C3%A9", "a%2Cb"]


@pytest.mark.parametrize(
    ("tail", "words"),
    [(b"abc,100%\n", "Line 2 of .*%25"), (b"abc,\xe9\n", "Line 2 of .*UTF-8"), (b"x" * 70_000, "Line 2 of .*65535")],
    ids=["escape", "latin-1", "long"],
)
def test_a_wrong_line_fails_the_job_before_any_task_runs(jobs: Jobs, bucket: str, tail: bytes, words: str) -> None:
    jobs.s3.put_object(Bucket=bucket, Key="a")
    assert re.match(f"InvalidManifestContent: {words}", failure(jobs.run(TAG, rows(bucket, "a") + tail)))
    assert jobs.s3.get_object_tagging(Bucket=bucket, Key="a")["TagSet"] == []


@pytest.mark.parametrize("body", [b"", b"Bucket,Key\n\n"])
def test_an_empty_manifest_fails_the_job(jobs: Jobs, body: bytes) -> None:
    assert "names no objects" in failure(jobs.run(TAG, body))


@pytest.mark.each_engine
@pytest.mark.parametrize("names_version", [False, True])
def test_a_replaced_manifest_is_never_used(jobs: Jobs, bucket: str, names_version: bool) -> None:
    jobs.s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    first = jobs.s3.put_object(Bucket=bucket, Key="list", Body=rows(bucket, "a"))
    location = {"ObjectArn": f"arn:aws:s3:::{bucket}/list", "ETag": first["ETag"].strip('"')}
    location |= {"ObjectVersionId": first["VersionId"]} if names_version else {}
    job_id = jobs.create(TAG, Manifest=jobs.manifest(b"") | {"Location": location}, ConfirmationRequired=True)
    jobs.wait(job_id, "Suspended")
    jobs.s3.put_object(Bucket=bucket, Key="list", Body=rows(bucket, "b"))
    jobs.ask(job_id, "Ready")
    job = jobs.wait(job_id)
    if names_version:
        assert [row[1] for row in jobs.report(job)] == ["a"]
    else:
        assert failure(job).startswith("ManifestETagMismatch")


def inventory(jobs: Jobs, bucket: str, *texts: str, **changes: Any) -> dict[str, Any]:
    """Store data files in the format of AWS's inventories, and return the parameter Manifest."""
    files = []
    for number, text in enumerate(texts):
        data, key = gzip.compress(text.encode()), f"{bucket}/data/{number}.csv.gz"
        jobs.s3.put_object(Bucket=jobs.bucket, Key=key, Body=data)
        files.append(
            {"key": key, "size": len(data), "MD5checksum": hashlib.md5(data, usedforsecurity=False).hexdigest()}
        )
    document = {
        "destinationBucket": f"arn:aws:s3:::{jobs.bucket}", "fileFormat": "CSV", "files": files,
        "fileSchema": "Bucket, Key, VersionId, IsLatest, Size",
    }  # fmt: skip
    return jobs.manifest(json.dumps(document | changes).encode(), Format=INVENTORY)


@pytest.mark.each_backend
def test_an_inventory_names_versions_in_several_files(jobs: Jobs, bucket: str) -> None:
    jobs.s3.put_object(Bucket=bucket, Key="a b")
    jobs.s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    second = jobs.s3.put_object(Bucket=bucket, Key="a b")["VersionId"]
    texts = f'"{bucket}","a+b","{second}","true","0"\n', "", f'"{bucket}","a%20b","","false","0"\n'
    job = jobs.run(TAG, Manifest=inventory(jobs, bucket, *texts))
    assert [row[2:4] for row in jobs.report(job)] == [["null", "succeeded"], [second, "succeeded"]]


def test_an_unusable_inventory_fails_the_job_with_the_cause(jobs: Jobs, bucket: str) -> None:
    assert "Parquet" in failure(jobs.run(TAG, Manifest=inventory(jobs, bucket, fileFormat="Parquet")))
    assert "not the manifest.json" in failure(jobs.run(TAG, Manifest=jobs.manifest(b"abc,a\n", Format=INVENTORY)))
    manifest = inventory(jobs, bucket, '"abc","a"\n')
    inventory(jobs, bucket, '"abc","replaced"\n')
    assert "MD5" in failure(jobs.run(TAG, Manifest=manifest))


@pytest.mark.parametrize(
    ("filters", "expected"),
    [
        ({}, ["a/1.txt", "a/22.log", "b/333.txt"]),
        ({"KeyNameConstraint": {"MatchAnyPrefix": ["a/1", "b"]}}, ["a/1.txt", "b/333.txt"]),
        ({"KeyNameConstraint": {"MatchAnySuffix": [".txt"], "MatchAnySubstring": ["2", "3"]}}, ["b/333.txt"]),
        ({"ObjectSizeGreaterThanBytes": 7, "ObjectSizeLessThanBytes": 9}, ["a/22.log"]),
        ({"CreatedBefore": datetime(2000, 1, 1, tzinfo=UTC)}, []),
        ({"CreatedAfter": datetime(2200, 1, 1, tzinfo=UTC)}, []),
        ({"EligibleForReplication": True}, []),
    ],
)
def test_a_generated_manifest_has_the_current_objects_that_pass_its_filter(
    jobs: Jobs, bucket: str, filters: dict[str, Any], expected: list[str]
) -> None:
    jobs.s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    for key in ("a/1.txt", "a/1.txt", "a/22.log", "b/333.txt", "deleted"):
        jobs.s3.put_object(Bucket=bucket, Key=key, Body=key.encode())
    jobs.s3.delete_object(Bucket=bucket, Key="deleted")
    job = jobs.run(TAG, ManifestGenerator=generated(bucket, **filters))
    assert [row[1] for row in jobs.report(job)] == expected if expected else "names no objects" in failure(job)
