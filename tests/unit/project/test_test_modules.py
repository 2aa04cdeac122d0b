"""Test modules are not libraries. Code that they share belongs in a helper module (tests/README.md)."""

from __future__ import annotations

import re

import pytest

from tests import ROOT
from tests.unit.project.source import assert_none

# A search of the text also finds the imports in programs that a test passes to `python -c`.
IMPORT = re.compile(r"^\s*(?:from tests\b[\w.]* import (?:\([^)]*\)|[^#\n]*)|import tests\b[^#\n]*)", re.MULTILINE)


def imported_tests(source: str) -> list[str]:
    return [name for statement in IMPORT.findall(source) for name in re.findall(r"\btest_\w+", statement)]


def test_no_file_imports_from_a_test_module() -> None:
    paths = [path for folder in ("tests", "loadtests") for path in (ROOT / folder).rglob("*.py")]
    assert_none((path.relative_to(ROOT), name) for path in paths for name in imported_tests(path.read_text()))


@pytest.mark.parametrize(
    ("source", "names"),
    [
        ("from tests.api.s3.test_a import put", ["test_a"]),
        ("from tests.api.s3 import raw, test_a as a", ["test_a"]),
        ("from tests.api.s3 import (\n    raw,\n    test_a,\n)", ["test_a"]),
        ("def f():\n    import tests.api.s3.test_a", ["test_a"]),
        ("from tests.api.s3.raw import latest_reply  # as in test_a.py", []),
    ],
)
def test_every_form_of_import_is_found(source: str, names: list[str]) -> None:
    assert imported_tests(source) == names
