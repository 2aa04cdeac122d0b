"""The package as an installation lays it out, without an environment of its own."""

from __future__ import annotations

import os
import subprocess
import sys
import zipfile
from pathlib import Path

from tests import ROOT

# What pip writes for a console script.
_SCRIPT = "#!{python}\nimport sys\nfrom bleepstore.cli import main\nsys.exit(main())\n"


def install(place: Path) -> Path:
    """Return a folder with the wheel's content."""
    command = [sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", str(place)]
    subprocess.run(command, cwd=ROOT, check=True, capture_output=True, timeout=120)
    (wheel,) = place.glob("*.whl")
    with zipfile.ZipFile(wheel) as archive:
        archive.extractall(place / "site")
    script = place / "bin" / "bleepstore"
    script.parent.mkdir()
    script.write_text(_SCRIPT.format(python=sys.executable))
    script.chmod(0o755)
    return place / "site"


def command_of(site: Path) -> str:
    """The console script, for an environment that `environ_of` gives."""
    return str(site.parent / "bin" / "bleepstore")


def environ_of(site: Path, *further: Path) -> dict[str, str]:
    """`further` are folders with other installed packages."""
    return {"PATH": os.environ["PATH"], "PYTHONPATH": os.pathsep.join(map(str, (site, *further)))}
