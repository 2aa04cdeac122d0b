"""Tests how the pages of another service's listing are followed (I16)."""

from __future__ import annotations

import pytest

from bleepstore.s3_client.listing import NO_CONTINUATION, all_pages
from bleepstore.util.xml_reader import parse

MORE = b"<Page><IsTruncated>true</IsTruncated><NextContinuationToken>%b</NextContinuationToken></Page>"


def test_a_listing_that_returns_to_an_earlier_page_is_rejected() -> None:
    following = {"": b"a", "a": b"b", "b": b"a"}
    pages = all_pages(lambda markers: parse(MORE % following[dict(markers).get("continuation-token", "")]))
    assert [next(pages).markers[0][1] for _ in following] == ["a", "b", "a"]
    with pytest.raises(ValueError, match=NO_CONTINUATION):
        next(pages)
