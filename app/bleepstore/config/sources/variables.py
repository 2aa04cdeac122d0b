"""Expands ${NAME} in configuration values from the environment. `$${` is the escape for a literal `${`.

Only upper-case names are expanded, and expansion is not recursive. See specs/decisions/0047.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Final

# Maximum nesting of lists and mappings in a value. No setting is deeper, and YAML aliases can form cycles.
_DEPTH_MAX: Final = 4

# The last group catches shell syntax such as ${NAME:-default}. Taken literally, it would be a guessable secret.
_REFERENCE = re.compile(r"\$\$\{|\$\{([A-Z_][A-Z0-9_]*)(\}|[-:?+=][^}]*\})")


class Variables:
    """Expands ${NAME} in values, and records the names of the substituted variables in `used`."""

    def __init__(self, environ: Mapping[str, str]) -> None:
        self._environ = environ
        self.used: list[str] = []

    def expand_text(self, text: str) -> str:
        """Expand one string. Raises: ValueError for an unset variable or unsupported syntax."""
        return _REFERENCE.sub(self._replacement, text)

    def _replacement(self, found: re.Match[str]) -> str:
        name, end = found.groups()
        if name is None:
            return "${"
        if end != "}":
            raise ValueError(f"${{{name}}} cannot have a default or other modifiers; write $${{ for the literal text")
        if name not in self._environ:
            raise ValueError(f"the variable {name} is not set; set it, or write $${{{name}}} for the literal text")
        self.used.append(name)
        return self._environ[name]


def names_in(value: object) -> set[str]:
    """Return the names of the variables that the strings in a value refer to."""
    names: set[str] = set()
    mapped(value, "", lambda _, text: names.update(name for name, _ in _REFERENCE.findall(text) if name))
    return names


def escaped(text: str) -> str:
    """Escape "${" in a string, so that it is not expanded when it is read back from a configuration file."""
    return text.replace("${", "$${")


def mapped(value: object, key: str, change: Callable[[str, str], object], depth: int = 0) -> object:
    """Return a copy of a configuration value, with the function `change` applied to each string that needs expansion.

    Nested lists and mappings are searched too. `change` receives the mapping key under which the string appears and the
    string itself, and returns the replacement.
    """
    if isinstance(value, str) and _REFERENCE.search(value):
        return change(key, value)
    if isinstance(value, list) and depth < _DEPTH_MAX:
        return [mapped(each, key, change, depth + 1) for each in value]
    if isinstance(value, dict) and depth < _DEPTH_MAX:
        return {name: mapped(each, str(name), change, depth + 1) for name, each in value.items()}
    return value
