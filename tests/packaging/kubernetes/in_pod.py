"""The tests' client, which runs in a server's container: python - FUNCTION [ARGUMENT …]."""

from __future__ import annotations

import hashlib
import itertools
import re
import sys
import time
import urllib.parse
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import boto3
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.config import Config
from botocore.credentials import Credentials
from botocore.exceptions import BotoCoreError, ClientError

ENDPOINT, REGION = "http://127.0.0.1:9000", "us-east-1"
BODY = hashlib.shake_128().digest(300_000)
ROWS, QUERIES = 1_000_000, 8
STARTED, STOP, WRITE_PAUSE_S = Path("/tmp/started"), Path("/tmp/stop"), 0.1


def fill() -> None:
    s3 = _s3()
    s3.create_bucket(Bucket="kept")
    s3.put_object(Bucket="kept", Key="object", Body=BODY)
    _iam("CreateUser")
    _iam("AttachUserPolicy", PolicyArn="arn:aws:iam::aws:policy/AmazonS3FullAccess")
    found = dict(re.findall(r"<(\w+)>([^<]+)", _iam("CreateAccessKey")))
    print(found["AccessKeyId"], found["SecretAccessKey"])


def read(*keys: str) -> None:
    assert _s3(*keys).get_object(Bucket="kept", Key="object")["Body"].read() == BODY


def refusals(*pairs: str) -> None:
    """For each KEY:SECRET, print the error of a ListBuckets, or "none"."""
    for pair in pairs:
        try:
            _s3(*pair.split(":")).list_buckets()
            print("none")
        except ClientError as error:
            print(error.response["Error"]["Code"])


def write(endpoint: str) -> None:
    """Store objects without retries until STOP exists, and read them back. Print how many were stored and refused."""
    s3, stored, failed = _s3(endpoint=endpoint, attempts=1), [], 0
    s3.create_bucket(Bucket="written")
    for number in itertools.count():
        try:
            s3.put_object(Bucket="written", Key=str(number), Body=BODY[number : number + 100_000])
            stored.append(number)
        except (BotoCoreError, ClientError) as error:
            failed += 1
            print(error, file=sys.stderr)
        STARTED.touch()
        if STOP.exists():
            break
        time.sleep(WRITE_PAUSE_S)  # noqa: TID251  # paces the load, and waits for nothing
    s3 = _s3(endpoint=endpoint)
    for number in stored:
        assert s3.get_object(Bucket="written", Key=str(number))["Body"].read() == BODY[number : number + 100_000]
    print(len(stored), failed)


def select() -> None:
    """Run more queries at once than there are workers, each over 64 MB."""
    s3 = _s3()
    s3.create_bucket(Bucket="tables")
    s3.put_object(Bucket="tables", Key="rows.csv", Body=(b"1," + b"x" * 61 + b"\n") * ROWS)

    def total(_: int) -> int:
        events = s3.select_object_content(
            Bucket="tables", Key="rows.csv", Expression="SELECT SUM(CAST(_1 AS INT)) FROM S3Object",
            ExpressionType="SQL", InputSerialization={"CSV": {}}, OutputSerialization={"CSV": {}},
        )["Payload"]  # fmt: skip
        return int(b"".join(each["Records"]["Payload"] for each in events if "Records" in each))

    with ThreadPoolExecutor(QUERIES) as pool:
        assert set(pool.map(total, range(QUERIES))) == {ROWS}


def _root() -> list[str]:
    return [Path("/etc/bleepstore/auth", name).read_text() for name in ("access-key", "secret-key")]


def _s3(*keys: str, endpoint: str = ENDPOINT, attempts: int = 20) -> Any:
    config = Config(retries={"total_max_attempts": attempts, "mode": "standard"})  # for SlowDown, and for elections
    return boto3.Session(*(keys or _root()), region_name=REGION).client("s3", endpoint_url=endpoint, config=config)


def _iam(action: str, **parameters: str) -> str:
    """Call IAM for the user ann. The image's boto3 has no model of that service."""
    body = urllib.parse.urlencode({"Action": action, "Version": "2010-05-08", "UserName": "ann", **parameters}).encode()
    request = AWSRequest("POST", ENDPOINT, {"Content-Type": "application/x-www-form-urlencoded"}, body)
    SigV4Auth(Credentials(*_root()), "iam", REGION).add_auth(request)
    with urllib.request.urlopen(urllib.request.Request(ENDPOINT, body, dict(request.headers))) as response:
        return str(response.read(), "utf-8")


if __name__ == "__main__":
    globals()[sys.argv[1]](*sys.argv[2:])
