"""Finds out who sent a request, by Signature Version 4 in the Authorization header, a presigned query or a form.

Requests without a signature are anonymous. Nothing here does I/O: credentials and time are passed in, and the body is
not read.
Source: "Authenticating Requests (AWS Signature Version 4)", AWS S3 API reference.
"""

from __future__ import annotations

import hmac
import math
import secrets
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import lru_cache

from bleepstore.auth import payload_mode
from bleepstore.auth.canonical import (
    SERVICE,
    canonical_path,
    canonical_request,
    decode_part,
    query_pairs,
    sign,
    signing_key,
    string_to_sign,
)
from bleepstore.auth.chunked import ChunkSigner
from bleepstore.auth.credentials import Credential, read_timestamp
from bleepstore.auth.parsed_signature import Authenticated, Proof, SignedAlike
from bleepstore.auth.payload_mode import PayloadHashMissing, read_mode
from bleepstore.auth.signature_parser import (
    SKEW_MAX_S,
    Claim,
    Pairs,
    form_claim,
    header_claim,
    header_time,
    presigned_claim,
    presigned_version,
    signature_v2,
    usual_claim,
    usual_form,
)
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

SIGNING_KEYS_MAX = 16_384  # more than the maximum number of users; about 400 bytes each

TellStage = Callable[[str, float], object]  # takes a stage (parse, key, canonical, compare) and its duration in seconds


# Takes an access key and a session token. Raises: InvalidToken, ExpiredToken.
FindSession = Callable[[str, str], Credential | None]


def no_sessions(_access_key: str, _token: str) -> None:
    """Serve as `FindSession` where nobody issues session tokens. Raises: InvalidToken."""
    raise InvalidToken


class Stopwatch:
    """Reports how long each stage of one request took. Call `passed` at the end of each stage."""

    def __init__(self, tell: TellStage) -> None:
        self._tell = tell
        self._before_s = time.perf_counter()

    def passed(self, stage: str) -> None:
        now_s = time.perf_counter()
        self._tell(stage, now_s - self._before_s)
        self._before_s = now_s


class Authenticator:
    """Authenticates the requests of one server. Several threads may use it at once if `find_credential` allows that."""

    def __init__(
        self,
        find_credential: Callable[[str], Credential | None],
        region: str,
        signing_hosts: Sequence[str],
        now_s: Callable[[], float],
        find_session: FindSession = no_sessions,
    ) -> None:
        """`find_session` finds the credential of an access key that comes with a session token.

        `region` is the only one accepted in a scope; if it is empty, any region is.

        `signing_hosts` are names that clients may have signed instead of the Host header that the server receives, such
        as the name of a proxy or a name in a container's network.
        """
        self._find_credential = find_credential
        self._find_session = find_session
        self._region = region
        self._signing_hosts = tuple(signing_hosts)
        self._now_s = now_s
        # Requests with an unknown access key are checked against this secret, so that the response takes as long.
        self._nobody = Credential("", secrets.token_hex(20), ANONYMOUS)
        self._signing_key = lru_cache(maxsize=SIGNING_KEYS_MAX)(_derive)
        self._tell_stage: TellStage | None = None
        self._timed_of = self._until_timed = 1

    def tell_stages(self, tell: TellStage, one_of: int) -> None:
        """Report the duration of each stage for one in `one_of` requests. Those that come again byte for byte do not count."""
        self._tell_stage = tell
        self._timed_of = self._until_timed = one_of

    def authenticate(self, method: str, raw_path: str, raw_query: str, headers: Mapping[str, str]) -> Authenticated:
        """Return the caller and how to read the body.

        `headers` have lower-case names and latin-1 values as received; values of repeated headers are joined by commas.
        Raises: SignatureDoesNotMatch, InvalidAccessKeyId, AccessDenied (expired, unsigned headers),
        PayloadHashMissing, RequestTimeTooSkewed, and the specific S3 error for a malformed signature.
        """
        authorization = headers.get("authorization")
        if authorization is None and not raw_query:
            return _anonymous(headers)
        watch = None if self._tell_stage is None else self._watch(self._tell_stage)
        if authorization is not None and watch is None:
            usual = self._authenticate_known(method, raw_path, raw_query, headers, authorization)
            if usual is not None:
                return usual
        claim = usual_claim(raw_query, headers, self._region, self._now_s()) if authorization is None else None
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
                    raise self._unhashed(authorization or "", headers, query)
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
        """Do as `authenticate` for another API than S3's.

        Its requests are signed in a header, for one of these services and for any region.
        """
        authorization, query = headers.get("authorization"), query_pairs(raw_query) if raw_query else []
        if authorization is None:
            return _anonymous(headers)
        if payload_mode.HEADER not in headers:
            raise self._unhashed(authorization, headers, query, services)
        claim = header_claim(authorization, headers, query, "", self._now_s(), services)
        _check_signed(headers, claim.signed)
        credential, _ = self._verify(method, raw_path, headers, claim, None, session_token(headers, query))
        return Authenticated(credential.principal, read_mode(claim.payload_hash))

    def _unhashed(
        self, authorization: str, headers: Mapping[str, str], query: Pairs, services: Collection[str] = ()
    ) -> PayloadHashMissing:
        """Return the error for a request without the hash of its body, if nothing else is wrong except the signature.

        So bodies are received only from those who know an access key. Raises: as `authenticate`.
        """
        hashed = {**headers, payload_mode.HEADER: payload_mode.EMPTY_SHA256}
        region = "" if services else self._region
        claim = header_claim(authorization, hashed, query, region, self._now_s(), services or (SERVICE,))
        _check_signed(headers, claim.signed)
        if self._credential(claim.scope.access_key, session_token(headers, query)) is None:
            raise InvalidAccessKeyId(AWSAccessKeyId=claim.scope.access_key)
        return PayloadHashMissing()

    def _authenticate_known(
        self, method: str, raw_path: str, raw_query: str, headers: Mapping[str, str], authorization: str
    ) -> Authenticated | None:
        """Do as `authenticate` for a request that is signed like earlier ones. Return None for any other or wrong one."""
        signer, signature = known_signer(authorization, self._region)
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
        checked = credential or self._nobody
        key = self._signing_key(checked.access_key, checked.generation, checked.secret_key, scope.date, scope.region)
        if not hmac.compare_digest(sign(key, text), signature) or credential is None:
            return None
        seed = ChunkSigner(key, timestamp, scope.text, signature) if mode.has_signatures else None
        return Authenticated(credential.principal, mode, seed)

    def proof(self, method: str, raw_path: str, raw_query: str, headers: Mapping[str, str]) -> Proof | None:
        """Return the proof of a request that is expected again byte for byte, or None if it must be parsed each time.

        The request must have no query parameters except those of a signature. There is no proof for signed chunks.
        Raises: what `authenticate` raises, except for a wrong signature or an unknown access key.
        """
        authorization, now_s = headers.get("authorization"), self._now_s()
        if authorization is None and not raw_query:
            return Proof(None, b"", _anonymous(headers).payload, -math.inf, math.inf, is_presigned=False)
        if authorization is None:
            form, signature = usual_form(raw_query, self._region)
            if form is None or form.has_token:
                return None
            claim = form.claim(signature, headers, now_s)
            since_s, until_s = form.moment_s - SKEW_MAX_S, form.moment_s + form.expires_s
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
        _, text = _signed_texts(method, canonical_path(raw_path), headers, claim)
        return Proof(claim, text, mode, since_s, until_s, authorization is None, headers.get(TOKEN))

    def alike(self, method: str, headers: Mapping[str, str], proof: Proof) -> SignedAlike | None:
        """Return a maker of proofs for requests like this one, which was signed in its header and had no query.

        `proof` is this request's. Return None if it was signed in another way.
        """
        claim = proof.claim
        if claim is None or proof.is_presigned or "x-amz-date" not in claim.signed:
            return None
        return SignedAlike(method, headers, claim, proof.payload, self._is_timed)

    def verify(self, proof: Proof) -> Authenticated | None:
        """Return the caller if credential, time and signature are valid at present, otherwise None.

        `authenticate` then raises the reason.
        """
        claim, text, mode, since_s, until_s, is_presigned, token = proof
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
        return Authenticated(credential.principal, mode, None, is_presigned)

    def authenticate_form(self, fields: Mapping[str, str]) -> Principal:
        """Return the user who signed the policy of a browser's form. `fields` has lower-case names.

        The policy's expiration is not checked here but in `post_policy`. Raises: InvalidArgument (a field is missing),
        SignatureDoesNotMatch, InvalidAccessKeyId, InvalidToken, and the errors of `form_claim`.
        """
        scope, signature = form_claim(fields, self._region)
        credential = self._credential(scope.access_key, session_token(fields, ()))
        checked = credential or self._nobody
        key = self._signing_key(checked.access_key, checked.generation, checked.secret_key, scope.date, scope.region)
        text = fields["policy"].encode()
        is_signed = hmac.compare_digest(sign(key, text), signature)
        if credential is None:
            raise InvalidAccessKeyId(AWSAccessKeyId=scope.access_key)
        if not is_signed:
            raise SignatureDoesNotMatch(
                AWSAccessKeyId=scope.access_key,
                StringToSign=fields["policy"],
                SignatureProvided=signature,
                StringToSignBytes=text.hex(" "),
            )
        return credential.principal

    def _is_timed(self) -> bool:
        """Count a request, and return whether `authenticate` will time it. Then it must be called for this request."""
        if self._tell_stage is None:
            return False
        if self._until_timed > 1:
            self._until_timed -= 1
            return False
        return True

    def _watch(self, tell: TellStage) -> Stopwatch | None:
        if not self._is_timed():
            return None
        self._until_timed = self._timed_of
        return Stopwatch(tell)

    def _verify(
        self,
        method: str,
        raw_path: str,
        headers: Mapping[str, str],
        claim: Claim,
        watch: Stopwatch | None,
        token: str | None,
    ) -> tuple[Credential, bytes]:
        """Return the credential and its signing key. Raises: SignatureDoesNotMatch, InvalidAccessKeyId.

        The work is the same for unknown access keys, so the response time does not reveal which keys exist.
        """
        scope = claim.scope
        credential = self._credential(scope.access_key, token)
        checked = credential or self._nobody
        key = self._key_of(checked, claim)
        if watch is not None:
            watch.passed("key")
        path = canonical_path(raw_path)
        request, text = _signed_texts(method, path, headers, claim)
        if watch is not None:
            watch.passed("canonical")
        is_signed = _is_signature(key, text, claim)
        if watch is not None:
            watch.passed("compare")
        for host in () if is_signed else self._signing_hosts:
            # A proxy may have changed the host; everything else must have been signed as it was received.
            _, other = _signed_texts(method, path, {**headers, "host": host}, claim)
            is_signed = is_signed or _is_signature(key, other, claim)
        if is_signed and credential is not None:
            return credential, key
        mismatch, unknown = _mismatch(claim, request, text), InvalidAccessKeyId(AWSAccessKeyId=scope.access_key)
        raise unknown if credential is None else mismatch

    def _key_of(self, credential: Credential, claim: Claim) -> bytes:
        scope = claim.scope
        others = () if scope.service == SERVICE else (scope.service,)
        return self._signing_key(
            credential.access_key, credential.generation, credential.secret_key, scope.date, scope.region, *others
        )

    def _credential(self, access_key: str, token: str | None) -> Credential | None:
        """Raises: InvalidToken, ExpiredToken."""
        return self._find_credential(access_key) if token is None else self._find_session(access_key, token)


def _signed_texts(method: str, path: str, headers: Mapping[str, str], claim: Claim) -> tuple[bytes, bytes]:
    """Return the canonical request and the string to sign."""
    request = canonical_request(method, path, claim.query, headers, claim.signed, claim.payload_hash)
    return request, string_to_sign(claim.timestamp, claim.scope.text, request)


def _derive(
    _access_key: str, _generation: int, secret_key: str, date: str, region: str, service: str = SERVICE
) -> bytes:
    """Return a signing key. The unused arguments only serve as part of the cache key."""
    return signing_key(secret_key, date, region, service)


def _anonymous(headers: Mapping[str, str]) -> Authenticated:
    value = headers.get(payload_mode.HEADER)
    if value is None:
        return _NOBODY
    mode = read_mode(value.strip(" \t"))
    if mode.has_signatures:
        raise InvalidRequest(f"{payload_mode.HEADER} promises chunk signatures, but the request is not signed.")
    return Authenticated(ANONYMOUS, mode)


_NOBODY = Authenticated(ANONYMOUS, payload_mode.UNSIGNED)


def _check_signed(headers: Mapping[str, str], signed: Sequence[str]) -> None:
    """Refuse requests with an unsigned host or x-amz-* header. Raises: AccessDenied."""
    unsigned = unsigned_headers(headers, signed)
    if unsigned:
        raise AccessDenied(
            "There were headers present in the request which were not signed", HeadersNotSigned=", ".join(unsigned)
        )


def session_token(headers: Mapping[str, str], query: Sequence[tuple[str, str]]) -> str | None:
    """Return the session token in the headers, in a form's fields or in a query, whose values are still encoded."""
    token = headers.get(TOKEN)
    if token is not None or not query:
        return token
    return next((decode_part(value) for name, value in query if name.lower() == TOKEN), None)


def _is_signature(key: bytes, text: bytes, claim: Claim) -> bool:
    return hmac.compare_digest(sign(key, text), claim.signature)


def _mismatch(claim: Claim, request: bytes, text: bytes) -> S3Error:
    return SignatureDoesNotMatch(
        AWSAccessKeyId=claim.scope.access_key,
        StringToSign=text.decode("utf-8", "replace"),
        SignatureProvided=claim.signature,
        StringToSignBytes=text.hex(" "),
        CanonicalRequest=request.decode("utf-8", "replace"),
        CanonicalRequestBytes=request.hex(" "),
    )
