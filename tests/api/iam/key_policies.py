"""Bucket policies that deny uploads by the master key that they name."""

from __future__ import annotations

import json
from typing import Any

KEY_ID = "s3:x-amz-server-side-encryption-aws-kms-key-id"


def deny_puts(s3: Any, bucket: str, condition: object) -> None:
    statement = {
        "Effect": "Deny", "Principal": "*", "Action": "s3:PutObject", "Resource": f"arn:aws:s3:::{bucket}/*",
        "Condition": condition,
    }  # fmt: skip
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
