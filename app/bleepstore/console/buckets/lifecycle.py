"""A bucket's lifecycle rules. A new rule is saved only after a preview of what it would delete."""

from __future__ import annotations

from dataclasses import dataclass, field
from functools import partial
from itertools import islice
from typing import Final

import flask
from lxml import etree

from bleepstore.console import forms, gateway, xml
from bleepstore.console.buckets.rules import Setting
from bleepstore.console.catalog.warnings import lifecycle_warnings
from bleepstore.console.errors import Failure, attempt, reworded
from bleepstore.console.forms import fingerprint
from bleepstore.console.objects import reach
from bleepstore.console.pages import done, render
from bleepstore.core.lifecycle.preview import NextAction, next_actions
from bleepstore.domain.config.lifecycle import ID_MAX, Action, Configuration, check
from bleepstore.domain.errors import AccessDenied
from bleepstore.runtime import paced
from bleepstore.s3.access.authorize import may
from bleepstore.s3.request import S3Request
from bleepstore.s3.xml.lifecycle import read_lifecycle

bp = flask.Blueprint("lifecycle", __name__)

EXAMINED_MAX: Final = 100_000
EXAMPLES_MAX: Final = 10
DAYS: Final = range(1, 1 << 31)


@dataclass(slots=True)
class Amount:
    count: int = 0
    size_bytes: int = 0
    examples: list[NextAction] = field(default_factory=list)


@dataclass(slots=True)
class Forecast:
    now: Amount = field(default_factory=Amount)
    later: Amount = field(default_factory=Amount)
    examined: int = 0


@bp.get("/settings/lifecycle")
def page(bucket: str) -> str:
    rules = attempt(Setting(bucket, "lifecycle").read)
    can = reach.in_folder(bucket, "")
    return render("buckets/lifecycle", bucket=bucket, can=can, rules=rules, warnings=lifecycle_warnings(bucket))


@bp.post("/settings/lifecycle/preview")
def preview(bucket: str) -> str:
    """Show what the rule in the form would delete or, without a form, what the bucket's rules will."""
    is_new = bool(flask.request.form)
    document = xml.build("LifecycleConfiguration", Rule=_new_rule()) if is_new else Setting(bucket, "lifecycle").read()
    rules = read_lifecycle(etree.tostring(document))
    check(rules)
    path = gateway.target(bucket, None, {"prefix": forms.exact("prefix")})
    forecast = attempt(
        gateway.run, "ConsoleLifecyclePreview", "s3:ListBucketVersions", path, partial(_forecast, rules, is_new)
    )
    return render(
        "buckets/forecast",
        bucket=bucket,
        forecast=forecast,
        is_new=is_new,
        warnings=lifecycle_warnings(bucket, new_rules=rules) if is_new else [],  # the page has the others
        examined_max=EXAMINED_MAX,
        previewed=fingerprint(document[0]),
    )


@bp.post("/settings/lifecycle")
def add_rule(bucket: str) -> flask.Response:
    rule = xml.build("Rule", **_new_rule())
    if fingerprint(rule) != forms.text("previewed"):
        raise Failure("The rule has changed since its preview. Choose Preview again.", 409)
    with reworded({"ID must be unique": "Name is taken by another rule of this bucket."}):
        Setting(bucket, "lifecycle").add(rule)
    return done("Added the lifecycle rule.")


def _new_rule() -> dict[str, object]:
    current, noncurrent, uploads = (
        forms.number(each, DAYS) for each in ("objects", "old_versions", "incomplete_uploads")
    )
    if current is None and noncurrent is None and uploads is None:
        raise Failure("Give a number of days for objects, old versions or incomplete uploads.")
    if len(forms.required("name").encode()) > ID_MAX:
        raise Failure(f"Name is longer than {ID_MAX} bytes.")
    return {
        "ID": forms.required("name"),
        "Filter": {"Prefix": forms.key_part("prefix")},
        "Status": "Enabled",
        "Expiration": None if current is None else {"Days": current},
        "NoncurrentVersionExpiration": None if noncurrent is None else {"NoncurrentDays": noncurrent},
        "AbortIncompleteMultipartUpload": None if uploads is None else {"DaysAfterInitiation": uploads},
    }


def _forecast(rules: Configuration, is_new: bool, request: S3Request) -> Forecast:
    if is_new and not may(request, "s3:PutLifecycleConfiguration"):
        raise AccessDenied
    forecast, date_ms, sees_uploads = Forecast(), request.store.date_ms(), may(request, "s3:ListBucketMultipartUploads")
    actions = next_actions(request.store, request.bucket.name, rules, request.query.get("prefix") or "")
    for action in paced(islice(actions, EXAMINED_MAX)):
        forecast.examined += 1
        if action is None or (action.verdict.action is Action.ABORT_UPLOAD and not sees_uploads):
            continue
        amount = forecast.now if action.is_due(date_ms) else forecast.later
        amount.count += 1
        amount.size_bytes += action.size_bytes
        if len(amount.examples) < EXAMPLES_MAX:
            amount.examples.append(action)
    return forecast
