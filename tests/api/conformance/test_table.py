"""Checks that the table in specs/conformance.md lists every operation and parameter, and that its tests exist."""

from __future__ import annotations

import re
from collections import Counter

from tests.api.conformance.model import operations
from tests.api.conformance.table import BEGIN, END, EVERYWHERE, PAGE, ROOT, UNSEEN, rows


def written() -> list[tuple[str, str, str]]:
    """Return the cells of each table row."""
    table = PAGE.read_text().partition(BEGIN)[2].partition(END)[0]
    return [
        (name, state, test)
        for name, state, test in re.findall(r"^\| (.*?) \| (.*?) \| ?(.*?) ?\|$", table, re.MULTILINE)
    ]


def test_the_table_lists_every_operation_and_parameter() -> None:
    """If this fails, regenerate the table as described in tests/README.md."""
    found = Counter(name for name, _, _ in written() if name.startswith(("**", "·")))
    expected = Counter(str(row).split(" | ")[0].removeprefix("| ") for row in rows({}))
    assert found == expected
    assert len(operations()) > 100


def test_every_test_named_in_the_table_exists() -> None:
    tests = {test.strip("`") for _, _, test in written() if "::" in test}
    assert len(tests) > 100
    for path, _, name in (test.partition("::") for test in tests):
        assert f"def {name}(" in (ROOT / "tests" / path).read_text(), (path, name)


def test_no_row_of_the_table_is_untested() -> None:
    assert [name for name, state, _ in written() if state == UNSEEN] == []
    assert len(EVERYWHERE) == sum(name.endswith("of every operation") for name, _, _ in written())
