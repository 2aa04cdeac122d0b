"""Uploads archives for the server to unpack, and reads the resulting objects."""

from __future__ import annotations

from typing import Any

import pytest
from botocore.exceptions import ClientError

EXTRACT = {"snowball-auto-extract": "true"}


def put(
    s3: Any, bucket: str, body: bytes, key: str = "a.tar", minio: dict[str, str] | None = None, **options: Any
) -> Any:
    """Upload an archive and return the response headers."""
    metadata = EXTRACT | {f"minio-snowball-{name}": value for name, value in (minio or {}).items()}
    metadata |= options.pop("Metadata", {})
    return s3.put_object(Bucket=bucket, Key=key, Body=body, Metadata=metadata, **options)["ResponseMetadata"][
        "HTTPHeaders"
    ]


def refusal(s3: Any, bucket: str, body: bytes, **options: Any) -> dict[str, str]:
    with pytest.raises(ClientError) as caught:
        put(s3, bucket, body, **options)
    found: dict[str, str] = caught.value.response["Error"]
    return found


def stored(s3: Any, bucket: str) -> dict[str, bytes]:
    return {key: s3.get_object(Bucket=bucket, Key=key)["Body"].read() for key in keys(s3, bucket)}


def keys(s3: Any, bucket: str) -> list[str]:
    pages = s3.get_paginator("list_objects_v2").paginate(Bucket=bucket)
    return [entry["Key"] for page in pages for entry in page.get("Contents", [])]
