"""Classifies the errors of Google Cloud Storage and its client library."""

from __future__ import annotations

import re
from typing import Any

from google.auth.exceptions import ClientCertError, GoogleAuthError, MutualTLSChannelError, TransportError

from bleepstore.storage.gcp.sdk import GoogleAPICallError
from bleepstore.storage.remote.credentials import cause
from bleepstore.storage.remote.http_pool import transport_trouble
from bleepstore.storage.remote.retry import Kind, Trouble, kind_of_status

MISSING = 404
BUSY = 429
_BUSY_REASONS = frozenset({"rateLimitExceeded", "userRateLimitExceeded", "dailyLimitExceeded"})
_FULL_REASONS = frozenset({"quotaExceeded", "storageQuotaExceeded"})
_CHECKSUM = re.compile(r"crc32c|md5|hash", re.IGNORECASE)
_WORD = re.compile(r"\w{1,64}", re.ASCII)


def classify(error: Exception) -> Trouble | None:
    """Return the kind of failure (throttled, unavailable and so on) that a Google client or network error represents.

    Return None for any other exception.
    """
    if isinstance(error, GoogleAPICallError):
        return _classify_response(error)
    return classify_credential_error(error) if isinstance(error, GoogleAuthError) else transport_trouble(error)


def classify_credential_error(error: Exception) -> Trouble:
    """Classify an exception that was raised while google-auth was obtaining credentials or a client certificate."""
    if isinstance(error, TransportError) or (isinstance(error, GoogleAuthError) and error.retryable):
        return Trouble(Kind.AWAY, cause(error), "the source of the credentials is not responding")
    if isinstance(error, (ClientCertError, MutualTLSChannelError)):
        return Trouble(Kind.REFUSED, cause(error), "check the client certificate that Google's libraries present")
    return Trouble(Kind.REFUSED, cause(error), "check the credentials (storage.gcp.credentials_file)")


def _classify_response(error: GoogleAPICallError) -> Trouble:
    status, reason = int(error.code or 0), _reason(error)
    code = f"{status} {reason}".rstrip()
    if status == BUSY or reason in _BUSY_REASONS:
        return Trouble(Kind.THROTTLED, code)
    if reason in _FULL_REASONS:
        return Trouble(Kind.FULL, code)
    kind = Kind.MISSING if status == MISSING else kind_of_status(status)
    if kind is not None:
        return Trouble(kind, code)
    if status == 400 and _CHECKSUM.search(str(_error_object(error.response).get("message", ""))):
        return Trouble(Kind.WRONG, f"{code} checksum")
    return Trouble(Kind.REFUSED, code, "check the bucket, and the permissions of the credentials for its objects")


def _reason(error: GoogleAPICallError) -> str:
    """Return the service's error code, or an empty string.

    The exception's message is not used, because it begins with the request's URL.
    """
    errors = error.errors or _error_object(error.response).get("errors")
    for each in errors if isinstance(errors, list) else ():
        reason = each.get("reason") if isinstance(each, dict) else None
        if isinstance(reason, str) and _WORD.fullmatch(reason):
            return reason
    return ""


def _error_object(response: Any) -> dict[str, Any]:
    """Return the "error" object of a JSON response, or an empty dict if there is none."""
    try:
        details = response.json()["error"]
    except AttributeError, LookupError, TypeError, ValueError:
        return {}
    return details if isinstance(details, dict) else {}
