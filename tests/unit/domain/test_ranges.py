"""Byte ranges of reads and of part copies."""

from __future__ import annotations

import pytest
from hypothesis import given, strategies as st

from bleepstore.domain.errors import InvalidArgument, InvalidRange
from bleepstore.domain.ranges import ByteRange, parse_copy_source_range, parse_range
from tests.unit.domain.read_headers import LONG_RANGES


@pytest.mark.parametrize(
    ("header", "expected"),
    [
        ("bytes=0-0", (0, 1)),
        ("bytes=0-9", (0, 10)),
        ("bytes=3-5", (3, 3)),
        ("bytes=3-", (3, 7)),
        ("bytes=9-", (9, 1)),
        ("bytes=9-9", (9, 1)),
        ("bytes=0-10", (0, 10)),
        ("bytes=5-99999999999999999999999", (5, 5)),
        ("bytes=-1", (9, 1)),
        ("bytes=-10", (0, 10)),
        ("bytes=-11", (0, 10)),
        ("Bytes=0-1", (0, 2)),
        ("bytes=00-01", (0, 2)),
    ],
)
def test_a_valid_range_gives_its_start_and_length(header: str, expected: tuple[int, int]) -> None:
    assert parse_range(header, 10) == ByteRange(*expected)


@pytest.mark.parametrize(
    "header",
    [
        None,
        "",
        "bytes",
        "bytes=",
        "bytes=-",
        "bytes=a-b",
        "bytes=1",
        "bytes=5-3",
        "bytes=0-1,3-4",
        "bytes=0-1,",
        "bytes= 0-1",
        "bytes=0 - 1",
        "bytes=--1",
        "bytes=-1-",
        "bytes=+1-2",
        "bytes=1-2-3",
        "bytes=²-³",
        "bytes=0x1-2",
        "items=0-1",
        "0-1",
        "bytes=1-" + "9" * 5000,
    ],
)
def test_a_malformed_or_multiple_range_is_ignored(header: str | None) -> None:
    assert parse_range(header, 10) is None


@pytest.mark.parametrize("header", ["bytes=10-", "bytes=10-20", "bytes=-0", "bytes=99999999999999999999-"])
def test_a_range_without_bytes_is_unsatisfiable(header: str) -> None:
    with pytest.raises(InvalidRange) as refusal:
        parse_range(header, 10)
    assert refusal.value.headers == (("Content-Range", "bytes */10"),)
    assert refusal.value.fields == {"RangeRequested": header, "ActualObjectSize": "10"}


@pytest.mark.parametrize("header", ["bytes=0-", "bytes=0-0", "bytes=-0", "bytes=5-"])
def test_a_range_that_begins_in_an_empty_object_is_unsatisfiable(header: str) -> None:
    with pytest.raises(InvalidRange) as refusal:
        parse_range(header, 0)
    assert refusal.value.headers == (("Content-Range", "bytes */0"),)


def test_a_suffix_range_of_an_empty_object_selects_the_whole_object() -> None:
    """A suffix range with a non-zero length is satisfiable (RFC 9110, 14.1.2).

    AWS responds with 200, and Parquet readers depend on that.
    """
    assert parse_range("bytes=-1", 0) is None


def test_content_range_names_the_last_byte_and_the_size() -> None:
    assert ByteRange(3, 3).content_range(10) == "bytes 3-5/10"


@given(st.integers(0, 60), st.integers(0, 60), st.binary(max_size=50))
def test_a_range_selects_the_same_bytes_as_a_python_slice(first: int, last: int, data: bytes) -> None:
    expected = data[first : last + 1]
    if first > last:
        assert parse_range(f"bytes={first}-{last}", len(data)) is None
    elif not expected:
        with pytest.raises(InvalidRange):
            parse_range(f"bytes={first}-{last}", len(data))
    else:
        span = parse_range(f"bytes={first}-{last}", len(data))
        assert span is not None
        assert data[span.start : span.start + span.length] == expected


def test_a_copy_source_range_is_first_to_last() -> None:
    assert parse_copy_source_range("bytes=0-9", 10) == ByteRange(0, 10)
    assert parse_copy_source_range("bytes=3-3", 10) == ByteRange(3, 1)


@pytest.mark.parametrize(
    "header", ["bytes=0-", "bytes=-5", "0-5", "bytes=5-3", "bytes=0-1,2-3", "bytes=a-b", "", "bytes=0-0 "]
)
def test_another_form_of_copy_source_range_is_an_invalid_argument(header: str) -> None:
    with pytest.raises(InvalidArgument) as refusal:
        parse_copy_source_range(header, 10)
    assert refusal.value.fields["ArgumentName"] == "x-amz-copy-source-range"


@pytest.mark.parametrize(("header", "size"), [("bytes=0-10", 10), ("bytes=10-12", 10), ("bytes=0-0", 0)])
def test_a_copy_source_range_beyond_the_end_is_an_invalid_range(header: str, size: int) -> None:
    with pytest.raises(InvalidRange):
        parse_copy_source_range(header, size)


@pytest.mark.parametrize("header", LONG_RANGES, ids=lambda header: header[:16])
def test_a_64_kib_range_is_ignored(header: str) -> None:
    """S-23"""
    assert parse_range(header, 10) is None
