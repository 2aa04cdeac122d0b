"""A bucket's general settings: versioning, quota, encryption and Object Lock. It is also deleted here."""

from __future__ import annotations

import flask

from bleepstore.console import forms, gateway, xml
from bleepstore.console.buckets.rules import Setting
from bleepstore.console.context import may
from bleepstore.console.errors import Failure, attempt
from bleepstore.console.objects import reach
from bleepstore.console.pages import counted, done, render
from bleepstore.domain.encryption import SSE_KMS, EncryptionSpec

bp = flask.Blueprint("settings", __name__)


@bp.get("/settings")
def page(bucket: str) -> str:
    return render(
        "buckets/general",
        bucket=bucket,
        can=reach.in_folder(bucket, ""),
        versioning=attempt(Setting(bucket, "versioning").read),
        encryption=attempt(Setting(bucket, "encryption").read),
        lock=attempt(Setting(bucket, "object-lock").read),
        quota=attempt(gateway.admin, "GET", "buckets", bucket, "quota") if may("admin:GetBucketQuota") else None,
    )


@bp.post("/settings/versioning")
def set_versioning(bucket: str) -> flask.Response:
    status = "Enabled" if forms.text("on") else "Suspended"
    Setting(bucket, "versioning").replace(Status=status)
    return done(f"Versioning is {status.lower()}.")


@bp.post("/settings/quota")
def set_quota(bucket: str) -> flask.Response:
    quota = gateway.admin("GET", "buckets", bucket, "quota")
    forms.require_unchanged([quota["max_bytes"], quota["max_objects"]])
    gateway.admin(
        "PUT",
        "buckets",
        bucket,
        "quota",
        body={"max_bytes": forms.size_bytes("size"), "max_objects": forms.number("objects")},
    )
    return done("Saved the quota.")


@bp.post("/settings/encryption")
def set_encryption(bucket: str) -> flask.Response:
    setting, algorithm, key_id = Setting(bucket, "encryption"), forms.text("algorithm"), forms.text("key_id")
    current = setting.read_unchanged()
    if key_id and algorithm != SSE_KMS:
        raise Failure("Choose SSE-KMS to use this key, or clear the key.")
    if algorithm == SSE_KMS:  # S3 accepts an unknown key, and every upload would then fail
        spec = EncryptionSpec(SSE_KMS, key_id)
        gateway.run(
            "ConsoleTestKey",
            "s3:PutEncryptionConfiguration",
            gateway.target(bucket),
            lambda request: request.store.keys.make(spec),
        )
    default = {"SSEAlgorithm": algorithm, "KMSMasterKeyID": key_id or None}
    document = xml.build(
        "ServerSideEncryptionConfiguration", Rule={"ApplyServerSideEncryptionByDefault": default if algorithm else None}
    )
    kept = ("BlockedEncryptionTypes", "BucketKeyEnabled") if algorithm else ("BlockedEncryptionTypes",)
    document[0].extend(each for each in current.findall("Rule/*") if each.tag in kept)
    if len(document[0]):
        setting.write(document)
    else:
        setting.delete()
    return done("Saved the encryption of new objects.")


@bp.post("/settings/lock")
def set_lock(bucket: str) -> flask.Response:
    setting, mode, period = Setting(bucket, "object-lock"), forms.text("mode"), forms.number("period")
    setting.read_unchanged()
    if period and not mode:
        raise Failure("Choose a mode for this period, or clear the period.")
    if mode and not period:
        raise Failure("Say how long new versions are kept.")
    unit = "Year" if forms.text("unit") == "Years" else "Day"
    rule = {"DefaultRetention": {"Mode": mode, f"{unit}s": period}}
    setting.replace(ObjectLockEnabled="Enabled", Rule=rule if mode else None)
    outcome = f"are kept for {counted(period, unit.lower())}" if period else "get no default retention"
    return done(f"Saved Object Lock. New versions {outcome}.")


@bp.post("/delete")
def delete(bucket: str) -> flask.Response:
    gateway.s3("DELETE", gateway.target(bucket))
    return done(f"Deleted the bucket {bucket}.", flask.url_for("home.index"))
