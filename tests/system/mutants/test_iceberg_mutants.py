"""Verifies that the check of concurrent commits to an Iceberg table detects lost commits and broken pointers."""

from __future__ import annotations

import pytest

from tests.system.iceberg.commit_checks import Writers
from tests.system.mutants.conftest import StartMutant


@pytest.mark.parametrize(
    ("mutant", "complaint"),
    [
        ("if_match_is_ignored", "^lost: "),
        ("applied_writes_are_refused", "^(unreadable: |refused but applied: |a commit was applied twice)"),
    ],
)
def test_a_faulty_conditional_write_is_detected(start_mutant: StartMutant, mutant: str, complaint: str) -> None:
    writers = Writers([start_mutant(mutant)])
    with pytest.raises(AssertionError, match=complaint), writers.writing():
        writers.wait_for(20)
