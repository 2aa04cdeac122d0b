"""A bucket's CORS rules and website."""

from __future__ import annotations

import flask

from bleepstore.config.values.addresses import domains_in
from bleepstore.console import forms, xml
from bleepstore.console.buckets.rules import Setting
from bleepstore.console.context import config
from bleepstore.console.errors import Failure, attempt
from bleepstore.console.pages import done, render

bp = flask.Blueprint("web", __name__)


@bp.get("/settings/web")
def page(bucket: str) -> str:
    server = config().server
    return render(
        "buckets/web",
        bucket=bucket,
        cors=attempt(Setting(bucket, "cors").read),
        website=attempt(Setting(bucket, "website").read),
        domains=domains_in(server.website_domain),
        serves_websites=bool(server.website_domain or server.website_bind),
    )


@bp.post("/settings/cors")
def add_cors_rule(bucket: str) -> flask.Response:
    if not (forms.words("origins") and forms.several("method")):
        raise Failure("A rule needs an origin and a method.")
    rule = xml.build(
        "CORSRule",
        AllowedOrigin=[each.rstrip("/") for each in forms.words("origins")],
        AllowedMethod=forms.several("method"),
        AllowedHeader=forms.words("headers"),
        ExposeHeader=forms.words("exposed"),
    )
    Setting(bucket, "cors").add(rule)
    return done("Added the CORS rule.")


@bp.post("/settings/website")
def set_website(bucket: str) -> flask.Response:
    setting, error_page = Setting(bucket, "website"), forms.text("error_page")
    document = xml.build(
        "WebsiteConfiguration",
        IndexDocument={"Suffix": forms.required("index_page")},
        ErrorDocument={"Key": error_page} if error_page else None,
    )
    document.extend(setting.read_unchanged().findall("RoutingRules"))
    setting.write(document)
    return done("Saved the website.")


@bp.post("/settings/website/remove")
def remove_website(bucket: str) -> flask.Response:
    setting = Setting(bucket, "website")
    setting.read_unchanged()
    setting.delete()
    return done("The bucket is no longer a website.")
