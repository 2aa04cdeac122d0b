"""Locates the external programs and packages that tests need.

If a component is missing, the test is skipped with instructions for installing it, and the final summary counts the
skip. With BLEEPSTORE_REQUIRE_COMPONENTS=1, as in CI, the test fails instead, so that a green run cannot hide a missing
component.
"""

from __future__ import annotations

import importlib
import os
import shutil
import subprocess
from functools import cache
from pathlib import Path
from types import ModuleType
from typing import NoReturn

import pytest

from bleepstore.cluster.voters import build
from tests import ROOT

MISSING = "component missing: "  # The prefix of these skip reasons, by which the final summary counts them.
PYTHON_ONLY = "BLEEPSTORE_TEST_PYTHON_ONLY"  # Set by `make test`, which must pass on a machine that has only Python.
REQUIRED = "BLEEPSTORE_REQUIRE_COMPONENTS"
NODE_MAJOR_MIN = 20  # required by the AWS SDK for JavaScript
TOOLS = ROOT / ".tools"  # filled by install-components.sh
NODE_MODULES = ROOT / "tests/clients/tools/node_modules"
WITH_CONDA = "make test-deps, with micromamba"
WITH_GO = "make test-deps, with Go 1.27 or newer"

# Commands whose Debian package has another name.
_PACKAGES = {"aws": "awscli", "node": "nodejs", "ip": "iproute2", "promtool": "prometheus"}
# Debian keeps these programs off the PATH.
_SYSTEM_FOLDERS = ("/usr/sbin", *sorted(Path("/usr/lib/postgresql").glob("*/bin"), reverse=True))


def require(command: str, folder: str = "", how: str = "") -> str:
    """Return the path of a program, preferring the pinned copy in .tools/`folder` (by default COMMAND/bin)."""
    package = _PACKAGES.get(command, command)
    return _find(command, folder) or _missing(
        command, how or f"make test-deps, or the package {package} of your distribution"
    )


def require_aws_cli() -> str:
    """Return the path of the AWS CLI. BLEEPSTORE_TEST_AWS overrides it."""
    return os.environ.get("BLEEPSTORE_TEST_AWS") or require("aws")


def require_database(program: str) -> str:
    """Return the path of a PostgreSQL, Redis or rqlite program."""
    if program == "rqlited":
        path = require(program, "rqlite/bin", WITH_GO)
        return path if build.is_patched(_rqlited_version(path)) else _missing("our build of rqlited", WITH_GO)
    if program == "redis-server":
        return require(program, "redis/bin")
    return require(program, "postgres/bin", WITH_CONDA)


def require_stock_rqlited() -> str:
    """Return the path of an rqlited without our patches. The one on the PATH could be either."""
    path = _find("rqlited", "rqlite-stock/bin")
    return path if path and Path(path).is_relative_to(TOOLS) else _missing("rqlite-stock", WITH_GO)


def require_nginx() -> str:
    return require("nginx", "nginx/usr/sbin")


def require_azurite() -> str:
    """Return the path of Azurite, the Azure Blob Storage emulator, which needs Node.js."""
    require("node")
    return require("azurite-blob", "azurite/node_modules/.bin", "make test-deps")


def require_axe() -> Path:
    script = TOOLS / "axe/node_modules/axe-core/axe.min.js"
    return script if script.exists() else _missing("axe-core", "make test-deps")


def require_fake_gcs() -> str:
    """Return the path of fake-gcs-server, the Google Cloud Storage emulator."""
    return require("fake-gcs-server", how=WITH_GO)


def require_firestore() -> str:
    """Return the Firestore emulator's JAR file. `make test-deps` cannot install it, so its absence is always a skip."""
    _refuse_in_make_test("firestore")
    places = Path("/usr/lib/google-cloud-sdk").glob("platform/cloud-firestore-emulator/*.jar")
    path = next(places, None)
    if path is None:
        pytest.skip(f"{MISSING}firestore. Get it by: Google's package google-cloud-cli-firestore-emulator")
    return str(path)


def missing_commit(commit: str) -> NoReturn:
    """Report that the repository lacks a commit, as a shallow clone does."""
    _missing(f"the commit {commit}", "git fetch --unshallow")


def require_vault() -> str:
    """Return the path of the Vault or OpenBao server."""
    return _find("vault") or _find("bao") or _missing("vault", WITH_CONDA)


def require_mc() -> str:
    """Return the path of MinIO's client in .tools. An `mc` on the PATH is usually Midnight Commander."""
    path = _find("mc")
    return path if path and Path(path).is_relative_to(TOOLS) else _missing("mc", WITH_CONDA)


def require_helm(major: int) -> str:
    """Return the path of Helm in the given major version, 3 or 4."""
    path = _find("helm", f"helm{major}/bin")
    return path if path and _helm_version(path).startswith(f"v{major}.") else _missing(f"helm {major}", WITH_CONDA)


def require_opentofu() -> tuple[str, Path]:
    """Return the path of OpenTofu, and a `filesystem_mirror` directory that contains the AWS provider."""
    program, mirror = require("tofu", "opentofu/bin", WITH_CONDA), TOOLS / "opentofu" / "plugins"
    return (program, mirror) if mirror.is_dir() else _missing("terraform-provider-aws", WITH_CONDA)


def require_prometheus() -> str:
    return require("prometheus", "prometheus/usr/bin")


def require_promtool() -> str:
    """Return the path of promtool, which checks Prometheus rules, metrics and configuration files."""
    return require("promtool", "prometheus/usr/bin")


def require_tool(name: str, path: str) -> Path:
    """Return a file or folder in .tools/`name`, for a component that is useful only as `make test-deps` installs it."""
    _refuse_in_make_test(name)
    found = TOOLS / name / path
    return found if found.exists() else _missing(name, "make test-deps")


def require_python(module: str, package: str | None = None) -> ModuleType:
    """Import and return a Python module. `package` is the name to report, if that differs."""
    try:
        return importlib.import_module(module)
    except ImportError:
        _missing(package or module, "make test-full, which installs it")


def require_conda_python(version: str) -> str:
    """Return the path of conda-forge's Python in .tools. A Python on the PATH would be another build."""
    path = _find("python", f"python{version}/bin")
    return path if path and Path(path).is_relative_to(TOOLS) else _missing(f"python {version}", WITH_CONDA)


def require_node_module(name: str) -> Path:
    """Return the directory that contains `node_modules/name`. Run node in that directory."""
    node = subprocess.run([require("node"), "--version"], capture_output=True, text=True, check=True).stdout.strip()
    if int(node.removeprefix("v").partition(".")[0]) < NODE_MAJOR_MIN:
        _missing(f"node {NODE_MAJOR_MIN}", f"a newer Node.js than {node}, as Debian 13 has it")
    if not (NODE_MODULES / name / "package.json").is_file():
        _missing(name, "make test-deps, or npm ci in tests/clients/tools")
    return NODE_MODULES.parent


def require_engine() -> str:
    """Return the path of the client for a running container engine.

    DOCKER_HOST selects the engine, and BLEEPSTORE_TEST_DOCKER selects a client other than `docker`.
    """
    path = os.environ.get("BLEEPSTORE_TEST_DOCKER") or require("docker")
    done = subprocess.run([path, "info"], capture_output=True, check=False)
    if done.returncode:
        _missing(
            "container engine", "start Docker or Podman's service, and set DOCKER_HOST where it is not the usual one"
        )
    return path


def require_root() -> None:
    """Require root privileges, for example for mounts or namespaces."""
    _refuse_in_make_test("root")
    if os.geteuid() != 0:
        _missing("root", "run the tests as root")


def require_path(path: str, how: str) -> Path:
    """Require a device or file, such as /dev/fuse. `how` explains how to get it."""
    if not os.path.exists(path):
        _missing(path, how)
    return Path(path)


def _find(command: str, folder: str = "") -> str | None:
    _refuse_in_make_test(command)
    places = [TOOLS / (folder or f"{command}/bin"), os.environ.get("PATH", ""), *_SYSTEM_FOLDERS]
    return shutil.which(command, path=os.pathsep.join(map(str, places)))


@cache
def _helm_version(path: str) -> str:
    return subprocess.run([path, "version", "--template", "{{.Version}}"], capture_output=True, text=True).stdout


@cache
def _rqlited_version(path: str) -> str:
    return subprocess.run([path, "-version"], capture_output=True, text=True).stderr


def _refuse_in_make_test(name: str) -> None:
    """Fail under `make test` even if the component is installed, so that the test's author sees the mistake."""
    if os.environ.get(PYTHON_ONLY) == "1":
        pytest.fail(f"this test needs {name}, which `make test` does not have: mark it `full`", pytrace=False)


def _missing(name: str, how: str) -> NoReturn:
    _refuse_in_make_test(name)
    if os.environ.get(REQUIRED) == "1":
        pytest.fail(
            f"{MISSING}{name}; BLEEPSTORE_REQUIRE_COMPONENTS=1 forbids the skip. Get it by: {how}", pytrace=False
        )
    pytest.skip(f"{MISSING}{name}. Get it by: {how}")
