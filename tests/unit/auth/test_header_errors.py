"""S-01, S-02, S-22, S-23: invalid Authorization headers, and the error code for each."""

from __future__ import annotations

import gc
import sys
from contextlib import suppress

import pytest

from bleepstore.auth.canonical import joined_headers
from bleepstore.auth.credentials import Credential
from bleepstore.auth.payload_mode import STREAMING_UNSIGNED_TRAILER, UNSIGNED, PayloadHashMissing, PayloadMode
from bleepstore.domain.errors import (
    AccessDenied,
    AuthorizationHeaderMalformed,
    InvalidAccessKeyId,
    InvalidArgument,
    InvalidRequest,
    InvalidToken,
    InvalidURI,
    RequestTimeTooSkewed,
    S3Error,
    S3NotImplemented,
    SignatureDoesNotMatch,
)
from bleepstore.domain.principals import ANONYMOUS, Principal
from tests.unit.auth.examples import (
    CREDENTIAL,
    EMPTY_SHA256,
    HOST,
    NOW_S,
    OWNER,
    SCOPE,
    TIMESTAMP,
    authenticate,
    authenticator,
    authorization,
)
from tests.unit.auth.signed_headers import GOOD, HOSTILE, ZEROS, many_headers, refusal, signed, signed_but_for

GIVEN = [("host", HOST), ("x-amz-date", TIMESTAMP), ("x-amz-content-sha256", "UNSIGNED-PAYLOAD")]
SIGNED = "host;x-amz-content-sha256;x-amz-date"


def test_a_request_without_authentication_is_anonymous() -> None:
    result = authenticate("GET", "/key?prefix=a&x-id=GetObject", [("host", HOST)])
    assert (result.principal, result.payload, result.seed) == (ANONYMOUS, UNSIGNED, None)


def test_an_anonymous_request_may_declare_its_payload_mode() -> None:
    name = "x-amz-content-sha256"
    assert authenticate("PUT", "/key", [(name, EMPTY_SHA256.upper())]).payload == PayloadMode(EMPTY_SHA256)
    assert authenticate("PUT", "/key", [(name, "UNSIGNED-PAYLOAD")]).payload == UNSIGNED
    mode = authenticate("PUT", "/key", [(name, "STREAMING-UNSIGNED-PAYLOAD-TRAILER")]).payload
    assert mode == STREAMING_UNSIGNED_TRAILER


@pytest.mark.parametrize("suffix", ["", "-TRAILER"])
def test_an_anonymous_request_cannot_have_signed_chunks(suffix: str) -> None:
    value = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD" + suffix
    assert isinstance(refusal([("x-amz-content-sha256", value)]), InvalidRequest)


SCHEMES: list[tuple[str, type[S3Error]]] = [
    ("AWS AKIAIOSFODNN7EXAMPLE:frJIUN8DYpKDtOLCwo//yllqDzg=", InvalidRequest),
    ("AWS", InvalidRequest),
    ("AWS4-ECDSA-P256-SHA256 Credential=a/20130524/s3/aws4_request,SignedHeaders=host,Signature=00", S3NotImplemented),
    ("", InvalidArgument),
    ("Basic dXNlcjpwYXNzd29yZA==", InvalidArgument),
    ("Bearer token", InvalidArgument),
    ("AWS4-HMAC-SHA512 Credential=x", InvalidArgument),
    ("aws4-hmac-sha256 Credential=x", InvalidArgument),
    ("AWS4-HMAC-SHA256Credential=x", InvalidArgument),
    ("Bearer é", InvalidArgument),
]


@pytest.mark.parametrize(("value", "error"), SCHEMES)
def test_unsupported_schemes_are_rejected_without_echoing_the_credentials(value: str, error: type[S3Error]) -> None:
    caught = refusal([*GIVEN, ("authorization", value)])
    assert type(caught) is error
    shown = caught.message + "".join(caught.fields.values())
    assert "dXNlcjpwYXNzd29yZA" not in shown
    if error is InvalidRequest:
        assert "AWS4-HMAC-SHA256" in caught.message


MALFORMED = [
    "",
    " ",
    ",,",
    "=,=,=",
    GOOD,
    f"{GOOD},SignedHeaders={SIGNED}",
    f"{GOOD},Signature={ZEROS}",
    f"SignedHeaders={SIGNED},Signature={ZEROS}",
    f"{GOOD},{GOOD},Signature={ZEROS}",
    f"{GOOD},SignedHeaders={SIGNED},Signature={ZEROS},Extra=1",
    f"{GOOD},SignedHeaders={SIGNED},Signature={ZEROS},",
    f"{GOOD} SignedHeaders={SIGNED} Signature={ZEROS}",
    f"credential=a,signedheaders={SIGNED},signature={ZEROS}",
    f"{GOOD},SignedHeaders={SIGNED},Signature=é",
    f"Credential=,SignedHeaders={SIGNED},Signature={ZEROS}",
    f"Credential=AKID,SignedHeaders={SIGNED},Signature={ZEROS}",
    f"Credential=/{SCOPE},SignedHeaders={SIGNED},Signature={ZEROS}",
    f"Credential={SCOPE},SignedHeaders={SIGNED},Signature={ZEROS}",
    f"Credential={'A' * 300}/{SCOPE},SignedHeaders={SIGNED},Signature={ZEROS}",
    f"Credential=A\x01/{SCOPE},SignedHeaders={SIGNED},Signature={ZEROS}",
    f"Credential=A/////,SignedHeaders={SIGNED},Signature={ZEROS}",
    f"{GOOD},SignedHeaders=,Signature={ZEROS}",
    f"{GOOD},SignedHeaders=;host,Signature={ZEROS}",
    f"{GOOD},SignedHeaders=host;;x-amz-date,Signature={ZEROS}",
    f"{GOOD},SignedHeaders=host;host,Signature={ZEROS}",
    f"{GOOD},SignedHeaders=x-amz-date;host,Signature={ZEROS}",
    f"{GOOD},SignedHeaders=Host;x-amz-date,Signature={ZEROS}",
    f"{GOOD},SignedHeaders=ho st,Signature={ZEROS}",
    f"{GOOD},SignedHeaders=host:x,Signature={ZEROS}",
]


@pytest.mark.parametrize("rest", MALFORMED)
def test_a_malformed_authorization_header_is_reported_as_malformed(rest: str) -> None:
    caught = refusal([*GIVEN, ("authorization", f"AWS4-HMAC-SHA256 {rest}")])
    assert type(caught) is AuthorizationHeaderMalformed
    assert caught.message.startswith("The authorization header is malformed; ")


def test_two_authorization_headers_are_malformed() -> None:
    header = authorization(SIGNED, ZEROS)
    assert isinstance(refusal([*GIVEN, header, header]), AuthorizationHeaderMalformed)


SCOPES = [
    ("20130524/eu-central-1/s3/aws4_request", "region 'eu-central-1' is wrong; expecting 'us-east-1'", True),
    ("20130524/us-east-1/ec2/aws4_request", 'incorrect service "ec2"', True),
    ("20130524/us-east-1/s3/aws3_request", 'incorrect terminal "aws3_request"', True),
    ("20130525/us-east-1/s3/aws4_request", 'Invalid credential date "20130525"', False),
    ("2013/us-east-1/s3/aws4_request", 'Invalid credential date "2013"', False),
]


@pytest.mark.parametrize(("scope", "words", "names_region"), SCOPES)
def test_a_wrong_credential_scope_is_reported_as_malformed(scope: str, words: str, names_region: bool) -> None:
    caught = refusal([*GIVEN, authorization(SIGNED, ZEROS, credential=f"{CREDENTIAL.access_key}/{scope}")])
    assert type(caught) is AuthorizationHeaderMalformed
    assert words in caught.message
    assert caught.fields.get("Region") == ("us-east-1" if names_region else None)


def test_an_empty_region_setting_accepts_any_region_but_no_other_service() -> None:
    for region in ("us-east-1", "eu-central-1", "garage"):
        assert authenticate("GET", "/key", signed(region=region), region="").principal is OWNER
    other = authorization(SIGNED, ZEROS, credential=f"{CREDENTIAL.access_key}/20130524/us-east-1/ec2/aws4_request")
    assert refusal([*GIVEN, other], region="").fields == {}


def test_an_access_key_may_contain_slashes() -> None:
    credential = Credential("team/one", "secret", OWNER, 1)
    result = authenticator(credentials=[credential]).authenticate(
        "GET", "/key", "", joined_headers(signed(credential=credential))
    )
    assert result.principal is OWNER


@pytest.mark.parametrize("offset_s", [-900, -1, 0, 1, 900])
def test_clock_skew_of_up_to_15_minutes_is_accepted(offset_s: int) -> None:
    """S-28"""
    assert authenticate("GET", "/key", signed(now_s=NOW_S + offset_s)).principal is OWNER


@pytest.mark.parametrize("offset_s", [-86_400, -901, 901, 86_400])
def test_clock_skew_of_more_than_15_minutes_is_rejected(offset_s: int) -> None:
    """S-28"""
    caught = refusal(signed(now_s=NOW_S + offset_s))
    assert type(caught) is RequestTimeTooSkewed
    assert caught.fields["ServerTime"] == "2013-05-24T00:00:00.000Z"
    assert caught.fields["MaxAllowedSkewMilliseconds"] == "900000"


BAD_DATES = ["", "now", "20130524", "20130524T000000", "20130524T000060Z", "20131324T000000Z", "20130524t000000z"]


@pytest.mark.parametrize("date", [*BAD_DATES, "²0130524T000000Z", "20130524T000000Z,20130524T000000Z"])
def test_an_invalid_date_is_denied(date: str) -> None:
    headers = [(name, date if name == "x-amz-date" else value) for name, value in signed()]
    caught = refusal(headers)
    assert type(caught) is AccessDenied
    assert caught.message == "AWS authentication requires a valid Date or x-amz-date header"


@pytest.mark.parametrize("date", ["Fri, 24 May 2013 00:00:00 GMT", "Fri, 24 May 2013 00:00:00 +0000", TIMESTAMP])
def test_the_date_header_is_used_when_x_amz_date_is_absent(date: str) -> None:
    headers = [("host", HOST), ("x-amz-content-sha256", "UNSIGNED-PAYLOAD"), ("date", date)]
    caught = refusal([*headers, authorization("host;x-amz-content-sha256", ZEROS)])
    assert type(caught) is SignatureDoesNotMatch
    assert caught.fields["StringToSign"].split("\n")[1] == TIMESTAMP
    assert type(refusal([*headers[:2], authorization("host;x-amz-content-sha256", ZEROS)])) is AccessDenied


def test_x_amz_content_sha256_is_required_and_read_strictly() -> None:
    missing = [pair for pair in GIVEN if pair[0] != "x-amz-content-sha256"]
    assert type(refusal([*missing, authorization("host;x-amz-date", ZEROS)])) is PayloadHashMissing
    for value in ("", "abc", "g" * 64, "unsigned-payload", "STREAMING-", f"{EMPTY_SHA256},{EMPTY_SHA256}"):
        caught = refusal(signed(payload_hash=value))
        assert type(caught) is InvalidArgument
        assert caught.fields["ArgumentName"] == "x-amz-content-sha256"
    for suffix in ("", "-TRAILER"):
        assert (
            type(refusal(signed(payload_hash="STREAMING-AWS4-ECDSA-P256-SHA256-PAYLOAD" + suffix))) is S3NotImplemented
        )


AMZ_HEADERS = [
    "x-amz-acl",
    "x-amz-copy-source",
    "x-amz-copy-source-range",
    "x-amz-meta-a",
    "x-amz-meta-a_b",
    "x-amz-tagging",
    "x-amz-storage-class",
    "x-amz-grant-read",
    "x-amz-grant-full-control",
    "x-amz-security-token",
    "x-amz-checksum-crc32",
    "x-amz-sdk-checksum-algorithm",
    "x-amz-server-side-encryption",
    "x-amz-website-redirect-location",
    "x-amz-object-lock-mode",
    "x-amz-bypass-governance-retention",
    "x-amz-expected-bucket-owner",
    "x-amz-request-payer",
    "x-amz-trailer",
    "x-amz-unknown",
]


@pytest.mark.parametrize("name", AMZ_HEADERS)
def test_an_unsigned_amz_header_is_denied(name: str) -> None:
    """S-02"""
    caught = refusal([*signed(), (name, "x")])
    assert type(caught) is AccessDenied
    assert caught.fields["HeadersNotSigned"] == name


def test_an_unsigned_trace_id_header_is_accepted() -> None:
    assert authenticate("GET", "/key", [*signed(), ("x-amzn-trace-id", "Root=1")]).principal is OWNER


def test_the_host_must_be_signed() -> None:
    caught = refusal([*GIVEN, authorization("x-amz-content-sha256;x-amz-date", ZEROS)])
    assert caught.fields == {"HeadersNotSigned": "host"}


def test_a_session_token_is_invalid_even_when_it_is_signed() -> None:
    assert type(refusal(signed(headers=[("x-amz-security-token", "t")]))) is InvalidToken


def test_a_missing_signed_header_causes_a_signature_mismatch() -> None:
    headers = [pair for pair in signed(headers=[("content-type", "text/plain")]) if pair[0] != "content-type"]
    assert type(refusal(headers)) is SignatureDoesNotMatch


CHANGES = {
    "host": "other",
    "x-amz-date": "20130524T000001Z",
    "x-amz-content-sha256": EMPTY_SHA256,
    "x-amz-meta-a": "2",
    "content-type": "b",
}


@pytest.mark.parametrize("name", CHANGES)
def test_a_changed_header_causes_a_signature_mismatch(name: str) -> None:
    headers = signed(headers=[("x-amz-meta-a", "1"), ("content-type", "a")])
    changed = [(other, CHANGES[name] if other == name else value) for other, value in headers]
    assert changed != headers
    assert type(refusal(changed)) is SignatureDoesNotMatch


@pytest.mark.parametrize("target", ["/kez", "/key?acl", "/key?x-id=GetObject", "/key/", "//key", "/./key"])
def test_a_changed_path_or_query_causes_a_signature_mismatch(target: str) -> None:
    assert type(refusal(signed(), target)) is SignatureDoesNotMatch


@pytest.mark.parametrize("target", ["/%6bey", "/%6Bey", "/k%65%79"])
def test_an_equivalent_percent_encoding_of_the_path_is_accepted(target: str) -> None:
    """S-07"""
    assert authenticate("GET", target, signed()).principal is OWNER


@pytest.mark.parametrize("target", ["/%", "/%4", "/%zz", "/key?a=%", "/key?%g0", "/key?" + "a&" * 1001])
def test_a_malformed_path_or_query_is_an_invalid_uri(target: str) -> None:
    assert type(refusal(signed(), target)) is InvalidURI


@pytest.mark.parametrize("signature", ["", "0", ZEROS, "f" * 64, "x" * 5000, "A" * 64])
def test_a_wrong_signature_shows_what_was_signed_and_no_secret(signature: str) -> None:
    caught = refusal([*GIVEN, authorization(SIGNED, signature)])
    assert type(caught) is SignatureDoesNotMatch
    assert list(caught.fields) == [
        "AWSAccessKeyId",
        "StringToSign",
        "SignatureProvided",
        "StringToSignBytes",
        "CanonicalRequest",
        "CanonicalRequestBytes",
    ]
    assert caught.fields["SignatureProvided"] == signature
    assert bytes.fromhex(caught.fields["CanonicalRequestBytes"]).decode() == caught.fields["CanonicalRequest"]
    assert CREDENTIAL.secret_key not in "".join(caught.fields.values())
    assert CREDENTIAL.secret_key not in repr(CREDENTIAL)


def test_a_wrong_secret_and_an_unknown_key_have_different_error_codes() -> None:
    wrong = Credential(CREDENTIAL.access_key, "wrong", OWNER, 1)
    assert type(refusal(signed(credential=wrong))) is SignatureDoesNotMatch
    caught = refusal(signed(credential=Credential("AKIDUNKNOWN", CREDENTIAL.secret_key, OWNER, 1)))
    assert type(caught) is InvalidAccessKeyId
    assert caught.fields == {"AWSAccessKeyId": "AKIDUNKNOWN"}


def test_an_unknown_key_takes_the_same_work_as_a_wrong_secret() -> None:
    """S-22. Fails if the authenticator builds only the error that it raises.

    tests/api/security/test_guessing.py measures the time of both cases.
    """
    unknown = calls_to_refuse("AKIAUNKNOWN7EXAMPLES")
    assert "compare_digest" in unknown
    assert unknown == calls_to_refuse(CREDENTIAL.access_key)


def calls_to_refuse(access_key: str) -> list[str]:
    """Return the Python and C functions that are called to reject a wrong secret once the caches are warm."""
    checker, calls = authenticator(), []
    headers = joined_headers(signed(credential=Credential(access_key, "wrong", OWNER, 1)))

    def note(frame, event, function) -> None:
        if event in ("call", "c_call"):
            calls.append(frame.f_code.co_qualname if event == "call" else function.__name__)

    for profiler in (None, note):
        gc.disable()  # otherwise finalizers of other tests' objects would be recorded too
        sys.setprofile(profiler)
        try:
            with suppress(InvalidAccessKeyId, SignatureDoesNotMatch):
                checker.authenticate("GET", "/key", "", headers)
        finally:
            sys.setprofile(None)
            gc.enable()
    return calls


def test_a_rotated_secret_takes_effect_immediately() -> None:
    known = {CREDENTIAL.access_key: CREDENTIAL}
    checker = authenticator()
    checker._find_credential = known.get
    old = signed()
    assert checker.authenticate("GET", "/key", "", joined_headers(old)).principal is OWNER
    rotated = Credential(CREDENTIAL.access_key, "rotated", Principal("b" * 64), 2)
    known[CREDENTIAL.access_key] = rotated
    with pytest.raises(SignatureDoesNotMatch):
        checker.authenticate("GET", "/key", "", joined_headers(old))
    assert checker.authenticate("GET", "/key", "", joined_headers(signed(credential=rotated))).principal.id == "b" * 64


def test_a_host_rewritten_by_a_proxy_is_accepted_if_listed_in_signing_hosts() -> None:
    headers = [
        (name, "localhost:9000" if name == "host" else value) for name, value in signed(url="http://minio:9000/key")
    ]
    assert type(refusal(headers)) is SignatureDoesNotMatch
    checker = authenticator(signing_hosts=["proxy.example", "minio:9000"])
    assert checker.authenticate("GET", "/key", "", joined_headers(headers)).principal is OWNER
    with pytest.raises(SignatureDoesNotMatch):
        checker.authenticate("PUT", "/key", "", joined_headers(headers))


@pytest.mark.parametrize(("name", "value"), HOSTILE, ids=lambda text: text[:24])
def test_a_huge_malformed_header_is_rejected(name: str, value: str) -> None:
    """S-23"""
    assert refusal(signed_but_for(name, value)).status in (400, 403)


def test_twenty_thousand_unsigned_headers_do_not_change_the_signature() -> None:
    """S-29"""
    assert authenticate("GET", "/key", [*signed(), *many_headers()]).principal is OWNER
