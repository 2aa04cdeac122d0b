"""For a repeated request, the parsed signature is cached but is verified again every time."""

from __future__ import annotations

import pytest

from bleepstore.auth.canonical import joined_headers
from bleepstore.auth.credentials import Credential
from bleepstore.auth.disabled import DisabledAuthenticator
from bleepstore.auth.sigv4 import Authenticator, ParsedSignature
from tests.support.signing import Draft, Keys, Signed, presign, sign
from tests.unit.auth.examples import CREDENTIAL, NOW_S, REGION

KEYS = Keys(CREDENTIAL.access_key, CREDENTIAL.secret_key)
EXPIRES_S = 600
SKEW_S = 900


class Clock:
    now_s = NOW_S

    def __call__(self) -> float:
        return self.now_s


@pytest.fixture
def clock() -> Clock:
    return Clock()


@pytest.fixture
def known() -> dict[str, Credential]:
    return {CREDENTIAL.access_key: CREDENTIAL}


@pytest.fixture
def authenticator(clock: Clock, known: dict[str, Credential]) -> Authenticator:
    return Authenticator(known.get, REGION, (), clock)


def read(authenticator: Authenticator, request: Signed) -> tuple[str, str, str, dict[str, str]]:
    return request.method, request.path, "&".join(request.query), _headers(request)


def _headers(request: Signed) -> dict[str, str]:
    return joined_headers((name.lower(), value) for name, value in request.headers)


def signature_of(authenticator: Authenticator, request: Signed) -> ParsedSignature:
    parsed_signature = authenticator.parse_signature(*read(authenticator, request))
    assert parsed_signature is not None
    return parsed_signature


def draft(target: str = "/bucket/key") -> Draft:
    return Draft("GET", target, moment_s=NOW_S, expires_s=EXPIRES_S)


@pytest.mark.parametrize("signer", [sign, presign])
def test_verifying_a_parsed_signature_matches_full_authentication(authenticator: Authenticator, signer: object) -> None:
    request = signer(draft(), KEYS)  # type: ignore[operator]
    assert authenticator.verify(signature_of(authenticator, request)) == authenticator.authenticate(
        *read(authenticator, request)
    )


@pytest.mark.parametrize(("signer", "since_s", "until_s"), [(sign, -SKEW_S, SKEW_S), (presign, -SKEW_S, EXPIRES_S)])
def test_a_parsed_signature_is_valid_only_as_long_as_its_request(
    authenticator: Authenticator, clock: Clock, signer: object, since_s: float, until_s: float
) -> None:
    parsed_signature = signature_of(authenticator, signer(draft(), KEYS))  # type: ignore[operator]
    for offset_s, holds in ((since_s - 1, False), (since_s, True), (until_s, True), (until_s + 1, False)):
        clock.now_s = NOW_S + offset_s
        assert (authenticator.verify(parsed_signature) is not None) is holds, offset_s


def test_a_wrong_signature_fails_every_verification(authenticator: Authenticator) -> None:
    request = presign(draft(), Keys(CREDENTIAL.access_key, "another secret"))
    parsed_signature = signature_of(authenticator, request)
    assert authenticator.verify(parsed_signature) is None
    assert authenticator.verify(parsed_signature) is None


def test_verification_fails_after_the_key_is_deleted_or_rotated(
    authenticator: Authenticator, known: dict[str, Credential]
) -> None:
    parsed_signature = signature_of(authenticator, presign(draft(), KEYS))
    known[CREDENTIAL.access_key] = Credential(CREDENTIAL.access_key, "a new secret", CREDENTIAL.principal, 2)
    assert authenticator.verify(parsed_signature) is None
    known.clear()
    assert authenticator.verify(parsed_signature) is None
    known[CREDENTIAL.access_key] = CREDENTIAL
    assert authenticator.verify(parsed_signature) is not None


def test_header_signed_requests_with_a_query_or_signed_chunks_are_not_cached(authenticator: Authenticator) -> None:
    streamed = draft().copy(payload_hash="STREAMING-AWS4-HMAC-SHA256-PAYLOAD")
    for request in (
        sign(draft("/bucket/key?versionId=null"), KEYS),
        sign(streamed, KEYS),
    ):
        assert authenticator.parse_signature(*read(authenticator, request)) is None


def test_an_unsigned_request_stays_anonymous(authenticator: Authenticator) -> None:
    request = Signed("GET", "/bucket/key", [], [("Host", "localhost")], b"")
    parsed_signature = signature_of(authenticator, request)
    assert authenticator.verify(parsed_signature) == authenticator.authenticate(*read(authenticator, request))


@pytest.mark.parametrize("signer", [sign, presign])
def test_any_parsed_signature_verifies_when_authentication_is_disabled(
    authenticator: Authenticator, signer: object
) -> None:
    unchecked = DisabledAuthenticator(CREDENTIAL.principal)
    request = read(authenticator, signer(draft(), Keys("nobody", "guessed")))  # type: ignore[operator]
    parsed_signature = unchecked.parse_signature(*request)
    assert parsed_signature is not None
    assert unchecked.verify(parsed_signature) == unchecked.authenticate(*request)
