"""A bucket's notification rules."""

from __future__ import annotations

import flask

from bleepstore.console import forms, gateway, xml
from bleepstore.console.buckets.rules import Setting
from bleepstore.console.context import config
from bleepstore.console.errors import Failure, attempt
from bleepstore.console.pages import done, render
from bleepstore.events.notifications.config import send_test
from bleepstore.events.notifications.targets import available

bp = flask.Blueprint("notifications", __name__)

_CONFIGURE = "s3:PutBucketNotification"


@bp.get("/settings/notifications")
def page(bucket: str) -> str:
    targets = attempt(
        gateway.run, "ConsoleListTargets", _CONFIGURE, gateway.target(bucket), lambda request: available(request.store)
    )
    choices = (
        targets if isinstance(targets, Failure) else {each.arn(config().server.region): each.id for each in targets}
    )
    return render(
        "buckets/notifications", bucket=bucket, rules=attempt(Setting(bucket, "notification").read), targets=choices
    )


@bp.post("/settings/notifications")
def add_rule(bucket: str) -> flask.Response:
    if not forms.several("event"):
        raise Failure("Choose at least one event.")
    filters = [{"Name": name, "Value": forms.key_part(name)} for name in ("prefix", "suffix") if forms.exact(name)]
    rule = xml.build(
        "QueueConfiguration",
        Queue=forms.required("target"),
        Event=forms.several("event"),
        Filter={"S3Key": {"FilterRule": filters}} if filters else None,
    )
    Setting(bucket, "notification").add(rule)
    return done("Added the notification rule.")


@bp.post("/settings/notifications/test")
def send_test_event(bucket: str) -> flask.Response:
    rule = forms.exact("rule")
    gateway.run(
        "ConsoleTestNotification",
        _CONFIGURE,
        gateway.target(bucket),
        lambda request: send_test(request.store, request.bucket, rule, request.request_id),
    )
    return done("The target has accepted the test event.")
