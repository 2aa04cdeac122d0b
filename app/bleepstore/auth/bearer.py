"""Bearer tokens, which only Iceberg's catalogue accepts. One has the form `ACCESS_KEY.UNTIL.PROOF.SESSION_TOKEN`.

A session token alone is no secret, because presigned URLs show it. The proof therefore depends on the session's secret
key, which cannot be recovered from it, so a bearer token does not sign S3 requests.
"""

from __future__ import annotations

import hmac
from collections.abc import Callable
from typing import Final

from bleepstore.auth.credentials import Credential
from bleepstore.domain.errors import InvalidToken
from bleepstore.domain.identity_errors import ExpiredToken
from bleepstore.domain.principals import Principal

# An API lists one of these among the services that a signature may name.
TOKENS: Final = "/tokens"  # a bearer token is accepted too
NO_CALLER: Final = "/none"  # the view reads the Authorization header itself


def make(access_key: str, secret_key: str, token: str, until_s: int) -> str:
    return f"{access_key}.{until_s}.{_proof(secret_key, str(until_s))}.{token}"


def is_bearer(authorization: str) -> bool:
    return authorization.partition(" ")[0].lower() == "bearer"


def session_token(authorization: str) -> str | None:
    """Return the session token in a header that `verify` has accepted, or None if the header is a signature."""
    return authorization.split(".", 3)[3] if is_bearer(authorization) else None


def verify(authorization: str, find_session: Callable[[str, str], Credential | None], now_s: float) -> Principal:
    """Raises: InvalidToken, ExpiredToken, SessionEnded."""
    parts = authorization.partition(" ")[2].strip().split(".", 3)
    if len(parts) < 4 or not authorization.isascii():
        raise InvalidToken
    access_key, until, proof, token = parts
    found = find_session(access_key, token)
    if found is None or not hmac.compare_digest(proof, _proof(found.secret_key, until)):
        raise InvalidToken
    if not (until.isdigit() and len(until) < 20 and now_s < int(until)):
        raise ExpiredToken
    return found.principal


def _proof(secret_key: str, until: str) -> str:
    return hmac.digest(secret_key.encode(), f"bearer {until}".encode(), "sha256").hex()[:32]
