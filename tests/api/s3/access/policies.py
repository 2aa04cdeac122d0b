"""Writes bucket policies, and sends the requests that they govern."""

from __future__ import annotations

import json
import urllib.error
import urllib.request
from typing import Any

from botocore.exceptions import ClientError

from tests.api.s3 import raw
from tests.api.s3.conftest import Crowd, Person
from tests.support.waiting import PATIENCE_S


def statement(bucket: str, actions: str | list[str], where: str = "/*", **more: Any) -> dict[str, Any]:
    return {
        "Effect": "Allow", "Principal": "*", "Action": actions, "Resource": f"arn:aws:s3:::{bucket}{where}", **more,
    }  # fmt: skip


def put(person: Person, bucket: str, *statements: dict[str, Any]) -> str:
    text = json.dumps({"Version": "2012-10-17", "Statement": list(statements)})
    person.s3.put_bucket_policy(Bucket=bucket, Policy=text)
    return text


def status_of(url: str, headers: dict[str, str] | None = None, *, body: bytes | None = None) -> int:
    """Return the status of a plain GET of the URL, or of a PUT if `body` is given. The request is not signed here."""
    request = urllib.request.Request(url, body, headers or {}, method="GET" if body is None else "PUT")
    try:
        with urllib.request.urlopen(request, timeout=PATIENCE_S) as answer:
            return int(answer.status)
    except urllib.error.HTTPError as error:
        return error.code


def deletes(crowd: Crowd, bucket: str) -> int:
    """Send DeleteObjects as bob and return its status, or 403 if the response reports an error for any key."""
    try:
        answer = crowd.bob.s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "a"}, {"Key": "b"}]})
    except ClientError as error:
        return int(error.response["ResponseMetadata"]["HTTPStatusCode"])
    return 403 if "Errors" in answer else 200


def post_form(crowd: Crowd, bucket: str, **fields: str) -> raw.Reply:
    """Upload with a browser form and return the response. The form is signed only if `fields` has a signature."""
    parts = [f'--x\r\nContent-Disposition: form-data; name="{name}"\r\n\r\n{value}' for name, value in fields.items()]
    parts.append('--x\r\nContent-Disposition: form-data; name="file"; filename="f"\r\n\r\nbytes\r\n--x--\r\n')
    headers = {"content-type": "multipart/form-data; boundary=x"}
    return crowd.request("POST", f"/{bucket}", "\r\n".join(parts).encode(), headers=headers)
