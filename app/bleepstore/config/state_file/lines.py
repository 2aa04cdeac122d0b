"""Finds the line of a value in a state file, for error messages."""

from __future__ import annotations

import re
import tomllib
from bisect import bisect_left
from contextlib import suppress
from typing import Any, Final

from bleepstore.config.kinds import ConfigError
from bleepstore.config.sources.file_formats import is_toml
from bleepstore.config.sources.yaml_file import yaml_nodes
from bleepstore.config.state_file.schema import Location
from bleepstore.util.text_files import read_text

_KEY: Final = r"""(?:[\w. \t-]|"[^"\n]*"|'[^'\n]*')++"""
_STATEMENT: Final = re.compile(rf"^[ \t]*+(?:\[\[?{_KEY}\](?!,)|{_KEY}=)", re.MULTILINE)  # a table or an assignment


def line_of(path: str, at: Location) -> int:
    """Return the line of the innermost part of `at` that the file has, or 0."""
    with suppress(ValueError):
        text = read_text(path)
        return _in_toml(text, at) if is_toml(path) else _in_yaml(path, text, at)
    return 0


def _in_yaml(path: str, text: str, at: Location) -> int:
    line = 0
    with suppress(ConfigError, ValueError, LookupError, AttributeError, TypeError):
        node = yaml_nodes(path, text)
        for part in at:
            if isinstance(part, int):
                start = node = node.value[part]
            else:
                start, node = {key.value: (key, value) for key, value in node.value}[part]
            line = start.start_mark.line + 1
    return line


def _in_toml(text: str, at: Location) -> int:
    """tomllib keeps no positions, so search for the shortest run of statements that has the value."""

    def depth_before(end: int) -> int:
        found: Any = tomllib.loads(text[:end])
        for depth, part in enumerate(at):
            try:
                found = found[part]
            except LookupError, TypeError:
                return depth
        return len(at)

    starts = [each.start() for each in _STATEMENT.finditer(text)]
    needed = bisect_left(starts, depth_before(len(text)), key=depth_before)
    return text.count("\n", 0, starts[needed - 1]) + 1 if needed else 0
