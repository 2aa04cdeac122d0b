"""The pages of users, and the check of what a user may do."""

from __future__ import annotations

from typing import Any

import flask

from bleepstore.console import forms
from bleepstore.console.access.choices import names_of, page_of
from bleepstore.console.errors import Failure, attempt, reworded
from bleepstore.console.gateway import admin
from bleepstore.console.pages import done, render

bp = flask.Blueprint("users", __name__)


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
    decision = attempt(_decision) if forms.exact("path") else None
    return render("access/check", decision=decision, users=names_of("users"))


def _decision() -> Any:
    user, action = forms.required("user"), forms.text("action")
    bucket, _, key = forms.exact("path").removeprefix("s3://").lstrip("/").partition("/")
    if not bucket.strip():
        raise Failure("Path must begin with the name of a bucket.")
    if not key and action != "s3:ListBucket":
        raise Failure(f"Path must name an object for this action, as in {bucket}/file.txt.")
    with reworded({"NoSuchBucket": f"Path begins with {bucket}, but there is no such bucket."}):
        return admin("GET", "users", user, "access", query={"bucket": bucket, "key": key, "action": action})
