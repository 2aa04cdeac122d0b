"""Classifies the errors of Azure Blob Storage and its client library, so that callers know whether to retry."""

from __future__ import annotations

import re
from typing import Any

from azure.core.exceptions import AzureError, ClientAuthenticationError, HttpResponseError

from bleepstore.storage.remote.credentials import cause
from bleepstore.storage.remote.http_pool import transport_trouble
from bleepstore.storage.remote.retry import Kind, Trouble, describe, kind_of_status

ResponseError = HttpResponseError  # for callers that may not import the SDK

NO_BLOB = "BlobNotFound"
# Error codes that the service returns if an earlier attempt has already stored the blob or block list.
ALREADY_STORED = frozenset({"BlobAlreadyExists", "ConditionNotMet", "InvalidBlockList", "UnauthorizedBlobOverwrite"})

_BUSY = frozenset({"ServerBusy", "TooManyRequests"})
_KINDS = {NO_BLOB: Kind.MISSING, "Md5Mismatch": Kind.WRONG, "Crc64Mismatch": Kind.WRONG}
_CHECK_ACCOUNT = "check the account, the container, and the permissions of the credentials"
_IDENTITY = "check the account's managed identity; AZURE_CLIENT_ID selects one of several"
_WORD = re.compile(r"\w{1,64}", re.ASCII)
_CODE = re.compile(r"<Code>(\w{1,64})</Code>", re.ASCII)


def classify(error: Exception) -> Trouble | None:
    """Return the kind of failure (throttling, for example) for an exception from Azure's client or its transport.

    Return None for any other exception.
    """
    if isinstance(error, HttpResponseError):
        return _classify_response(error)
    if type(error) is AzureError:  # the client raises the base class when a response's MD5 does not match
        return Trouble(Kind.WRONG, "Md5Mismatch")
    if isinstance(error, AzureError):
        return Trouble(Kind.AWAY, describe(error))
    if isinstance(error.__context__, HttpResponseError):
        return _classify_response(error.__context__)  # the client fails to parse error responses from a proxy
    return transport_trouble(error)


def classify_credential_error(error: Exception) -> Trouble:
    """Classify an exception that was raised while azure-identity was obtaining a token."""
    trouble = classify(error) if isinstance(error, AzureError) else None
    if trouble is not None and trouble.kind is Kind.AWAY:
        return Trouble(
            Kind.AWAY, trouble.code, "the service that issues the managed identity's tokens is not responding"
        )
    return Trouble(Kind.REFUSED, cause(error) if trouble is None else trouble.code, _IDENTITY)


def code_of(error: HttpResponseError) -> str:
    """Return the service's error code, or an empty string.

    The exception's message is not used, because it may contain a signed URL.
    """
    response: Any = error.response
    if response is None:
        return ""
    code = response.headers.get("x-ms-error-code", "")
    found = _CODE.search(response.text()) if not code else None
    return found[1] if found else code if _WORD.fullmatch(code) else ""


def _classify_response(error: HttpResponseError) -> Trouble:
    if error.response is None:  # either a failed authentication or a broken connection
        if isinstance(error, ClientAuthenticationError):
            return Trouble(Kind.REFUSED, describe(error), _CHECK_ACCOUNT)
        return Trouble(Kind.AWAY, describe(error))
    status, word = error.status_code or 0, code_of(error)
    code = f"{status} {word}".rstrip()
    kind = Kind.THROTTLED if word in _BUSY else kind_of_status(status) or _KINDS.get(word)
    return Trouble(Kind.REFUSED, code, _CHECK_ACCOUNT) if kind is None else Trouble(kind, code)
