"""Determining the client's address behind proxies."""

from __future__ import annotations

import pytest

from bleepstore.s3.parsing.proxies import TrustedProxies
from bleepstore.s3.request import Headers

PROXIES = TrustedProxies(["10.0.0.0/8", "fd00::/8", "192.0.2.7"])


@pytest.mark.parametrize(
    ("peer", "forwarded", "client"),
    [
        ("10.1.2.3", "203.0.113.9", "203.0.113.9"),
        ("10.1.2.3", "203.0.113.9, 10.9.9.9", "203.0.113.9"),
        ("10.1.2.3", "6.6.6.6, 203.0.113.9, 10.9.9.9,192.0.2.7", "203.0.113.9"),  # the first entry is forged
        ("10.1.2.3", "10.4.4.4", "10.4.4.4"),  # all are proxies, so the farthest is the client
        ("203.0.113.1", "6.6.6.6", "203.0.113.1"),  # the header of an untrusted peer is ignored
        ("192.0.2.8", "6.6.6.6", "192.0.2.8"),
        ("fd00::1", "[2001:db8::5]:4711", "2001:db8::5"),
        ("fd00::1", "203.0.113.9:4711", "203.0.113.9"),
        ("10.1.2.3", "2001:db8::5", "2001:db8::5"),
        ("::ffff:10.1.2.3", "::ffff:203.0.113.9", "203.0.113.9"),
        ("10.1.2.3", "unknown", "10.1.2.3"),
        ("10.1.2.3", "203.0.113.9, _hidden", "10.1.2.3"),
        ("10.1.2.3", "", "10.1.2.3"),
        ("10.1.2.3", ",,,", "10.1.2.3"),
        ("10.1.2.3", "203.0.113.9\x00", "10.1.2.3"),
    ],
)
def test_the_client_is_the_nearest_address_that_is_not_a_trusted_proxy(peer: str, forwarded: str, client: str) -> None:
    assert PROXIES.client(Headers([("X-Forwarded-For", forwarded)]), peer) == client


def test_repeated_forwarded_for_headers_form_one_list() -> None:
    headers = Headers(
        [("x-forwarded-for", "6.6.6.6"), ("X-Forwarded-For", "203.0.113.9"), ("x-forwarded-for", "10.1.1.1")]
    )
    assert PROXIES.client(headers, "10.2.2.2") == "203.0.113.9"


def test_without_a_forwarded_for_header_the_client_is_the_peer() -> None:
    assert PROXIES.client(Headers([]), "10.1.2.3") == "10.1.2.3"
