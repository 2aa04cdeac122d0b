"""Tests that a job has exactly its role's rights, and that policies decide who may create, see and change jobs."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest
from botocore.exceptions import ClientError

from tests import ROOT
from tests.api.s3 import raw
from tests.api.s3.naming import refusal
from tests.conftest import StartServer
from tests.support.jobs import ACCOUNT, SERVICE, TAG, Jobs, allow, generated, outcome, policy, rows, trust
from tests.support.waiting import wait_until

DENIED = (403, "AccessDenied")


def paperwork(jobs: Jobs) -> list[dict[str, Any]]:
    """Return the statements that let a role read manifests and write reports."""
    arn = f"arn:aws:s3:::{jobs.bucket}"
    return [allow("s3:GetObject", f"{arn}/manifests/*"), allow("s3:PutObject", f"{arn}/reports/*")]


def test_the_role_and_the_bucket_policy_decide_on_each_object(jobs: Jobs, bucket: str) -> None:
    """Fails if tasks run with the rights of the job's creator."""
    keys = ["mine/a", "mine/denied", "other/a"]
    for key in keys:
        jobs.s3.put_object(Bucket=bucket, Key=key)
    role = jobs.role(*paperwork(jobs), allow("s3:PutObjectTagging", f"arn:aws:s3:::{bucket}/mine/*"))
    deny = allow("s3:*", f"arn:aws:s3:::{bucket}/*", Principal={"AWS": role}) | {"Effect": "Deny"}
    denials = [
        deny | {"Resource": f"arn:aws:s3:::{bucket}/mine/denied"},
        deny | {"Condition": {"Bool": {"aws:SecureTransport": "false"}}},
        deny | {"Condition": {"StringNotEquals": {"s3:signatureversion": "AWS4-HMAC-SHA256"}}},
    ]
    jobs.s3.put_bucket_policy(Bucket=bucket, Policy=policy(*denials))
    job = jobs.run(TAG, rows(bucket, keys), RoleArn=role)
    assert {row[1]: row[5] for row in jobs.report(job)} == dict(zip(keys, ["", *["AccessDenied"] * 2], strict=True))
    assert [len(jobs.s3.get_object_tagging(Bucket=bucket, Key=key)["TagSet"]) for key in keys] == [1, 0, 0]


def test_a_creator_needs_create_job_and_pass_role_and_the_role_must_trust_the_service(jobs: Jobs, bucket: str) -> None:
    request = jobs.request(TAG, rows(bucket, "a"))
    may_tag = allow("s3:CreateJob", Condition={"StringEquals": {"s3:RequestJobOperation": "S3PutObjectTagging"}})
    may_pass = allow("iam:PassRole", jobs.role_arn, Condition={"StringEquals": {"iam:PassedToService": SERVICE}})
    for statement in (allow("s3:*"), may_pass):
        assert refusal(jobs.user(statement)[1].create_job, **request) == DENIED
    _, creator = jobs.user(may_tag, may_pass)
    assert refusal(creator.create_job, **request | {"RoleArn": jobs.role(allow("s3:*"))}) == DENIED
    assert refusal(creator.create_job, **request | {"Operation": {"S3DeleteObjectTagging": {}}}) == DENIED
    assert refusal(creator.create_job, **request | {"Tags": [{"Key": "a", "Value": "b"}]}) == DENIED
    assert creator.create_job(**request)["JobId"]

    everybody = policy({"Effect": "Allow", "Principal": "*", "Action": "sts:AssumeRole"})
    elsewhere = trust(Condition={"StringEquals": {"aws:SourceAccount": "111111111111"}})
    for trusts in (trust("s3.amazonaws.com"), everybody, elsewhere):
        with pytest.raises(ClientError, match=f"BadRequestException.*{SERVICE}"):
            jobs.control.create_job(**request | {"RoleArn": jobs.role(allow("s3:*"), trusts=trusts)})


def test_anonymous_callers_are_denied(jobs: Jobs) -> None:
    for method, path in (("GET", ""), ("POST", ""), ("GET", "/12345"), ("DELETE", "/12345/tagging")):
        headers = {"x-amz-account-id": ACCOUNT}
        assert raw.request(jobs.server, method, f"/v20180820/jobs{path}", b"", headers, is_anonymous=True).status == 403


@pytest.mark.full
def test_pass_role_is_checked_against_the_real_path_of_the_role(jobs: Jobs, bucket: str) -> None:
    _, creator = jobs.user(allow("s3:CreateJob"), allow("iam:PassRole", f"arn:aws:iam::{ACCOUNT}:role/batch/*"))
    request = jobs.request(TAG, rows(bucket, "a"), RoleArn=jobs.role_arn.replace("role/", "role/batch/"))
    assert refusal(creator.create_job, **request) == DENIED


@pytest.mark.full
def test_the_policy_in_the_manual_lets_a_team_tag_only_its_own_jobs(jobs: Jobs, bucket: str) -> None:
    text = (ROOT / "docs/tasks/batch-jobs.md").read_text().partition("```json")[2].partition("```")[0]
    _, user = jobs.user(*json.loads(text.replace(f"arn:aws:iam::{ACCOUNT}:role/tagger", jobs.role_arn))["Statement"])
    request, blue = jobs.request(TAG, rows(bucket, "a")), [{"Key": "team", "Value": "blue"}]
    assert user.describe_job(AccountId=ACCOUNT, JobId=user.create_job(**request, Tags=blue)["JobId"])
    assert refusal(user.create_job, **request) == DENIED
    untagged = jobs.control.create_job(**request)["JobId"]
    assert refusal(user.put_job_tagging, AccountId=ACCOUNT, JobId=untagged, Tags=blue) == DENIED


@pytest.mark.full
def test_policies_limit_a_team_to_its_own_jobs(jobs: Jobs, bucket: str) -> None:
    ours, theirs = (
        {"AccountId": ACCOUNT, "JobId": jobs.create(TAG, rows(bucket, "a"), ConfirmationRequired=True, Tags=[tag])}
        for tag in ({"Key": "Team", "Value": "blue"}, {"Key": "Team", "Value": "red"})
    )
    is_ours = {"StringEquals": {"aws:ResourceTag/Team": "blue"}}
    is_low = is_ours | {"NumericLessThan": {"s3:RequestJobPriority": "10"}}
    _, user = jobs.user(
        allow(["s3:DescribeJob", "s3:UpdateJobStatus"], "arn:aws:s3:*:*:job/*", Condition=is_ours),
        allow("s3:UpdateJobPriority", Condition=is_low),
    )
    assert user.describe_job(**ours)["Job"]["JobId"] == ours["JobId"]
    assert user.update_job_priority(**ours, Priority=9)["Priority"] == 9
    assert refusal(user.update_job_priority, **ours, Priority=10) == DENIED
    assert refusal(user.describe_job, **theirs) == DENIED
    assert refusal(user.describe_job, **theirs | {"JobId": "absent"}) == DENIED
    assert refusal(user.update_job_status, **theirs, RequestedJobStatus="Cancelled") == DENIED
    assert refusal(user.put_job_tagging, **theirs, Tags=[{"Key": "Team", "Value": "blue"}]) == DENIED
    assert refusal(user.delete_job_tagging, **ours) == refusal(user.get_job_tagging, **ours) == DENIED
    assert refusal(user.list_jobs, AccountId=ACCOUNT) == DENIED
    assert user.update_job_status(**ours, RequestedJobStatus="Cancelled")["Status"] == "Cancelling"
    jobs.ask(theirs["JobId"], "Cancelled")


@pytest.mark.full
@pytest.mark.parametrize("doing", ["Reading", "Writing the report", "Listing"])
def test_no_task_runs_unless_the_role_may_read_the_manifest_and_write_the_report(
    jobs: Jobs, bucket: str, doing: str
) -> None:
    jobs.s3.put_object(Bucket=bucket, Key="a")
    reads, writes = paperwork(jobs)
    role = jobs.role(allow("s3:PutObjectTagging"), reads if doing.startswith("Writing") else writes)
    source = {"ManifestGenerator": generated(bucket)} if doing == "Listing" else {"tasks": rows(bucket, "a")}
    job = jobs.run(TAG, **source, RoleArn=role)  # type: ignore[arg-type]
    (failure,) = job["FailureReasons"]
    assert (*outcome(job), failure["FailureCode"]) == ("Failed", 0, 0, "AccessDenied")
    assert failure["FailureReason"].startswith(doing)
    assert jobs.s3.get_object_tagging(Bucket=bucket, Key="a")["TagSet"] == []


@pytest.mark.full
@pytest.mark.parametrize("words", ["no longer trusts", "deleted"])
def test_a_job_fails_if_its_role_is_replaced_or_withdraws_its_trust(jobs: Jobs, bucket: str, words: str) -> None:
    role = jobs.role(allow("s3:*"))
    name = role.rpartition("/")[2]
    job_id = jobs.create(TAG, rows(bucket, "a"), RoleArn=role, ConfirmationRequired=True)
    jobs.wait(job_id, "Suspended")
    if words == "deleted":
        jobs.iam.delete_role_policy(RoleName=name, PolicyName="own")
        jobs.iam.delete_role(RoleName=name)
        jobs.iam.create_role(RoleName=name, AssumeRolePolicyDocument=trust())
        jobs.iam.put_role_policy(RoleName=name, PolicyName="own", PolicyDocument=policy(allow("s3:*")))
    else:
        jobs.iam.update_assume_role_policy(RoleName=name, PolicyDocument=trust("s3.amazonaws.com"))
    jobs.ask(job_id, "Ready")
    job = jobs.wait(job_id)
    assert outcome(job) == ("Failed", 0, 0)
    assert words in job["FailureReasons"][0]["FailureReason"]


@pytest.mark.full
def test_tasks_are_audited_under_the_role_and_the_job(start_server: StartServer, tmp_path: Path) -> None:
    audit = tmp_path / "audit.log"
    jobs = Jobs(start_server("--observability.audit_file", str(audit)))
    job = jobs.run(TAG, rows(jobs.bucket, ["absent"]))
    line = wait_until(lambda: [each for each in audit.read_text().splitlines() if '"absent"' in each], "the line")[0]
    name = f"{jobs.role_arn.rpartition('/')[2]}/job-{job['JobId']}"
    assert json.loads(line).items() >= {"principal": name, "operation": "PutObjectTagging", "status": 404}.items()
