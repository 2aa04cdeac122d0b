"""Parses Signature Version 4 parameters from the Authorization header or a POST form.

The parameters are returned as a `Claim`. This module checks that they are well-formed, that they name this server's
region, and that the request's time is acceptable. The `sigv4` module verifies the signature itself.

Source: "Authenticating Requests: Using the Authorization Header", AWS S3 API reference.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from bleepstore.auth import payload_mode
from bleepstore.auth.canonical import (
    ALGORITHM,
    SERVICE,
    TERMINAL,
    canonical_query,
    minio_query,
    signed_header_names,
)
from bleepstore.auth.credentials import Scope, read_scope, read_timestamp, write_timestamp
from bleepstore.domain.dates import iso_date, parse_date
from bleepstore.domain.errors import (
    AccessDenied,
    AuthorizationHeaderMalformed,
    AuthorizationQueryParametersError,
    InvalidArgument,
    InvalidRequest,
    RequestTimeTooSkewed,
    S3Error,
    S3NotImplemented,
)
from bleepstore.domain.names import AUTO_REGION

SKEW_MAX_S = 900
AUTHORIZATION_MAX_CHARS = 16_384

ECDSA = "AWS4-ECDSA-P256-SHA256"
# The services that AWS's SDKs name in a signature for S3 features with their own endpoints.
_OTHER_S3_SERVICES = {"s3express": "Directory buckets", "s3-object-lambda": "Object Lambda access points"}

Pairs = Sequence[tuple[str, str]]


class Claim(NamedTuple):
    """The Signature Version 4 parameters of a request, parsed but not yet verified.

    The field `signed` holds the names of the signed headers, and the field `query` is the canonical query string. The
    field `payload_hash` is the body's hash as it appears in the last line of the canonical request.
    """

    scope: Scope
    timestamp: str
    signed: tuple[str, ...]
    signature: str
    payload_hash: str
    query: str
    other_query: str = ""  # another form of the query that the signature may cover instead


# -- The Authorization header ------------------------------------------------------------------------------------


def header_claim(
    authorization: str,
    headers: Mapping[str, str],
    query: Pairs,
    region: str,
    now_s: float,
    services: Collection[str] = (SERVICE,),
) -> Claim:
    """Parse and validate an Authorization header, and return its signature parameters without verifying the signature.

    `services` lists the service names, such as "s3", that are accepted in the header's credential scope.

    Raises: the matching S3 error if a part is missing or malformed, or if the region or time is wrong.
    """
    scope, signed, signature = read_authorization(authorization)
    timestamp, moment_s = header_time(headers)
    where = "The authorization header is malformed"
    check_scope(scope, timestamp, region, AuthorizationHeaderMalformed, where, services)
    require_no_skew(timestamp, moment_s, now_s)
    payload_hash = headers.get(payload_mode.HEADER)
    if payload_hash is None:
        raise InvalidRequest(f"Missing required header for this request: {payload_mode.HEADER}")
    text = canonical_query(query) if query else ""
    other = minio_query(query) if "&events=" in text else ""
    return Claim(scope, timestamp, signed, signature, payload_hash.strip(" \t"), text, other)


def read_authorization(authorization: str) -> tuple[Scope, tuple[str, ...], str]:
    """Parse an Authorization header into the credential scope, the names of the signed headers, and the signature.

    Raises: AuthorizationHeaderMalformed, InvalidArgument (another scheme), InvalidRequest (Version 2), NotImplemented.
    """
    fields = _authorization_fields(authorization)
    scope = read_scope(fields["Credential"])
    if scope is None:
        raise _malformed('the Credential is mal-formed; expecting "<YOUR-AKID>/YYYYMMDD/REGION/SERVICE/aws4_request".')
    signed = signed_header_names(fields["SignedHeaders"])
    if signed is None:
        raise _malformed("SignedHeaders must be lower-case header names, sorted and without duplicates.")
    return scope, signed, fields["Signature"]


def _authorization_fields(authorization: str) -> dict[str, str]:
    scheme, _, rest = authorization.strip(" \t").partition(" ")
    if scheme != ALGORITHM:
        raise _other_scheme(scheme)
    if len(rest) > AUTHORIZATION_MAX_CHARS or not rest.isascii():
        raise _malformed("it is too long or contains non-ASCII characters.")
    fields = {}
    parts = rest.split(",")
    for part in parts:
        name, _, value = part.strip(" \t").partition("=")
        fields[name] = value
    if len(parts) != 3 or fields.keys() != _COMPONENTS:
        raise _malformed(
            "the authorization header requires three components: Credential, SignedHeaders, and Signature."
        )
    return fields


_COMPONENTS = {"Credential", "SignedHeaders", "Signature"}


def _other_scheme(scheme: str) -> S3Error:
    """Return the error for an Authorization header that does not use Signature Version 4.

    The error does not quote the header, because the header may contain a password.
    """
    if scheme == "AWS":
        return signature_v2()
    if scheme == ECDSA:
        return S3NotImplemented(f"{ECDSA} is not supported. Please use {ALGORITHM}.", Header="Authorization")
    return InvalidArgument("Unsupported Authorization Type", ArgumentName="Authorization")


def signature_v2() -> S3Error:
    """Return the rejection of Version 2. s3cmd changes to Version 4 only if the message is exactly AWS's."""
    return InvalidRequest(
        f"The authorization mechanism you have provided is not supported. Please use {ALGORITHM}.",
        Advice="To accept Signature Version 2, add `auth: {allow_v2: true}` to the server's configuration.",
    )


def header_time(headers: Mapping[str, str]) -> tuple[str, int]:
    """Return the signing time, both as a timestamp string and in seconds since the epoch. Raises: AccessDenied.

    x-amz-date takes precedence over Date.
    """
    timestamp = headers.get("x-amz-date")
    if timestamp is not None:
        timestamp = timestamp.strip(" \t")
        moment_s = read_timestamp(timestamp)
    else:
        moment_s = parse_date(headers.get("date", ""))
        timestamp = "" if moment_s is None else write_timestamp(moment_s)
    if moment_s is None:
        raise AccessDenied("AWS authentication requires a valid Date or x-amz-date header")
    return timestamp, moment_s


def read_moment(text: str) -> int | None:
    """Parse a Version 4 timestamp or an HTTP date into seconds since the epoch. Return None if it is neither."""
    moment_s = read_timestamp(text)
    return parse_date(text) if moment_s is None else moment_s


def require_no_skew(timestamp: str, moment_s: int, now_s: float) -> None:
    """Check that `moment_s` is within SKEW_MAX_S of `now_s`. Raises: RequestTimeTooSkewed.

    `timestamp` is the time as the client sent it, and is included in the error.
    """
    if abs(now_s - moment_s) > SKEW_MAX_S:
        raise RequestTimeTooSkewed(
            RequestTime=timestamp,
            ServerTime=iso_date(int(now_s * 1000)),
            MaxAllowedSkewMilliseconds=str(SKEW_MAX_S * 1000),
        )


def _malformed(why: str) -> S3Error:
    return AuthorizationHeaderMalformed(f"The authorization header is malformed; {why}")


# -- The fields of a browser's form ------------------------------------------------------------------------------


def form_claim(fields: Mapping[str, str], region: str) -> tuple[Scope, str]:
    """Return the credential scope and the policy signature from the fields of a POST form.

    Raises: InvalidArgument, InvalidRequest (Version 2), AuthorizationQueryParametersError, NotImplemented.
    """
    if "awsaccesskeyid" in fields and "x-amz-algorithm" not in fields:
        raise signature_v2()
    for name in ("x-amz-algorithm", "x-amz-credential", "x-amz-date", "x-amz-signature"):
        if not fields.get(name):
            raise missing_field(name)
    algorithm, timestamp = fields["x-amz-algorithm"], fields["x-amz-date"]
    if algorithm == ECDSA:
        raise S3NotImplemented(f"{ECDSA} is not supported. Please use {ALGORITHM}.")
    scope = read_scope(fields["x-amz-credential"])
    if algorithm != ALGORITHM or scope is None or read_timestamp(timestamp) is None:
        raise InvalidArgument(
            f"A form must be signed with {ALGORITHM}, with x-amz-credential as "
            '"<YOUR-AKID>/YYYYMMDD/REGION/SERVICE/aws4_request" and x-amz-date as "YYYYMMDDTHHMMSSZ".',
            ArgumentName="x-amz-credential",
        )
    where = "Error parsing the x-amz-credential field"
    check_scope(scope, timestamp, region, AuthorizationQueryParametersError, where)
    return scope, fields["x-amz-signature"]


def missing_field(name: str) -> S3Error:
    advice = "If it is specified, please check the order of the fields."
    return InvalidArgument.about(name, "", f"Bucket POST must contain a field named '{name}'.  {advice}")


# -- Common parts ------------------------------------------------------------------------------------------------


def time_limit_error(message: str, now_s: float, fields: Mapping[str, str]) -> S3Error:
    error = AccessDenied(message)
    error.fields.update(fields, ServerTime=iso_date(int(now_s * 1000)))
    return error


def check_scope(
    scope: Scope,
    timestamp: str,
    region: str,
    error: type[S3Error],
    where: str,
    services: Collection[str] = (SERVICE,),
) -> None:
    """Check the region, service, date and "aws4_request" suffix of a credential scope.

    If `region` is empty, any region is accepted. AUTO_REGION always is. If a check fails, raise the exception class
    `error`, with a message that begins with the string `where`.
    """
    is_in_region = not region or scope.region in (region, AUTO_REGION)
    if is_in_region and scope.service in services and scope.terminal == TERMINAL and scope.date == timestamp[:8]:
        return
    if scope.service in _OTHER_S3_SERVICES:
        raise S3NotImplemented(f"{_OTHER_S3_SERVICES[scope.service]} are not implemented.")
    if not is_in_region:
        rejection = error(f"{where}; the region '{scope.region}' is wrong; expecting '{region}'")
    elif scope.service not in services:
        expected = '" or "'.join(each for each in services if each[0] != "/")  # not those of `bearer`
        rejection = error(f'{where}; incorrect service "{scope.service}". This endpoint belongs to "{expected}".')
    elif scope.terminal != TERMINAL:
        rejection = error(f'{where}; incorrect terminal "{scope.terminal}". This endpoint uses "{TERMINAL}".')
    else:
        raise error(
            f'{where}; Invalid credential date "{scope.date}". '
            f'This date is not the same as X-Amz-Date: "{timestamp[:8]}".'
        )
    if region:
        rejection.fields["Region"] = region
    raise rejection
