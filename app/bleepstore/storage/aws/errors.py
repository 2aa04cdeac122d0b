"""Classifies botocore's exceptions and S3's error codes.

S3-compatible services invent their own codes, so an unknown code is classified by its HTTP status. Source: "Error
responses", AWS S3 API reference. The out-of-space codes are those of MinIO and Ceph.
"""

from __future__ import annotations

import ssl

import urllib3.exceptions
from botocore import exceptions
from botocore.parsers import ResponseParserError

from bleepstore.storage.remote.credentials import cause
from bleepstore.storage.remote.retry import Kind, Trouble, describe, kind_of_status
from bleepstore.util.tls_client import why_refused

_CODES = {
    Kind.THROTTLED: {
        "SlowDown", "Throttling", "ThrottlingException", "RequestLimitExceeded", "RequestThrottled", "TooManyRequests",
        "BandwidthLimitExceeded",
    },
    Kind.FULL: {
        "XMinioStorageFull", "XMinioAdminBucketQuotaExceeded", "QuotaExceeded", "InsufficientStorage", "StorageFull",
    },
    Kind.AWAY: {"RequestTimeout", "OperationAborted", "ConditionalRequestConflict", "NoSuchUpload"},
    Kind.MISSING: {"NoSuchKey"},
    Kind.SHORT: {"InvalidRange"},
    Kind.WRONG: {"BadDigest", "InvalidDigest", "IncompleteBody", "XAmzContentSHA256Mismatch", "InvalidPart"},
}  # fmt: skip
_KINDS = {code: kind for kind, codes in _CODES.items() for code in codes}
# 307: requests for a newly created bucket may be redirected to another region for a while.
_STATUSES = {307: Kind.AWAY, 404: Kind.MISSING, 501: Kind.REFUSED}

_BUCKET = "check storage.aws.bucket"
_KEYS = "check storage.aws.access_key_id and secret_access_key, or the credentials in boto3's provider chain"
_REGION = "check storage.aws.region and endpoint_url: the bucket is in another region or at another endpoint"
_ADVICE = {
    "NoSuchBucket": f"there is no such bucket; {_BUCKET}",
    "InvalidBucketName": _BUCKET,
    "AccessDenied": "the credentials need permission to read, write, delete and list",
    "InvalidAccessKeyId": _KEYS,
    "SignatureDoesNotMatch": _KEYS,
    "ExpiredToken": "the session has expired; " + _KEYS,
    "InvalidToken": _KEYS,
    "TokenRefreshRequired": _KEYS,
    "PermanentRedirect": _REGION,
    "AuthorizationHeaderMalformed": _REGION,
    "IllegalLocationConstraintException": _REGION,
    "RequestTimeTooSkewed": "this machine's clock is wrong",
}

# Error codes that mean that the credentials were rejected, but that fresh ones (a new session, or rotated keys) may
# work. "400" is included because a HEAD response has no body, so the status is the only sign of an expired session.
CREDENTIAL_CODES = frozenset({"400", "ExpiredToken", "TokenRefreshRequired", "InvalidToken", "InvalidAccessKeyId"})

# Transport errors. Only their class names are logged, so a signed URL in a message cannot leak.
_TRANSPORT = (
    exceptions.ConnectionError, exceptions.HTTPClientError, exceptions.IncompleteReadError, ResponseParserError,
    urllib3.exceptions.HTTPError, ConnectionError, TimeoutError, ssl.SSLError,
)  # fmt: skip
_CREDENTIALS = (
    exceptions.NoCredentialsError, exceptions.PartialCredentialsError, exceptions.CredentialRetrievalError,
    exceptions.NoAuthTokenError, exceptions.TokenRetrievalError,
)  # fmt: skip


def classify(error: Exception) -> Trouble | None:
    """Classify an exception from botocore or its transport. Return None for any other exception."""
    if isinstance(error, exceptions.ClientError):
        return _classify_response(error)
    if isinstance(error, _CREDENTIALS):
        return Trouble(Kind.REFUSED, describe(error), _KEYS)
    if isinstance(error, exceptions.ProfileNotFound):
        return Trouble(Kind.REFUSED, describe(error), "the profile that AWS_PROFILE names does not exist")
    if isinstance(error, exceptions.NoRegionError):
        return Trouble(Kind.REFUSED, describe(error), "set storage.aws.region")
    if isinstance(error, exceptions.SSLError) and "CERTIFICATE_VERIFY_FAILED" in str(error):
        return Trouble(Kind.REFUSED, describe(error), "the certificate of storage.aws.endpoint_url is not trusted here")
    if isinstance(error, _TRANSPORT):
        if refusal := why_refused(error):
            return Trouble(Kind.REFUSED, describe(error), refusal)
        return Trouble(Kind.AWAY, describe(error))
    if isinstance(error, exceptions.BotoCoreError):
        return Trouble(Kind.REFUSED, describe(error), "check the settings under storage.aws")
    return None


def classify_credential_error(error: Exception) -> Trouble:
    """Classify an exception that was raised while botocore was obtaining credentials."""
    if isinstance(error, exceptions.ClientError):
        return Trouble(
            Kind.REFUSED,
            code_of(error),
            "AWS's token service rejected the request: check the role and its trust policy",
        )
    if isinstance(error, exceptions.CredentialRetrievalError):
        source = error.kwargs.get("provider")
        return Trouble(Kind.REFUSED, describe(error), f"there are no credentials: {source} returned none")
    is_file_error = isinstance(error, OSError) and error.filename is not None
    return (None if is_file_error else classify(error)) or Trouble(Kind.REFUSED, cause(error), _KEYS)


def code_of(error: exceptions.ClientError) -> str:
    return str(error.response.get("Error", {}).get("Code", ""))


def _classify_response(error: exceptions.ClientError) -> Trouble:
    code = code_of(error)
    status = int(error.response.get("ResponseMetadata", {}).get("HTTPStatusCode", 0))
    kind = _KINDS.get(code)
    if kind is None and code not in _ADVICE:
        kind = _STATUSES.get(status) or kind_of_status(status) or (Kind.AWAY if status < 300 else Kind.REFUSED)
    return Trouble(kind or Kind.REFUSED, code or str(status), _ADVICE.get(code, ""))
