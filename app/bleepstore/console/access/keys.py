"""The pages of access keys and roles, and the snippets that connect a client."""

from __future__ import annotations

import flask

from bleepstore.console import forms, xml
from bleepstore.console.access import policy_checks
from bleepstore.console.access.choices import names_of, page_of
from bleepstore.console.access.policies import from_preset
from bleepstore.console.context import may, might, visitor
from bleepstore.console.errors import attempt, reworded
from bleepstore.console.gateway import admin, iam
from bleepstore.console.pages import done, render
from bleepstore.domain.dates import iso_date

bp = flask.Blueprint("keys", __name__)


@bp.get("/keys")
def index() -> str:
    return render("access/keys", found=page_of("credentials"))


@bp.get("/roles")
def roles() -> str:
    return render("access/roles", found=page_of("roles"))


@bp.get("/keys/new")
def form() -> str:
    return render("access/new_key", users=names_of("users"))


@bp.post("/keys")
def create() -> str:
    """Create an access key and show its secret, which no later page can show."""
    expires_ms, policy = forms.day_ms("expires"), from_preset()
    fields = {
        "user": forms.required("user"),
        "label": forms.text("label"),
        "expires": None if expires_ms is None else iso_date(expires_ms),
        "policy": policy or None,
    }
    with policy_checks.checked(policy), reworded({"has to be in the future": "Expires must be a day after today."}):
        return render("access/created_key", key=admin("POST", "credentials", body=fields))


@bp.post("/key/switch")
def switch() -> flask.Response:
    key = admin("PATCH", "credentials", forms.required("key"), body={"enabled": bool(forms.text("on"))})
    return done(f"The key is {'enabled' if key['enabled'] else 'disabled'}.")


@bp.post("/key/delete")
def delete() -> flask.Response:
    admin("DELETE", "credentials", forms.required("key"))
    return done("Deleted the key.")


@bp.get("/connect")
def connect() -> str:
    """Show how to connect a client. Non-administrators also see their own access keys, if IAM allows that."""
    has_own = visitor().token is None and might("iam:ListAccessKeys") and not may("admin:ListServiceAccounts")
    found = attempt(iam, "ListAccessKeys") if has_own else None
    keys = found.findall(".//member") if isinstance(found, xml.Element) else []
    names = (each.findtext("AccessKeyId") for each in keys if might("iam:GetAccessKeyLastUsed"))
    uses = {name: attempt(iam, "GetAccessKeyLastUsed", AccessKeyId=name) for name in names}
    dates = {name: use.findtext(".//LastUsedDate") for name, use in uses.items() if isinstance(use, xml.Element)}
    return render("access/connect", keys=keys, last_used=dates)


@bp.post("/connect/keys")
def create_own() -> str:
    made = iam("CreateAccessKey")
    fields = {"user": "UserName", "access_key": "AccessKeyId", "secret_key": "SecretAccessKey"}
    return render("access/created_key", key={name: made.findtext(f".//{tag}") for name, tag in fields.items()})


@bp.post("/connect/keys/delete")
def delete_own() -> flask.Response:
    iam("DeleteAccessKey", AccessKeyId=forms.required("key"))
    return done("Deleted the key.")
