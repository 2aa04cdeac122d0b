"""The workflows are valid, and the scripts in .ci use only what a contributor names."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest
import yaml

from bleepstore.version import __version__
from tests import ROOT
from tests.support.components import WITH_CONDA, require
from tests.support.waiting import PATIENCE_S

WORKFLOWS = ROOT / ".github/workflows"
SCRIPTS = [
    ("with-container-engine", "CONTAINER_ENGINE_STARTER", "DOCKER_HOST"),
    ("with-kubernetes", "KUBERNETES_STARTER", "BLEEPSTORE_TEST_KUBECONFIG"),
]


def run(*command: str | Path, **variables: str) -> subprocess.CompletedProcess[str]:
    environ = {"PATH": os.environ["PATH"], **variables}
    return subprocess.run(command, cwd=ROOT, env=environ, capture_output=True, text=True, timeout=PATIENCE_S)


@pytest.mark.ci
def test_actionlint_accepts_the_workflows() -> None:
    actionlint, shellcheck = (require(name, "actionlint/bin", WITH_CONDA) for name in ("actionlint", "shellcheck"))
    done = run(actionlint, "-shellcheck", shellcheck, *WORKFLOWS.iterdir())
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.ci
def test_only_the_tag_of_this_version_starts_a_release(tmp_path: Path) -> None:
    script = yaml.safe_load((WORKFLOWS / "release.yml").read_text())["jobs"]["tag"]["steps"][-1]["run"]
    given = {"GITHUB_REPOSITORY": "Owner/Name", "GITHUB_OUTPUT": str(tmp_path / "output")}
    refused = run("bash", "-ec", script, GITHUB_REF_NAME=f"v{__version__}0", **given)
    assert (refused.returncode, __version__ in refused.stderr) == (1, True)
    assert run("bash", "-ec", script, GITHUB_REF_NAME=f"v{__version__}", **given).returncode == 0
    assert (tmp_path / "output").read_text() == f"version={__version__}\nimage=ghcr.io/owner/name\n"


@pytest.mark.ci
@pytest.mark.parametrize(("script", "variable", "result"), SCRIPTS)
def test_a_starter_runs_before_and_after_the_command(script: str, variable: str, result: str, tmp_path: Path) -> None:
    starter, calls = tmp_path / "a starter", tmp_path / "calls"
    starter.write_text(f'echo "$@" >>{calls}')
    done = run(ROOT / ".ci" / script, "sh", "-c", f"echo ${result} >>{calls}; exit 3", **{variable: str(starter)})
    assert done.returncode == 3
    up, address, down = calls.read_text().splitlines()
    place = up.removeprefix("up ")
    assert address in (f"unix://{place}/docker.sock", f"{place}/cluster/kubeconfig")
    assert down == f"down {place}"
    assert not os.path.exists(place)


@pytest.mark.ci
@pytest.mark.parametrize(("script", "variable"), [each[:2] for each in SCRIPTS])
def test_a_missing_or_failing_starter_fails_the_run(script: str, variable: str, tmp_path: Path) -> None:
    """Otherwise the tests would be skipped, or use an engine that was not meant for them."""
    (tmp_path / "failing").write_text('[ "$1" = down ] || { echo no cgroups; exit 1; }')
    for name, message in (("missing", "which is not a file"), ("failing", "no cgroups")):
        done = run(ROOT / ".ci" / script, "echo", "ran", **{variable: str(tmp_path / name)})
        assert (done.returncode, done.stdout) == (1, "")
        assert message in done.stderr


@pytest.mark.ci
@pytest.mark.parametrize(("script", "variable", "result"), SCRIPTS)
def test_without_a_starter_the_script_says_what_to_set(script: str, variable: str, result: str) -> None:
    done = run(ROOT / ".ci" / script, "echo", "ran", BLEEPSTORE_TEST_DOCKER="false")
    assert done.stdout == "ran\n"
    assert variable in done.stderr
    assert result in done.stderr
