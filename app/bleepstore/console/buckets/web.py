"""A bucket's CORS rules and website."""

from __future__ import annotations

import flask

from bleepstore.config.values.addresses import domains_in
from bleepstore.console import forms, xml
from bleepstore.console.buckets import cors_form
from bleepstore.console.buckets.rules import Setting, requested_rule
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
    Setting(bucket, "cors").add(cors_form.rule())
    return done("Added the CORS rule.")


@bp.post("/settings/cors/edit")
def edit_cors_rule(bucket: str) -> flask.Response:
    """Replace a rule. It keeps its place, because the first match counts, and the options that the form lacks."""
    setting, new = Setting(bucket, "cors"), cors_form.rule()
    document = setting.read()
    old = requested_rule(document)
    new.extend([each for each in old if each.tag not in cors_form.ELEMENTS])
    document.replace(old, new)
    setting.write(document)
    return done("Saved the CORS rule.")


@bp.post("/settings/website")
def set_website(bucket: str) -> flask.Response:
    forms.required("index_page")
    setting = Setting(bucket, "website")
    index_page, error_page = forms.key_part("index_page").strip(), forms.key_part("error_page").strip()
    if "/" in index_page:
        raise Failure("Index page must be a name without a slash, such as index.html. It applies in every folder.")
    if error_page.startswith("/"):
        raise Failure("Error page must be an object's key, without a slash at its start, such as 404.html.")
    document = xml.build(
        "WebsiteConfiguration",
        IndexDocument={"Suffix": index_page},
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
