"""The page of one object, and the forms for its tags, metadata, retention and legal hold."""

from __future__ import annotations

import re

import flask

from bleepstore.console import context, forms, gateway, xml
from bleepstore.console.access import anonymous
from bleepstore.console.errors import Failure, attempt
from bleepstore.console.objects import copying, kinds, locks, paths, preview, properties, reach
from bleepstore.console.objects.address import Address
from bleepstore.console.objects.versions import history_of
from bleepstore.console.pages import done, render
from bleepstore.domain.dates import exact_time, iso_date
from bleepstore.domain.tags import OBJECT_TAGS_MAX

bp = flask.Blueprint("details", __name__)

_HEADER_NAME = re.compile(r"[a-z0-9!#$%&'*+.^_`|~-]+")


@bp.get("/object")
def page(bucket: str) -> str:
    address = Address.requested(bucket)
    can, head = reach.in_folder(bucket, paths.parent(address.key)), attempt(address.head)
    when = {}
    if address.version and forms.text("time"):  # the visitor comes from a past folder, where nothing can be changed
        time = exact_time(forms.moment_ms("time", context.store().now_ms()))
        when = {"time": time, "trust_replica_times": forms.text("trust_replica_times") or None}
        can = can._replace(writes=False, might=lambda _: False, sees_versions=False, has_object_lock=False)
    history = attempt(history_of, address) if can.sees_versions else None
    shown = {
        "bucket": bucket,
        "key": address.key,
        "at": address._asdict(),
        "when": when,
        "can": can,
        "head": head,
        "history": history,
    }
    if isinstance(head, Failure):
        return render("objects/object", **shown)
    kind = kinds.classify(address.key, head.get("content-type", ""))[0]
    return render(
        "objects/object",
        **shown,
        kind=kind,
        dialect=preview.dialect_of(address, int(head["content-length"]))._asdict() if kind == "csv" else {},
        exposure=anonymous.of_object(address),
        tags=attempt(copying.tags_of, address),
        metadata=properties.user_metadata(head),
        locks=[name for name in ("retention", "legal-hold") if can.has_object_lock and _may_read(address, name)],
    )


@bp.post("/object/tags")
def set_tags(bucket: str) -> flask.Response:
    forms.require_unchanged(copying.tags_of(Address.requested(bucket)))
    gateway.s3("PUT", Address.requested(bucket).target("tagging"), forms.tags(OBJECT_TAGS_MAX))
    return done("Saved the tags.")


@bp.post("/object/metadata")
def set_metadata(bucket: str) -> flask.Response:
    """Replace an object's metadata by copying it onto itself. If-Match protects another client's newer write."""
    address = Address(bucket, forms.exact("key"))
    head = address.head()
    forms.require_unchanged([head["etag"], head.get("content-type"), properties.user_metadata(head)])
    described = {name: value for name, value in head.items() if not name.startswith(properties.META)}
    described["content-type"] = properties.to_header(forms.required("content_type"), head.get("content-type", ""))
    for typed, value in forms.pairs().items():
        name = typed.strip().lower().removeprefix(properties.META)
        if not _HEADER_NAME.fullmatch(name):
            raise Failure(f"{typed} is not a valid name. Use ASCII letters, digits and hyphens.")
        if properties.META + name in described:
            raise Failure("Two rows have the same name. Upper and lower case count as the same.")
        described[properties.META + name] = properties.to_header(value, head.get(properties.META + name, ""))
    copying.copy(address, address, described, {"if-match": described["etag"]})
    return done("Saved the metadata.")


@bp.post("/object/retention")
def set_retention(bucket: str) -> flask.Response:
    address, mode, until_ms = Address.requested(bucket), forms.text("mode"), forms.day_ms("until")
    head = address.head()
    stored = head.get("x-amz-object-lock-retain-until-date", "")  # with a time of day, which the form does not show
    forms.require_unchanged([head.get("x-amz-object-lock-mode", ""), stored])
    if until_ms is not None and not mode:
        raise Failure("Choose a mode for this date, or clear the date.")
    if mode and until_ms is None:
        raise Failure("Choose the date until which the version is kept.")
    until = stored if stored[:10] == forms.text("until") else iso_date(until_ms or 0)
    document = xml.build("Retention", Mode=mode, RetainUntilDate=until) if mode else xml.build("Retention")
    bypass = {"x-amz-bypass-governance-retention": "true" if forms.text("bypass") else None}
    try:
        gateway.s3("PUT", address.target("retention"), document, bypass)
    except Failure as failure:
        raise Failure(locks.explained(address, failure.message, is_deletion=False), failure.status) from None
    return done("Saved the retention." if mode else "This version has no retention period.")


@bp.post("/object/legal-hold")
def set_legal_hold(bucket: str) -> flask.Response:
    status = "ON" if forms.text("on") else "OFF"
    gateway.s3("PUT", Address.requested(bucket).target("legal-hold"), xml.build("LegalHold", Status=status))
    return done(f"The legal hold is {status.lower()}.")


def _may_read(address: Address, lock: str) -> bool:
    """Return whether the visitor may read this lock. A version without one gives 404."""
    found = attempt(gateway.s3, "GET", address.target(lock))
    return not isinstance(found, Failure) or found.status == 404
