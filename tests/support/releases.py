"""Unpacks the code of earlier releases from the repository's history."""

from __future__ import annotations

import io
import subprocess
import tarfile
from pathlib import Path

from tests import ROOT
from tests.support.components import missing_commit, require
from tests.system.released.stores import SAFELY

BEFORE_PATCHES = "a76e71e15fe5731909ae9f4f1a7594debeae9dab"  # 0.20.7, which came with a stock rqlited
BEFORE_ARRIVALS = "04733c38b0e812907a3cb92d1bef594c37c84d20"  # 0.11.2, which cannot read the arrival times of replicas
BEFORE_BLOCKS = "9c8f581fb9cb337a62955d3b39d5973437c009dc"  # 0.28.1, which has no block checksums
RQLITED = "BLEEPSTORE_CLUSTER_RQLITED"


def unpack_release(commit: str, folder: Path, *more: str) -> Path:
    """Return a directory with the package as of a commit. `more` names other paths to unpack into `folder`."""
    done = subprocess.run([require("git"), "archive", commit, "app", *more], cwd=ROOT, capture_output=True)
    if done.returncode:
        missing_commit(commit)
    with tarfile.open(fileobj=io.BytesIO(done.stdout)) as archive:
        archive.extractall(folder, **SAFELY)
    return folder / "app"
