"""Parses YAML. Integers keep their original text, and duplicate keys are rejected."""

from __future__ import annotations

import re
from typing import Any, Final

from bleepstore.config.kinds import ConfigError
from bleepstore.util.text_files import TypedNumber, position

DEPTH_MAX: Final = 100  # nested brackets; PyYAML's C parser crashes the process somewhere above 10,000

_BRACKET = re.compile(r"[\[\]{}]")
_QUOTED = re.compile(r""" ?['"].*['"]""", re.DOTALL)


def parse_yaml(path: str, text: str) -> object:
    """Parse the text of the YAML file at `path`. Raises: ConfigError, which never quotes a value."""
    import yaml

    if _is_deep(text):
        raise ConfigError(f"{path}: is nested too deeply")
    try:
        try:
            # The C parser is ten times as fast, which matters with thousands of users.
            return _load(path, text, getattr(yaml, "CSafeLoader", yaml.SafeLoader))
        except yaml.YAMLError:
            return _load(path, text, yaml.SafeLoader)  # accepts some input that the C parser rejects, such as "{port:}"
    except RecursionError:
        raise ConfigError(f"{path}: is nested too deeply") from None
    except yaml.YAMLError as error:
        is_tab = hasattr(error, "problem_mark") and text.startswith("\t", error.problem_mark.index)
        advice = "use spaces instead of tabs" if is_tab else "put strings with special characters in quotes"
        raise ConfigError(f"{path}: is not valid YAML: {_problem(error, text)}; {advice}") from None


def _problem(error: Any, text: str) -> str:
    """Describe a YAML syntax error and its position.

    PyYAML's own message is not used as it is, because it quotes the faulty line, which may contain a secret.
    """
    if not hasattr(error, "problem_mark"):
        return f"{position(text, error.position)}: {error.reason}"
    problem = f"{_location(error.problem_mark)}: {_without_values(error.problem)}"
    if error.context_mark is None:
        return problem
    return f"{problem} ({_without_values(error.context)} at {_location(error.context_mark)})"


def _location(mark: Any) -> str:
    return f"line {mark.line + 1}, column {mark.column + 1}"


def _without_values(message: str) -> str:
    """Remove excerpts of the YAML file from a PyYAML error message, because they may contain secrets.

    If the message quotes a token that the parser expected, as in "expected ':'", that token is kept.
    """
    problem = message.partition(", but ")[0]
    return (
        problem if "expected" in problem.split()[:4] and not problem.startswith("found") else _QUOTED.sub("", problem)
    )


def _load(path: str, text: str, base: Any) -> object:
    """Parse the text with a stricter subclass of `base`, which is one of PyYAML's safe loaders."""
    import yaml

    def syntax_error(problem: str, node: Any) -> Exception:
        return yaml.MarkedYAMLError(problem=problem, problem_mark=node.start_mark)

    class Loader(base):  # type: ignore[misc]
        def construct_object(self, node: Any, deep: bool = False) -> object:
            try:
                return super().construct_object(node, deep)
            except (AttributeError, LookupError, TypeError, ValueError):  # such as the date 2026-13-45
                raise syntax_error(f"found an invalid {node.tag.rpartition(':')[2]}", node) from None

        def construct_mapping(self, node: Any, deep: bool = False) -> dict[Any, Any]:
            if not isinstance(node, yaml.MappingNode):
                raise syntax_error("expected a mapping", node)
            for key, value in node.value:
                # In {secret_key:abc} and {secret_key: abc,def}, a secret would be reported as an unknown name.
                if node.flow_style and value.value == "" and ":" not in text[key.end_mark.index : value.end_mark.index]:
                    raise syntax_error("expected a name, a colon, a space and a value", key)
            seen: list[object] = []
            for key, _ in node.value:
                if key.tag != "tag:yaml.org,2002:merge":
                    if (name := self.construct_object(key, deep=True)) in seen:
                        raise ConfigError(f"{path}: {name} is given twice ({_location(key.start_mark)})")
                    seen.append(name)
            mapping: dict[Any, Any] = super().construct_mapping(node, deep)
            return mapping

        def construct_typed_number(self, node: Any) -> TypedNumber:
            return TypedNumber.of(self.construct_yaml_int(node), node.value)

    Loader.add_constructor("tag:yaml.org,2002:int", Loader.construct_typed_number)
    return yaml.load(text, Loader)  # noqa: S506  # a SafeLoader


def _is_deep(text: str) -> bool:
    """Return whether the text nests brackets more than DEPTH_MAX levels deep.

    Brackets inside quoted strings are counted too. That is harmless, because no real configuration has that many
    unclosed brackets in its strings.
    """
    depth = 0
    for bracket in _BRACKET.finditer(text):
        depth += 1 if bracket[0] in "[{" else -1
        if depth > DEPTH_MAX:
            return True
    return False
