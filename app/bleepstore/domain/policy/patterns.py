"""Policy patterns, in which `*` matches any string, `?` matches one character, and `${name}` is a request value.

`${*}`, `${?}` and `${$}` stand for the literal characters. `${name, 'text'}` supplies a default for requests that lack
the value. Source: "IAM JSON policy elements: Resource" and "Variables and tags", AWS IAM user guide.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import NamedTuple

from bleepstore.domain.policy.globs import Glob

# Returns the values that a request has for a condition key, or None if the request does not have the key.
Values = Callable[[str], tuple[str, ...] | None]


def no_values(_: str) -> None:
    """Return None for every condition key. Use this to match patterns outside a request."""
    return


_VARIABLE = re.compile(r"\$\{([^{}]+)\}")
_WITH_DEFAULT = re.compile(r"\s*([^,\s]+)\s*,\s*'([^']*)'\s*")
_LITERALS = frozenset("*?$")


class Variable(NamedTuple):
    name: str
    default: str | None


class Pattern:
    """A parsed policy pattern, which may contain wildcards and policy variables.

    If it has no variables (`has_variables` is false), matching it does not need any values from a request.
    """

    __slots__ = ("_segments", "has_variables", "text")

    def __init__(self, text: str, *, with_variables: bool = False) -> None:
        self.text = text
        self._segments = _segments(text) if with_variables and "${" in text else (text,)
        self.has_variables = any(isinstance(segment, Variable) for segment in self._segments)

    @property
    def head(self) -> str:
        """The literal prefix of the pattern, up to its first wildcard or variable."""
        first = self._segments[0]
        return first.partition("*")[0].partition("?")[0] if isinstance(first, str) else ""

    def glob(self, values: Values) -> Glob | None:
        """Return the pattern as a glob, with the policy variables replaced by their values.

        Wildcard characters in a value are matched literally, so a user named `*` gains no extra access.

        If the request has no value for a variable, or has several, the variable's default is used. If there is no
        default either, return None: the pattern matches nothing.
        """
        if not self.has_variables:
            return Glob(((self.text, True),))
        segments = [
            (segment, True) if isinstance(segment, str) else (_value(segment, values), False)
            for segment in self._segments
        ]
        found = [(text, has_wildcards) for text, has_wildcards in segments if text is not None]
        return Glob(found) if len(found) == len(segments) else None

    def asks(self, names: tuple[str, ...]) -> bool:
        """Return whether the pattern has a policy variable whose name starts with any of the prefixes in `names`.

        The prefixes must be in lower case.
        """
        return self.has_variables and any(
            isinstance(segment, Variable) and segment.name.lower().startswith(names) for segment in self._segments
        )

    def matches(self, text: str, values: Values) -> bool:
        glob = self.glob(values)
        return glob is not None and glob.matches(text)

    def expanded(self, values: Values) -> str | None:
        """Return the pattern's text with its policy variables replaced by their values. Wildcards are left unchanged.

        Return None if a variable has no value.
        """
        if not self.has_variables:
            return self.text
        parts = [segment if isinstance(segment, str) else _value(segment, values) for segment in self._segments]
        return None if None in parts else "".join(part for part in parts if part is not None)


def _segments(text: str) -> tuple[str | Variable, ...]:
    parts = _VARIABLE.split(text)  # literal text and variables alternate
    return tuple(_variable(part) if at % 2 else part for at, part in enumerate(parts) if part)


def _variable(inner: str) -> Variable:
    if inner in _LITERALS:
        return Variable("", inner)
    with_default = _WITH_DEFAULT.fullmatch(inner)
    if with_default is not None:
        return Variable(with_default.group(1), with_default.group(2))
    return Variable(inner.strip(), None)


def _value(variable: Variable, values: Values) -> str | None:
    found = values(variable.name) if variable.name else None
    return found[0] if found is not None and len(found) == 1 else variable.default
