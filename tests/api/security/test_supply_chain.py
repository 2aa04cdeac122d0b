"""Tests that exactly the locked dependencies are installed, and that they can be listed and audited."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread
from urllib.request import Request, urlopen

import pytest

from release import locks
from tests import ROOT
from tests.support.components import MISSING

ADVISORIES = "BLEEPSTORE_TEST_ADVISORIES"
SHA256 = re.compile(r"sha256:[0-9a-f]{64}")
# Advisories that do not concern this project, by id, each with its reason.
ACCEPTED: dict[str, str] = {}


@pytest.mark.parametrize("name", locks.NAMES)
def test_every_locked_package_is_pinned_with_hashes(name: str) -> None:
    """S-30: This test is known to fail for a version range, and for a pin without hashes."""
    text = (ROOT / name).read_text()
    assert _weak(text) == []
    assert "://" not in text, "a lock file names no host"
    assert _weak("flask==3.1.3\n") == ["flask"]
    with pytest.raises(ValueError, match="pins no exact version"):
        locks.pins("flask>=3.1\n")


def test_installations_check_the_hashes() -> None:
    """S-30: The test covers every place that installs from a lock file."""
    for name in ("Makefile", "Dockerfile"):
        commands = re.findall(r"(?i)pip\S* .*install .*-r .*", (ROOT / name).read_text())
        assert commands
        assert all("--require-hashes" in command for command in commands), name


def test_image_is_configured_to_run_as_a_non_root_user() -> None:
    """S-30: tests/packaging/image/test_privileges.py checks the running processes."""
    text = (ROOT / "Dockerfile").read_text()
    base = text.partition(" AS base\n")[2].partition("\nFROM ")[0]
    assert "\nENV BLEEPSTORE_RUN_AS=" in base
    assert {"FROM base AS slim", "FROM base AS server", "FROM server AS cluster"} <= set(text.splitlines())
    assert text.endswith("\nFROM server\n"), "the default target"
    assert not {"0", "root"} & set(re.findall(r"BLEEPSTORE_RUN_AS=(\w+)", text))


def test_a_bill_of_materials_lists_every_package_of_the_image() -> None:
    """S-30."""
    command = [sys.executable, "-m", "release.sbom", "requirements/image.lock"]
    document = json.loads(subprocess.run(command, cwd=ROOT, capture_output=True, check=True, timeout=60).stdout)
    installed = _installed("requirements/image.lock")
    pinned = {f"pkg:pypi/{pin.name}@{pin.version}" for pin in installed}
    assert {component["purl"] for component in document["components"]} == pinned
    needed = {url for entry in document["dependencies"] for url in entry["dependsOn"]}
    assert needed == pinned, "something needs each package"


@pytest.mark.full
def test_no_locked_package_has_a_known_vulnerability() -> None:
    """S-30: The next test shows that this one can fail."""
    source = os.environ.get(ADVISORIES)
    if not source:
        # CI cannot require this as a component, because tests contact the internet only when they are configured to.
        pytest.skip(f"{MISSING}advisories. Get it by: {ADVISORIES}=https://api.osv.dev, or another server of OSV's API")
    assert _advisories(source) == {}


def test_advisory_check_detects_a_known_vulnerability() -> None:
    """S-30: The test uses a server that reports an advisory for one of the packages."""
    with HTTPServer(("127.0.0.1", 0), _OneAdvisory) as server:
        Thread(target=server.handle_request, daemon=True).start()
        assert _advisories(f"http://127.0.0.1:{server.server_port}") == {"flask": ["TEST-1"]}


class _OneAdvisory(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        queries = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["queries"]
        known = [{"vulns": [{"id": "TEST-1"}]} if query["package"]["name"] == "flask" else {} for query in queries]
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps({"results": known}).encode())

    def log_message(self, *_: object) -> None:
        pass


def _advisories(source: str) -> dict[str, list[str]]:
    """Return advisory ids by package, from a server with OSV's API.

    Source: OSV's documentation, POST /v1/querybatch.
    """
    packages = sorted({(pin.name, pin.version) for name in locks.NAMES for pin in _installed(name)})
    queries = [{"package": {"ecosystem": "PyPI", "name": name}, "version": version} for name, version in packages]
    headers = {"Content-Type": "application/json"}
    request = Request(f"{source}/v1/querybatch", json.dumps({"queries": queries}).encode(), headers)
    with urlopen(request, timeout=60) as answer:
        results = json.load(answer)["results"]
    found = {
        name: [known["id"] for known in result.get("vulns", []) if known["id"] not in ACCEPTED]
        for (name, _), result in zip(packages, results, strict=True)
    }
    return {name: ids for name, ids in found.items() if ids}


def _installed(name: str) -> list[locks.Pin]:
    return [pin for pin in locks.pins((ROOT / name).read_text()) if pin.applies]


def _weak(text: str) -> list[str]:
    return [pin.name for pin in locks.pins(text) if not pin.hashes or not all(map(SHA256.fullmatch, pin.hashes))]
