"""A software bill of materials (CycloneDX 1.6, JSON) from a lock file: python -m tests.support.sbom requirements-image.lock.

Lists what this Python gets of it, with the dependencies between the packages that `make lock` notes in comments.
"""

from __future__ import annotations

import json
import re
import sys
from pathlib import Path
from typing import Any

from bleepstore.version import __version__
from tests.support.locks import Pin, pins

ROOT = f"pkg:pypi/bleepstore@{__version__}"
PROJECT = "bleepstore (pyproject.toml)"  # how the comments call it


def bill_of_materials(lock: str) -> dict[str, Any]:
    """The document for a lock file's text."""
    packages = [pin for pin in pins(lock) if pin.applies]
    urls = {pin.name: _url(pin) for pin in packages}
    users = {name: _users(lock, name) for name in urls}
    needs = {user: sorted(urls[name] for name in urls if user in users[name]) for user in (PROJECT, *urls)}
    return {
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        "version": 1,
        "metadata": {"component": _component("application", "bleepstore", __version__, ROOT)},
        "components": [_component("library", pin.name, pin.version, urls[pin.name]) for pin in packages],
        "dependencies": [{"ref": urls.get(user, ROOT), "dependsOn": needed} for user, needed in needs.items()],
    }


def _component(kind: str, name: str, version: str, url: str) -> dict[str, str]:
    return {"type": kind, "bom-ref": url, "name": name, "version": version, "purl": url}


def _url(pin: Pin) -> str:
    return f"pkg:pypi/{pin.name}@{pin.version}"


def _users(lock: str, name: str) -> set[str]:
    """Who needs a package, by the comments behind its pins: `# via flask`, or one a line."""
    blocks = re.findall(rf"^{re.escape(name)}==.*\n((?:[ #].*\n)*)", lock, re.MULTILINE)
    return {user for block in blocks for user in re.findall(r"^    #(?: via|  ) (\S.*)$", block, re.MULTILINE)}


if __name__ == "__main__":
    print(json.dumps(bill_of_materials(Path(sys.argv[1]).read_text()), indent=2))
