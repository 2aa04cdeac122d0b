"""A bucket's replication rules, and how far each destination lags behind."""

from __future__ import annotations

from typing import Final

import flask

from bleepstore.auth.authz.requirements import S3_ARN
from bleepstore.console import forms, gateway, xml
from bleepstore.console.buckets.rules import Setting
from bleepstore.console.context import may
from bleepstore.console.errors import attempt, reworded
from bleepstore.console.pages import done, render

bp = flask.Blueprint("replication", __name__)

_MESSAGES: Final = {
    "Versioning must be": "Replication needs versioning. Switch on Versioning under General first.",
    "is neither a bucket": "Destination bucket does not exist on this server. For another server, fill in Endpoint.",
}
_REMOTE_MESSAGES: Final = {
    "SignatureDoesNotMatch": "The server at Endpoint says that Secret key is wrong.",
    "InvalidAccessKeyId": "The server at Endpoint does not know this Access key.",
    "NoSuchBucket The": "Destination bucket does not exist on the server at Endpoint.",
}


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
    document, arn, prefix = setting.read(), S3_ARN + destination, forms.key_part("prefix")
    if any(map(forms.text, ("endpoint", "region", "access_key", "secret_key"))):
        remote = {name: forms.required(name) for name in ("endpoint", "access_key", "secret_key")}
        remote |= {"bucket": destination, "region": forms.text("region")}
        with reworded(_REMOTE_MESSAGES):
            arn = gateway.admin("POST", "buckets", bucket, "targets", body=remote)["arn"]
    if document.find("Role") is None:
        document.append(xml.build("Role"))
    rule = xml.build(
        "Rule",
        Status="Enabled",
        Priority=1 + max((int(each.text or 0) for each in document.iter("Priority")), default=0),
        Filter={"Prefix": prefix},
        Destination={"Bucket": arn},
        DeleteMarkerReplication=_status("delete_markers"),
        ExistingObjectReplication=_status("existing"),
        SourceSelectionCriteria={"SseKmsEncryptedObjects": {"Status": "Enabled"}},
    )
    document.append(rule)
    with reworded(_MESSAGES):
        setting.write(document)
    return done("Added the replication rule.")


@bp.post("/settings/replication/targets/remove")
def remove_target(bucket: str) -> flask.Response:
    gateway.admin("DELETE", "buckets", bucket, "targets", forms.required("target"))
    return done("Removed the remote bucket and its key.")


def _status(name: str) -> dict[str, str]:
    return {"Status": "Enabled" if forms.text(name) else "Disabled"}
