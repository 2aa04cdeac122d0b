"""R-33: memory, open files and the metadata WAL do not grow during hours of mixed requests."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from loadtests.soak import MIB, Sample, complaints
from tests import ROOT


def soak(directory: Path, *flags: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "loadtests.soak", "--data-dir", str(directory), *flags]
    return subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)


@pytest.mark.nightly
@pytest.mark.timeout(9_000)
def test_two_hour_soak_run_has_no_leaks_or_wrong_responses(tmp_path: Path) -> None:
    done = soak(tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr


def test_short_soak_run_uses_every_method_and_gets_no_wrong_responses(tmp_path: Path) -> None:
    """The run lasts only a few seconds, so memory growth is tolerated."""
    done = soak(tmp_path, "--minutes", "0.1", "--rate", "200")
    assert "wrong answers" not in done.stdout, done.stdout
    for method in ("GET", "PUT", "HEAD", "DELETE"):
        assert f" {method}" in done.stdout, done.stdout + done.stderr
    assert "cached heads" in done.stdout
    assert list(tmp_path.iterdir()) == []  # the server's data has been removed


def sampled(own_mib: float = 100, open_files: int = 80, wal_mib: int = 64, grows_mib_per_h: float = 0) -> list[Sample]:
    """Return synthetic samples for a two-hour run."""
    return [
        Sample(minute * 60, int((own_mib + grows_mib_per_h * minute / 60) * MIB), open_files, wal_mib * MIB, minute)
        for minute in range(120)
    ]


@pytest.mark.parametrize(
    ("samples", "errors", "said"),
    [
        (sampled(), [], []),
        (sampled(grows_mib_per_h=0.5), [], []),
        (sampled(grows_mib_per_h=2), [], ["memory grows by 2.0 MiB an hour in the second half"]),
        (sampled()[:60] + sampled(open_files=80)[60:90] + sampled(open_files=100)[90:], [], ["open files grow from 80 to 100"]),
        (sampled(wal_mib=300), [], ["the metadata log reached 300 MiB"]),
        (sampled(), ["get: 500"], ["1 wrong answers, the first: get: 500"]),
    ],
)  # fmt: skip
def test_soak_report_lists_resource_growth_and_wrong_responses(
    samples: list[Sample], errors: list[str], said: list[str]
) -> None:
    found = complaints(samples, errors)
    assert len(found) == len(said)
    assert all(each in text for each, text in zip(said, found, strict=True))
