"""Tests restic with a repository in a bucket."""

from __future__ import annotations

from pathlib import Path

from tests.clients.tools import restic_checks
from tests.support.servers import RunningServer


def test_backup_check_restore_and_prune_work_in_a_bucket(service: RunningServer, bucket: str, tmp_path: Path) -> None:
    restic_checks.check_life_cycle(service, bucket, tmp_path)
