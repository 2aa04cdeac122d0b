"""The package's source files, for the tests of rules that apply to all of them."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterable, Iterator
from functools import cache
from pathlib import Path

from tests import ROOT

APP = ROOT / "app/bleepstore"
_LAZY_MODULE = re.compile(r'LazyModule\("([\w.]+)"\)')


@cache
def modules() -> tuple[Path, ...]:
    return tuple(sorted(APP.rglob("*.py")))


@cache
def relative(path: Path) -> str:
    return path.relative_to(APP).as_posix()


def module_name(path: Path) -> str:
    return ".".join(path.relative_to(APP.parent).with_suffix("").parts).removesuffix(".__init__")


@cache
def imports(path: Path) -> tuple[str, ...]:
    """Return the dotted names of everything that a file imports. `from a.x import y` gives a.x.y."""
    return tuple(_imported_in(ast.parse(path.read_text(), str(path))))


def deferred_imports(path: Path) -> set[str]:
    """Like `imports`, but only what is imported inside a function or through a `LazyModule`."""
    text = path.read_text()
    functions = (node for node in _statements(ast.parse(text)) if isinstance(node, ast.FunctionDef))
    return {name for function in functions for name in _imported_in(function)} | set(_LAZY_MODULE.findall(text))


def _imported_in(tree: ast.AST) -> Iterator[str]:
    for node in _statements(tree):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            assert node.level == 0, f"relative imports hide the layer: {ast.unparse(node)}"
            yield from (f"{node.module}.{alias.name}" for alias in node.names)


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
