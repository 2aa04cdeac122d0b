"""Trust policies of roles, and clients that use temporary credentials."""

from __future__ import annotations

import json
from typing import Any

from tests.api.iam.conftest import Account
from tests.support.servers import boto_client

ACCOUNT = "000000000000"
NO_ROLE = "arn:xxx:xxx:xxx:xxxx"  # the placeholder that MinIO users pass to libraries that require a role


def trust(principal: str | dict[str, Any], action: str | list[str] = "sts:AssumeRole", **more: Any) -> str:
    named = {"AWS": principal} if isinstance(principal, str) else principal
    statement = {"Effect": "Allow", "Principal": named, "Action": action, **more}
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]})


def keys_of(answer: dict[str, Any]) -> tuple[str, str, str]:
    found = answer["Credentials"]
    return found["AccessKeyId"], found["SecretAccessKey"], found["SessionToken"]


def s3_with(account: Account, answer: dict[str, Any], **options: Any) -> Any:
    """Return an S3 client that uses the temporary credentials from an STS response."""
    access_key, secret_key, token = keys_of(answer)
    client = boto_client(account.server.endpoint, access_key, secret_key, **options)
    client._request_signer._credentials.token = token
    return client
