"""Builds policy documents, including those that are most costly to evaluate."""

from __future__ import annotations

import json
from typing import Any

from bleepstore.domain.policy.model import Verdict
from bleepstore.domain.policy.parser import load
from bleepstore.domain.principals import Principal

BOB = Principal("b" * 64, "bob", "key-of-bob")
ALLOW = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::b/*"}
REFERER = {"aws:referer": ("a" * 8_000,), "aws:username": ("bob",), "aws:sourceip": ("127.0.0.1",)}


def document(*statements: dict[str, Any], version: str = "2012-10-17") -> str:
    return json.dumps({"Version": version, "Statement": list(statements)})


COSTLY = [
    {"Resource": "arn:aws:s3:::b/" + "a*" * 10_000 + "b"},
    {"Resource": ["arn:aws:s3:::b/*" + "a?" * 500 + "b*"] * 19},
    {"Resource": [f"arn:aws:s3:::b/*{number}*${{aws:username}}?*b" for number in range(400)]},
    {"Resource": "arn:aws:s3:::b/*", "Condition": {"StringLike": {"aws:Referer": ["*aaaabaaaa*"] * 1_400}}},
    {"Resource": "arn:aws:s3:::b/*", "Condition": {"StringLike": {"aws:Referer": ["*a?ab*"] * 2_000}}},
    {"Condition": {"IpAddress": {"aws:SourceIp": [f"10.{n // 256}.{n % 256}.0/24" for n in range(1_200)]}}},
    {"Condition": {"StringEquals": {f"s3:RequestObjectTag/{number}": "${aws:username}" for number in range(350)}}},
]


def costly_policy(changes: dict[str, Any]) -> str:
    return document({**ALLOW, **changes}).replace('", "', '","')


def verdict_on_a_long_request(text: str) -> Verdict:
    return load(text).verdict(BOB, "s3:GetObject", "b/" + "a" * 1_024, REFERER.get)
