"""Exchanges an access key and its secret for a bearer token. Source: RFC 6749, sections 2.3.1, 4.4 and 5."""

from __future__ import annotations

import hmac
import time
from base64 import b64decode
from contextlib import suppress
from typing import Final
from urllib.parse import parse_qsl, unquote

from bleepstore.auth import bearer
from bleepstore.auth.credentials import CREDENTIAL_MAX_CHARS
from bleepstore.auth.public_secret import PublicSecret, is_forwarding_header
from bleepstore.config.values.addresses import is_loopback, unmapped
from bleepstore.core import last_use
from bleepstore.core.identities import issuing
from bleepstore.domain.errors import AccessDenied, InvalidAccessKeyId, InvalidRequest, S3Error, SignatureDoesNotMatch
from bleepstore.domain.identities import Actor
from bleepstore.domain.principals import Principal
from bleepstore.iceberg.call import Call, json_response
from bleepstore.iceberg.credentials import Vendor
from bleepstore.s3.parsing.body import read_all
from bleepstore.s3.request import S3Request, S3Response

FORM_MAX_BYTES: Final = 32 << 10
# A token is refused before its session ends, because a table's credentials end with that, and must be of some use.
ACCEPTED_SHARE: Final = 0.75
_EXCHANGE: Final = "urn:ietf:params:oauth:grant-type:token-exchange"  # with a secret, it is how Java renews a token
_WRONG_KEYS: Final = "The access key is unknown or disabled, or the secret key is wrong."


class UnsupportedGrantType(S3Error, status=400):
    default = "The only grant type is client_credentials. A token cannot be exchanged for another."


def issue(call: Call) -> S3Response:
    request = call.request
    if not request.enforces_access:
        return _token("not-needed", request.store.features[Vendor].session_s)
    _require_private(request)
    form = dict(parse_qsl(read_all(request.payload, FORM_MAX_BYTES).decode(errors="replace")))
    access_key, secrets = _client(request, form)
    if form.get("grant_type") != "client_credentials" and not (secrets and form.get("grant_type") == _EXCHANGE):
        raise UnsupportedGrantType
    if not access_key or not secrets:
        raise InvalidRequest("Send an access key and its secret. In most clients, set credential to KEY:SECRET.")
    principal = _authenticate(request, access_key, secrets)
    request.posted = principal, ""  # names the caller in the logs
    now_s, session_s = int(time.time()), request.store.features[Vendor].session_s
    session = issuing.of_key(request.store.identities(), principal, now_s, session_s)
    made = issuing.grant(
        request.store, session, "IcebergGetToken", Actor.of(principal, request.remote_address, request.request_id)
    )
    until_s = min(session.until_s, now_s + int(session_s * ACCEPTED_SHARE))
    return _token(bearer.make(made.access_key, made.secret_key, made.token, until_s), until_s - now_s)


def rejection(error: S3Error) -> S3Response:
    """OAuth has a format of its own for errors."""
    if isinstance(error, InvalidAccessKeyId | SignatureDoesNotMatch | AccessDenied):
        return json_response({"error": "invalid_client", "error_description": error.message}, 401)
    code = "unsupported_grant_type" if isinstance(error, UnsupportedGrantType) else "invalid_request"
    return json_response({"error": code, "error_description": error.message}, 400)


def _require_private(request: S3Request) -> None:
    """This request carries a secret key, which signatures keep off the network."""
    is_local = is_loopback(unmapped(request.remote_address)) and not any(
        map(is_forwarding_header, request.headers.values)
    )
    if not (request.is_secure or is_local or request.store.features[Vendor].allows_plain_tokens):
        raise InvalidRequest(
            "A token request carries your secret key, so it needs TLS or a loopback connection. Behind a proxy that "
            "ends TLS, set server.trusted_proxies. On a network that you trust, such as a container's, set "
            "iceberg.plain_tokens to true (BLEEPSTORE_ICEBERG_PLAIN_TOKENS). Or sign requests with SigV4 instead."
        )


def _client(request: S3Request, form: dict[str, str]) -> tuple[str, set[str]]:
    """Return the access key, and what its secret may be. Not all clients percent-encode it in Basic authorisation."""
    scheme, _, encoded = (request.headers.get("authorization") or "").partition(" ")
    if scheme.lower() == "basic" and "client_secret" not in form:
        with suppress(ValueError):
            access_key, _, secret = b64decode(encoded).decode().partition(":")
            return unquote(access_key), {secret, unquote(secret)} - {""}
    return form.get("client_id", ""), {form.get("client_secret", "")} - {""}


def _authenticate(request: S3Request, access_key: str, secrets: set[str]) -> Principal:
    """Check the secret, and then what the pipeline checks for a signed request."""
    store = request.store
    is_plausible = len(access_key) <= CREDENTIAL_MAX_CHARS and access_key.isascii() and access_key.isprintable()
    found = store.identities().any_credential(access_key, time.time()) if is_plausible else None
    if found is None:
        raise InvalidAccessKeyId(_WRONG_KEYS, AWSAccessKeyId=access_key)
    if not any(hmac.compare_digest(each.encode(), found.secret_key.encode()) for each in secrets):
        raise SignatureDoesNotMatch(_WRONG_KEYS, AWSAccessKeyId=access_key)
    store.mode.admit_caller(found.principal)
    store.features[PublicSecret].require_direct(found.principal, request.headers.values)
    last_use.note(store, found.principal.subject, "s3")
    return found.principal


def _token(token: str, lifetime_s: int) -> S3Response:
    kind = "urn:ietf:params:oauth:token-type:access_token"
    return json_response(
        {"access_token": token, "token_type": "bearer", "expires_in": lifetime_s, "issued_token_type": kind}
    )
