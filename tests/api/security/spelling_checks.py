"""S-07: checks that all encodings of a request target are signed, authorised and stored alike."""

from __future__ import annotations

import itertools
from typing import Any
from urllib.parse import unquote_to_bytes

from tests.api.security.auth_matrix import Scene
from tests.api.security.name_check import Asking, body_of, fresh_bucket
from tests.api.security.odd_names import escaped
from tests.support.exchange import exchange
from tests.support.servers import RunningServer
from tests.support.signing import Draft, Sign

# Keys as they appear in a request target. Some decode to the same key, but most do not.
SPELLINGS = (
    "a/b", "a%2Fb", "a%2fb", "%61/b", "%61%2F%62", "a%252Fb", "a%252fb", "a%25252Fb", "a//b", "a%2F/b", "a/./b", "a/%2E/b",
    "a/../b", "a/%2e%2e/b", "a%2F..%2Fb", "b", "./b", "../b", "a\\b", "a%5Cb", "a;b", "a%3Bb", "a%3bb", "a;b/c", "a+b", "a%2Bb",
    "a%20b", "a%2520b", "a%3Fb", "a%253Fb", "a", "a/", "a%2F", "/a", "A/b", "caf%C3%A9", "caf%c3%a9", "cafe%CC%81", "~x", "%7Ex",
    "%7ex", "a&b", "a%26b", "a=b", "a%3Db", "*", "%2A", "'", "%27", "(x)", "%28x%29", "!", "%21", "a:b", "a%3Ab", "a@b", "$,b", "%24,b",
    "a%00", "a%0A", "a%0D%0A", "%25", "%2525", "a%23b", "%EF%BC%8F", "%EF%BF%BD", "%C2%A0", "|", "%7C", "[x]", "{x}", "^", "`",
)  # fmt: skip


def key_of(spelling: str) -> str:
    return unquote_to_bytes(spelling).decode()


def store_spelled(server: RunningServer, client: Any) -> str:
    """Create a bucket that has an object with unique content for every key that a spelling decodes to."""
    bucket = fresh_bucket(client)
    Asking(server, bucket).all("PUT", sorted({key_of(spelling) for spelling in SPELLINGS}), escaped, body_of)
    return bucket


def check_spellings(scene: Scene, stored: str, by: Sign) -> None:
    """Send each spelling with the signature of each other one.

    It must be rejected, or return the key that both mean.
    """
    pairs = list(itertools.product(SPELLINGS, repeat=2))
    requests = []
    for signed_for, sent_as in pairs:
        signed = by(Draft("GET", f"/{stored}/{signed_for}"), scene.keys)
        signed.path = f"/{stored}/{sent_as}"
        requests.append(("GET", signed.wire()))
    for (signed_for, sent_as), answer in zip(pairs, exchange(scene.port, requests), strict=True):
        if key_of(signed_for) == key_of(sent_as):
            assert answer.status == 200, f"{sent_as}: {answer.status} {answer.code}"
            assert answer.body == body_of(key_of(sent_as)), f"{sent_as} has another key's bytes"
        else:
            assert (answer.status, answer.code) == (403, "SignatureDoesNotMatch"), f"{signed_for} sent as {sent_as}"
