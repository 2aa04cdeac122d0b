"""The output and errors of the backup commands. tests/system/backup/test_backup.py tests their effects."""

from __future__ import annotations

import errno
import os
import sys
from pathlib import Path

import pytest

from bleepstore.backup.workers import BackupReport
from bleepstore.cli import main
from bleepstore.cli.progress import Display, share_of
from bleepstore.util.sizes import decimal_size


@pytest.mark.parametrize(
    ("size_bytes", "text"),
    [(0, "0 bytes"), (999, "999 bytes"), (1_000, "1.0 kB"), (52_400_000, "52.4 MB"), (10**16, "10000.0 TB")],
)
def test_sizes_are_formatted_with_decimal_units(size_bytes: int, text: str) -> None:
    assert decimal_size(size_bytes) == text


def test_the_progress_fraction_never_exceeds_one() -> None:
    assert share_of(BackupReport(share=0.25)) == 0.25
    assert share_of(BackupReport(blobs=5, blobs_total=10, size_bytes=10, total_bytes=10)) == 0.75
    assert share_of(BackupReport(blobs=9, blobs_total=3, size_bytes=0, total_bytes=0)) == 1


def read_terminal(ours: int) -> str:
    """Read all output from a terminal whose other end is closed. The kernel may return it in several chunks."""
    pieces = []
    try:
        while piece := os.read(ours, 10_000):
            pieces.append(piece)
    except OSError as error:
        if error.errno != errno.EIO:  # Linux signals the end of the output with EIO
            raise
    finally:
        os.close(ours)
    return b"".join(pieces).decode()


def test_a_terminal_shows_a_progress_bar_that_is_cleared_at_the_end(monkeypatch: pytest.MonkeyPatch) -> None:
    ours, theirs = os.openpty()
    with os.fdopen(theirs, "w") as terminal:
        monkeypatch.setattr(sys, "stderr", terminal)
        with Display() as display:
            display(BackupReport(step="copying objects", blobs=1, blobs_total=2, size_bytes=1, total_bytes=2))
    shown = read_terminal(ours)
    assert "[############............] copying objects: 50%, 1 of 2 blobs" in shown
    assert shown.endswith("\r\x1b[K")


def test_without_a_terminal_each_step_prints_one_plain_line(capsys: pytest.CaptureFixture[str]) -> None:
    with Display() as display:
        for step in ("copying objects", "copying objects", "saving the metadata"):
            display(BackupReport(step=step))
    assert capsys.readouterr().err == "… copying objects: 0%\n… saving the metadata: 0%\n"


@pytest.mark.parametrize(
    ("arguments", "complaint"),
    [
        (["backup", "ftp://host/folder"], "expected a directory, or s3://bucket/prefix"),
        (["restore", "s3:///prefix"], "expected s3://bucket/prefix"),
        (["restore", "--metadata.engine", "memory", "somewhere"], "memory keeps no data on disk"),
    ],
)
def test_an_invalid_repository_or_restore_engine_is_a_usage_error(
    arguments: list[str], complaint: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "metadata.db").touch()
    assert main([*arguments, "--data-dir", str(tmp_path), "--list"] if arguments[0] == "backup" else arguments) == 2
    assert complaint in capsys.readouterr().err


def test_keeping_zero_backups_is_a_usage_error(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit) as ended:
        main(["backup", "--keep", "0", "somewhere"])
    assert ended.value.code == 2
    assert "--keep" in capsys.readouterr().err
