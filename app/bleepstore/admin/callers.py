"""Authenticates admin API requests and reads their bodies.

A caller sends either the bearer token in `auth.admin_token`, or a Signature Version 4 signature that covers the body.
"""

from __future__ import annotations

import hmac
from typing import Final

from bleepstore.admin.errors import PayloadTooLarge, Unauthorized, WrongToken
from bleepstore.admin.server import Server
from bleepstore.auth import payload_mode
from bleepstore.auth.bearer import is_bearer
from bleepstore.auth.parsed_signature import Authenticated
from bleepstore.auth.payload_mode import PayloadHashMissing
from bleepstore.auth.public_secret import PublicSecret
from bleepstore.config.state_file.schema import SEED_MAX_BYTES
from bleepstore.core import last_use
from bleepstore.domain.errors import InvalidRequest, MaxMessageLengthExceeded
from bleepstore.domain.principals import Principal
from bleepstore.s3.parsing.body import RequestPayload, Wire, read_all
from bleepstore.s3.parsing.unhashed_body import UnhashedBodies
from bleepstore.s3.request import Headers

SERVICES: Final = ("s3", "bleepstore")  # the service names that a signature's scope may use
BODY_MAX_BYTES: Final = 256 << 10
STATE_MAX_BYTES: Final = 8 << 20  # for a declared state from anyone but root
TOKEN_NAME: Final = "admin token"  # the caller's name in logs; user names cannot contain a space


class AdminAuthenticator:
    """Authenticates admin API requests. Each worker has one instance."""

    def __init__(self, server: Server) -> None:
        self._server = server
        self._unhashed = UnhashedBodies(server.store.monotonic)

    def receive(self, method: str, target: str, headers: Headers, wire: Wire) -> tuple[Principal, bytes]:
        """Authenticate a request, and return its caller and its complete body.

        Raises: Unauthorized, PayloadTooLarge, and the S3 errors for invalid signatures and bodies.
        """
        authorization = headers.get("authorization")
        if authorization is not None and is_bearer(authorization):
            caller = self._bearer(authorization)
            return caller, _body(target, wire, Authenticated(caller, payload_mode.UNSIGNED), headers)
        try:
            return self._signed(method, target, headers, wire)
        except PayloadHashMissing:
            # The signature covers the body's hash, which the client did not send. Read the body first to compute it.
            with self._unhashed.received(wire) as (received, sha256):
                return self._signed(method, target, headers.added([(payload_mode.HEADER, sha256)]), received)

    def _bearer(self, authorization: str) -> Principal:
        wanted = self._server.config.auth.admin_token
        given = authorization.partition(" ")[2].strip()
        if not wanted:
            raise Unauthorized("This server has no auth.admin_token, so it accepts only signed requests.")
        # Compare in constant time, so that the response time does not reveal how much of a guess is correct.
        if not hmac.compare_digest(given.encode("utf-8", "surrogateescape"), wanted.encode()):
            raise WrongToken
        root = self._server.store.identities().root
        return Principal(root.id, TOKEN_NAME, is_root=True)

    def _signed(self, method: str, target: str, headers: Headers, wire: Wire) -> tuple[Principal, bytes]:
        path, _, query = target.partition("?")
        authenticated = self._server.authenticator.authenticate_for(SERVICES, method, path, query, headers.values)
        if authenticated.principal.is_anonymous:
            raise Unauthorized
        last_use.note(self._server.store, authenticated.principal.subject, "admin")
        self._server.store.features[PublicSecret].require_direct(authenticated.principal, headers.values)
        self._server.store.mode.admit_caller(authenticated.principal)
        is_checked = self._server.config.auth.enabled
        if is_checked and not authenticated.payload.sha256 and (wire.length or wire.is_chunked):
            raise InvalidRequest(f"Sign the body too: {payload_mode.HEADER} has to be its SHA-256.")
        return authenticated.principal, _body(target, wire, authenticated, headers)


def _body(target: str, wire: Wire, authenticated: Authenticated, headers: Headers) -> bytes:
    max_bytes, caller = BODY_MAX_BYTES, authenticated.principal
    if target.startswith("/admin/state"):
        max_bytes = SEED_MAX_BYTES if caller.is_unrestricted_root else STATE_MAX_BYTES
    try:
        return read_all(RequestPayload(wire, authenticated, headers), max_bytes)
    except MaxMessageLengthExceeded:
        raise PayloadTooLarge(f"The request body must not exceed {max_bytes} bytes.") from None
