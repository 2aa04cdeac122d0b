"""Programs and packages from outside that a test needs: found, or the test is a counted skip that says how to get them.

With BLEEPSTORE_REQUIRE_COMPONENTS=1 (CI) a missing one is a failure, so that a green run cannot hide one.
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

from tests import ROOT

MISSING = "component missing: "  # begins the reason of every such skip; the closing summary counts them
PYTHON_ONLY = "BLEEPSTORE_TEST_PYTHON_ONLY"  # set by `make test`, which has to pass on a machine that has nothing else
NODE_MAJOR_MIN = 20  # what the AWS SDK asks for
TOOLS = ROOT / ".tools"  # filled by install-components.sh
NODE_MODULES = ROOT / "tests" / "clients" / "node_modules"
WITH_CONDA = "make test-deps, with micromamba"
WITH_GO = "make test-deps, with Go 1.21 or newer"

# Commands whose Debian package has another name.
_PACKAGES = {"aws": "awscli", "node": "nodejs", "ip": "iproute2", "promtool": "prometheus"}
# Debian keeps these programs off the PATH.
_SYSTEM_FOLDERS = ("/usr/sbin", *sorted(Path("/usr/lib/postgresql").glob("*/bin"), reverse=True))


def require(command: str, folder: str = "", how: str = "") -> str:
    """The path of a program: the pinned one in `folder` of .tools (by default COMMAND/bin), or else the machine's."""
    package = _PACKAGES.get(command, command)
    return _find(command, folder) or _missing(
        command, how or f"make test-deps, or the package {package} of your distribution"
    )


def require_aws_cli() -> str:
    """The AWS CLI, unless BLEEPSTORE_TEST_AWS names another one."""
    return os.environ.get("BLEEPSTORE_TEST_AWS") or require("aws")


def require_database(program: str) -> str:
    """A program of PostgreSQL, Redis or rqlite."""
    if program == "rqlited":
        return require(program, "rqlite/bin", WITH_GO)
    if program == "redis-server":
        return require(program, "redis/bin")
    return require(program, "postgres/bin", WITH_CONDA)


def require_nginx() -> str:
    return require("nginx", "nginx/usr/sbin")


def require_azurite() -> str:
    """The emulator of Azure's blobs. It needs Node.js."""
    require("node")
    return require("azurite-blob", "azurite/node_modules/.bin", "make test-deps")


def require_fake_gcs() -> str:
    """The emulator of Google's storage."""
    return require("fake-gcs-server", how=WITH_GO)


def require_firestore() -> str:
    """The emulator's archive. `make test-deps` cannot install it, so its absence is always a skip."""
    _refuse_in_make_test("firestore")
    places = Path("/usr/lib/google-cloud-sdk").glob("platform/cloud-firestore-emulator/*.jar")
    path = next(places, None)
    if path is None:
        pytest.skip(f"{MISSING}firestore. Get it by: Google's package google-cloud-cli-firestore-emulator")
    return str(path)


def require_vault() -> str:
    """The server of Vault or OpenBao."""
    return _find("vault") or _find("bao") or _missing("vault", WITH_CONDA)


def require_mc() -> str:
    """MinIO's client. Not the `mc` on the PATH, which is mostly Midnight Commander."""
    path = _find("mc")
    return path if path and Path(path).is_relative_to(TOOLS) else _missing("mc", WITH_CONDA)


def require_helm(major: int) -> str:
    """Helm 3 or 4."""
    path = _find("helm", f"helm{major}/bin")
    return path if path and _helm_version(path).startswith(f"v{major}.") else _missing(f"helm {major}", WITH_CONDA)


def require_opentofu() -> tuple[str, Path]:
    """OpenTofu, and the folder that serves it as a `filesystem_mirror` with the AWS provider."""
    program, mirror = require("tofu", "opentofu/bin", WITH_CONDA), TOOLS / "opentofu" / "plugins"
    return (program, mirror) if mirror.is_dir() else _missing("terraform-provider-aws", WITH_CONDA)


def require_prometheus() -> str:
    return require("prometheus", "prometheus/usr/bin")


def require_promtool() -> str:
    """The program that checks Prometheus' rules, metrics and configurations."""
    return require("promtool", "prometheus/usr/bin")


def require_python(module: str, package: str | None = None) -> ModuleType:
    """An importable Python module; `package` is its name for pip where that differs."""
    try:
        return importlib.import_module(module)
    except ImportError:
        _missing(package or module, f"make test-full, which installs it, or pip install {package or module}")


def require_node_module(name: str) -> Path:
    """The directory that holds `node_modules/name`; run node there."""
    node = subprocess.run([require("node"), "--version"], capture_output=True, text=True, check=True).stdout.strip()
    if int(node.removeprefix("v").partition(".")[0]) < NODE_MAJOR_MIN:
        _missing(f"node {NODE_MAJOR_MIN}", f"a newer Node.js than {node}, as Debian 13 has it")
    if not (NODE_MODULES / name / "package.json").is_file():
        _missing(name, "make test-deps, or npm ci in tests/clients")
    return NODE_MODULES.parent


def require_engine() -> str:
    """The client of a container engine that answers. DOCKER_HOST leads to it; BLEEPSTORE_TEST_DOCKER names another client."""
    path = os.environ.get("BLEEPSTORE_TEST_DOCKER") or require("docker")
    done = subprocess.run([path, "info"], capture_output=True, check=False)
    if done.returncode:
        _missing(
            "container engine", "start Docker or Podman's service, and set DOCKER_HOST where it is not the usual one"
        )
    return path


def require_root() -> None:
    """For what only root may do: mounts, namespaces."""
    _refuse_in_make_test("root")
    if os.geteuid() != 0:
        _missing("root", "run the tests as root")


def require_path(path: str, how: str) -> Path:
    """A device or file of the machine, such as /dev/fuse; `how` says what brings it."""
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


def _refuse_in_make_test(name: str) -> None:
    """Fail even where the component is there, so that the mistake shows on the machine of the test's author."""
    if os.environ.get(PYTHON_ONLY) == "1":
        pytest.fail(f"this test needs {name}, which `make test` does not have: mark it `full`", pytrace=False)


def _missing(name: str, how: str) -> NoReturn:
    _refuse_in_make_test(name)
    if os.environ.get("BLEEPSTORE_REQUIRE_COMPONENTS") == "1":
        pytest.fail(
            f"{MISSING}{name}; BLEEPSTORE_REQUIRE_COMPONENTS=1 forbids the skip. Get it by: {how}", pytrace=False
        )
    pytest.skip(f"{MISSING}{name}. Get it by: {how}")
