"""The pages that show the server's state."""

from __future__ import annotations

from typing import Any, Final

import flask

from bleepstore.console import forms, gateway
from bleepstore.console.context import config
from bleepstore.console.errors import attempt
from bleepstore.console.objects.listing import PAGE_ROWS
from bleepstore.console.pages import render
from bleepstore.domain.names import ACCOUNT_ID
from bleepstore.s3.routing.target import ACCOUNT_ID as ACCOUNT_HEADER, CONTROL_PREFIX

bp = flask.Blueprint("overview", __name__)

LARGEST_BUCKETS: Final = 8


@bp.get("/overview")
def page() -> str:
    return render(
        "monitoring/overview",
        status=_get("status"),
        usage=_get("storage", "stats", largest=str(LARGEST_BUCKETS)),
        storage=_get("storage", "status"),
        cluster=_get("cluster", "status") if config().is_cluster else None,
    )


@bp.get("/jobs")
def jobs() -> str:
    query = {"maxResults": str(PAGE_ROWS), "nextToken": forms.text("after") or None}
    path = gateway.target(CONTROL_PREFIX.strip("/"), "jobs", query)
    return render("monitoring/jobs", found=gateway.s3("GET", path, headers={ACCOUNT_HEADER: ACCOUNT_ID}).document)


@bp.get("/audit")
def audit() -> str:
    return render(
        "monitoring/audit",
        found=_get("audit", after=forms.text("after"), text=forms.text("text"), limit=str(PAGE_ROWS)),
    )


@bp.get("/configuration")
def configuration() -> str:
    settings, text = gateway.admin("GET", "config")["settings"], forms.text("text").lower()
    return render("monitoring/configuration", settings=[each for each in settings if text in each["name"]])


def _get(*segments: str, **query: str) -> Any:
    return attempt(gateway.admin, "GET", *segments, query=query)
