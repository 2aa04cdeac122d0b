"""S-02: Tests that a header which changes the effect of a request is accepted only if the signature covers it.

tests/system/mutants/test_security_mutants.py shows that these tests can fail.
"""

from __future__ import annotations

from typing import Any

import pytest

from tests.api.security.auth_matrix import Scene
from tests.api.security.unsigned_header_checks import HEADERS, check_unsigned_headers, draft_with
from tests.support.exchange import exchange
from tests.support.inventory import inventory
from tests.support.signing import Sign, presign, sign


@pytest.mark.parametrize("by", [sign, presign])
def test_request_with_an_unsigned_amz_header_is_denied(scene: Scene, client: Any, by: Sign) -> None:
    """S-02: An unsigned x-amz-copy-source on a presigned PUT could otherwise read any of the signer's objects."""
    before = inventory(client, scene.bucket)
    check_unsigned_headers(scene, by)
    assert inventory(client, scene.bucket) == before


@pytest.mark.parametrize("by", [sign, presign])
def test_signed_amz_headers_pass_authentication(scene: Scene, by: Sign) -> None:
    """S-02: This control shows that the missing signature causes the denial. The headers' effects are not checked."""
    drafts = [draft_with(scene, "PUT", "/{bucket}/new", header) for header in HEADERS]
    answers = exchange(scene.port, [(each.method, by(each, scene.keys).wire()) for each in drafts])
    for draft, answer in zip(drafts, answers, strict=True):
        assert b"HeadersNotSigned" not in answer.body, draft.headers
        assert answer.code != "SignatureDoesNotMatch", draft.headers


@pytest.mark.parametrize("by", [sign, presign])
@pytest.mark.parametrize(
    "header", [("x-amzn-trace-id", "Root=1"), ("x-forwarded-for", "10.0.0.1"), ("Range", "bytes=0-1")]
)
def test_trace_forwarding_and_range_headers_need_no_signature(scene: Scene, by: Sign, header: tuple[str, str]) -> None:
    draft = draft_with(scene, "GET", "/{bucket}/there", header)
    (answer,) = exchange(scene.port, [("GET", by(draft, scene.keys, unsigned=[header[0]]).wire())])
    assert answer.status in (200, 206)
