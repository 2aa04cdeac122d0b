"""Generates a software bill of materials (CycloneDX 1.6, JSON) from a lock file.

    python -m release.sbom requirements/image.lock [rqlite]

It lists the packages that an image gets. Their dependencies come from the comments that `make lock` writes. The
second argument is the Go module from which rqlited is built. It adds that program and the modules in it.
"""

from __future__ import annotations

import json
import re
import sys
from pathlib import Path
from typing import Any

from release import ROOT, VERSION
from release.commands import output_of
from release.locks import Pin, pins

SUBJECT = f"pkg:generic/bleepstore@{VERSION}"  # not pkg:pypi, because that name on PyPI is not ours
PROJECT = "bleepstore (pyproject.toml)"  # the project's name in the lock file's comments
RQLITE = "github.com/rqlite/rqlite/v8"


def bill_of_materials(lock: str) -> dict[str, Any]:
    """Return the bill of materials for the text of a lock file."""
    packages = in_image(lock)
    urls = {pin.name: _url(pin) for pin in packages}
    users = {name: _users(lock, name) for name in urls}
    needs = {user: sorted(urls[name] for name in urls if user in users[name]) for user in (PROJECT, *urls)}
    return {
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        "version": 1,
        "metadata": {"component": _component("application", "bleepstore", VERSION, SUBJECT)},
        "components": [_component("library", pin.name, pin.version, urls[pin.name]) for pin in packages],
        "dependencies": [{"ref": urls.get(user, SUBJECT), "dependsOn": needed} for user, needed in needs.items()],
    }


def add_rqlited(document: dict[str, Any], module: Path) -> None:
    """Add the Go modules that rqlited is built from. A module that go.mod replaces is listed as its replacement."""
    template = "{{with .Module}}{{with or .Replace .}}{{.Path}} {{.Version}}{{end}}{{end}}"
    command = ["go", "list", "-deps", "-f", template, f"{RQLITE}/cmd/rqlited"]
    listed = output_of(*command, cwd=module)
    modules = (line.split() for line in sorted(set(listed.splitlines())))  # a name can occur with two versions
    added = [_component("library", name, version, f"pkg:golang/{name}@{version}") for name, version in modules]
    document["components"] += added
    (program,) = (each["purl"] for each in added if each["name"] == RQLITE)
    needed = [each["purl"] for each in added if each["name"] != RQLITE]
    next(each for each in document["dependencies"] if each["ref"] == SUBJECT)["dependsOn"].append(program)
    document["dependencies"].append({"ref": program, "dependsOn": needed})


def in_image(lock: str) -> list[Pin]:
    """Return the pins that apply to the Dockerfile's Python, which may differ from the one that runs this code."""
    (python,) = re.findall(r"^ARG PYTHON_IMAGE=python:(\d+\.\d+)", (ROOT / "Dockerfile").read_text(), re.MULTILINE)
    image = {"python_version": python, "python_full_version": f"{python}.0", "sys_platform": "linux"}
    return [pin for pin in pins(lock) if pin.marker is None or pin.marker.evaluate(image)]


def _component(kind: str, name: str, version: str, url: str) -> dict[str, str]:
    return {"type": kind, "bom-ref": url, "name": name, "version": version, "purl": url}


def _url(pin: Pin) -> str:
    return f"pkg:pypi/{pin.name}@{pin.version}"


def _users(lock: str, name: str) -> set[str]:
    """Return the packages that need `name`, from the comments after its pins: `# via flask`, or one name per line."""
    blocks = re.findall(rf"^{re.escape(name)}==.*\n((?:[ #].*\n)*)", lock, re.MULTILINE)
    return {user for block in blocks for user in re.findall(r"^    #(?: via|  ) (\S.*)$", block, re.MULTILINE)}


if __name__ == "__main__":
    bill = bill_of_materials(Path(sys.argv[1]).read_text())
    if sys.argv[2:]:
        add_rqlited(bill, Path(sys.argv[2]))
    print(json.dumps(bill, indent=2))
