"""A gateway's writes meet other programs, scans and readers. tests/system/mutants shows that each check can fail."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.conftest import StartServer
from tests.system.reliability.concurrency import gateway_checks as checks

pytestmark = pytest.mark.full

WAIT_S = 3  # a correct server waits for the write, however long that is held


@pytest.fixture
def site(start_server: StartServer, tmp_path: Path) -> Iterator[checks.Site]:
    def start(args: tuple[str, ...], **fields: Any) -> Any:
        return start_server(*args, **fields)

    with checks.Site.started(start, tmp_path / "root") as started:
        yield started


@pytest.mark.parametrize("operation", ["put_object", "delete_object"])
def test_a_file_that_another_program_replaces_at_the_last_moment_is_put_back(site: checks.Site, operation: str) -> None:
    checks.check_change_just_before_the_swap(site, operation)


def test_a_scan_waits_for_the_row_of_a_write(site: checks.Site) -> None:
    checks.check_scan_during_a_write(site, WAIT_S)


def test_a_reader_waits_for_the_row_of_a_write(site: checks.Site) -> None:
    checks.check_read_during_a_write(site, WAIT_S)


def test_writers_cannot_starve_a_reader(start_server: StartServer, tmp_path: Path) -> None:
    checks.check_read_of_a_key_that_is_always_rewritten(start_server, tmp_path, WAIT_S)


def test_a_folder_without_its_mark_loses_no_row(site: checks.Site) -> None:
    checks.check_folder_without_its_mark(site)
