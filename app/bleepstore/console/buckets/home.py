"""The start page, which lists the visitor's buckets and folders."""

from __future__ import annotations

from typing import Any

import flask
from werkzeug import Response

from bleepstore.console import forms, gateway
from bleepstore.console.buckets.rules import Setting
from bleepstore.console.context import may, store, visitor
from bleepstore.console.errors import Failure, attempt
from bleepstore.console.objects import reach
from bleepstore.console.objects.listing import PAGE_ROWS
from bleepstore.console.pages import done, render
from bleepstore.core.hooks import GatewayRoot

bp = flask.Blueprint("home", __name__)

Rows = list[dict[str, Any]]


@bp.get("/")
def index() -> str:
    principal = visitor().principal
    buckets, trashes, following = _listing()
    names, identity = {str(each["name"]) for each in buckets}, principal.member
    granted = [] if (principal.is_root and identity is None) or forms.text("after") else reach.everywhere()
    folders = [(bucket, prefix) for bucket, prefix in granted if prefix or bucket not in names]
    return render(
        "buckets/home",
        buckets=buckets,
        trashes={each["bucket"]: each for each in trashes if each["enabled"] or each["keys"]},
        following=following,
        folders=folders,
        is_gateway=store().features.get(GatewayRoot) is not None,
        marks=reach.marks_of(names | {bucket for bucket, prefix in folders if not prefix}),
    )


@bp.get("/open")
def open_path() -> Response:
    """Go to a bucket, folder or object that no listing leads to."""
    bucket, _, key = forms.required("path").removeprefix("s3://").lstrip("/").partition("/")
    if not bucket:
        raise Failure("The path must begin with the name of a bucket, as in photos/2026/.")
    if key and not key.endswith("/"):
        return flask.redirect(flask.url_for("details.page", bucket=bucket, key=key))
    return flask.redirect(flask.url_for("browse.folder", bucket=bucket, prefix=key or None))


@bp.post("/buckets")
def create() -> flask.Response:
    name = forms.bucket_name("name")
    if attempt(gateway.s3, "HEAD", gateway.target(name)):  # in us-east-1, CreateBucket would succeed again
        raise Failure("A bucket with this name already exists.", 409)
    gateway.s3(
        "PUT",
        gateway.target(name),
        headers={"x-amz-bucket-object-lock-enabled": "true" if forms.text("lock") else None},
    )
    message = f"Created the bucket {name}."
    if forms.text("versioning"):
        try:
            Setting(name, "versioning").replace(Status="Enabled")
        except Failure as failure:
            message = f"Created the bucket {name}, but without versioning: {failure.message}"
    return done(message, flask.url_for("browse.folder", bucket=name))


def _listing() -> tuple[Rows, Rows, str | None]:
    """Return one page of buckets, the trashes in the same range of names, and where the next page begins."""
    if not may("admin:DataUsageInfo", "admin:GetBucketQuota"):
        buckets, following = _own_buckets()  # S3's position is no name, but a part of the first name sorts before it
        return buckets, _trashes({"after": buckets[0]["name"][:-1]})["trashes"] if buckets else [], following
    query = {"after": forms.text("after"), "limit": str(PAGE_ROWS)}
    found, kept = gateway.admin("GET", "buckets", query=query), _trashes(query)
    last = min(filter(None, (found["next"], kept["next"])), default=None)
    return (
        [each for each in found["buckets"] if last is None or each["name"] <= last],
        [each for each in kept["trashes"] if last is None or each["bucket"] <= last],
        last,
    )


def _trashes(query: gateway.Fields) -> Any:
    return gateway.admin("GET", "trash", query=query) if may("admin:ListTrash") else {"trashes": [], "next": None}


def _own_buckets() -> tuple[Rows, str | None]:
    found = attempt(
        gateway.s3,
        "GET",
        gateway.target(query={"continuation-token": forms.text("after") or None, "max-buckets": "1000"}),
    )
    if isinstance(found, Failure):
        if found.status != 403:
            raise found
        return [], None
    listed = found.document
    buckets = [
        {"name": each.findtext("Name"), "created": each.findtext("CreationDate")} for each in listed.iter("Bucket")
    ]
    return buckets, listed.findtext("ContinuationToken")
