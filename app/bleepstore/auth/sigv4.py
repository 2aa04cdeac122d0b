"""Authenticates requests by Signature Version 4, in the Authorization header, a presigned query or a POST form.

Requests without a signature are anonymous. This module does no I/O: credentials and the time are passed in, and the
body is not read.

Source: "Authenticating Requests (AWS Signature Version 4)", AWS S3 API reference.
"""

from __future__ import annotations

import hmac
import math
import re
import secrets
import time
from binascii import a2b_base64
from collections.abc import Callable, Collection, Mapping, Sequence
from copy import copy
from functools import lru_cache

from bleepstore.auth import bearer, payload_mode
from bleepstore.auth.canonical import (
    SERVICE,
    canonical_path,
    decode_part,
    query_pairs,
    sign,
    signing_key,
)
from bleepstore.auth.chunked import ChunkSigner
from bleepstore.auth.credentials import Credential, read_timestamp
from bleepstore.auth.parsed_signature import Authenticated, ParsedSignature, SignatureTemplate
from bleepstore.auth.payload_mode import PayloadHashMissing, read_mode
from bleepstore.auth.presigned_parser import (
    cached_presigned_claim,
    cached_presigned_query,
    presigned_claim,
    presigned_version,
)
from bleepstore.auth.signature_parser import (
    SKEW_MAX_S,
    Claim,
    Pairs,
    form_claim,
    header_claim,
    header_time,
    signature_v2,
)
from bleepstore.auth.signed_texts import mismatch_error, signed_texts, signed_variants
from bleepstore.auth.signer_cache import TOKEN, known_signer, query_signed_in_header, unsigned_headers
from bleepstore.domain.errors import (
    AccessDenied,
    InvalidAccessKeyId,
    InvalidArgument,
    InvalidRequest,
    InvalidToken,
    S3Error,
    SignatureDoesNotMatch,
)
from bleepstore.domain.principals import ANONYMOUS, Principal
from bleepstore.util.frozen import new_tuple

SIGNING_KEYS_MAX = 16_384  # signing keys to cache, at about 400 bytes each; more than the maximum number of users

# Takes a stage (parse, key, canonical, compare) and its duration in seconds.
ReportStage = Callable[[str, float], object]


# Takes an access key and a session token. Raises: InvalidToken, ExpiredToken.
FindSession = Callable[[str, str], Credential | None]


def no_sessions(_access_key: str, _token: str) -> None:
    """Raise InvalidToken for every session token. This is the lookup for a server without temporary credentials."""
    raise InvalidToken


class Stopwatch:
    """Reports how long each stage of one request took. Call `passed` at the end of each stage."""

    def __init__(self, report: ReportStage) -> None:
        self._report = report
        self._before_s = time.perf_counter()

    def passed(self, stage: str) -> None:
        now_s = time.perf_counter()
        self._report(stage, now_s - self._before_s)
        self._before_s = now_s


class Authenticator:
    """Verifies the Signature Version 4 signatures of a server's requests.

    It is thread-safe if the `find_credential` callback is thread-safe.
    """

    def __init__(
        self,
        find_credential: Callable[[str], Credential | None],
        region: str,
        signing_hosts: Sequence[str],
        now_s: Callable[[], float],
        find_session: FindSession = no_sessions,
    ) -> None:
        """Create an authenticator. `find_session` looks up an access key that is sent with a session token.

        `region` is the region that requests must be signed for. If it is empty, any region is accepted.

        `signing_hosts` lists further host names to try when a signature does not match the Host header. For example, a
        client may have signed a proxy's name or a name in a container network.
        """
        self._find_credential = find_credential
        self._find_session = find_session
        self._region = region
        self._signing_hosts = tuple(signing_hosts)
        self._now_s = now_s
        # An unknown access key is checked against this random secret, so that it takes as long as a wrong signature.
        self._dummy_credential = Credential("", secrets.token_hex(20), ANONYMOUS)
        self._signing_key = lru_cache(maxsize=SIGNING_KEYS_MAX)(_derive)
        self._report_stage: ReportStage | None = None
        self._timing_interval = self._until_timed = 1

    def at(self, now_s: float) -> Authenticator:
        """Return a copy whose clock stands at `now_s`."""
        stopped = copy(self)
        stopped._now_s = lambda: now_s
        return stopped

    def report_stages(self, report: ReportStage, one_of: int) -> None:
        """Measure how long each stage of authentication takes, for a sample of the requests.

        The durations are passed to `report`. `one_of` is the sampling interval: if it is 100, one request in 100 is
        timed. Requests whose parsed signature is already cached (see `verify()`) are neither counted nor timed.
        """
        self._report_stage = report
        self._timing_interval = self._until_timed = one_of

    def authenticate(self, method: str, raw_path: str, raw_query: str, headers: Mapping[str, str]) -> Authenticated:
        """Authenticate a request. Return the caller and how to read the body.

        The names in `headers` must be in lower case. Each value must be the received bytes, decoded as latin-1. The
        values of a repeated header must be joined by commas.

        Raises: SignatureDoesNotMatch, InvalidAccessKeyId, AccessDenied (expired, unsigned headers), PayloadHashMissing,
        RequestTimeTooSkewed, and the specific S3 error for a malformed signature.
        """
        authorization = headers.get("authorization")
        if authorization is None and not raw_query:
            return _anonymous(headers)
        watch = None if self._report_stage is None else self._watch(self._report_stage)
        if authorization is not None and watch is None:
            authenticated = self._authenticate_known(method, raw_path, raw_query, headers, authorization, self._region)
            if authenticated is not None:
                return authenticated
        claim = (
            cached_presigned_claim(raw_query, headers, self._region, self._now_s()) if authorization is None else None
        )
        in_query = claim is not None
        query: list[tuple[str, str]] = []
        if claim is None:
            query = query_pairs(raw_query) if raw_query else []
            version = presigned_version(query) if query else 0
            if version == 2:
                raise signature_v2()
            in_query = version == 4
            if authorization is None and not in_query:
                return _anonymous(headers)
            if not in_query:
                if payload_mode.HEADER not in headers:
                    raise self._missing_hash_error(authorization or "", headers, query)
                claim = header_claim(authorization or "", headers, query, self._region, self._now_s())
            elif authorization is None:
                claim = presigned_claim(query, headers, self._region, self._now_s())
            else:
                raise InvalidArgument(
                    "Only one auth mechanism allowed; only the X-Amz-Algorithm query parameter, Signature query string "
                    "parameter or the Authorization header should be specified",
                    ArgumentName="Authorization",
                )
        mode = read_mode(claim.payload_hash)
        _check_signed(headers, claim.signed)
        if watch is not None:
            watch.passed("parse")
        credential, key = self._verify(method, raw_path, headers, claim, watch, session_token(headers, query))
        seed = None
        if mode.has_signatures:
            seed = ChunkSigner(key, claim.timestamp, claim.scope.text, claim.signature)
        return Authenticated(credential.principal, mode, seed, in_query)

    def authenticate_for(
        self, services: Collection[str], method: str, raw_path: str, raw_query: str, headers: Mapping[str, str]
    ) -> Authenticated:
        """Authenticate a request to an API other than S3.

        This works like `authenticate`, except that the request must be signed in the Authorization header. The
        credential scope must name one of `services`, and may name any region. `services` may also have `bearer.TOKENS`
        or `bearer.NO_CALLER`.
        """
        authorization = None if bearer.NO_CALLER in services else headers.get("authorization")
        if authorization is not None and bearer.TOKENS in services and bearer.is_bearer(authorization):
            return Authenticated(bearer.verify(authorization, self._find_session, self._now_s()), payload_mode.UNSIGNED)
        if authorization is not None and SERVICE in services:
            known = self._authenticate_known(method, raw_path, raw_query, headers, authorization, "")
            if known is not None and known.seed is None:
                return known
        query = query_pairs(raw_query) if raw_query else []
        if authorization is None:
            return _anonymous(headers)
        if payload_mode.HEADER not in headers:
            raise self._missing_hash_error(authorization, headers, query, services)
        claim = header_claim(authorization, headers, query, "", self._now_s(), services)
        _check_signed(headers, claim.signed)
        # Iceberg's Java client sends the hash in base64, and signs it in the usual form.
        if re.fullmatch("[A-Za-z0-9+/]{43}=", claim.payload_hash):
            claim = claim._replace(payload_hash=a2b_base64(claim.payload_hash).hex())
        token = session_token(headers, query)
        try:
            credential, _ = self._verify(method, raw_path, headers, claim, None, token)
        except SignatureDoesNotMatch:
            if "%" not in raw_path:
                raise
            # For services other than S3, SDKs encode the encoded path again.
            credential, _ = self._verify(method, raw_path.replace("%", "%25"), headers, claim, None, token)
        return Authenticated(credential.principal, read_mode(claim.payload_hash))

    def _missing_hash_error(
        self, authorization: str, headers: Mapping[str, str], query: Pairs, services: Collection[str] = ()
    ) -> PayloadHashMissing:
        """Return the PayloadHashMissing error for a signed request without x-amz-content-sha256.

        The server reacts to this error by receiving the whole body in order to hash it. It should do that work only for
        clients that know a valid access key. This method therefore first runs the other authentication checks, but does
        not verify the signature, which depends on the hash.

        Raises: the same errors as `authenticate`, if one of those checks fails.
        """
        hashed = {**headers, payload_mode.HEADER: payload_mode.EMPTY_SHA256}
        region = "" if services else self._region
        claim = header_claim(authorization, hashed, query, region, self._now_s(), services or (SERVICE,))
        _check_signed(headers, claim.signed)
        if self._credential(claim.scope.access_key, session_token(headers, query)) is None:
            raise InvalidAccessKeyId(AWSAccessKeyId=claim.scope.access_key)
        return PayloadHashMissing()

    def _authenticate_known(
        self, method: str, raw_path: str, raw_query: str, headers: Mapping[str, str], authorization: str, region: str
    ) -> Authenticated | None:
        """Try to authenticate a request quickly, with the cached parse of its Authorization header (`signer_cache`).

        Return None if the request is invalid or needs full parsing.
        """
        signer, signature = known_signer(authorization, region)
        timestamp, payload_hash = headers.get("x-amz-date"), headers.get(payload_mode.HEADER)
        if signer is None or timestamp is None or payload_hash is None:
            return None
        scope, moment_s = signer.scope, read_timestamp(timestamp)
        if moment_s is None or timestamp[:8] != scope.date or abs(self._now_s() - moment_s) > SKEW_MAX_S:
            return None
        try:
            mode = read_mode(payload_hash)
            path = canonical_path(raw_path)
        except S3Error:
            return None
        query = query_signed_in_header(raw_query) if raw_query else ""
        if query is None:
            return None
        text = signer.string_to_sign(method, path, query, headers, timestamp, payload_hash)
        if text is None:
            return None
        credential = self._credential(scope.access_key, headers.get(TOKEN))
        checked = credential or self._dummy_credential
        key = self._signing_key(checked.access_key, checked.generation, checked.secret_key, scope.date, scope.region)
        if not hmac.compare_digest(sign(key, text), signature) or credential is None:
            return None
        seed = ChunkSigner(key, timestamp, scope.text, signature) if mode.has_signatures else None
        return new_tuple(Authenticated, (credential.principal, mode, seed, False))

    def parse_signature(
        self, method: str, raw_path: str, raw_query: str, headers: Mapping[str, str]
    ) -> ParsedSignature | None:
        """Parse a request's signature, so that byte-identical requests can be verified without parsing it again.

        Return None for requests whose parsed signature cannot be reused, such as:

         * a request whose body has signed chunks
         * a request that has both an Authorization header and a query string
         * a presigned request with query parameters other than those of the signature

        Raises: the same errors as `authenticate`, except that a wrong signature or an unknown access key is not
        detected here.
        """
        authorization, now_s = headers.get("authorization"), self._now_s()
        if authorization is None and not raw_query:
            return ParsedSignature(None, b"", _anonymous(headers).payload, -math.inf, math.inf, is_presigned=False)
        if authorization is None:
            presigned, signature = cached_presigned_query(raw_query, self._region)
            if presigned is None or presigned.has_token:
                return None
            claim = presigned.claim(signature, headers, now_s)
            since_s, until_s = presigned.moment_s - SKEW_MAX_S, presigned.moment_s + presigned.expires_s
        elif raw_query:
            return None
        else:
            claim = header_claim(authorization, headers, (), self._region, now_s)
            moment_s = header_time(headers)[1]
            since_s, until_s = moment_s - SKEW_MAX_S, moment_s + SKEW_MAX_S
        mode = read_mode(claim.payload_hash)
        if mode.has_signatures:
            return None
        _check_signed(headers, claim.signed)
        _, text = signed_texts(method, canonical_path(raw_path), headers, claim)
        return ParsedSignature(claim, text, mode, since_s, until_s, authorization is None, headers.get(TOKEN))

    def signature_template(
        self, method: str, headers: Mapping[str, str], parsed_signature: ParsedSignature
    ) -> SignatureTemplate | None:
        """Return a `SignatureTemplate`, which speeds up signature parsing for later requests with similar headers.

        `parsed_signature` belongs to the current request, which must have no query string. Return None unless the
        request is signed in the Authorization header and its signature covers x-amz-date.
        """
        claim = parsed_signature.claim
        if (
            claim is None
            or parsed_signature.is_presigned
            or "x-amz-date" not in claim.signed
            or "x-amz-date" not in headers
        ):
            return None
        return SignatureTemplate(method, headers, claim, parsed_signature.payload, self._is_timed)

    def verify(self, parsed_signature: ParsedSignature) -> Authenticated | None:
        """Verify a parsed signature against the current credentials and time, and return who sent the request.

        Return None if verification fails. In that case, call `authenticate` to get the specific error.
        """
        claim, text, mode, since_s, until_s, is_presigned, token = parsed_signature
        if claim is None:
            return Authenticated(ANONYMOUS, mode)
        if not since_s <= self._now_s() <= until_s:
            return None
        try:
            credential = self._credential(claim.scope.access_key, token)
        except S3Error:
            return None
        if credential is None or not _is_signature(self._key_of(credential, claim), text, claim):
            return None
        return new_tuple(Authenticated, (credential.principal, mode, None, is_presigned))

    def authenticate_form(self, fields: Mapping[str, str]) -> Principal:
        """Return the user who signed the policy of a POST form. `fields` has lower-case names.

        This does not check the policy's expiration, which is left to the `post_policy` module.

        Raises: InvalidArgument (a field is missing), SignatureDoesNotMatch, InvalidAccessKeyId, InvalidToken, and the
        errors of `form_claim`.
        """
        scope, signature = form_claim(fields, self._region)
        credential = self._credential(scope.access_key, session_token(fields, ()))
        checked = credential or self._dummy_credential
        key = self._signing_key(checked.access_key, checked.generation, checked.secret_key, scope.date, scope.region)
        text = fields["policy"].encode()
        is_signed = signature.isascii() and hmac.compare_digest(sign(key, text), signature)
        if credential is None:
            raise InvalidAccessKeyId(AWSAccessKeyId=scope.access_key)
        if not is_signed:
            raise mismatch_error(scope.access_key, signature, text)
        return credential.principal

    def _is_timed(self) -> bool:
        """Return whether to measure how long the current request takes to authenticate.

        Only a sample of the requests is measured, such as one in 100. A request in the sample must go through
        `authenticate()`, because the faster path that uses a `SignatureTemplate` measures nothing.
        """
        if self._report_stage is None:
            return False
        if self._until_timed > 1:
            self._until_timed -= 1  # count down to the next measured request; `_watch` restarts the countdown
            return False
        return True

    def _watch(self, report: ReportStage) -> Stopwatch | None:
        if not self._is_timed():
            return None
        self._until_timed = self._timing_interval
        return Stopwatch(report)

    def _verify(
        self,
        method: str,
        raw_path: str,
        headers: Mapping[str, str],
        claim: Claim,
        watch: Stopwatch | None,
        token: str | None,
    ) -> tuple[Credential, bytes]:
        """Verify the signature, and return the credential and its signing key.

        An unknown access key takes as long to check as a known one, so the response time does not reveal which keys
        exist.
        Raises: SignatureDoesNotMatch, InvalidAccessKeyId.
        """
        scope = claim.scope
        credential = self._credential(scope.access_key, token)
        checked = credential or self._dummy_credential
        key = self._key_of(checked, claim)
        if watch is not None:
            watch.passed("key")
        path = canonical_path(raw_path)
        request, text = signed_texts(method, path, headers, claim)
        if watch is not None:
            watch.passed("canonical")
        is_signed = _is_signature(key, text, claim)
        if watch is not None:
            watch.passed("compare")
        for variant in () if is_signed else signed_variants(headers, claim, self._signing_hosts):
            _, other = signed_texts(method, path, *variant)
            is_signed = is_signed or _is_signature(key, other, claim)
        if is_signed and credential is not None:
            return credential, key
        mismatch = mismatch_error(scope.access_key, claim.signature, text, request)
        unknown = InvalidAccessKeyId(AWSAccessKeyId=scope.access_key)
        raise unknown if credential is None else mismatch

    def _key_of(self, credential: Credential, claim: Claim) -> bytes:
        scope = claim.scope
        others = () if scope.service == SERVICE else (scope.service,)
        return self._signing_key(
            credential.access_key, credential.generation, credential.secret_key, scope.date, scope.region, *others
        )

    def _credential(self, access_key: str, token: str | None) -> Credential | None:
        """Look up an access key, or return None if it is unknown. Raises: InvalidToken, ExpiredToken."""
        return self._find_credential(access_key) if token is None else self._find_session(access_key, token)


def _derive(
    _access_key: str, _generation: int, secret_key: str, date: str, region: str, service: str = SERVICE
) -> bytes:
    """Derive a signing key.

    `Authenticator` wraps this function in `lru_cache`. `_access_key` and `_generation` serve only as part of the cache
    key.
    """
    return signing_key(secret_key, date, region, service)


def _anonymous(headers: Mapping[str, str]) -> Authenticated:
    value = headers.get(payload_mode.HEADER)
    if value is None:
        return _ANONYMOUS_RESULT
    mode = read_mode(value.strip(" \t"))
    if mode.has_signatures:
        raise InvalidRequest(f"{payload_mode.HEADER} announces chunk signatures, but the request is not signed.")
    return Authenticated(ANONYMOUS, mode)


_ANONYMOUS_RESULT = Authenticated(ANONYMOUS, payload_mode.UNSIGNED)


def _check_signed(headers: Mapping[str, str], signed: Sequence[str]) -> None:
    """Check that the host header and all x-amz-* headers are signed. Raises: AccessDenied."""
    unsigned = unsigned_headers(headers, signed)
    if unsigned:
        raise AccessDenied(
            "There were headers present in the request which were not signed", HeadersNotSigned=", ".join(unsigned)
        )


def session_token(headers: Mapping[str, str], query: Sequence[tuple[str, str]]) -> str | None:
    """Return the request's session token, or None if it has none.

    The token is taken from `headers`, which may also be the fields of a POST form, or otherwise from `query`, whose
    values are still percent-encoded.
    """
    token = headers.get(TOKEN)
    if token is not None or not query:
        return token
    return next((decode_part(value) for name, value in query if name.lower() == TOKEN), None)


def _is_signature(key: bytes, text: bytes, claim: Claim) -> bool:
    return hmac.compare_digest(sign(key, text), claim.signature)
