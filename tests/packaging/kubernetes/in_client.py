"""A client in a pod of its own, which reaches releases by their Services: python -m in_client FUNCTION [SERVICE …].

It keeps what it knows in files of its working directory.
"""

from __future__ import annotations

import hashlib
import itertools
import pickle
import sys
import threading
from pathlib import Path
from typing import Any

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from tests.support.comparer import assert_alike, assert_holds, snapshot

OLD, NEW = "before", "meanwhile"  # the buckets
SIZES_BYTES = (100, 9_000, 300_000)  # in the metadata, inline only in a single server, and a blob
PAUSE_S = 0.2
SNAPSHOT, OUTCOMES, STOP = Path("snapshot"), Path("outcomes"), Path("stop")
ACKNOWLEDGED = "acknowledged"


def fill(service: str) -> None:
    s3 = _s3(service)
    for bucket in (OLD, NEW):
        s3.create_bucket(Bucket=bucket)
    s3.put_bucket_versioning(Bucket=OLD, VersioningConfiguration={"Status": "Enabled"})
    for number in range(60):
        s3.put_object(Bucket=OLD, Key=str(number % 40), Body=_body(number), Tagging=f"number={number}")
    s3.delete_object(Bucket=OLD, Key="2")
    upload = {"Bucket": OLD, "Key": "parts"}
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    parts = [
        {"PartNumber": number, "ETag": s3.upload_part(**upload, PartNumber=number, Body=_body(2) * 20)["ETag"]}
        for number in (1, 2)
    ]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
    SNAPSHOT.write_bytes(pickle.dumps(snapshot(s3, OLD)))
    OUTCOMES.touch()


def write(service: str) -> None:
    """Write new objects without retries until the file STOP exists, and record each outcome on a line."""
    s3 = _s3(service, attempts=1)
    with OUTCOMES.open("a", buffering=1) as outcomes:
        for number in itertools.count(len(_outcomes())):
            if STOP.exists():
                STOP.unlink()
                return
            try:
                s3.put_object(Bucket=NEW, Key=str(number), Body=_body(number))
                outcome = ACKNOWLEDGED
            except ClientError as error:
                outcome = str(error.response["ResponseMetadata"]["HTTPStatusCode"])
            except BotoCoreError:
                outcome = "no response"
            outcomes.write(f"{outcome}\n")
            threading.Event().wait(PAUSE_S)


def check(service: str) -> None:
    """Check that the store has all that `fill` has written, and every acknowledged write."""
    s3 = _s3(service)
    assert_holds(s3, OLD, pickle.loads(SNAPSHOT.read_bytes()))
    for number, outcome in enumerate(_outcomes()):
        if outcome == ACKNOWLEDGED:
            assert s3.get_object(Bucket=NEW, Key=str(number))["Body"].read() == _body(number), number


def compare(left: str, right: str) -> None:
    for bucket in (OLD, NEW):
        assert_alike(_s3(left), bucket, _s3(right), bucket)


def _outcomes() -> list[str]:
    return OUTCOMES.read_text().splitlines()


def _body(number: int) -> bytes:
    return hashlib.shake_128(str(number).encode()).digest(SIZES_BYTES[number % len(SIZES_BYTES)])


def _s3(service: str, attempts: int = 30) -> Any:
    config = Config(retries={"total_max_attempts": attempts, "mode": "standard"}, connect_timeout=2)
    return boto3.client("s3", endpoint_url=f"http://{service}:9000", region_name="us-east-1", config=config)


if __name__ == "__main__":
    globals()[sys.argv[1]](*sys.argv[2:])
