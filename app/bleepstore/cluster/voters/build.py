"""Finds rqlited, and tells BleepStore's build from a stock one, which can lose commits in a power cut.

See docs/operate/rqlited.md.
"""

from __future__ import annotations

import os
import re
import shlex
import shutil
from typing import Final

RELEASE: Final = "8.43.4"
PATCH_LEVEL: Final = 3  # as in rqlite/patches/version.patch
SAFE_LEVEL: Final = 1  # the first that loses no commit
VERSION: Final = f"v{RELEASE}-bleepstore.{PATCH_LEVEL}"
NAME: Final = "rqlited"  # the default of cluster.rqlited

# Only the platform wheel has this file (release/platform_wheel.py).
_BUNDLED: Final = os.path.abspath(os.path.join(__file__, "../../../bin", NAME))
_LEVEL: Final = re.compile(r"-bleepstore\.(\d{1,9})\b")


def locate(name: str) -> str | None:
    """Return the program that a value of cluster.rqlited stands for, or None if there is none.

    For the default value, the platform wheel's program comes before PATH, because it belongs to this release.
    """
    return _BUNDLED if name == NAME and os.path.isfile(_BUNDLED) else shutil.which(name)


def advice(name: str) -> str:
    """Return how to get a usable rqlited, if cluster.rqlited has the value `name`."""
    if name != NAME:
        return f"Build it with {command(name)}, or unset cluster.rqlited to use the platform wheel's or the one on PATH"
    return (
        "Install BleepStore's platform wheel, which includes it. In a container, use the release's cluster image, or "
        f"one from `docker build --target cluster`. You can also build it with {command()}. See docs/operate/rqlited.md"
    )


def is_patched(version: str) -> bool:
    """Return whether an rqlited with this version has all the fixes against the loss of commits."""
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
        f"Replace it by running {command(program)}{where}, or use this release's platform wheel or image. "
        "Then restart, one node at a time."
    )
