"""The wheel contains every file that the installed package needs, under the names that the code expects."""

from __future__ import annotations

import re
import shlex
import subprocess
import sys
import tomllib
import zipfile
from pathlib import Path

import pytest
from packaging.requirements import Requirement

from bleepstore.util import extras
from bleepstore.version import __version__
from release import locks
from tests import ROOT
from tests.support.components import require_python
from tests.support.installed import environ_of, install


@pytest.fixture(scope="module")
def installed(tmp_path_factory: pytest.TempPathFactory) -> Path:
    require_python("hatchling")
    return install(tmp_path_factory.mktemp("wheel"))


def run(installed: Path, code: str) -> str:
    command = [sys.executable, "-c", code]
    done = subprocess.run(
        command, cwd=installed, env=environ_of(installed), capture_output=True, text=True, check=True, timeout=60
    )
    return done.stdout


@pytest.mark.ci
def test_the_wheel_declares_the_console_script(installed: Path) -> None:
    assert (installed.parent / f"bleepstore-{__version__}-py3-none-any.whl").is_file()
    entry_points = next(installed.glob("*.dist-info/entry_points.txt")).read_text()
    assert "bleepstore = bleepstore.cli:main" in entry_points


@pytest.mark.ci
def test_advice_on_an_extra_names_this_interpreter_and_never_our_package(installed: Path) -> None:
    wanted = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["optional-dependencies"]["azure"]
    from_wheel = run(installed, "from bleepstore.util import extras; print(extras.needs('It', 'azure'))")
    for advice in (from_wheel, extras.needs("It", "azure")):
        command = shlex.split(advice.partition("Run: ")[2])
        assert sys.executable in command
        assert set(map(Requirement, command[-len(wanted) :])) == set(map(Requirement, wanted))


@pytest.mark.ci
def test_no_extra_makes_pip_look_for_our_name(installed: Path) -> None:
    """In pyproject.toml, some extras include others as `bleepstore[aws]`. That name on PyPI is not ours."""
    required = re.findall(r"(?m)^Requires-Dist: (.*)", next(installed.glob("*.dist-info/METADATA")).read_text())
    assert "boto3>=1.40; extra == 'all'" in required
    assert "bleepstore" not in {Requirement(each).name for each in required}


@pytest.mark.ci
def test_the_wheel_includes_the_licences(installed: Path) -> None:
    licences = next(installed.glob("*.dist-info/licenses"))
    assert "MIT License" in (licences / "LICENSE").read_text()
    assert "Apache License" in (licences / "app/bleepstore/observe/assets/swagger-ui/LICENSE").read_text()


@pytest.mark.ci
def test_the_installed_package_serves_its_description_and_documentation(installed: Path) -> None:
    code = (
        "import flask, bleepstore\n"
        "from bleepstore.observe.endpoints import Services, service_blueprint\n"
        "from bleepstore.observe.metrics.registry import NoMetrics\n"
        "web = flask.Flask('x', static_folder=None)\n"
        "web.register_blueprint(service_blueprint(lambda: Services(None, NoMetrics())))\n"
        "client = web.test_client()\n"
        "paths = ['/openapi.json', '/docs', '/.bleepstore/docs/swagger-ui-bundle.js', '/.bleepstore/docs/docs.js']\n"
        "print(bleepstore.__file__, [client.get(path).status_code for path in paths])\n"
    )
    out = run(installed, code)
    assert out.startswith(str(installed))
    assert out.strip().endswith("[200, 200, 200, 200]")


@pytest.mark.ci
def test_the_packaged_openapi_document_matches_the_checkout(installed: Path) -> None:
    packaged = installed / "bleepstore/observe/assets/s3-api.openapi.yaml"
    assert packaged.read_bytes() == (ROOT / "schemas/s3-api.openapi.yaml").read_bytes()


@pytest.mark.ci
def test_the_wheel_contains_only_the_package(installed: Path) -> None:
    (wheel,) = installed.parent.glob("*.whl")  # other tests leave bytecode in the unpacked copy
    with zipfile.ZipFile(wheel) as archive:
        top = {name.partition("/")[0] for name in archive.namelist() if ".dist-info/" not in name}
    assert top == {"bleepstore"}
    assert not list(installed.rglob("test_*.py"))


# The check reads the installed packages, and `make test` installs only those in the first two lock files.
@pytest.mark.ci
@pytest.mark.parametrize(
    "name", [*locks.NAMES[:2], *(pytest.param(name, marks=pytest.mark.ci) for name in locks.NAMES[2:])]
)
def test_a_lock_file_is_complete_without_dependency_resolution(name: str) -> None:
    """`make` installs it with `--no-deps`, because pip 23 rejects some complete lock files during resolution.

    Fails if a transitive dependency is not pinned.
    """
    pinned = locks.pins((ROOT / name).read_text())
    wanted = locks.wanted_by(name)
    assert list(locks.unpinned(pinned, wanted)) == [], "make lock"
    incomplete = [pin for pin in pinned if pin.name != "markupsafe"]
    assert "markupsafe>=2.1.1" in locks.unpinned(incomplete, wanted)


def test_make_installs_without_dependency_resolution() -> None:
    assert "pip install --disable-pip-version-check --no-deps --require-hashes" in (ROOT / "Makefile").read_text()


def test_every_lock_file_is_a_subset_of_the_development_packages() -> None:
    """They share one environment, or are layers of one image, so they have to agree on versions."""
    locked = {name: {pin[:2] for pin in locks.pins((ROOT / name).read_text())} for name in locks.NAMES}
    assert set().union(*locked.values()) == locked["requirements/dev.lock"]
    assert not {name for name, _ in locked["requirements/test.lock"]} & {"locust", "matplotlib", "moto", "playwright"}


def test_the_default_image_has_every_extra() -> None:
    extras = set(locks.project()["optional-dependencies"]) - {"test", "dev", "docs", "dist"}
    assert set(locks.wanted_by_extras(extras)) <= set(locks.wanted_by("requirements/image.lock"))


def test_the_chart_the_schemas_and_the_manual_have_this_version() -> None:
    paths = [*ROOT.glob("schemas/*.openapi.yaml"), *ROOT.glob("helm/bleepstore/*.*"), *ROOT.glob("docs/**/*.md")]
    stated = re.compile(r'(?:\bversion: |appVersion: "|bleepstore[-:])(\d+\.\d+\.\d+)')
    found = {(path.name, number) for path in paths for number in stated.findall(path.read_text())}
    assert {each for each in found if each[1] != __version__} == set(), "make version"
    assert {"Chart.yaml", "s3-api.openapi.yaml", "install.md"} <= {name for name, _ in found}


def test_the_changelog_begins_with_this_version() -> None:
    versions = re.findall(r"^## (\S+)", (ROOT / "CHANGELOG.md").read_text(), re.MULTILINE)
    assert versions[0] == __version__, "give CHANGELOG.md a section for this version"
