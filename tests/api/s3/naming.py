"""Helpers for unique names on a shared server, and for the errors that boto3 raises."""

from __future__ import annotations

import itertools
import secrets
from typing import Any

from botocore.exceptions import ClientError

run_prefix = ""  # set by endpoint.py while the tests run against an external store
_numbers = itertools.count()


def fresh_name(what: str = "test") -> str:
    if run_prefix:
        return f"{run_prefix}{what}-{next(_numbers):04}"
    return f"{what}-{secrets.token_hex(8)}"


def refusal(call: Any, **arguments: Any) -> tuple[int, str]:
    """Make a boto3 call that must fail, and return its status and error code."""
    try:
        call(**arguments)
    except ClientError as error:
        return error.response["ResponseMetadata"]["HTTPStatusCode"], error.response["Error"]["Code"]
    raise AssertionError(f"{getattr(call, '__name__', call)} did not fail")
