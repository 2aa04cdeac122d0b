"""A bucket's policy, and the statements in it that make objects public."""

from __future__ import annotations

import json
from typing import Any, Final, NamedTuple

import flask

from bleepstore.auth.authz.identity_policies import S3_ARN
from bleepstore.console import forms, gateway
from bleepstore.console.access.presets import VERSION, literal
from bleepstore.console.errors import Failure, attempt
from bleepstore.console.pages import done, render
from bleepstore.domain.policy import parser

bp = flask.Blueprint("public", __name__)

_ANYONE: Final = {"Effect": "Allow", "Principal": {"AWS": ["*"]}}


class BucketPolicy(NamedTuple):
    text: str  # empty if the bucket has no policy
    document: dict[str, Any]
    statements: list[Any]
    public: list[int]  # the positions of the statements that allow something to everyone


@bp.get("/settings/access")
def page(bucket: str) -> str:
    status = attempt(gateway.s3, "GET", gateway.target(bucket, None, {"policyStatus": ""}))
    is_public = isinstance(status, gateway.Reply) and status.document.findtext("IsPublic", "").lower() == "true"
    return render("buckets/access", bucket=bucket, policy=attempt(_read, bucket), is_public=is_public)


@bp.post("/settings/public")
def switch(bucket: str) -> flask.Response:
    """Make all objects public, or remove one public statement, or all of them."""
    if forms.text("on"):
        publish(bucket, "", is_listed=False)
        return done("Everyone can now download this bucket's objects.")
    policy, position = _unchanged(bucket), forms.number("statement")
    removed = [policy.statements[at] for at in policy.public if position in (None, at)]
    # Without this, the names in a folder would stay public after its objects.
    removed += [
        _listing(bucket, each["Resource"][0].partition("/")[2])
        for each in removed
        if each.get("Action") == ["s3:GetObject"] and "Resource" in each
    ]
    _write(bucket, policy, [each for each in policy.statements if each not in removed])
    return done("Removed the public access.")


@bp.post("/settings/policy")
def set_policy(bucket: str) -> flask.Response:
    _unchanged(bucket)
    _store(bucket, forms.text("policy"))
    return done("Saved the policy.")


def publish(bucket: str, prefix: str, *, is_listed: bool) -> None:
    """Let everyone download the objects below a prefix. The policy's other statements are kept."""
    policy, pattern = _read(bucket), f"{literal(prefix)}*"
    if literal(prefix) != prefix and policy.document.get("Version") != VERSION:
        raise Failure(f"A folder with *, ? or $ in its name needs a bucket policy of the version {VERSION}.")
    added = [{**_ANYONE, "Action": ["s3:GetObject"], "Resource": [f"{S3_ARN}{bucket}/{pattern}"]}]
    if is_listed:
        added.append(_listing(bucket, pattern))
    _write(bucket, policy, [*policy.statements, *(each for each in added if each not in policy.statements)])


def _listing(bucket: str, pattern: str) -> dict[str, Any]:
    below = {} if pattern == "*" else {"Condition": {"StringLike": {"s3:prefix": [pattern]}}}
    return {**_ANYONE, "Action": ["s3:ListBucket"], "Resource": [f"{S3_ARN}{bucket}"], **below}


def _read(bucket: str) -> BucketPolicy:
    try:
        text = gateway.s3("GET", gateway.target(bucket, None, {"policy": ""})).content.decode()
    except Failure as failure:
        if failure.code != "NoSuchBucketPolicy":
            raise
        return BucketPolicy("", {"Version": VERSION}, [], [])
    document = json.loads(text)
    statements = document["Statement"] if isinstance(document["Statement"], list) else [document["Statement"]]
    return BucketPolicy(
        text, document, statements, [at for at, each in enumerate(parser.load(text).statements) if each.is_public]
    )


def _unchanged(bucket: str) -> BucketPolicy:
    policy = _read(bucket)
    forms.require_unchanged(policy.text)
    return policy


def _write(bucket: str, policy: BucketPolicy, statements: list[Any]) -> None:
    _store(bucket, json.dumps({**policy.document, "Statement": statements}, ensure_ascii=False) if statements else "")


def _store(bucket: str, text: str) -> None:
    gateway.s3("PUT" if text else "DELETE", gateway.target(bucket, None, {"policy": ""}), text.encode())
