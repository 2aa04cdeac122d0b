"""Signature Version 2, in the Authorization header or in a presigned query, for clients that still send it.

Version 2 uses HMAC-SHA-1 and signs neither the host nor the body. By default the server accepts it in presigned URLs
and forms only (specs/decisions/0043).
Source: "Signing and Authenticating REST Requests", AWS S3 developer guide (API version 2006-03-01).
"""

from __future__ import annotations

import base64
import hashlib
import hmac
from collections.abc import Callable, Collection, Mapping, Sequence
from urllib.parse import unquote

from bleepstore.auth import payload_mode
from bleepstore.auth.canonical import ALGORITHM
from bleepstore.auth.credentials import Credential
from bleepstore.auth.parsed_signature import Authenticated
from bleepstore.auth.payload_mode import PayloadMode, read_mode
from bleepstore.auth.signature_parser import read_moment, require_no_skew, time_limit_error
from bleepstore.auth.signed_texts import mismatch_error
from bleepstore.auth.signer_cache import TOKEN
from bleepstore.auth.sigv4 import Authenticator, FindSession
from bleepstore.domain.dates import iso_date
from bleepstore.domain.errors import (
    AccessDenied,
    InvalidAccessKeyId,
    InvalidArgument,
    InvalidRequest,
)
from bleepstore.domain.names import bucket_of_host
from bleepstore.domain.principals import Principal

SCHEME = "AWS "
PARAMETERS = ("AWSAccessKeyId", "Expires", "Signature")
EXPIRES_CHARS_MAX = 12  # digits of a time in seconds since the epoch

# The query parameters that Version 2 signs as part of the resource, with decoded values.
_SUBRESOURCES = frozenset(
    {
        "accelerate", "acl", "analytics", "cors", "defaultObjectAcl", "delete", "inventory", "lifecycle", "location",
        "logging", "metrics", "notification", "object-lock", "partNumber", "policy", "replication", "requestPayment",
        "restore", "select", "select-type", "storageClass", "tagging", "torrent", "uploadId", "uploads", "versionId",
        "versioning", "versions", "website", "response-cache-control", "response-content-disposition",
        "response-content-encoding", "response-content-language", "response-content-type", "response-expires",
    }
)  # fmt: skip

Pairs = Sequence[tuple[str, str | None]]  # decoded; the value is None if there is no "="


class DualVersionAuthenticator(Authenticator):
    """An authenticator that accepts both Signature Version 2 and Version 4.

    `domains` lists the base domains of virtual-hosted requests. If `takes_headers` is false, Version 2 is accepted only
    in presigned URLs and POST forms.

    `subresources` lists all the sub-resources (query parameters such as "acl") that the server supports. A Version 2
    signature covers only some of them. A Version 2 request that uses any of the others is rejected, because anyone who
    has the signed URL could have appended that parameter.
    """

    def __init__(
        self,
        find_credential: Callable[[str], Credential | None],
        region: str,
        signing_hosts: Sequence[str],
        now_s: Callable[[], float],
        find_session: FindSession,
        domains: Sequence[str] = (),
        subresources: Collection[str] = (),
        *,
        takes_headers: bool = True,
    ) -> None:
        super().__init__(find_credential, region, signing_hosts, now_s, find_session)
        self._unsigned = frozenset(subresources) - _SUBRESOURCES
        self._domains = tuple(domains)
        self._takes_headers = takes_headers

    def authenticate(self, method: str, raw_path: str, raw_query: str, headers: Mapping[str, str]) -> Authenticated:
        """Authenticate a request of either version. The result and errors are those of `Authenticator.authenticate`."""
        authorization = headers.get("authorization")
        in_query = "AWSAccessKeyId=" in raw_query and "Signature=" in raw_query and "X-Amz-Algorithm=" not in raw_query
        in_header = self._takes_headers and authorization is not None and authorization.startswith(SCHEME)
        if not in_query and not in_header:
            return super().authenticate(method, raw_path, raw_query, headers)
        if in_query and authorization is not None:
            raise InvalidArgument(
                "Only one auth mechanism allowed; "
                "only the Signature query string parameter or the Authorization header should be specified",
                ArgumentName="Authorization",
            )
        query = _pairs(raw_query)
        for name, _ in query:
            if name in self._unsigned:
                raise InvalidRequest(f"Signature Version 2 does not sign {name}. Please use {ALGORITHM}.")
        mode = _mode(headers)
        token = headers.get(TOKEN) or next((value for name, value in query if name.lower() == TOKEN), None)
        if authorization is not None:
            access_key, signature = _parse_header(authorization)
            date = self._header_date(headers)
        else:
            access_key, expires, signature = (_single(query, name) for name in PARAMETERS)
            date = self._expiry(expires)
            headers = _with_query(headers, query)
        bucket = bucket_of_host(headers.get("host", ""), self._domains)
        resource = raw_path if bucket is None else f"/{bucket}{raw_path}"
        texts = [_string_to_sign(method, date, headers, each) for each in _resources(resource, query)]
        return Authenticated(self._verified(access_key, signature, texts, token), mode, None, authorization is None)

    def authenticate_form(self, fields: Mapping[str, str]) -> Principal:
        if "x-amz-algorithm" in fields or "awsaccesskeyid" not in fields:
            return super().authenticate_form(fields)
        signature, text = fields.get("signature", ""), fields["policy"].encode()
        return self._verified(fields["awsaccesskeyid"], signature, [text], fields.get(TOKEN))

    def _verified(self, access_key: str, signature: str, texts: Sequence[bytes], token: str | None) -> Principal:
        """Return the caller if the signature is valid for one of `texts`, the possible strings to sign.

        An unknown access key takes as long to check as a known one, so the response time does not reveal which keys
        exist.
        Raises: SignatureDoesNotMatch, InvalidAccessKeyId.
        """
        credential = self._credential(access_key, token)
        secret = (credential or self._dummy_credential).secret_key.encode()
        is_signed = False
        for text in texts:
            is_right = hmac.compare_digest(_sign(secret, text), signature.encode("utf-8", "replace"))
            is_signed = is_signed or is_right
        if credential is None:
            raise InvalidAccessKeyId(AWSAccessKeyId=access_key)
        if not is_signed:
            raise mismatch_error(access_key, signature, texts[0])
        return credential.principal

    def _header_date(self, headers: Mapping[str, str]) -> str:
        """Check the request's date, and return the Date line of the string to sign.

        If the request has x-amz-date, that line is empty, because the date is signed among the x-amz-* headers instead.
        Raises: AccessDenied, RequestTimeTooSkewed.
        """
        amz_date = headers.get("x-amz-date")
        text = headers.get("date", "") if amz_date is None else amz_date
        moment_s = read_moment(text.strip(" \t"))
        if moment_s is None:
            raise AccessDenied("AWS authentication requires a valid Date or x-amz-date header")
        require_no_skew(text, moment_s, self._now_s())
        return text if amz_date is None else ""

    def _expiry(self, expires: str) -> str:
        """Check that a presigned URL's Expires value is a valid time that has not passed, and return it unchanged.

        Raises: AccessDenied.
        """
        if not (expires.isascii() and expires.isdigit() and len(expires) <= EXPIRES_CHARS_MAX):
            raise AccessDenied("Invalid date (should be seconds since epoch): Expires")
        now_s = self._now_s()
        if now_s > int(expires):
            raise time_limit_error("Request has expired", now_s, {"Expires": iso_date(int(expires) * 1_000)})
        return expires


def _parse_header(authorization: str) -> tuple[str, str]:
    access_key, colon, signature = authorization.removeprefix(SCHEME).strip(" \t").rpartition(":")
    if not (colon and access_key and signature):
        raise InvalidArgument(
            "AWS authorization header is invalid. Expected AwsAccessKeyId:signature", ArgumentName="Authorization"
        )
    return access_key, signature


def _single(query: Pairs, name: str) -> str:
    values = [value for each, value in query if each == name]
    if len(values) != 1 or not values[0]:
        raise AccessDenied(
            "Query-string authentication requires the Signature, Expires and AWSAccessKeyId parameters, once each"
        )
    return values[0]


def _mode(headers: Mapping[str, str]) -> PayloadMode:
    """Return how the body of a Signature Version 2 request is framed.

    Version 2 does not sign the body, but the body can still be aws-chunked with a checksum trailer.
    Raises: InvalidRequest if x-amz-content-sha256 announces chunk signatures.
    """
    value = headers.get(payload_mode.HEADER)
    mode = payload_mode.UNSIGNED if value is None else read_mode(value.strip(" \t"))
    if mode.has_signatures:
        raise InvalidRequest(
            f"{payload_mode.HEADER} announces chunk signatures, which Signature Version 2 does not have."
        )
    return mode


def _with_query(headers: Mapping[str, str], query: Pairs) -> dict[str, str]:
    """Return the request's headers, plus the query parameters that stand for headers in a presigned URL.

    Clients put Content-Type, Content-MD5 and x-amz-* headers into the query when they presign a URL. A real header
    takes precedence over a query parameter of the same name.
    """
    moved = {
        name.lower(): value or ""
        for name, value in query
        if name.lower().startswith("x-amz-") or name.lower() in ("content-type", "content-md5")
    }
    return moved | dict(headers)


def _string_to_sign(method: str, date: str, headers: Mapping[str, str], resource: str) -> bytes:
    amz = "".join(f"{name}:{headers[name].strip()}\n" for name in sorted(headers) if name.startswith("x-amz-"))
    head = (method, headers.get("content-md5", "").strip(), headers.get("content-type", "").strip(), date)
    # Header values have one character for each received byte, hence latin-1. Decoded query parameters are Unicode text.
    return ("\n".join(head) + f"\n{amz}").encode("latin-1", "replace") + resource.encode("utf-8", "replace")


def _resources(path: str, query: Pairs) -> list[str]:
    """Return every variant of the canonical resource that a client may have signed.

    Some clients drop the "=" of an empty value, and others keep it. Some sign a bucket's path with a trailing slash,
    although the request has none.
    """
    paths = [path, f"{path}/"] if path.count("/") == 1 and len(path) > 1 else [path]
    named = sorted(((name, value) for name, value in query if name in _SUBRESOURCES), key=lambda pair: pair[0])
    variants = ["&".join(name if value is None else f"{name}={value}" for name, value in named)]
    if any(value == "" for _, value in named):
        variants.append("&".join(name if not value else f"{name}={value}" for name, value in named))
    return [f"{each}?{text}" if text else each for each in paths for text in variants]


def _pairs(raw_query: str) -> list[tuple[str, str | None]]:
    """Return the decoded query parameters. Unlike in HTML forms, "+" is not decoded as a space."""
    pairs = []
    for each in raw_query.split("&") if raw_query else ():
        name, mark, value = each.partition("=")
        pairs.append((unquote(name), unquote(value) if mark else None))
    return pairs


def _sign(secret: bytes, text: bytes) -> bytes:
    return base64.b64encode(hmac.new(secret, text, hashlib.sha1).digest())
