"""Runs `make compare` briefly, as a separate process."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

from tests import ROOT


def compared(tmp_path: Path, *flags: str, **environ: str) -> None:
    """Run a short comparison, in which no check and no request may fail."""
    places = ["--data-dir", str(tmp_path / "work"), "--output", str(tmp_path / "all.json")]
    command = [sys.executable, "-m", "loadtests.compare", "--quick", "--rounds=1", "--duration=0.1", *places, *flags]
    done = subprocess.run(command, cwd=ROOT, env=os.environ | environ, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    assert list((tmp_path / "work").iterdir()) == []
