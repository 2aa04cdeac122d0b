"""The signer cache gives the same result as full verification for a request that is signed like earlier ones."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given, strategies as st

from bleepstore.auth.canonical import joined_headers
from bleepstore.auth.credentials import Credential
from bleepstore.auth.sigv4 import Authenticator
from bleepstore.domain.errors import S3Error
from tests.support.signing import STREAMING, Draft, Keys, Signed, sign
from tests.unit.auth.examples import CREDENTIAL, NOW_S, REGION

KEYS = Keys(CREDENTIAL.access_key, CREDENTIAL.secret_key)
HEADERS = [("x-amz-meta-a", "b"), ("User-Agent", "sdk/1.0")]


def draft(method: str = "GET", target: str = "/bucket/key", **fields: Any) -> Draft:
    return Draft(method, target, **{"headers": list(HEADERS), "moment_s": NOW_S, **fields})


def authenticator(*, examines_fully: bool) -> Authenticator:
    made = Authenticator({CREDENTIAL.access_key: CREDENTIAL}.get, REGION, (), lambda: NOW_S)
    if examines_fully:
        made.report_stages(lambda _stage, _seconds: None, 1)  # timed requests are always verified in full
    return made


def verdict(by: Authenticator, request: Signed) -> object:
    """Return the caller and the payload mode, or the error with its message and fields."""
    headers = joined_headers((name.lower(), value) for name, value in request.headers)
    try:
        found = by.authenticate(request.method, request.path, "&".join(request.query), headers)
    except S3Error as error:
        return type(error), error.message, error.fields
    seed = None if found.seed is None else found.seed.chunk("0" * 64)
    return found.principal, found.payload, found.is_presigned, seed


PARTS = st.sampled_from(
    [
        "",
        " ",
        "  b",
        "b ",
        "\t",
        "x-amz-meta-a",
        "20130524T000001Z",
        "20130524T001501Z",
        "20130525T000000Z",
        "eu",
        "%",
        "é",
    ]
)


@given(
    st.sampled_from(["GET", "PUT"]),
    st.sampled_from(
        [
            "/",
            "/b/k",
            "/b/a%20b",
            "/b/a+b",
            "/b/%zz",
            "/b?prefix=a%2Fb&list-type=2",
            "/b?acl",
            "/b?X-Amz-Date=1",
            "/b?%%",
        ]
    ),
    st.lists(st.tuples(st.integers(0, 6), PARTS), max_size=2),
)
def test_the_cache_agrees_with_full_verification_on_altered_requests(
    method: str, target: str, changes: list[tuple[int, str]]
) -> None:
    """Each change alters the value of one header after the request is signed."""
    request = sign(draft(method, target), KEYS, unsigned=["user-agent"])
    for number, value in changes:
        place = number % len(request.headers)
        name, old = request.headers[place]
        request.headers[place] = (name, value if number < len(request.headers) else old + value)
    assert verdict(authenticator(examines_fully=False), request) == verdict(authenticator(examines_fully=True), request)


@pytest.mark.parametrize(
    ("request_", "unsigned"),
    [
        (draft(), []),
        (draft(), ["x-amz-meta-a"]),
        (draft(), ["host"]),
        (draft(), ["x-amz-content-sha256"]),
        (draft(headers=[("x-amz-security-token", "t")]), []),
        (draft(headers=[("x-amz-meta-a", "a  b")]), []),
        (draft(payload_hash=STREAMING), []),
        (draft(payload_hash="unheard-of"), []),
        (draft(region="elsewhere"), []),
        (draft(service="ec2"), []),
        (draft(scope_date="20130523"), []),
        (draft(moment_s=NOW_S - 899), []),
        (draft(moment_s=NOW_S - 901), []),
        (draft(moment_s=NOW_S + 901), []),
    ],
)
def test_the_cache_agrees_with_full_verification_on_client_mistakes(request_: Draft, unsigned: list[str]) -> None:
    known, fully = authenticator(examines_fully=False), authenticator(examines_fully=True)
    verdict(known, sign(draft(), KEYS, unsigned=["user-agent"]))
    for keys in (KEYS, Keys(KEYS.access_key, "guessed"), Keys("AKIANOBODY", "guessed")):
        request = sign(request_, keys, unsigned=["user-agent", *unsigned])
        assert verdict(known, request) == verdict(fully, request)


def test_typical_requests_skip_full_verification(monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise the tests above would compare full verification with itself."""
    known = authenticator(examines_fully=False)
    requests = [sign(draft(target=f"/bucket/{number}"), KEYS, unsigned=["user-agent"]) for number in range(3)]
    monkeypatch.setattr(Authenticator, "_verify", None)
    for request in requests:
        assert isinstance(verdict(known, request), tuple)


def test_the_cache_accepts_a_session_token_only_if_valid_and_signed() -> None:
    def find_session(_: str, token: str) -> Credential | None:
        return CREDENTIAL if token == "token" else None

    by = Authenticator({}.get, REGION, (), lambda: NOW_S, find_session)
    request = sign(draft(headers=[*HEADERS, ("x-amz-security-token", "token")]), KEYS)
    headers = joined_headers((name.lower(), value) for name, value in request.headers)

    def known(given: dict[str, str]) -> object:
        return by._authenticate_known(request.method, request.path, "", given, given["authorization"], REGION)

    assert known(dict(headers)) == by.authenticate(request.method, request.path, "", headers)
    assert known({**headers, "x-amz-security-token": "other"}) is None
    unsigned = sign(draft(), KEYS)
    stripped = joined_headers((name.lower(), value) for name, value in unsigned.headers)
    assert known({**stripped, "x-amz-security-token": "token"}) is None


def test_a_signer_that_another_api_accepts_in_any_region_stays_bound_to_the_region_for_s3() -> None:
    by, request = authenticator(examines_fully=False), sign(draft(region="eu-west-3"), KEYS)
    headers = joined_headers((name.lower(), value) for name, value in request.headers)
    assert by.authenticate_for(["s3"], request.method, request.path, "", headers).principal == CREDENTIAL.principal
    with pytest.raises(S3Error, match="region"):
        by.authenticate(request.method, request.path, "", headers)
    for services, path in (["iam"], request.path), (["s3"], "/another"):
        with pytest.raises(S3Error):
            by.authenticate_for(services, request.method, path, "", headers)
