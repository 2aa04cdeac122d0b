"""Creates batch jobs with boto3's S3 Control client, waits for them and reads their reports."""

from __future__ import annotations

import csv
import hashlib
import json
import secrets
from collections.abc import Iterable
from typing import Any
from urllib.parse import quote

from botocore.config import Config

from tests.support.servers import RunningServer, _boto_session, _making_clients
from tests.support.waiting import LONG_PATIENCE_S, wait_until

ACCOUNT = "000000000000"
SERVICE = "batchoperations.s3.amazonaws.com"
CSV = "S3BatchOperations_CSV_20180820"
ENDED = ("Complete", "Failed", "Cancelled")
TAG = {"S3PutObjectTagging": {"TagSet": [{"Key": "seen", "Value": "yes"}]}}


def client(server: RunningServer, service: str, keys: tuple[str, str] | None = None) -> Any:
    access_key, secret_key = keys or (server.access_key, server.secret_key)
    with _making_clients:
        made = _boto_session().client(
            service, endpoint_url=server.endpoint, region_name="us-east-1", aws_access_key_id=access_key,
            aws_secret_access_key=secret_key, config=Config(retries={"total_max_attempts": 1}),
        )  # fmt: skip
    # boto3 puts the account id before the host name, which does not work with an IP address.
    made.meta.events.register(
        "before-sign.s3-control",
        lambda request, **_: setattr(request, "url", request.url.replace(f"//{ACCOUNT}.", "//")),
    )
    return made


def policy(*statements: dict[str, Any]) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": list(statements)})


def allow(actions: str | list[str], resource: str | list[str] = "*", **more: Any) -> dict[str, Any]:
    return {"Effect": "Allow", "Action": actions, "Resource": resource, **more}


def trust(service: str = SERVICE, **more: Any) -> str:
    return policy({"Effect": "Allow", "Principal": {"Service": service}, "Action": "sts:AssumeRole", **more})


def rows(bucket: str, keys: Iterable[str]) -> bytes:
    return "".join(f"{bucket},{quote(key)}\n" for key in keys).encode()


class Jobs:
    """The root user's clients, a role that may do everything in S3, and a bucket for manifests and reports."""

    def __init__(self, server: RunningServer, bucket: str = "") -> None:
        self.server = server
        self.s3, self.iam, self.control = server.client(), client(server, "iam"), client(server, "s3control")
        self.bucket = bucket or f"jobs-{secrets.token_hex(6)}"
        self.s3.create_bucket(Bucket=self.bucket)
        self.role_arn = self.role(allow("s3:*"))

    def role(self, *statements: dict[str, Any], trusts: str = trust()) -> str:
        name = f"role-{secrets.token_hex(6)}"
        arn: str = self.iam.create_role(RoleName=name, AssumeRolePolicyDocument=trusts)["Role"]["Arn"]
        self.iam.put_role_policy(RoleName=name, PolicyName="own", PolicyDocument=policy(*statements))
        return arn

    def user(self, *statements: dict[str, Any]) -> tuple[str, Any]:
        """Return the name and the S3 Control client of a new user."""
        name = f"user-{secrets.token_hex(6)}"
        self.iam.create_user(UserName=name)
        self.iam.put_user_policy(UserName=name, PolicyName="own", PolicyDocument=policy(*statements))
        key = self.iam.create_access_key(UserName=name)["AccessKey"]
        return name, client(self.server, "s3control", (key["AccessKeyId"], key["SecretAccessKey"]))

    def manifest(self, body: bytes, **spec: Any) -> dict[str, Any]:
        key = f"manifests/{secrets.token_hex(4)}"
        etag = self.s3.put_object(Bucket=self.bucket, Key=key, Body=body)["ETag"]
        location = {"ObjectArn": f"arn:aws:s3:::{self.bucket}/{key}", "ETag": etag}
        return {"Spec": {"Format": CSV, **spec}, "Location": location}

    def request(self, operation: dict[str, Any], tasks: bytes | None = None, **more: Any) -> dict[str, Any]:
        """Return the parameters of CreateJob. `tasks` is the content of a CSV manifest."""
        report = {"Enabled": True, "Bucket": f"arn:aws:s3:::{self.bucket}", "Prefix": "reports"}
        source = {} if tasks is None else {"Manifest": self.manifest(tasks)}
        usual = {"AccountId": ACCOUNT, "Priority": 1, "RoleArn": self.role_arn, "Report": report}
        return {**usual, "Operation": operation, **source, **more}

    def create(self, operation: dict[str, Any], tasks: bytes | None = None, **more: Any) -> str:
        return str(self.control.create_job(**self.request(operation, tasks, **more))["JobId"])

    def run(self, operation: dict[str, Any], tasks: bytes | None = None, **more: Any) -> Any:
        return self.wait(self.create(operation, tasks, **more))

    def describe(self, job_id: str) -> Any:
        return self.control.describe_job(AccountId=ACCOUNT, JobId=job_id)["Job"]

    def wait(self, job_id: str, *statuses: str) -> Any:
        """Return the job's description once it has ended or has one of the statuses."""
        return wait_until(
            lambda: job if (job := self.describe(job_id))["Status"] in (*statuses, *ENDED) else None,
            "the job",
            LONG_PATIENCE_S,
        )

    def ask(self, job_id: str, status: str, **more: str) -> Any:
        return self.control.update_job_status(AccountId=ACCOUNT, JobId=job_id, RequestedJobStatus=status, **more)

    def report(self, job: Any) -> list[list[str]]:
        """Return the rows of a report, after checking that its manifest lists exactly the files that exist."""
        folder = f"reports/job-{job['JobId']}/"
        results = json.loads(self._read(f"{folder}manifest.json"))["Results"]
        stored = self.s3.list_objects_v2(Bucket=self.bucket, Prefix=f"{folder}results/").get("Contents", [])
        assert [each["Key"] for each in results] == [each["Key"] for each in stored]
        found: list[list[str]] = []
        for each in results:
            data = self._read(each["Key"])
            assert hashlib.md5(data, usedforsecurity=False).hexdigest() == each["MD5Checksum"]
            lines = list(csv.reader(data.decode().splitlines()))
            assert {line[3] for line in lines} == {each["TaskExecutionStatus"]}
            found += lines
        return found

    def _read(self, key: str) -> bytes:
        return bytes(self.s3.get_object(Bucket=self.bucket, Key=key)["Body"].read())


def outcome(job: Any) -> tuple[str, int, int]:
    """Return a job's status, and its numbers of successful and failed tasks."""
    summary = job["ProgressSummary"]
    return job["Status"], summary["NumberOfTasksSucceeded"], summary["NumberOfTasksFailed"]


def generated(bucket: str, **filters: Any) -> dict[str, Any]:
    """Return the parameter ManifestGenerator."""
    source = {"SourceBucket": f"arn:aws:s3:::{bucket}", "EnableManifestOutput": False, "Filter": filters}
    return {"S3JobManifestGenerator": source}
