"""The checks that every request to the console passes, and the security headers of every response."""

from __future__ import annotations

import hmac
from typing import Final
from urllib.parse import urlsplit

import flask
from werkzeug import Response

from bleepstore.auth.public_secret import PublicSecret
from bleepstore.config.values.addresses import is_loopback
from bleepstore.console.context import Visitor, browser_request, config, store
from bleepstore.console.errors import Failure
from bleepstore.console.login import sessions

CSRF_HEADER: Final = "X-CSRF-Token"
LOGIN_MAX_BYTES: Final = 16 << 10

PAGE_POLICY: Final = (
    "default-src 'self'; object-src 'none'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'"
)
# For responses with an object's content. They get an origin of their own and run no scripts (S-15).
SANDBOX_POLICY: Final = (
    "sandbox; default-src 'none'; style-src 'self'; font-src 'self'; base-uri 'none'; frame-ancestors 'self'"
)

_BEFORE_LOGIN: Final = frozenset({"login.form", "login.log_in", "openid.start", "openid.callback"})


def admit() -> Response | None:
    """Identify the visitor, or send them to the login. A new view is protected unless `_BEFORE_LOGIN` names it."""
    request = flask.request
    if request.endpoint == "static":
        return None
    _require_local_if_unprotected()
    if request.endpoint in _BEFORE_LOGIN:
        request.max_content_length = LOGIN_MAX_BYTES
        _require_own_form(request.cookies.get(sessions.cookie_name("login"), ""))
        return None
    found = sessions.resume()
    if isinstance(found, Visitor):
        store().features[PublicSecret].require_direct(found.credential.principal, browser_request().headers.values)
        flask.g.visitor = found
    if request.routing_exception is not None:
        raise Failure("The console has no such page. S3 clients must use the S3 port.", 404)
    if isinstance(found, sessions.Ended):
        return _to_login(found)
    _require_own_form(found.csrf_token)
    return None


def add_headers(response: flask.Response) -> flask.Response:
    headers = response.headers
    headers.setdefault("Content-Security-Policy", PAGE_POLICY)
    headers["X-Content-Type-Options"] = "nosniff"
    if flask.request.endpoint != "static":
        headers["Cache-Control"] = "no-store"
        headers["Referrer-Policy"] = "same-origin"
        # A page on the S3 port counts as the same site, so SameSite alone would let it embed the visitor's objects.
        headers["Cross-Origin-Resource-Policy"] = "same-origin"
    return response


def expects_page() -> bool:
    """Return whether the response replaces the whole page."""
    headers = flask.request.headers
    return CSRF_HEADER not in headers or "HX-Boosted" in headers


def _require_local_if_unprotected() -> None:
    """Keep a server without a real secret as local as its S3 port, even if the console listens on all addresses."""
    auth = config().auth
    is_unprotected = not auth.enabled or auth.has_default_secret
    peer = (flask.request.remote_addr or "").removeprefix("::ffff:")
    if is_unprotected and is_loopback(config().server.host) and not is_loopback(peer):
        raise Failure("This server has no secret key of its own, so its console serves only its own machine.", 403)


def _require_own_form(token: str) -> None:
    """Reject a request that changes something, unless a page of the console has made it."""
    request = flask.request
    if request.method in ("GET", "HEAD"):
        return
    given = request.headers.get(CSRF_HEADER) or request.form.get("csrf", "")
    is_foreign = request.headers.get("Sec-Fetch-Site", "same-origin") != "same-origin"
    if is_foreign or not token or not hmac.compare_digest(given.encode(), token.encode()):
        advice = f"Open {url}" if (url := config().server.console_url) else "Reload the page"
        raise Failure(f"This form is out of date, or cookies are blocked. {advice} and try again.", 403)


def _to_login(reason: sessions.Ended) -> Response:
    request = flask.request
    wanted = urlsplit(request.url if expects_page() else request.headers.get("HX-Current-URL", ""))
    after = wanted._replace(scheme="", netloc="").geturl()
    url = flask.url_for("login.form", next=None if after == flask.url_for("home.index") else after)
    if CSRF_HEADER in request.headers:
        return flask.Response(
            f"{reason or 'Your session has ended.'} Log in again.", 401, {"HX-Redirect": url}, "text/plain"
        )
    return flask.redirect(url)
