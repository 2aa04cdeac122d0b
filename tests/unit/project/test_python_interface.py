"""Everything that docs/reference/python.md calls public exists, and its example runs."""

from __future__ import annotations

import re
import subprocess
import sys
from importlib import import_module
from pathlib import Path

import pytest

from tests import ROOT
from tests.support.waiting import PATIENCE_S

PAGE = (ROOT / "docs/reference/python.md").read_text()


def test_every_public_name_exists() -> None:
    rows = re.findall(r"^\| `([\w.]+)` \| (.+?) \|", PAGE, re.MULTILINE)
    assert len(rows) == PAGE.count("\n| `")
    for path, names in rows:
        module = import_module(path)
        assert [name for name in re.findall(r"`(\w+)`", names) if not hasattr(module, name)] == [], path


@pytest.mark.ci
def test_the_example_builds_an_application(tmp_path: Path) -> None:
    (example,) = re.findall(r"```python\n(.*?)```", PAGE, re.DOTALL)
    code = f"{example}print(callable(app), app.lifecycle.store.region)"
    printed = subprocess.check_output([sys.executable, "-c", code], cwd=tmp_path, text=True, timeout=PATIENCE_S)
    assert printed == "True eu-west-1\n"
