"""Unpacks the code of earlier releases from the repository's history."""

from __future__ import annotations

import io
import subprocess
import tarfile
from pathlib import Path

from tests import ROOT
from tests.support.components import missing_commit, require

BEFORE_BLOCKS = "9c8f581fb9cb337a62955d3b39d5973437c009dc"  # 0.28.1, which has no block checksums
RQLITED = "BLEEPSTORE_CLUSTER_RQLITED"


def unpack_release(commit: str, folder: Path, *more: str) -> Path:
    """Return a directory with the package as of a commit. `more` names other paths to unpack into `folder`."""
    done = subprocess.run([require("git"), "archive", commit, "app", *more], cwd=ROOT, capture_output=True)
    if done.returncode:
        missing_commit(commit)
    with tarfile.open(fileobj=io.BytesIO(done.stdout)) as archive:
        archive.extractall(folder)
    return folder / "app"
