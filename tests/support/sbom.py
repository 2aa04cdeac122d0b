"""Generates a software bill of materials (CycloneDX 1.6, JSON) from a lock file.

    python -m tests.support.sbom requirements-image.lock

It lists the packages that apply to this Python. Their dependencies come from the comments that `make lock` writes.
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
PROJECT = "bleepstore (pyproject.toml)"  # the project's name in the lock file's comments


def bill_of_materials(lock: str) -> dict[str, Any]:
    """Return the bill of materials for the text of a lock file."""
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
    """Return the packages that need `name`, from the comments after its pins: `# via flask`, or one name per line."""
    blocks = re.findall(rf"^{re.escape(name)}==.*\n((?:[ #].*\n)*)", lock, re.MULTILINE)
    return {user for block in blocks for user in re.findall(r"^    #(?: via|  ) (\S.*)$", block, re.MULTILINE)}


if __name__ == "__main__":
    print(json.dumps(bill_of_materials(Path(sys.argv[1]).read_text()), indent=2))
