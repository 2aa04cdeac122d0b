"""`app`, the package's former name, in an environment where the wheel is installed."""

from __future__ import annotations

import subprocess
import sysconfig
import venv
from collections.abc import Callable
from pathlib import Path

import pytest

from bleepstore.version import __version__
from tests.support.components import require_python
from tests.support.installed import install
from tests.support.waiting import PATIENCE_S

Python = Callable[..., subprocess.CompletedProcess[str]]

pytestmark = pytest.mark.ci  # installs the wheel in a new virtual environment


@pytest.fixture(scope="module")
def environment(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Create a virtual environment that has the wheel's contents installed and uses this environment's dependencies."""
    require_python("hatchling")
    place = tmp_path_factory.mktemp("environment")
    venv.create(place, symlinks=True)
    (packages,) = place.glob("lib/*/site-packages")
    install(tmp_path_factory.mktemp("wheel")).replace(packages)
    (packages / "dependencies.pth").write_text(sysconfig.get_path("purelib"))
    return place


@pytest.fixture
def python(environment: Path, tmp_path: Path) -> Python:
    def run(*arguments: str) -> subprocess.CompletedProcess[str]:
        command = [str(environment / "bin" / "python"), *arguments]
        done = subprocess.run(command, cwd=tmp_path, env={}, capture_output=True, text=True, timeout=PATIENCE_S)
        assert done.returncode == 0, done.stderr
        return done

    return run


def test_the_former_name_imports_the_same_modules_with_a_deprecation_warning(python: Python) -> None:
    done = python(
        "-c",
        "import sys\n"
        "from app import create_app\n"
        "from app.config import load_config\n"
        "import app.domain.errors, bleepstore.config, bleepstore.domain.errors\n"
        "assert app is bleepstore and load_config is bleepstore.config.load_config\n"
        "assert sys.modules['app.domain.errors'] is sys.modules['bleepstore.domain.errors']\n",
    )
    assert done.stderr.startswith("<string>:2: DeprecationWarning: the package app is now called bleepstore")


def test_the_command_line_runs_under_the_former_name_with_one_warning(python: Python) -> None:
    done = python("-m", "app", "version")
    assert done.stdout == f"bleepstore {__version__}\n"
    assert done.stderr.count("DeprecationWarning") == 1


@pytest.mark.parametrize("path", ["app.py", "app/__init__.py", "app/config.py"])
def test_a_users_own_app_module_takes_precedence(python: Python, tmp_path: Path, path: str) -> None:
    (tmp_path / path).parent.mkdir(exist_ok=True)
    (tmp_path / path).touch()
    done = python("-c", "import bleepstore, app; assert app is not bleepstore")
    assert done.stderr == ""


def test_an_app_module_from_a_later_import_finder_takes_precedence(python: Python, tmp_path: Path) -> None:
    (tmp_path / "elsewhere.py").write_text("IS_MINE = True")
    python(
        "-c",
        "import sys, importlib.util\n"
        "class Editable:\n"
        "    def find_spec(name, path, target=None):\n"
        "        return importlib.util.spec_from_file_location(name, 'elsewhere.py') if name == 'app' else None\n"
        "sys.meta_path.append(Editable)\n"
        "from app import IS_MINE\n",
    )


def test_other_programs_load_only_one_extra_module(python: Python, tmp_path: Path) -> None:
    venv.create(tmp_path / "empty", symlinks=True)
    code = "import sys, encodings.utf_8_sig; print(*sys.modules)"  # newer Pythons decode any .pth file with it
    usual = subprocess.check_output([tmp_path / "empty/bin/python", "-c", code], env={}, text=True)
    assert set(python("-c", code).stdout.split()) - set(usual.split()) == {"_bleepstore_former_name"}
