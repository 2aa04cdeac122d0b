"""C-16: the commit protocol is safe in every interleaving, and it needs each of its safeguards."""

from __future__ import annotations

import pytest

from tests.system.reliability.models.commit_model import Protocol, explore

MISSING = "the key refers to a missing blob"


def test_no_reachable_state_violates_an_invariant() -> None:
    verdict = explore(Protocol())
    assert (verdict.violation, verdict.trace) == ("", ())
    assert verdict.states > 10_000


@pytest.mark.parametrize(
    ("safeguard", "violation"),
    [
        ("stores_before_commit", MISSING),
        ("answers_after_commit", "an acknowledged request was not applied"),
        ("has_operation_ids", "a request was applied twice"),
        ("condemns_before_deleting", MISSING),
        ("commit_rejects_condemned", MISSING),
    ],
)
def test_the_model_finds_a_violation_without_any_one_safeguard(safeguard: str, violation: str) -> None:
    verdict = explore(Protocol(**{safeguard: False}))
    assert verdict.violation == violation, verdict.trace
