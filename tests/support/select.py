"""Sends S3 Select requests with boto3."""

from __future__ import annotations

from typing import Any

from botocore.exceptions import EventStreamError

from tests.support.components import require_python


def require_select() -> None:
    require_python("duckdb")
    require_python("sqlglot")


def select(s3: Any, bucket: str, sql: str = "SELECT * FROM S3Object", **more: Any) -> Any:
    """Return the event stream of a query. By default, it reads the key "k" as CSV without a header, and returns CSV."""
    defaults = {
        "Key": "k",
        "ExpressionType": "SQL",
        "InputSerialization": {"CSV": {}},
        "OutputSerialization": {"CSV": {}},
    }
    return s3.select_object_content(Bucket=bucket, Expression=sql, **defaults | more)["Payload"]


def records(stream: Any) -> bytes:
    """Return the result of a query, which must be complete."""
    try:
        events = list(stream)
    except EventStreamError:
        stream.close()
        raise
    assert "End" in events[-1]
    return b"".join(event["Records"]["Payload"] for event in events if "Records" in event)
