"""Verifies that each safeguard of a gateway is needed. reliability/power/test_gateway.py has the mutants of its syncs."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from pathlib import Path

import pytest

from tests.support.waiting import LONG_PATIENCE_S
from tests.system.mutants.conftest import StartMutant
from tests.system.reliability.concurrency import gateway_checks as checks

pytestmark = pytest.mark.full

LOST = "the other program's change is lost"
CASES = [
    ("displaced_files_are_not_compared", partial(checks.check_change_just_before_the_swap, operation="put_object"), LOST),
    ("displaced_files_are_not_compared", partial(checks.check_change_just_before_the_swap, operation="delete_object"), LOST),
    ("scans_take_no_lock", partial(checks.check_scan_during_a_write, wait_s=LONG_PATIENCE_S), "the scan took the write"),
    ("readers_take_no_lock", partial(checks.check_read_during_a_write, wait_s=LONG_PATIENCE_S), "the headers are not"),
    ("marks_are_not_checked", checks.check_folder_without_its_mark, "the scan took the missing folder"),
]  # fmt: skip


@pytest.mark.parametrize(("mutant", "check", "complaint"), CASES, ids=[each[0] for each in CASES])
def test_gateway_without_a_safeguard_is_detected(
    start_mutant: StartMutant, tmp_path: Path, mutant: str, check: Callable[[checks.Site], None], complaint: str
) -> None:
    with (
        checks.Site.started(partial(start_mutant, mutant), tmp_path / "root") as site,
        pytest.raises(AssertionError, match=f"^{complaint}"),
    ):
        check(site)


def test_reader_that_tries_again_without_the_lock_is_detected(start_mutant: StartMutant, tmp_path: Path) -> None:
    start = partial(start_mutant, "retries_take_no_lock")
    with pytest.raises(AssertionError, match="^the writers have starved the reader"):
        checks.check_read_of_a_key_that_is_always_rewritten(start, tmp_path, LONG_PATIENCE_S)
