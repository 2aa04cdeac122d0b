"""Creates users with narrow policies, and checks whether they may listen to events."""

from __future__ import annotations

import json
import secrets
from typing import Any

from tests.api.s3.notified import listening
from tests.support.servers import RunningServer, _boto_session

LISTEN = "s3:ListenBucketNotification"


def service(server: RunningServer, name: str, keys: tuple[str, str] | None = None) -> Any:
    access_key, secret_key = keys or (server.access_key, server.secret_key)
    return _boto_session().client(
        name, endpoint_url=server.endpoint, region_name="us-east-1", aws_access_key_id=access_key,
        aws_secret_access_key=secret_key,
    )  # fmt: skip


def policy(**statement: Any) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", **statement}]})


def user(iam: Any, **statement: Any) -> tuple[str, tuple[str, str]]:
    name = f"user-{secrets.token_hex(4)}"
    iam.create_user(UserName=name)
    iam.put_user_policy(UserName=name, PolicyName="listen", PolicyDocument=policy(**statement))
    key = iam.create_access_key(UserName=name)["AccessKey"]
    return name, (key["AccessKeyId"], key["SecretAccessKey"])


def status(server: RunningServer, bucket: str, *events: str, **options: Any) -> int:
    with listening(server, bucket, *events, **options) as response:
        return response.status
