"""Tells BleepStore's build of rqlited from a stock one, which can lose commits in a power cut (docs/operate/rqlited.md)."""

from __future__ import annotations

import os
import re
import shlex
from typing import Final

RELEASE: Final = "8.43.4"
PATCH_LEVEL: Final = 2  # as in rqlite/patches/version.patch
SAFE_LEVEL: Final = 1  # the first with every fix. Later builds are only faster
VERSION: Final = f"v{RELEASE}-bleepstore.{PATCH_LEVEL}"

_LEVEL: Final = re.compile(r"-bleepstore\.(\d{1,9})\b")


def is_patched(version: str) -> bool:
    """Return whether an rqlited with this version has all the fixes that this release knows."""
    found = _LEVEL.search(version)
    return found is not None and int(found[1]) >= SAFE_LEVEL


def command(program: str = "") -> str:
    """Return how to build rqlited in the place of the file `program`, or else in the usual directory."""
    directory = os.path.dirname(program) or "/usr/local/bin"
    return f"`sh rqlite/build.sh {shlex.quote(directory)}` in BleepStore's source directory"


def warning(subject: str, program: str = "") -> str:
    """Return the warning about a stock build. `subject` says which rqlited it is."""
    where = "" if program else " (with the directory of that program)"
    return (
        f"{subject} lacks BleepStore's patches, so a power cut can lose acknowledged writes and damage the metadata. "
        f"Replace it by running {command(program)}{where}, or use this release's image. "
        "Then restart, one node at a time."
    )
