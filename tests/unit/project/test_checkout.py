"""Programs that import the package from a checkout under its former name, `app`, keep working."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

from bleepstore.version import __version__
from tests import ROOT


def run(*arguments: str) -> str:
    """Run Python in the checkout without PYTHONPATH, and return its output."""
    environ = {"PATH": os.environ["PATH"]}
    done = subprocess.run(
        [sys.executable, *arguments], cwd=ROOT, env=environ, capture_output=True, text=True, timeout=60
    )
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


@pytest.mark.ci
def test_the_command_line_runs_under_the_former_package_name() -> None:
    assert run("-m", "app", "version") == f"bleepstore {__version__}"
    assert run("-c", "from app.cli import main; main(['version'])") == f"bleepstore {__version__}"


def test_both_package_names_resolve_to_the_same_modules() -> None:
    """Two copies of a module would define two classes with the same name, and `except` would miss errors."""
    code = (
        "from app import create_app\n"
        "import app.domain.errors, app.storage.base\n"
        "from app.config import load_config\n"
        "import bleepstore, bleepstore.domain.errors, bleepstore.storage.base, bleepstore.config\n"
        "print(create_app is bleepstore.create_app, app.domain.errors is bleepstore.domain.errors,\n"
        "      app.storage.base.ObjectStorage is bleepstore.storage.base.ObjectStorage,\n"
        "      load_config is bleepstore.config.load_config)"
    )
    assert run("-c", code) == "True True True True"
