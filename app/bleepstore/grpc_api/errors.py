"""Maps S3's errors to gRPC statuses."""

from __future__ import annotations

from typing import Final

from grpc import StatusCode

from bleepstore.domain.errors import S3Error

DETAILS_MAX_BYTES: Final = 2_048  # percent-encoding may triple this, and clients accept 8 KiB of trailers

_BY_CODE: Final = {
    "AuthorizationHeaderMalformed": StatusCode.UNAUTHENTICATED,
    "ExpiredToken": StatusCode.UNAUTHENTICATED,
    "InvalidAccessKeyId": StatusCode.UNAUTHENTICATED,
    "InvalidToken": StatusCode.UNAUTHENTICATED,
    "MissingSecurityHeader": StatusCode.UNAUTHENTICATED,
    "SignatureDoesNotMatch": StatusCode.UNAUTHENTICATED,
    "BucketAlreadyExists": StatusCode.ALREADY_EXISTS,
    "BucketAlreadyOwnedByYou": StatusCode.ALREADY_EXISTS,
    "QuotaExceeded": StatusCode.RESOURCE_EXHAUSTED,
    "SlowDown": StatusCode.RESOURCE_EXHAUSTED,
    "TooManyBuckets": StatusCode.RESOURCE_EXHAUSTED,
    "ConditionalRequestConflict": StatusCode.ABORTED,
    "OperationAborted": StatusCode.ABORTED,
    "BadDigest": StatusCode.DATA_LOSS,
    "InvalidObjectState": StatusCode.FAILED_PRECONDITION,
    "RequestTimeout": StatusCode.DEADLINE_EXCEEDED,
}
_BY_HTTP_STATUS: Final = {
    304: StatusCode.FAILED_PRECONDITION,
    400: StatusCode.INVALID_ARGUMENT,
    403: StatusCode.PERMISSION_DENIED,
    404: StatusCode.NOT_FOUND,
    405: StatusCode.FAILED_PRECONDITION,
    409: StatusCode.FAILED_PRECONDITION,
    411: StatusCode.INVALID_ARGUMENT,
    412: StatusCode.FAILED_PRECONDITION,
    416: StatusCode.OUT_OF_RANGE,
    501: StatusCode.UNIMPLEMENTED,
    503: StatusCode.UNAVAILABLE,
}
# A gRPC caller signs nothing, so S3's text would mislead.
_MESSAGES: Final = {"SignatureDoesNotMatch": "The secret key does not belong to this access key."}


class Rejected(Exception):
    """An S3 error that a worker has sent."""

    def __init__(self, status: int, code: str, message: str) -> None:
        super().__init__(code)
        self.status, self.code, self.message = status, code, message


def status_of(error: S3Error | Rejected) -> tuple[StatusCode, str]:
    """Return the gRPC status code and its details, which begin with the S3 error code."""
    code = _BY_CODE.get(error.code) or _BY_HTTP_STATUS.get(error.status, StatusCode.INTERNAL)
    details = f"{error.code}: {_MESSAGES.get(error.code, error.message)}"
    return code, details.encode()[:DETAILS_MAX_BYTES].decode(errors="ignore")
