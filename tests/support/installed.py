"""Lays out the package as an installation would, without creating a virtual environment."""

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
    """Build and unpack the wheel, and return the directory with its contents."""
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
    """Return the path of the console script. Run it with the environment from `environ_of`."""
    return str(site.parent / "bin" / "bleepstore")


def environ_of(site: Path, *further: Path) -> dict[str, str]:
    """Return the environment for the installation. `further` lists directories with other installed packages."""
    return {"PATH": os.environ["PATH"], "PYTHONPATH": os.pathsep.join(map(str, (site, *further)))}
