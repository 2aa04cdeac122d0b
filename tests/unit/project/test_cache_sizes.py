"""R-35: a few large entries fill a cache as many small ones do."""

from __future__ import annotations

import json
from collections.abc import Callable

import pytest

from bleepstore.auth import signer_cache
from bleepstore.domain.config import cors, lifecycle, replication, website
from bleepstore.domain.policy import abac
from bleepstore.metadata.sql import rows
from bleepstore.server.http import parser

ENTRIES = 30
LARGE_CHARS = 400_000

# Each function looks up an entry that contains the given text.
CACHES: dict[str, Callable[[str], object]] = {
    "attributes": lambda text: rows._load_attributes(json.dumps([[], [["name", text]], "STANDARD", None])),
    "bucket tags": lambda text: abac._tags(json.dumps([["name", text]])),
    "cors": lambda text: cors.load(json.dumps([[[text], ["GET"], [], [], None, None]])),
    "header names": lambda text: parser._known_names((text,)),
    "lifecycle": lambda text: lifecycle.load(lifecycle.dump(lifecycle.Configuration((lifecycle.Rule(text, True),)))),
    "replication": lambda text: replication.load(json.dumps({"role": text, "rules": []})),
    "tags": lambda text: rows._load_pairs(json.dumps([["name", text]])),
    "website": lambda text: website.load(json.dumps([text, None, [], None])),
}


@pytest.mark.parametrize("name", CACHES)
def test_only_large_entries_evict_an_earlier_one(name: str) -> None:
    look_up = CACHES[name]
    for chars, is_kept in ((LARGE_CHARS, False), (1, True)):
        first = look_up("first")
        for number in range(ENTRIES):
            look_up(f"{number}{'x' * chars}")
        assert (look_up("first") is first) == is_kept


def test_signers_with_their_own_lists_of_headers_evict_an_earlier_one() -> None:
    """Anybody can send these, and each list remembers the names of further headers."""

    def signer(header: str) -> object:
        before = f"AWS4-HMAC-SHA256 Credential=key/20260101/us-east-1/s3/aws4_request, SignedHeaders=host;{header}, "
        return signer_cache.known_signer(f"{before}Signature={'0' * 64}", "us-east-1")[0]

    first = signer("x-first")
    assert first is not None
    for number in range(1_000):
        signer(f"x-{number}")
    assert signer("x-first") is not first
