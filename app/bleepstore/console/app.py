"""Builds the console's Flask application: its blueprints, templates and error pages."""

from __future__ import annotations

import logging
import shlex
from collections.abc import Iterable
from typing import Any, Final
from urllib.parse import quote, unquote, urlsplit

import flask
from werkzeug.exceptions import HTTPException

from bleepstore.console import context, forms, guards, pacing, pages
from bleepstore.console.access import groups, keys, policies, users
from bleepstore.console.buckets import (
    home,
    lifecycle,
    notifications,
    origins,
    public,
    replication,
    rules,
    settings,
    web,
)
from bleepstore.console.catalog import views as catalog
from bleepstore.console.errors import Failure
from bleepstore.console.form_parser import FormRequest
from bleepstore.console.history import jobs, past, trash
from bleepstore.console.login import openid, views as login
from bleepstore.console.monitoring import overview, traffic
from bleepstore.console.objects import (
    browse,
    bulk,
    details,
    downloads,
    kinds,
    paths,
    preview,
    search,
    share,
    spelling,
    uploads,
    versions,
)
from bleepstore.domain.errors import S3Error
from bleepstore.domain.header_text import text_of
from bleepstore.s3.wsgi_app import Application, Environ
from bleepstore.util.sizes import binary_size, exact_size
from bleepstore.version import __version__

FORM_MAX_BYTES: Final = 4 << 20
ASSET_AGE_S: Final = 86_400

_PAGES: Final = (login, openid, home, origins, jobs, users, groups, keys, policies, overview, traffic)
_BUCKET_PAGES: Final = (
    browse, past, search, uploads, downloads, bulk, details, versions, preview, share,
    settings, public, web, lifecycle, notifications, replication, rules, trash, catalog,
)  # fmt: skip

_log = logging.getLogger("bleepstore.console")


def create_console(services: context.Services) -> Application:
    """Return the console's WSGI application. This compiles all templates, so do not call it on the hub."""
    app = flask.Flask(__package__, static_folder=None)
    app.request_class = FormRequest
    app.extensions["bleepstore"] = services
    app.config.update(MAX_CONTENT_LENGTH=FORM_MAX_BYTES, MAX_FORM_MEMORY_SIZE=FORM_MAX_BYTES)
    app.add_url_rule(f"/static/{__version__}/<path:filename>", "static", _asset)
    register_pages(app)
    app.before_request(guards.admit)
    app.before_request(spelling.redirect_to_stored)
    app.after_request(guards.add_headers)
    app.register_error_handler(Exception, _error_response)
    _prepare_templates(app)
    base = unquote(urlsplit(services.server.config.server.console_url).path.rstrip("/"), "latin-1")

    def below_base(environ: Environ, start_response: Any) -> Iterable[bytes]:
        """Serve the console below the path of `server.console_url`, whether or not the proxy removes that path."""
        path = environ["PATH_INFO"]
        inner = path.removeprefix(base) if f"{path}/".startswith(f"{base}/") else path
        return app({**environ, "SCRIPT_NAME": base, "PATH_INFO": inner or "/"}, start_response)

    return below_base


def register_pages(app: flask.Flask) -> None:
    for module in _PAGES:
        app.register_blueprint(module.bp)
    for module in _BUCKET_PAGES:
        app.register_blueprint(module.bp, url_prefix="/buckets/<bucket>")


def _prepare_templates(app: flask.Flask) -> None:
    templates = app.jinja_env
    templates.trim_blocks = templates.lstrip_blocks = True
    templates.globals.update(
        cached_url=pages.cached_url,
        may=context.may,
        might=context.might,
        is_root=context.is_root,
        may_list_jobs=context.may_list_jobs,
        s3_url=context.s3_url,
        region=context.region,
    )
    templates.tests["failure"] = lambda value: isinstance(value, Failure)
    templates.filters.update(
        size=binary_size, counted=pages.counted, moment=pages.moment, pretty=pages.pretty, grouped="{:,}".format,
        quoted=quote, shell=shlex.quote, icon=kinds.icon, parent=paths.parent, basename=paths.basename,
        ancestors=paths.ancestors, fingerprint=forms.fingerprint, exact_size=exact_size,
        giving_way=pacing.giving_way, header_text=text_of, segments=paths.segments,
    )  # fmt: skip
    for name in templates.list_templates():
        templates.get_template(name)


def _asset(filename: str) -> flask.Response:
    response = flask.send_from_directory("static", filename, max_age=ASSET_AGE_S)
    response.access_control_allow_origin = "*"  # the sandbox has an origin of its own, and loads the font
    return response


def _error_response(error: Exception) -> flask.Response:
    """Return a page, or only the message if a script has made the request and will show it."""
    if isinstance(error, Failure | S3Error):
        message, status = error.message, error.status
    elif isinstance(error, HTTPException):
        message, status = error.description or error.name, error.code or 500
    else:
        _log.error("console.failed", exc_info=error, extra={"view": flask.request.endpoint})
        message, status = "The console has failed. The server's log has the details.", 500
    if not guards.expects_page():
        return flask.Response(message, status, mimetype="text/plain")
    return flask.Response(pages.render("error", message=message, status=status), status)
