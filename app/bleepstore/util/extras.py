"""Says how to install a missing extra into the running installation.

The command names this interpreter and the extra's own packages. It never names `bleepstore`: in another environment,
pip would look for that name in an index, where it is not ours.
"""

from __future__ import annotations

import re
import shlex
import sys
from importlib.util import find_spec
from logging import getLogger
from pathlib import Path
from typing import Final

_PROJECT: Final = "bleepstore"
_IMAGE_PREFIX: Final = Path("/opt/bleepstore")

_log = getLogger("bleepstore.server")


def needs(feature: str, extra: str) -> str:
    """Return the message for an operator whose installation lacks the extra that `feature` needs."""
    return f'{feature} needs the extra "{extra}", which is not installed. {_remedy(extra)}'


def report_to_client(feature: str, extra: str) -> str:
    """Log how to install the extra, and return a message for a client, which shows none of the server's paths."""
    _log.warning("extra.missing", extra={"reason": needs(feature, extra)})
    return f'{feature} needs the extra "{extra}", which is not installed on the server. Its log says how to add it.'


def _remedy(extra: str) -> str:
    if Path(sys.prefix) == _IMAGE_PREFIX and (_IMAGE_PREFIX / "container").is_dir():
        return f"Use the default image, or build this one with --build-arg EXTRAS={extra}"
    packages = [each.partition(";")[0].strip() for each in _requirements(extra)]
    if not packages:
        return "See docs/start/install.md"
    return f"Run: {shlex.join([*_installer(), *packages])}"


def _requirements(extra: str) -> list[str]:
    """Return an extra's packages. A checkout's pyproject.toml wins, as installed metadata may be absent or stale."""
    import tomllib
    from importlib import metadata

    try:
        project = tomllib.loads((Path(__file__).parent / "../../../pyproject.toml").read_text("utf-8"))["project"]
        if project["name"] == _PROJECT:
            return list(project["optional-dependencies"][extra])
    except OSError, KeyError, ValueError:
        pass
    try:
        return [each for each in metadata.requires(_PROJECT) or () if re.search(rf"extra == ['\"]{extra}['\"]", each)]
    except metadata.PackageNotFoundError:
        return []


def _installer() -> list[str]:
    if find_spec("pip"):
        return [sys.executable, "-m", "pip", "install"]
    settings = Path(sys.prefix, "pyvenv.cfg")
    if settings.is_file() and b"\nuv = " in settings.read_bytes():
        return ["uv", "pip", "install", "--python", sys.executable]
    return ["pip", "--python", sys.executable, "install"]
