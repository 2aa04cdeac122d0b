"""Runs a batch job with `aws s3control`, as docs/tasks/batch-jobs.md describes it."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from tests.clients.tools import DOMAIN
from tests.clients.tools.drivers import AwsCli, resolving
from tests.support.jobs import ACCOUNT, Jobs, outcome, rows
from tests.support.servers import RunningServer


def test_a_job_is_created_confirmed_and_listed(server: RunningServer, tmp_path: Path) -> None:
    jobs, aws = Jobs(server), AwsCli(server, tmp_path, endpoint=f"http://{DOMAIN}:{server.port}")

    def control(command: str, *options: str) -> Any:
        return json.loads(aws.run("s3control", command, "--account-id", ACCOUNT, *options, environ=resolving()))

    jobs.s3.put_object(Bucket=jobs.bucket, Key="a b")
    location = jobs.manifest(rows(jobs.bucket, ["a b"]))["Location"]
    job_id = control(
        "create-job", "--priority", "10", "--role-arn", jobs.role_arn, "--confirmation-required",
        "--operation", '{"S3PutObjectTagging": {"TagSet": [{"Key": "reviewed", "Value": "yes"}]}}',
        "--manifest", "Spec={Format=S3BatchOperations_CSV_20180820,Fields=[Bucket,Key]},"
        f"Location={{ObjectArn={location['ObjectArn']},ETag={location['ETag']}}}",
        "--report", f"Enabled=true,Bucket=arn:aws:s3:::{jobs.bucket},Prefix=reports,ReportScope=AllTasks",
    )["JobId"]  # fmt: skip
    jobs.wait(job_id, "Suspended")
    assert control("update-job-status", "--job-id", job_id, "--requested-job-status", "Ready")["Status"] == "Ready"
    assert jobs.report(jobs.wait(job_id))[0][1] == "a%20b"
    assert outcome(control("describe-job", "--job-id", job_id)["Job"]) == ("Complete", 1, 0)
    assert job_id in [each["JobId"] for each in control("list-jobs", "--job-statuses", "Complete")["Jobs"]]
