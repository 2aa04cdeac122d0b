"""The regular expression for typical presigned queries gives the same result as the general parser."""

from __future__ import annotations

import pytest
from hypothesis import example, given, settings, strategies as st

from bleepstore.auth.canonical import query_pairs
from bleepstore.auth.presigned_parser import (
    _PLAIN_QUERY,
    SIGNATURE_CHARS,
    PresignedQuery,
    cached_presigned_query,
    presigned_claim,
)
from bleepstore.domain.errors import S3Error

REGION = "us-east-1"
SIGNATURE = "0" * SIGNATURE_CHARS
GOOD = (
    "X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=KEY%2F20260401%2Fus-east-1%2Fs3%2Faws4_request"
    "&X-Amz-Date=20260401T120000Z&X-Amz-Expires=3600&X-Amz-SignedHeaders=host"
)
NOW_S = 1_775_044_800.0

parts = st.sampled_from(
    ["", "a", "AK.-_~9", "x" * 300, "%41", "20260401", "host", "b%3Ba", "a%3Bb", "0", "00060", "700000"]
)


@given(
    st.sampled_from(
        ["KEY", "20260401", "us-east-1", "%2Fs3", "aws4_request", "20260401T120000Z", "3600", "host", "%2F", "&"]
    ),
    parts,
)
@example("host", "content-type%3Bhost")
@example("KEY", "k" * 216)  # makes the whole credential 256 characters long
@example("KEY", "k" * 217)
@example("3600", "604801")
@example("20260401T120000Z", "20269901T120000Z")
@example("us-east-1", "eu-west-1")
@settings(max_examples=3 * settings().max_examples)
def test_the_cached_query_parser_agrees_with_the_general_parser(old: str, new: str) -> None:
    before = GOOD.replace(old, new)
    raw = f"{before}&X-Amz-Signature={SIGNATURE}"
    form, signature = cached_presigned_query(raw, REGION)
    try:
        expected = presigned_claim(query_pairs(raw), {}, REGION, NOW_S)
    except S3Error:
        assert form is None or refused(form)
        return
    assert form is not None
    assert form.claim(signature, {}, NOW_S) == expected


def refused(form: PresignedQuery) -> bool:
    try:
        form.claim(SIGNATURE, {}, NOW_S)
    except S3Error:
        return True
    return False


@pytest.mark.parametrize(
    ("more", "is_plain"),
    [("", True), ("%3Bx-amz-date", True), ("&X-Amz-Expires=1", False), ("&x-id=GetObject", False), ("%3bhost", False)],
)
def test_the_regular_expression_matches_only_typical_presigned_queries(more: str, is_plain: bool) -> None:
    assert (_PLAIN_QUERY(GOOD + more) is not None) == is_plain
