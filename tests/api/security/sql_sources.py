"""Finds the places where the source code builds SQL strings, by inspecting its syntax trees."""

from __future__ import annotations

import ast
import re
from collections.abc import Mapping

from tests import ROOT

APP = ROOT / "app"
FUNCTION = (ast.FunctionDef, ast.AsyncFunctionDef)
# PRAGMA is excluded because it takes no parameters. The program has to format its own numbers into those statements.
IS_SQL = re.compile(
    r"\s*(SELECT|INSERT\s+(OR|INTO)|UPDATE\s+\w+\s+SET|DELETE\s+FROM|WITH\s+\w+.*\sAS|CREATE|DROP|ATTACH)\s"
)

WORDS = ("SELECT", "INSERT", "UPDATE", "DELETE", "WITH", "CREATE", "DROP", "ATTACH")


def sources() -> dict[str, str]:
    """Return the source of every module, keyed by its path under `app`."""
    return {str(path.relative_to(APP)): path.read_text() for path in sorted(APP.rglob("*.py"))}


def composed_at_run_time(modules: Mapping[str, str]) -> list[str]:
    """Return the functions that build SQL strings and can be called while serving requests, not only at import time."""
    trees = {path: ast.parse(text) for path, text in modules.items()}
    functions = [(path, node) for path, tree in trees.items() for node in ast.walk(tree) if isinstance(node, FUNCTION)]
    calls: dict[str, set[str]] = {}
    for path, function in functions:
        calls.setdefault(_name(path, function.name), set()).update(_called(path, function))
    at_import = {name for path, tree in trees.items() for node in tree.body for name in _called_at_import(path, node)}
    loading = _only_called_at_import(at_import, calls)
    return [
        f"{path}: {function.name}"
        for path, function in functions
        if _name(path, function.name) not in loading
        and any(word in modules[path] for word in WORDS)  # most modules contain no SQL
        and any(map(_is_composed_sql, ast.walk(function)))
    ]


def _only_called_at_import(names: set[str], calls: Mapping[str, set[str]]) -> set[str]:
    """Return the functions that are called at import time, directly or indirectly, and from nowhere else."""
    found, waiting = set[str](), list(names)
    while waiting:
        name = waiting.pop()
        if name not in found:
            found.add(name)
            waiting += calls.get(name, ())
    while True:
        late = {called for name, each in calls.items() if name not in found for called in each}
        if not found & late:
            return found
        found -= late


def _called_at_import(path: str, node: ast.AST) -> set[str]:
    """Return the functions that a statement calls when its module is imported. Class bodies are included."""
    if isinstance(node, FUNCTION):
        return set()
    if isinstance(node, ast.ClassDef):
        return {name for each in node.body for name in _called_at_import(path, each)}
    return _called(path, node)


def _called(path: str, node: ast.AST) -> set[str]:
    """Return the names of all functions that the code calls, except methods of its own object."""
    calls = [each.func for each in ast.walk(node) if isinstance(each, ast.Call)]
    by_module = {call.attr for call in calls if isinstance(call, ast.Attribute) and not _is_self(call.value)}
    return by_module | {_name(path, call.id) for call in calls if isinstance(call, ast.Name)}


def _name(path: str, name: str) -> str:
    """Qualify a private function's name with its module. Other functions are identified by name alone."""
    return f"{path}: {name}" if name.startswith("_") else name


def _is_self(node: ast.AST) -> bool:
    return isinstance(node, ast.Name) and node.id == "self"


def _is_composed_sql(node: ast.AST) -> bool:
    """Return whether the node is an f-string, `+`, `%`, `format` or `join` expression that starts like SQL."""
    if isinstance(node, ast.JoinedStr):
        return any(isinstance(part, ast.FormattedValue) for part in node.values) and _is_sql(node.values[0])
    if isinstance(node, ast.BinOp) and isinstance(node.op, ast.Add | ast.Mod):
        return _is_sql(node.left)
    if isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute) and node.func.attr in ("format", "replace"):
        return _is_sql(node.func.value)
    return False


def _is_sql(node: ast.AST) -> bool:
    return isinstance(node, ast.Constant) and isinstance(node.value, str) and IS_SQL.match(node.value) is not None
