"""R-10 over HTTP: a body that does not match its request's headers gets a specific error and leaves nothing behind.

tests/system/mutants/test_body_mutants.py proves that these tests can fail.
"""

from __future__ import annotations

import base64
import hashlib
from typing import Any

import pytest

from tests.conftest import StartServer
from tests.support.signing import Draft, Keys, sign
from tests.system.reliability.requests.wrong_bodies import BODY, TABLE, Row
from tests.system.reliability.requests.wrong_body_checks import answer_to, check_wrong_bodies, new_place


@pytest.mark.parametrize("inline_max_bytes", [65_536, 8], ids=["inline", "as a file"])
def test_body_that_does_not_match_its_headers_is_rejected(start_server: StartServer, inline_max_bytes: int) -> None:
    """R-10: every mismatch gets the right error, as an object and as a part. The existing object is unchanged."""
    server = start_server("--storage.inline_max_bytes", str(inline_max_bytes), workers=2)
    check_wrong_bodies(server)


@pytest.mark.parametrize("row", [row for row in TABLE if row.expected is None], ids=lambda row: row.name)
def test_body_that_matches_its_headers_is_stored(server: Any, s3: Any, row: Row) -> None:
    """R-10: matching bodies are accepted, which proves that the mismatch causes the rejections."""
    bucket, targets = new_place(s3)
    keys = Keys(server.access_key, server.secret_key)
    for target in targets:
        answer = answer_to(server.port, row.make(target, keys))
        assert answer.status == 200, answer.code
        assert answer.header("etag") == f'"{hashlib.md5(BODY).hexdigest()}"'
    assert s3.get_object(Bucket=bucket, Key="there")["Body"].read() == BODY


def test_delete_objects_body_is_verified_against_its_digests_and_length(server: Any, s3: Any) -> None:
    """R-10: a DeleteObjects request whose body was altered in transit deletes nothing."""
    bucket, _ = new_place(s3)
    document = b"<Delete><Object><Key>there</Key></Object></Delete>"
    other = base64.b64encode(hashlib.md5(b"another").digest()).decode()
    keys = Keys(server.access_key, server.secret_key)
    drafts = {
        "BadDigest": Draft("POST", f"/{bucket}?delete", [("Content-MD5", other)], document),
        "InvalidRequest": Draft("POST", f"/{bucket}?delete", [], document),
        "XAmzContentSHA256Mismatch": Draft(
            "POST", f"/{bucket}?delete", [("Content-MD5", _md5(document))], document, payload_hash="0" * 64
        ),
        "IncompleteBody": Draft("POST", f"/{bucket}?delete", [("Content-MD5", _md5(document)), ("Content-Length", "99")], document),
    }  # fmt: skip
    for code, draft in drafts.items():
        answer = answer_to(server.port, sign(draft, keys, unsigned=["content-length"]).wire())
        assert (answer.status, answer.code) == (400, code)
    assert s3.get_object(Bucket=bucket, Key="there")["Body"].read() == b"as it was"


def _md5(document: bytes) -> str:
    return base64.b64encode(hashlib.md5(document).digest()).decode()
