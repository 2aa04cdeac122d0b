"""Tests the life of a batch job through S3 Control: creation, states, listing and the report."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from typing import Any
from urllib.parse import unquote

import pytest
from botocore.exceptions import ClientError

from tests.api.s3.naming import refusal
from tests.conftest import StartServer
from tests.support.jobs import ACCOUNT, CSV, TAG, Jobs, generated, outcome, rows

ODD_KEYS = ["=1+1", "-2", "@sum", "+x", "a b,c", 'q"\n', "é/日本", "/lead//ing/../x", "100%", "x?versionId=null"]


@pytest.mark.each_engine
@pytest.mark.each_backend
def test_a_job_tags_objects_and_reports_each_task(jobs: Jobs, bucket: str) -> None:
    for key in ODD_KEYS:
        jobs.s3.put_object(Bucket=bucket, Key=key)
    request = jobs.request(TAG, rows(bucket, [*ODD_KEYS, "absent"]), Description="a <b>", Priority=7)
    job = jobs.wait(jobs.control.create_job(**request)["JobId"])

    assert outcome(job) == ("Complete", len(ODD_KEYS), 1)
    assert job["ProgressSummary"]["TotalNumberOfTasks"] == len(ODD_KEYS) + 1
    assert {name: job.get(name, ACCOUNT) for name in request} == request
    assert job["JobArn"] == f"arn:aws:s3:us-east-1:{ACCOUNT}:job/{job['JobId']}"
    assert job["TerminationDate"] >= job["CreationTime"]
    for key in ODD_KEYS:
        assert jobs.s3.get_object_tagging(Bucket=bucket, Key=key)["TagSet"] == TAG["S3PutObjectTagging"]["TagSet"]
    failed, *succeeded = jobs.report(job)
    assert failed == [bucket, "absent", "", "failed", "404", "NoSuchKey", "The specified key does not exist."]
    assert [[unquote(row[1]), *row[2:]] for row in succeeded] == [
        [key, "", "succeeded", "200", "", "Successful"] for key in ODD_KEYS
    ]
    assert not [cell for row in succeeded for cell in row if cell.startswith(("=", "+", "-", "@"))]


@pytest.mark.each_engine
@pytest.mark.full
def test_a_job_waits_for_confirmation_and_can_be_cancelled(jobs: Jobs, bucket: str) -> None:
    jobs.s3.put_object(Bucket=bucket, Key="a")
    confirmed, cancelled = (jobs.create(TAG, rows(bucket, "a"), ConfirmationRequired=True) for _ in range(2))
    for job_id in (confirmed, cancelled):
        job = jobs.wait(job_id, "Suspended")
        assert (job["Status"], job["ProgressSummary"]["TotalNumberOfTasks"]) == ("Suspended", 1)

    jobs.ask(cancelled, "Cancelled", StatusUpdateReason="not wanted")
    job = jobs.wait(cancelled)
    assert (*outcome(job), job["StatusUpdateReason"]) == ("Cancelled", 0, 0, "not wanted")
    assert jobs.s3.get_object_tagging(Bucket=bucket, Key="a")["TagSet"] == []
    assert jobs.ask(confirmed, "Ready")["Status"] == "Ready"
    assert outcome(jobs.wait(confirmed)) == ("Complete", 1, 0)
    assert refusal(jobs.ask, job_id=cancelled, status="Ready") == (400, "JobStatusException")
    assert refusal(jobs.ask, job_id=confirmed, status="Cancelled") == (400, "JobStatusException")
    assert refusal(jobs.describe, job_id="no-such-job") == (404, "NotFoundException")


@pytest.mark.each_engine
@pytest.mark.full
def test_concurrent_requests_with_one_token_create_one_job(jobs: Jobs, bucket: str) -> None:
    request = jobs.request(TAG, rows(bucket, "a"), ClientRequestToken=bucket, Description=bucket)
    with ThreadPoolExecutor(4) as pool:
        (job_id,) = set(pool.map(lambda _: jobs.control.create_job(**request)["JobId"], range(4)))
    jobs.wait(job_id)
    assert jobs.control.create_job(**request)["JobId"] == job_id
    listed = jobs.control.list_jobs(AccountId=ACCOUNT)["Jobs"]
    assert [each["Status"] for each in listed if each.get("Description") == bucket] == ["Complete"]
    assert refusal(jobs.control.create_job, **request | {"Priority": 2}) == (400, "IdempotencyException")


@pytest.mark.each_engine
@pytest.mark.full
def test_priority_and_tags_can_be_changed(jobs: Jobs, bucket: str) -> None:
    first, second = [{"Key": "team", "Value": "a"}], [{"Key": "é", "Value": ""}]
    at = {"AccountId": ACCOUNT, "JobId": jobs.create(TAG, rows(bucket, "a"), Tags=first)}
    assert jobs.control.update_job_priority(**at, Priority=9)["Priority"] == 9
    assert jobs.control.get_job_tagging(**at)["Tags"] == first
    jobs.control.put_job_tagging(**at, Tags=second)
    assert jobs.wait(at["JobId"])["Priority"] == 9
    assert jobs.control.get_job_tagging(**at)["Tags"] == second
    jobs.control.delete_job_tagging(**at)
    assert jobs.control.get_job_tagging(**at)["Tags"] == []
    many = [{"Key": str(number), "Value": ""} for number in range(51)]
    assert refusal(jobs.control.put_job_tagging, **at, Tags=many) == (400, "TooManyTagsException")


def copy(**options: Any) -> dict[str, Any]:
    return {"Operation": {"S3PutObjectCopy": {"TargetResource": "arn:aws:s3:::target", **options}}}


LOCATION = {"ObjectArn": "arn:aws:s3:::abc/m", "ETag": "e"}
WITH_OUTPUT = {"S3JobManifestGenerator": {"SourceBucket": "arn:aws:s3:::abc", "EnableManifestOutput": True}}


@pytest.mark.parametrize(
    ("change", "code", "words"),
    [
        ({"Operation": {"LambdaInvoke": {"FunctionArn": "f"}}}, "NotImplemented", "LambdaInvoke"),
        (copy(NewObjectMetadata={"ContentLength": 1}), "NotImplemented", "ContentLength"),
        ({"Manifest": None, "ManifestGenerator": WITH_OUTPUT}, "NotImplemented", "EnableManifestOutput"),
        ({"Operation": TAG | {"S3DeleteObjectTagging": {}}}, "BadRequestException", "exactly one"),
        ({"Manifest": None}, "BadRequestException", "either Manifest"),
        ({"ManifestGenerator": generated("abc")}, "BadRequestException", "either Manifest"),
        ({"Manifest": {"Spec": {"Format": CSV, "Fields": ["Key"]}, "Location": LOCATION}}, "BadRequestException", "Bucket"),
        ({"Report": {"Enabled": True}}, "BadRequestException", "needs Bucket"),
        ({"RoleArn": "admin"}, "BadRequestException", "RoleArn"),
        ({"RoleArn": f"arn:aws:iam::{ACCOUNT}:role/absent"}, "BadRequestException", "does not exist"),
        (copy(TargetResource="target"), "BadRequestException", "ARN of a bucket"),
        (copy(StorageClass="TAPE"), "InvalidStorageClass", "storage class"),
        (copy(ObjectLockMode="COMPLIANCE"), "InvalidArgument", "both"),
        (copy(MetadataDirective="COPY", NewObjectMetadata={"ContentType": "a/b"}), "BadRequestException", "REPLACE"),
        (copy(NewObjectMetadata={"UserMetadata": {"a\r\nb": "c"}}), "BadRequestException", "name of a header"),
        (copy(NewObjectMetadata={"UserMetadata": {"a": "b\r\nc"}}), "InvalidArgument", "not allowed"),
        (copy(NewObjectTagging=[{"Key": "aws:x", "Value": ""}]), "InvalidTag", "System tags"),
        ({"Operation": {"S3PutObjectRetention": {"Retention": {"Mode": "GOVERNANCE"}}}}, "BadRequestException", "missing"),
        ({"Operation": {"S3InitiateRestoreObject": {}}}, "BadRequestException", "ExpirationInDays"),
    ],
)  # fmt: skip
def test_a_wrong_or_unsupported_job_is_refused_with_the_cause(
    jobs: Jobs, change: dict[str, Any], code: str, words: str
) -> None:
    request = jobs.request(TAG, Manifest={"Spec": {"Format": CSV}, "Location": LOCATION}) | change
    with pytest.raises(ClientError, match=rf"\({code}\).*{words}"):
        jobs.control.create_job(**{name: value for name, value in request.items() if value is not None})


@pytest.mark.full
def test_a_job_fails_when_more_than_half_of_a_thousand_tasks_fail(jobs: Jobs, bucket: str) -> None:
    jobs.s3.put_object(Bucket=bucket, Key="there")
    report = jobs.request(TAG)["Report"] | {"ReportScope": "FailedTasksOnly"}
    job = jobs.run(TAG, rows(bucket, ["there", *map(str, range(5_000))]), Report=report)
    status, succeeded, failed = outcome(job)
    assert (status, succeeded, job["FailureReasons"][0]["FailureCode"]) == ("Failed", 1, "TaskFailureThresholdExceeded")
    assert 999 <= failed < 2_000
    assert [row[1] for row in jobs.report(job)] == [str(number) for number in range(failed)]


@pytest.mark.full
def test_jobs_are_listed_newest_first_in_pages_and_their_number_is_limited(start_server: StartServer) -> None:
    jobs = Jobs(start_server())
    request = jobs.request(TAG, b"abc,a\n", ConfirmationRequired=True)
    ids = [jobs.control.create_job(**request)["JobId"] for _ in range(100)]
    assert refusal(jobs.control.create_job, **request) == (429, "TooManyRequestsException")
    jobs.ask(ids[3], "Cancelled")
    jobs.wait(ids[3])
    ids.append(jobs.control.create_job(**request)["JobId"])

    first = jobs.control.list_jobs(AccountId=ACCOUNT, MaxResults=60)
    second = jobs.control.list_jobs(AccountId=ACCOUNT, MaxResults=60, NextToken=first["NextToken"])
    listed = first["Jobs"] + second["Jobs"]
    assert "NextToken" not in second
    assert sorted(each["JobId"] for each in listed) == sorted(ids)
    assert listed == sorted(listed, key=lambda each: each["CreationTime"], reverse=True)
    (found,) = jobs.control.list_jobs(AccountId=ACCOUNT, JobStatuses=["Cancelled", "Failed"])["Jobs"]
    assert (found["JobId"], found["Operation"]) == (ids[3], "S3PutObjectTagging")
    assert refusal(jobs.control.list_jobs, AccountId=ACCOUNT, NextToken="x") == (400, "InvalidNextTokenException")


@pytest.mark.full
def test_without_authentication_a_job_needs_no_stored_role(start_server: StartServer) -> None:
    jobs = Jobs(start_server("--auth.enabled", "false"))
    jobs.s3.put_object(Bucket=jobs.bucket, Key="a")
    job = jobs.run(TAG, rows(jobs.bucket, "a"), RoleArn=f"arn:aws:iam::{ACCOUNT}:role/any")
    assert outcome(job) == ("Complete", 1, 0)
