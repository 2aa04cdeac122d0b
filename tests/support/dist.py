"""Runs the program behind `make dist` on a copy of the working tree."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path

from tests import ROOT
from tests.support.components import require


def git(*words: str, cwd: Path) -> str:
    settings = ("-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false")
    return subprocess.check_output([require("git"), *settings, *words], cwd=cwd, text=True)


def committed_copy(folder: Path, *paths: str) -> Path:
    """Commit the working tree, or these paths of it, to a new repository, so that uncommitted work is tested too."""
    for name in git("ls-files", "-z", "--cached", "--others", "--exclude-standard", *paths, cwd=ROOT).split("\0"):
        if (ROOT / name).is_file():
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, folder / name)
    for words in (("init",), ("add", "--force", "."), ("commit", "--message", "copy")):
        git(*words, cwd=folder)
    return folder


def make_dist(checkout: Path, *arguments: str, path: Iterable[str | Path]) -> subprocess.CompletedProcess[str]:
    environ = os.environ | {"PATH": os.pathsep.join(map(str, path)), "PYTHONPATH": ""}
    command = [sys.executable, "-m", "release", *arguments]
    return subprocess.run(command, cwd=checkout, env=environ, capture_output=True, text=True)
