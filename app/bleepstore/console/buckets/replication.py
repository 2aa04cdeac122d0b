"""A bucket's replication rules, and how far each destination lags behind."""

from __future__ import annotations

import flask

from bleepstore.auth.authz.identity_policies import S3_ARN
from bleepstore.console import forms, gateway, xml
from bleepstore.console.buckets.rules import Setting
from bleepstore.console.context import may
from bleepstore.console.errors import attempt
from bleepstore.console.pages import done, render

bp = flask.Blueprint("replication", __name__)


@bp.get("/settings/replication")
def page(bucket: str) -> str:
    shown = {"rules": attempt(Setting(bucket, "replication").read)}
    if may("admin:GetBucketTarget"):
        shown |= gateway.admin("GET", "replication", query={"bucket": bucket}) | gateway.admin(
            "GET", "buckets", bucket, "targets"
        )
    return render("buckets/replication", bucket=bucket, **shown)


@bp.post("/settings/replication")
def add_rule(bucket: str) -> flask.Response:
    setting, destination = Setting(bucket, "replication"), forms.required("destination_bucket")
    document, arn = setting.read(), S3_ARN + destination
    if any(map(forms.text, ("endpoint", "region", "access_key", "secret_key"))):
        remote = {name: forms.required(name) for name in ("endpoint", "access_key", "secret_key")}
        arn = gateway.admin(
            "POST", "buckets", bucket, "targets", body={**remote, "bucket": destination, "region": forms.text("region")}
        )["arn"]
    if document.find("Role") is None:
        document.append(xml.build("Role"))
    rule = xml.build(
        "Rule",
        Status="Enabled",
        Priority=1 + max((int(each.text or 0) for each in document.iter("Priority")), default=0),
        Filter={"Prefix": forms.exact("prefix")},
        Destination={"Bucket": arn},
        DeleteMarkerReplication=_status("delete_markers"),
        ExistingObjectReplication=_status("existing"),
        SourceSelectionCriteria={"SseKmsEncryptedObjects": {"Status": "Enabled"}},
    )
    document.append(rule)
    setting.write(document)
    return done("Added the replication rule.")


@bp.post("/settings/replication/targets/remove")
def remove_target(bucket: str) -> flask.Response:
    gateway.admin("DELETE", "buckets", bucket, "targets", forms.required("target"))
    return done("Removed the remote bucket and its key.")


def _status(name: str) -> dict[str, str]:
    return {"Status": "Enabled" if forms.text(name) else "Disabled"}
