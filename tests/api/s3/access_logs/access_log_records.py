"""Parses delivered access logs as a user would, by the fields that AWS documents."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any

from tests.support.waiting import attempts

FIELDS = (
    "bucket_owner", "bucket", "time", "remote_ip", "requester", "request_id", "operation", "key", "request_uri",
    "status", "error_code", "bytes_sent", "object_size", "total_time", "turn_around_time", "referer", "user_agent",
    "version_id", "host_id", "signature_version", "cipher_suite", "authentication_type", "host_header", "tls_version",
    "access_point_arn", "acl_required", "source_region",
)  # fmt: skip

_FIELD = re.compile(r'\[([^\]]*)\]|"([^"]*)"|([^ "\[\]]+)')

Record = dict[str, str]


def parse(line: str) -> Record:
    values = [next(group for group in found.groups() if group is not None) for found in _FIELD.finditer(line)]
    assert len(values) == len(FIELDS), line
    return dict(zip(FIELDS, values, strict=True))


def delivered(s3: Any, target: str, prefix: str = "") -> list[Record]:
    """Return the records of all log objects under a prefix, in the order of the objects' keys."""
    pages = s3.get_paginator("list_objects_v2").paginate(Bucket=target, Prefix=prefix)
    keys = [entry["Key"] for page in pages for entry in page.get("Contents", [])]
    texts = [s3.get_object(Bucket=target, Key=key)["Body"].read().decode("ascii") for key in keys]
    assert all(text.endswith("\n") for text in texts)
    return [parse(line) for text in texts for line in text.splitlines()]


def wait_for(s3: Any, target: str, prefix: str, is_enough: Callable[[list[Record]], bool]) -> list[Record]:
    """Wait until the delivered records satisfy `is_enough`, and return them."""
    for _ in attempts(pause_s=0.1):
        records = delivered(s3, target, prefix)
        if is_enough(records):
            return records
    raise AssertionError(f"only {len(records)} records: {[each['operation'] for each in records]}")
