"""The pages of users, and the check of what a user may do."""

from __future__ import annotations

from typing import Any, Final

import flask

from bleepstore.auth.authz.requirements import S3_ARN
from bleepstore.console import forms
from bleepstore.console.access.choices import names_of, page_of
from bleepstore.console.access.policy_checks import CHECKED_ACTIONS
from bleepstore.console.errors import Failure, attempt, reworded
from bleepstore.console.gateway import admin
from bleepstore.console.pages import done, render
from bleepstore.domain.policy.actions import ON_BUCKETS, ON_OBJECTS

bp = flask.Blueprint("users", __name__)

_COMMON_ACTIONS: Final = {
    "s3:GetObject": "Read", "s3:PutObject": "Write", "s3:DeleteObject": "Delete", "s3:ListBucket": "List",
}  # fmt: skip


@bp.get("/users")
def index() -> str:
    return render("access/users", found=page_of("users"), policies=names_of("policies"))


@bp.post("/users")
def create() -> flask.Response:
    name = forms.required("name")
    admin("POST", "users", body={"name": name, "policies": [forms.text("policy")] if forms.text("policy") else []})
    return done(f"Created the user {name}. They need an access key to log in.", flask.url_for("users.page", name=name))


@bp.get("/user")
def page() -> str:
    name = forms.required("name")
    return render(
        "access/user",
        user=admin("GET", "users", name),
        keys=attempt(admin, "GET", "credentials", query={"user": name}),
        policies=names_of("policies"),
        groups=names_of("groups"),
    )


@bp.post("/user/switch")
def switch() -> flask.Response:
    user = admin("PATCH", "users", forms.required("name"), body={"enabled": bool(forms.text("on"))})
    return done(f"The user is {'enabled' if user['enabled'] else 'disabled'}.")


@bp.post("/user/revoke")
def revoke_sessions() -> flask.Response:
    admin("DELETE", "users", forms.required("name"), "sessions")
    return done("Ended the user's sessions.")


@bp.post("/user/delete")
def delete() -> flask.Response:
    admin("DELETE", "users", forms.required("name"))
    return done("Deleted the user.", flask.url_for("users.index"))


@bp.get("/check")
def check() -> str:
    decision = attempt(_decision) if forms.exact("path") or forms.text("action") else None
    actions = _COMMON_ACTIONS | {each: each for each in sorted(CHECKED_ACTIONS) if each not in _COMMON_ACTIONS}
    return render("access/check", decision=decision, users=names_of("users"), actions=actions)


def _decision() -> Any:
    user, action = forms.required("user"), forms.text("action")
    if action and action not in ON_BUCKETS and action not in ON_OBJECTS:
        return admin("GET", "users", user, "access", query={"resource": forms.text("path"), "action": action})
    bucket, _, key = forms.exact("path").removeprefix("s3://").removeprefix(S3_ARN).lstrip("/").partition("/")
    if not bucket.strip():
        raise Failure("Path must begin with the name of a bucket.")
    if not key and action not in ON_BUCKETS:
        raise Failure(f"Path must name an object for this action, as in {bucket}/file.txt.")
    with reworded({"NoSuchBucket": f"Path begins with {bucket}, but there is no such bucket."}):
        return admin("GET", "users", user, "access", query={"bucket": bucket, "key": key, "action": action})
