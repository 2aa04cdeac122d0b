"""S-05: Tests over HTTP that keys are opaque and never become part of a file path.

tests/system/mutants/test_security_mutants.py shows that these tests can fail.
"""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import pytest

from tests.api.security.auth_matrix import Scene
from tests.api.security.name_check import check_keys_are_opaque, check_no_path_is_made_of_a_key
from tests.api.security.odd_names import KEYS, NO_NAMES, escaped
from tests.support.exchange import exchange
from tests.support.inventory import inventory
from tests.support.servers import RunningServer
from tests.support.signing import Draft, sign

BUCKET_NAME = re.compile(r"[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]")


@pytest.mark.ci
def test_distinct_keys_never_collide(guarded: RunningServer, client: Any) -> None:
    """S-05."""
    check_keys_are_opaque(guarded, client)


@pytest.mark.full
def test_keys_never_become_part_of_a_file_path(guarded: RunningServer, client: Any, tmp_path: Path) -> None:
    """S-05: The test uses strace, and also compares the files that exist before and after."""
    check_no_path_is_made_of_a_key(guarded, client, tmp_path)


def test_invalid_utf8_in_the_request_target_is_rejected(scene: Scene, client: Any) -> None:
    """S-05: Invalid UTF-8 in a key, a bucket name or the query gets 400. The server does not guess what was meant."""
    before = inventory(client, scene.bucket)
    targets = [target for name in NO_NAMES for target in (f"/{scene.bucket}/{name}", f"/{name}/there", f"/{name}")]
    targets += [f"/{scene.bucket}?prefix={name}" for name in NO_NAMES]
    cases = [(method, target) for target in targets for method in ("PUT", "GET", "DELETE")]
    requests = [(method, sign(Draft(method, target, body=b"body"), scene.keys).wire()) for method, target in cases]
    for case, answer in zip(cases, exchange(scene.port, requests), strict=True):
        assert (answer.status, answer.code) == (400, "InvalidURI"), case
    assert inventory(client, scene.bucket) == before


def test_illegal_unescaped_bytes_in_the_request_target_are_rejected(scene: Scene, client: Any) -> None:
    """S-05: The test sends unescaped control characters, spaces, a fragment and bytes above 127."""
    before = inventory(client, scene.bucket)
    for raw in ("a b", "a\tb", "a\x01b", "a#b", "a\x7fb", "a\xe9b", "a\xc3\xa9b"):
        wire = f"PUT /{scene.bucket}/{raw} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n".encode("latin-1")
        (answer,) = exchange(scene.port, [("PUT", wire)])
        assert answer.status == 400, repr(raw)
    assert inventory(client, scene.bucket) == before


def test_buckets_with_invalid_names_can_be_neither_created_nor_found(scene: Scene, client: Any) -> None:
    """S-05: Such buckets can be neither created nor found. Text after an escaped slash never becomes a key."""
    before = inventory(client, scene.bucket)
    names = [key for key in KEYS if key.strip("/") and not BUCKET_NAME.fullmatch(key)]
    for method in ("PUT", "GET", "DELETE"):
        drafts = [Draft(method, "/" + escaped(name).replace("/", "%2F")) for name in names]
        requests = [(method, sign(draft, scene.keys).wire()) for draft in drafts]
        for name, answer in zip(names, exchange(scene.port, requests), strict=True):
            assert answer.code == ("InvalidBucketName" if method == "PUT" else "NoSuchBucket"), f"{method} {name!r}"
    assert inventory(client, scene.bucket) == before
