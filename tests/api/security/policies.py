"""Builds bucket policies for the access tests."""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any

Statement = dict[str, Any]


def statement(
    bucket: str,
    *actions: str,
    effect: str = "Allow",
    who: str | None = None,
    where: Sequence[str] = ("", "/*"),
    condition: dict[str, Any] | None = None,
) -> Statement:
    """Return a policy statement.

    `actions` omit the "s3:" prefix. `who` is a canonical id, or None for everybody. `where` is appended to the bucket's
    name in the resource.
    """
    made: Statement = {
        "Effect": effect,
        "Principal": "*" if who is None else {"CanonicalUser": who},
        "Action": [f"s3:{action}" for action in actions],
        "Resource": [f"arn:aws:s3:::{bucket}{each}" for each in where],
    }
    return made if condition is None else {**made, "Condition": condition}


def policy(*statements: Statement) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": statements})
