"""The pages of users, and the check of what a user may do."""

from __future__ import annotations

import flask

from bleepstore.console import forms
from bleepstore.console.access.choices import names_of, page_of
from bleepstore.console.errors import attempt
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
    decision = None
    if forms.text("path"):
        bucket, _, key = forms.exact("path").removeprefix("s3://").lstrip("/").partition("/")
        query = {"bucket": bucket, "key": key, "action": forms.text("action")}
        decision = attempt(admin, "GET", "users", forms.required("user"), "access", query=query)
    return render("access/check", decision=decision, users=names_of("users"))
