"""The session cookie. It is encrypted with the store's identity key, so every worker and node can read it.

    sealed([session id, CSRF token, expiry, access key, stamp]) [ "~" STS session token ]

Each request looks the access key up again, and compares its stamp (core/identities/stamps.py). The ids of sessions that
have logged out are kept in a system property until they expire.
"""

from __future__ import annotations

import hmac
import json
import secrets
import time
from contextlib import suppress
from enum import StrEnum
from functools import cache
from hashlib import sha256
from typing import Any, Final

import flask
from werkzeug import Response

from bleepstore.auth.credentials import Credential
from bleepstore.console.context import Visitor, console_origin, store
from bleepstore.core.identities import stamps
from bleepstore.domain.errors import InvalidToken, S3Error
from bleepstore.domain.identity_errors import ExpiredToken, SessionEnded
from bleepstore.keys.sealing import WrongKey
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore

SESSION_S: Final = 12 * 3_600
COOKIE_S: Final = SESSION_S + 7 * 86_400  # it outlasts the session, so that the login page can say why that has ended
LOGOUTS_MAX: Final = 1_000


class Ended(StrEnum):
    """Why a request has no session, in the words of the login page."""

    UNKNOWN = ""
    EXPIRED = f"Your session has expired. A session lasts up to {SESSION_S // 3_600} hours."
    LOGGED_OUT = "You have logged out of this session."
    KEY_EXPIRED = "Your session has ended, because its access key has expired."
    KEY_GONE = "Your session has ended, because its access key or its user was disabled or deleted."
    REVOKED = "Your session was revoked: an administrator has ended it, or has changed its access key or its user."


def begin(response: Response, credential: Credential, token: str | None = None) -> None:
    if credential.access_key in store().identities().configured:
        with suppress(S3Error):  # operators must be able to log in to a store that is full or read-only
            stamps.record_configured(store().identities(), credential.access_key)
    fields = [secrets.token_urlsafe(9), secrets.token_urlsafe(18), int(time.time()) + SESSION_S, credential.access_key]
    value = seal("session", [*fields, _stamp(credential, token)]) + ("" if token is None else f"~{token}")
    set_cookie(response, "session", value, COOKIE_S)


def resume() -> Visitor | Ended:
    """Return the visitor of the current request, or why it has no valid session."""
    values = flask.request.cookies.getlist(cookie_name("session"))
    if len(values) != 1:  # a page on another port of this host may have added a cookie of its own
        return Ended.UNKNOWN
    sealed, _, rest = values[0].partition("~")
    fields, token, now_s = unseal("session", sealed), rest or None, time.time()
    if fields is None:
        return Ended.UNKNOWN
    session_id, csrf_token, until_s, access_key, stamp = fields
    if now_s >= until_s:
        return Ended.EXPIRED
    if f'"{session_id}"' in properties.LOGOUTS.read(store().metadata):
        return Ended.LOGGED_OUT
    credential = _credential(access_key, token, now_s)
    if isinstance(credential, Ended):
        return credential
    if stamp != _stamp(credential, token):
        return Ended.REVOKED
    return Visitor(
        credential=credential, session_id=session_id, csrf_token=csrf_token, until_s=until_s, token=token, stamp=stamp
    )


def revoke(visitor: Visitor) -> None:
    """Make every copy of the visitor's cookie useless."""
    logout, now_s = [visitor.session_id, visitor.until_s], time.time()
    properties.LOGOUTS.as_json("[]").update(
        store().metadata, lambda old: [*(each for each in old if each[1] > now_s), logout][-LOGOUTS_MAX:]
    )


def cookie_name(purpose: str) -> str:
    """Cookies ignore ports, so the name tells several stores on one host apart."""
    return f"bleepstore-{purpose}-{_short_id(store().metadata)}"


def set_cookie(response: Response, purpose: str, value: str, age_s: int | None) -> None:
    """Set a cookie with SameSite=Lax. Strict would withhold it after a shared link or an OpenID redirect."""
    path, is_secure = flask.request.script_root or "/", console_origin().startswith("https:")
    response.set_cookie(cookie_name(purpose), value, age_s, path=path, secure=is_secure, httponly=True, samesite="Lax")


def seal(purpose: str, fields: list[Any]) -> str:
    return store().identities().key.seal(json.dumps(fields), f"console {purpose}")


def unseal(purpose: str, sealed: str) -> list[Any] | None:
    try:
        return list(json.loads(store().identities().key.unseal(sealed, f"console {purpose}")))
    except WrongKey:
        return None


@cache
def _short_id(metadata: MetadataStore) -> str:
    return sha256(properties.STORE_ID.read(metadata).encode()).hexdigest()[:8]


def _credential(access_key: str, token: str | None, now_s: float) -> Credential | Ended:
    identities = store().identities()
    try:
        if credential := identities.any_credential(access_key, now_s, token):
            return credential
    except InvalidToken:
        return Ended.UNKNOWN
    except ExpiredToken:
        return Ended.EXPIRED
    except SessionEnded:
        return Ended.REVOKED
    return Ended.KEY_EXPIRED if identities.credential(access_key, now_s=0) else Ended.KEY_GONE


def _stamp(credential: Credential, token: str | None) -> str:
    if token is None:
        return stamps.stamp_of(store().identities(), credential)
    return hmac.new(credential.secret_key.encode(), b"", sha256).hexdigest()[:32]  # the token decides when it ends
