"""The pages of managed policies, and their attachment to users and groups."""

from __future__ import annotations

import flask

from bleepstore.console import forms
from bleepstore.console.access import policy_checks, presets
from bleepstore.console.access.choices import page_of
from bleepstore.console.errors import Failure, attempt
from bleepstore.console.gateway import admin
from bleepstore.console.objects import names
from bleepstore.console.pages import done, pretty, render

bp = flask.Blueprint("policies", __name__)


@bp.get("/policies")
def index() -> str:
    return render("access/policies", found=page_of("policies"))


@bp.get("/policies/new")
def form() -> str:
    return render("access/new_policy", document=pretty(presets.document("read", "", "")))


@bp.get("/policies/preset")
def preset() -> flask.Response:
    return flask.Response(from_preset(), mimetype="text/plain")


@bp.post("/policies")
def create() -> flask.Response:
    name = forms.required("name")
    if attempt(admin, "GET", "policies", name):
        raise Failure("A policy with this name already exists.", 409)
    with policy_checks.checked(document := from_preset()):
        admin("PUT", "policies", name, body=document.encode())
    return done(
        f"Created the policy {name}. Attach it to a user or a group.", flask.url_for("policies.page", name=name)
    )


@bp.get("/policy")
def page() -> str:
    name = forms.required("name")
    return render(
        "access/policy",
        policy=admin("GET", "policies", name),
        holders=attempt(admin, "GET", "policies", name, "attachments"),
    )


@bp.post("/policy")
def save() -> flask.Response:
    name, document = forms.required("name"), forms.required("document")
    forms.require_unchanged(stored := admin("GET", "policies", name)["document"])
    with policy_checks.checked(document, stored):
        admin("PUT", "policies", name, body=document.encode())
    return done("Saved the policy.")


@bp.post("/policy/delete")
def delete() -> flask.Response:
    admin("DELETE", "policies", forms.required("name"))
    return done("Deleted the policy.", flask.url_for("policies.index"))


@bp.post("/policy/<any(attach, detach):change>/<any(users, groups):kind>")
def change_attachment(change: str, kind: str) -> flask.Response:
    policy = forms.required("policy")
    admin("PUT" if change == "attach" else "DELETE", kind, forms.required("name"), "policies", policy)
    return done(f"{change.title()}ed the policy {policy}.")


def from_preset() -> str:
    """Return the policy that the form describes, or "" for none.

    The JSON in the form counts only if the visitor has edited it. Otherwise it may lag behind the other fields.
    """
    chosen, bucket, prefix = forms.text("preset"), forms.optional("bucket"), forms.folder("folder")
    if chosen == "custom":
        return forms.required("document")
    if chosen not in presets.ACTIONS:
        if bucket or prefix:
            raise Failure("Choose the kind of access to this bucket or folder, or clear both fields.")
        return ""
    if "/" in bucket:
        raise Failure("A bucket's name has no slash. Put the rest into Folder.")
    if "," in bucket:
        raise Failure("Bucket takes one name. For several, name the first here, and add the others to the JSON.")
    if bucket and (warning := policy_checks.bucket_warning(bucket)):
        raise Failure(f"Bucket: {warning}.")
    if not bucket and (prefix or chosen == "home"):  # the wildcard would also match that folder inside any other
        raise Failure("Bucket is required. Name the bucket that has this folder.")
    names.require_usable_in(bucket, prefix)
    return pretty(presets.document(chosen, bucket, prefix))
