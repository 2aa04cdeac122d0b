"""The package's source files, for the tests of rules that apply to all of them."""

from __future__ import annotations

import ast
from collections.abc import Iterable, Iterator
from functools import cache
from pathlib import Path

from tests import ROOT

APP = ROOT / "app/bleepstore"


@cache
def modules() -> tuple[Path, ...]:
    return tuple(sorted(APP.rglob("*.py")))


@cache
def relative(path: Path) -> str:
    return path.relative_to(APP).as_posix()


@cache
def imports(path: Path) -> tuple[str, ...]:
    """Return the dotted names of everything that a file imports. `from a.x import y` gives a.x.y."""
    names: list[str] = []
    for node in _statements(ast.parse(path.read_text(), str(path))):
        if isinstance(node, ast.Import):
            names += (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            assert node.level == 0, f"{path}: relative imports hide the layer"
            names += (f"{node.module}.{alias.name}" for alias in node.names)
    return tuple(names)


def _statements(node: ast.AST) -> Iterator[ast.AST]:
    """Like `ast.walk`, but skip expressions, which are most of the nodes."""
    for block in ("body", "handlers", "cases", "orelse", "finalbody"):
        for statement in getattr(node, block, ()):
            yield statement
            yield from _statements(statement)


def assert_none(offenders: Iterable[object]) -> None:
    """Fail with one line for each offender. A plain assertion would abbreviate the list."""
    lines = [": ".join(map(str, each)) if isinstance(each, tuple) else str(each) for each in offenders]
    assert not lines, "\n".join(["These break the rule:", *lines])
