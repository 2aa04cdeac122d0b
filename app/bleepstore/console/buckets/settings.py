"""A bucket's general settings: versioning, quota, tags, encryption and Object Lock. It is also deleted here."""

from __future__ import annotations

import flask

from bleepstore.console import forms, gateway, xml
from bleepstore.console.buckets.rules import Setting
from bleepstore.console.context import may
from bleepstore.console.errors import Failure, attempt, reworded
from bleepstore.console.objects import reach
from bleepstore.console.pages import counted, done, render
from bleepstore.domain.encryption import SSE_KMS, EncryptionSpec
from bleepstore.domain.object_lock import DAYS_MAX, YEARS_MAX
from bleepstore.domain.tags import BUCKET_TAGS_MAX

bp = flask.Blueprint("settings", __name__)


@bp.get("/settings")
def page(bucket: str) -> str:
    return render(
        "buckets/general",
        bucket=bucket,
        can=reach.in_folder(bucket, ""),
        versioning=attempt(Setting(bucket, "versioning").read),
        tags=attempt(_tags, bucket),
        encryption=attempt(Setting(bucket, "encryption").read),
        lock=attempt(Setting(bucket, "object-lock").read),
        usage=attempt(gateway.admin, "GET", "buckets", bucket)
        if may("admin:DataUsageInfo", "admin:GetBucketQuota")
        else None,
        quota=attempt(gateway.admin, "GET", "buckets", bucket, "quota") if may("admin:GetBucketQuota") else None,
    )


@bp.post("/settings/versioning")
def set_versioning(bucket: str) -> flask.Response:
    status = "Enabled" if forms.text("on") else "Suspended"
    with reworded({"Object Lock": "Versioning cannot be suspended, because this bucket has Object Lock."}):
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


@bp.post("/settings/tags")
def set_tags(bucket: str) -> flask.Response:
    setting, document = Setting(bucket, "tagging"), forms.tags(BUCKET_TAGS_MAX)
    forms.require_unchanged(_tags(bucket))
    if document.find("TagSet/Tag") is None:
        setting.delete()
    else:
        setting.write(document)
    return done("Saved the tags.")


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
    unit, period_max = ("Year", YEARS_MAX) if forms.text("unit") == "Years" else ("Day", DAYS_MAX)
    setting, mode = Setting(bucket, "object-lock"), forms.text("mode")
    period = forms.number("period", range(1, period_max + 1))
    setting.read_unchanged()
    if period and not mode:
        raise Failure("Choose a mode under Default retention, or clear Period.")
    if mode and not period:
        raise Failure("Period is required. Say how long new versions are kept.")
    rule = {"DefaultRetention": {"Mode": mode, f"{unit}s": period}}
    with reworded({"Versioning must be": "Object Lock needs versioning. Switch on Versioning first."}):
        setting.replace(ObjectLockEnabled="Enabled", Rule=rule if mode else None)
    outcome = f"are kept for {counted(period, unit.lower())}" if period else "get no default retention"
    return done(f"Saved Object Lock. New versions {outcome}.")


@bp.post("/delete")
def delete(bucket: str) -> flask.Response:
    gateway.s3("DELETE", gateway.target(bucket))
    return done(f"Deleted the bucket {bucket}.", flask.url_for("home.index"))


def _tags(bucket: str) -> dict[str, str]:
    found = Setting(bucket, "tagging").read().iter("Tag")
    return {each.findtext("Key", ""): each.findtext("Value", "") for each in found}
