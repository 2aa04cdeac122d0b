"""Tests that the scenarios cover every operation."""

from __future__ import annotations

import ast
import inspect

import pytest

from tests.clients.tools import scenarios

pytestmark = pytest.mark.ci


def test_the_scenarios_use_every_operation() -> None:
    tree = ast.parse(inspect.getsource(scenarios))
    played = {
        str(argument.value)
        for node in ast.walk(tree)
        if isinstance(node, ast.Call)
        and isinstance(node.func, ast.Name)
        and node.func.id in ("call", "refused", "pages")
        for argument in node.args
        if isinstance(argument, ast.Constant)
    }
    listed = {"ListObjects", "ListObjectsV2"}  # these are called in a loop, not by a literal name
    assert scenarios.OPERATIONS - played - listed == set()


def test_every_scenario_is_registered() -> None:
    taking_call = {
        function
        for function in vars(scenarios).values()
        if inspect.isfunction(function) and list(inspect.signature(function).parameters) == ["call", "bucket"]
    }
    assert taking_call == {*scenarios.SCENARIOS, *scenarios.RECENT_SCENARIOS}
