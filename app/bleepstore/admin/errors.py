"""Errors that are specific to the administration API."""

from __future__ import annotations

from bleepstore.domain.errors import S3Error


class Unauthorized(S3Error):
    """A 401 with a bearer challenge. Source: RFC 6750, section 3."""

    code, status = "Unauthorized", 401
    default = (
        "Sign the request with Signature Version 4 as an administrator, "
        "or send Authorization: Bearer with the token in auth.admin_token."
    )

    def __init__(self, message: str | None = None) -> None:
        super().__init__(message, headers=(("WWW-Authenticate", 'Bearer realm="administration"'),))


class WrongToken(Unauthorized):
    code, default = "InvalidToken", "This is not the token in auth.admin_token."


class NotFound(S3Error):
    code, status, default = "NotFound", 404, "There is nothing at this path. The API is described at /docs/admin."


class PayloadTooLarge(S3Error):
    code, status, default = "PayloadTooLarge", 413, "The body is too large."
