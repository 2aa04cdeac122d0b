"""The pages of groups."""

from __future__ import annotations

import flask

from bleepstore.console import forms
from bleepstore.console.access.choices import names_of, page_of
from bleepstore.console.gateway import admin
from bleepstore.console.pages import done, render

bp = flask.Blueprint("groups", __name__)


@bp.get("/groups")
def index() -> str:
    return render("access/groups", found=page_of("groups"))


@bp.post("/groups")
def create() -> flask.Response:
    name = forms.required("name")
    admin("POST", "groups", body={"name": name})
    return done(f"Created the group {name}.", flask.url_for("groups.page", name=name))


@bp.get("/group")
def page() -> str:
    name = forms.required("name")
    return render(
        "access/group",
        group=admin("GET", "groups", name),
        found=page_of("groups", name, "members"),
        policies=names_of("policies"),
        users=names_of("users"),
    )


@bp.post("/group/members/<any(add, remove):change>")
def change_members(change: str) -> flask.Response:
    group, user = forms.required("group"), forms.required("user")
    admin("PUT" if change == "add" else "DELETE", "groups", group, "members", user)
    return done(f"Added {user} to {group}." if change == "add" else f"Removed {user} from {group}.")


@bp.post("/group/delete")
def delete() -> flask.Response:
    admin("DELETE", "groups", forms.required("name"))
    return done("Deleted the group.", flask.url_for("groups.index"))
