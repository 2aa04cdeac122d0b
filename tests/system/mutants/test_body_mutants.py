"""Verifies that the checks for R-09 and R-10 detect a server that accepts a truncated or altered body."""

from __future__ import annotations

import pytest

from tests.system.mutants.conftest import StartMutant
from tests.system.reliability.requests.body_check import check_cut_bodies
from tests.system.reliability.requests.wrong_body_checks import check_wrong_bodies


@pytest.mark.parametrize(
    ("mutant", "stored"),
    [
        ("bodies_are_not_counted", "a body with a length"),
        ("chunked_bodies_end_quietly", "a chunked body"),
        ("aws_chunks_need_no_end", "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"),
    ],
)
def test_server_that_accepts_truncated_bodies_is_detected(start_mutant: StartMutant, mutant: str, stored: str) -> None:
    """R-09."""
    server = start_mutant(mutant)
    with pytest.raises(AssertionError, match=rf"^{stored}( cut|, whole) at \d+: 200"):
        check_cut_bodies(server, server.client())


def test_payload_byte_count_rejects_truncated_bodies_that_the_body_reader_misses(start_mutant: StartMutant) -> None:
    """R-09, I10: even if the body reader ignores a dead client, the payload's own byte count rejects the body."""
    server = start_mutant("short_bodies_end_quietly")
    check_cut_bodies(server, server.client())


def test_server_that_skips_digest_checks_is_detected(start_mutant: StartMutant) -> None:
    """R-10."""
    server = start_mutant("digests_are_not_compared")
    with pytest.raises(AssertionError, match="^a longer body: 200"):
        check_wrong_bodies(server)
