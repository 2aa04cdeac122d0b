"""What a command trusts with --cert-file."""

from __future__ import annotations

import http.client
import ssl
from contextlib import closing, nullcontext
from urllib.parse import urlsplit

import pytest
from cryptography.x509 import DNSName

from bleepstore.cli.trust import trusting
from tests.support.webhooks import Receiver
from tests.system.server.certificates import LOOPBACK, signed


@pytest.mark.parametrize(
    ("served", "trusted", "refusal"),
    [
        ("right-name", "authority", None),
        ("other-name", "other-name", None),
        ("other-name", "other-name authority", None),
        ("self-signed", "self-signed", None),
        ("other-name", "authority", "mismatch"),
        ("other-name", "right-name authority", "mismatch"),
        ("self-signed", "authority", "self.signed"),
    ],
)
def test_only_the_servers_own_certificate_is_valid_under_any_name(tmp_path, served, trusted, refusal):
    authority = signed(tmp_path / "authority", DNSName("authority.test"), None)
    signed(tmp_path / "right-name", LOOPBACK, authority)
    signed(tmp_path / "other-name", DNSName("other.test"), authority)
    signed(tmp_path / "self-signed", DNSName("self.test"), None)
    (file := tmp_path / "trusted").write_text("".join((tmp_path / name).read_text() for name in trusted.split()))
    with Receiver(tmp_path / served) as server:
        client = http.client.HTTPSConnection("127.0.0.1", urlsplit(server.url).port, context=trusting(str(file)))
        with closing(client), pytest.raises(ssl.SSLError, match=refusal) if refusal else nullcontext():
            client.request("POST", "/", b"{}")
            assert client.getresponse().status < 300
