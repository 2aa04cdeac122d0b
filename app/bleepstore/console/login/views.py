"""The login form, and logging out."""

from __future__ import annotations

import hmac
import re
import secrets
import time
from contextlib import suppress

import flask
from werkzeug import Response

from bleepstore.auth.credentials import Credential
from bleepstore.auth.public_secret import PublicSecret
from bleepstore.config.sections.auth import DEFAULT_SECRET_KEY
from bleepstore.config.values.addresses import printable
from bleepstore.console import forms
from bleepstore.console.context import browser_request, config, services, store, visitor
from bleepstore.console.login import sessions
from bleepstore.console.pages import render
from bleepstore.core import last_use
from bleepstore.domain.errors import S3Error, SignatureDoesNotMatch
from bleepstore.domain.names import new_request_id
from bleepstore.domain.principals import ANONYMOUS, Principal
from bleepstore.s3.outcome import Outcome

bp = flask.Blueprint("login", __name__)

_LOCAL_PATH = re.compile(r"/(?!/)[^\\\x00-\x20]*")


@bp.get("/login")
def form() -> Response:
    if config().auth.enabled:
        return login_page(note=_why_ended())
    root = store().identities().any_credential(config().auth.access_key, time.time())
    assert root is not None
    return welcome(root, forms.exact("next"))


@bp.post("/login")
def log_in() -> Response:
    access_key, secret_key = forms.text("access_key"), forms.text("secret_key")
    address, is_malformed = browser_request().remote_address, printable(access_key) is not None
    found = None if is_malformed else store().identities().any_credential(access_key, time.time())
    is_correct = hmac.compare_digest(secret_key.encode(), (found.secret_key if found else secrets.token_hex()).encode())
    try:
        services().logins.judge(address, access_key, store().monotonic(), is_correct=is_correct)
        if found is None or not is_correct:
            raise SignatureDoesNotMatch("The access key or the secret key is wrong, or the key is no longer valid.")
    except S3Error as error:
        _record("ConsoleLogin", ANONYMOUS, error)
        return login_page(error.message, error.status)
    last_use.note(store(), found.principal.subject, "console")
    return welcome(found, forms.exact("next"))


@bp.post("/logout")
def log_out() -> Response:
    @flask.after_this_request
    def forget(response: Response) -> Response:  # even if the metadata cannot be written
        sessions.set_cookie(response, "session", "", 0)
        return response

    sessions.revoke(visitor())
    _record("ConsoleLogout", visitor().principal)
    return flask.redirect(flask.url_for("login.form"), 303)


def login_page(problem: str = "", status: int = 200, *, note: str = "") -> Response:
    auth = config().auth
    csrf_token = flask.request.cookies.get(sessions.cookie_name("login")) or secrets.token_urlsafe()
    page = render(
        "login",
        problem=problem,
        note=note,
        csrf_token=csrf_token,
        has_openid=bool(auth.openid_config_url),
        has_default_secret=auth.secret_key == DEFAULT_SECRET_KEY,
    )
    response = flask.Response(page, status)
    sessions.set_cookie(response, "login", csrf_token, None)
    return response


def welcome(credential: Credential, wanted: str, token: str | None = None) -> Response:
    """Begin a session, and go to the page that the visitor wanted if it is on this host."""
    try:
        store().mode.admit_caller(credential.principal)
        store().features[PublicSecret].require_direct(credential.principal, browser_request().headers.values)
    except S3Error as error:
        _record("ConsoleLogin", credential.principal, error)
        return login_page(error.message, error.status)
    response = flask.redirect(wanted if _LOCAL_PATH.fullmatch(wanted) else flask.url_for("home.index"), 303)
    sessions.begin(response, credential, token)
    _record("ConsoleLogin", credential.principal)
    return response


def _why_ended() -> str:
    with suppress(S3Error):  # the form must appear while the metadata is unavailable
        if isinstance(found := sessions.resume(), sessions.Ended):
            return found
    return ""


def _record(operation: str, principal: Principal, error: S3Error | None = None) -> None:
    server, address = services().server, browser_request().remote_address
    outcome = Outcome(
        request_id=new_request_id(), method=flask.request.method, operation=operation, bucket="", key="",
        principal=principal, remote_address=address, status=200,
    )  # fmt: skip
    if error is not None:
        outcome.status, outcome.code = error.status, error.code
        if server.failures is not None:
            server.failures.judge(error, address)  # for the metrics
    server.record(outcome, 0.0)
