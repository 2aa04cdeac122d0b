"""Creates users through the IAM API, and writes policies for them."""

from __future__ import annotations

import json
from typing import Any

import boto3

from bleepstore.auth.authz.requirements import S3_ARN
from tests.support.servers import RunningServer
from tests.support.signing import Keys

ALLOW_ALL = {"Effect": "Allow", "Action": "s3:*", "Resource": "*"}


def iam_of(server: RunningServer) -> Any:
    return boto3.client(
        "iam", endpoint_url=server.endpoint, region_name="us-east-1", aws_access_key_id=server.access_key,
        aws_secret_access_key=server.secret_key,
    )  # fmt: skip


def policy(*statements: dict[str, Any]) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


def new_user(iam: Any, name: str, *statements: dict[str, Any]) -> Keys:
    iam.create_user(UserName=name)
    iam.put_user_policy(UserName=name, PolicyName="own", PolicyDocument=policy(*statements))
    key = iam.create_access_key(UserName=name)["AccessKey"]
    return Keys(key["AccessKeyId"], key["SecretAccessKey"])


def long_policy(name: str, effect: str = "Allow") -> str:
    resources = [f"{S3_ARN}{name}-{number}/${{aws:username}}/*" for number in range(60)]
    statements = [{"Effect": effect, "Action": "s3:*", "Resource": each} for each in resources]
    return json.dumps({"Version": "2012-10-17", "Statement": statements})
