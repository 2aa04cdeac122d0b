"""Logging in through the configured identity provider: the authorisation code flow with PKCE.

The ID token is exchanged for temporary credentials by AssumeRoleWithWebIdentity, as any other client's would be.
Source: OpenID Connect Core 1.0, section 3.1; RFC 7636.
"""

from __future__ import annotations

import base64
import secrets
import time
from hashlib import sha256
from typing import Final
from urllib.parse import quote, urlencode

import flask
from werkzeug import Response

from bleepstore.console import forms, gateway
from bleepstore.console.context import config, console_origin, store
from bleepstore.console.errors import Failure
from bleepstore.console.login import sessions
from bleepstore.console.login.views import login_page, welcome
from bleepstore.core.identities.issuers import Unreachable
from bleepstore.core.identities.sessions import shortened
from bleepstore.domain.errors import S3Error
from bleepstore.domain.openid import OpenId
from bleepstore.iam import openid

bp = flask.Blueprint("openid", __name__)

LOGIN_MAX_S: Final = 600
NEXT_MAX_CHARS: Final = 2_000  # it must fit into a cookie
# For the session token and the address of the next page together. By default, nginx accepts 4 KiB of response headers.
HEADER_ROOM_CHARS: Final = 2_900
TOKEN_MAX_CHARS: Final = 2_700


@bp.get("/login/openid")
def start() -> Response:
    provider, (state, nonce, verifier) = _provider(), (secrets.token_urlsafe(32) for _ in range(3))
    url = store().identities().issuers.endpoint(provider.config_url, "authorization_endpoint")
    query = {
        "response_type": "code",
        "client_id": provider.client_id,
        "redirect_uri": _callback_url(),
        "scope": " ".join(dict.fromkeys(["openid", *config().auth.openid_scopes.replace(",", " ").split()])),
        "state": state,
        "nonce": nonce,
        "code_challenge": base64.urlsafe_b64encode(sha256(verifier.encode()).digest()).rstrip(b"="),
        "code_challenge_method": "S256",
    }
    response = flask.redirect(f"{url}{'&' if '?' in url else '?'}{urlencode(query)}")
    wanted = forms.exact("next") if len(ascii(forms.exact("next"))) <= NEXT_MAX_CHARS else ""
    sessions.set_cookie(response, "openid", sessions.seal("openid", [state, nonce, verifier, wanted]), LOGIN_MAX_S)
    return response


@bp.get("/oauth_callback")  # MinIO's path, so that a client registered for its console keeps working
def callback() -> Response:
    provider, identities = _provider(), store().identities()
    begun = sessions.unseal("openid", flask.request.cookies.get(sessions.cookie_name("openid"), ""))
    if begun is None or begun[0] != forms.exact("state"):
        raise Failure("This login was not started in this browser, or it took too long. Try again.", 403)
    if forms.text("error"):
        raise Failure(f"The identity provider says: {forms.text('error_description') or forms.text('error')}", 403)
    _, nonce, verifier, wanted = begun
    grant = {
        "grant_type": "authorization_code",
        "code": forms.required("code"),
        "redirect_uri": _callback_url(),
        "code_verifier": verifier,
    }
    id_token = identities.issuers.redeem(provider, config().auth.openid_client_secret, grant)
    if openid.verify(id_token, identities).claims.get("nonce") != nonce:
        raise Failure("The identity provider's token belongs to another login.", 403)
    issued = gateway.iam(
        "AssumeRoleWithWebIdentity", "2011-06-15", WebIdentityToken=id_token, DurationSeconds=sessions.SESSION_S
    )
    access_key, token = issued.findtext(".//AccessKeyId", ""), issued.findtext(".//SessionToken", "")
    token = shortened(identities.key, identities.metadata, access_key, token, TOKEN_MAX_CHARS)
    if len(token) + len(quote(wanted, safe="/?&=%+")) > HEADER_ROOM_CHARS:
        wanted = ""
    response = welcome(identities.session(access_key, token, time.time()), wanted, token)
    sessions.set_cookie(response, "openid", "", 0)
    return response


@bp.errorhandler(Failure)
@bp.errorhandler(S3Error)
def _rejected(error: Failure | S3Error) -> Response:
    return login_page(error.message, error.status)


@bp.errorhandler(Unreachable)
def _unreachable(error: Unreachable) -> Response:
    return login_page(f"The identity provider cannot be used: {str(error) or 'it does not respond'}.", 502)


def _provider() -> OpenId:
    provider = store().identities().openid
    if provider is None:
        raise Failure("This server has no identity provider: auth.openid_config_url is empty.", 404)
    return provider


def _callback_url() -> str:
    return console_origin() + flask.url_for("openid.callback")
