"""Tests for the request head parser: any input gives either a parsed head or an S3 error (S-23, S-24, S-29)."""

from __future__ import annotations

import contextlib

import pytest
from hypothesis import given, strategies as st

from bleepstore.domain.errors import S3Error
from bleepstore.server.http.parser import HeadReader, check_arriving, method_and_path
from tests.system.server.http.hostile_heads import HOSTILE_SECTIONS, LIMITS, outcome

HEAD = (
    b"PUT /bucket/key?versionId=1 HTTP/1.1\r\nHost: localhost:9000\r\nContent-Length: 5\r\nExpect: 100-continue\r\n"
    b"x-amz-meta-my_key: \xff\r\nConnection: keep-alive"
)
PIECES = st.sampled_from(
    [b"\r\n", b"\n", b"\r", b" ", b"\t", b":", b"\0", b"chunked", b"Transfer-Encoding: ", b"Host: ", b"5"]
)


@given(st.binary(max_size=300))
def test_arbitrary_bytes_are_parsed_or_raise_an_s3_error(block: bytes) -> None:
    outcome(block)
    method_and_path(block)
    if block:
        with contextlib.suppress(S3Error):
            check_arriving(block, LIMITS)


@given(st.lists(st.tuples(st.integers(0, len(HEAD)), PIECES | st.binary(max_size=3)), max_size=4))
def test_mutated_head_is_rejected_or_unambiguous(mutations: list[tuple[int, bytes]]) -> None:
    block = HEAD
    for place, piece in mutations:
        block = block[:place] + piece + block[place + len(piece) :]
    head = outcome(block)
    if head is None:
        return
    names = [name.lower() for name, _ in head.headers]
    assert names.count("host") == 1 or head.minor_version == 0
    assert names.count("content-length") <= 1
    assert not (head.is_chunked and head.content_length is not None)
    assert head.is_chunked == ("transfer-encoding" in names)
    for name, value in head.headers:
        assert not set(name) & set(" \t:\r\n\0")
        assert not set(value) & set("\r\n\0")


@given(st.integers(1, len(HEAD) - 1))
def test_no_prefix_of_a_valid_head_is_rejected(cut: int) -> None:
    check_arriving(HEAD[:cut], LIMITS)


def test_valid_head_is_parsed() -> None:
    head = HeadReader(LIMITS).read(HEAD)
    assert (head.method, head.target, head.minor_version) == ("PUT", "/bucket/key?versionId=1", 1)
    assert (head.content_length, head.is_chunked) == (5, False)
    assert head.expects_continue
    assert head.keeps_alive
    assert head.headers[3] == ("x-amz-meta-my_key", "\xff")


@pytest.mark.parametrize("section", HOSTILE_SECTIONS, ids=range(len(HOSTILE_SECTIONS)))
def test_pathological_header_section_is_rejected(section: bytes) -> None:
    """S-23."""
    assert outcome(b"GET / HTTP/1.1\r\n" + section) is None
