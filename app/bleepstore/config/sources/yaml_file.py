"""Parses YAML within limits. Integers keep their original text, and duplicate keys are rejected."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any, Final

from bleepstore.config.kinds import ConfigError
from bleepstore.util.text_files import TEXT_MAX_BYTES, TypedNumber, position

# An alias, also that of a merge key, counts as a copy of what it names (specs/limits.md).
DEPTH_MAX: Final = 100  # nested lists and mappings; PyYAML's C parser crashes the process somewhere above 10,000
VALUES_MAX: Final = 1_000_000  # lists, mappings, keys and scalars
NUMBER_MAX_CHARS: Final = 4_300  # Python's limit for decimal numbers; converting 1:2:3:… takes quadratic time too

_IF_TOML: Final = "a TOML file needs a name that ends in .toml"
_QUOTED = re.compile(r""" ?['"].*['"]""", re.DOTALL)


def parse_yaml(path: str, text: str) -> object:
    """Parse the text of the YAML file at `path`. Raises: ConfigError, which never quotes a value."""
    document = _read(path, text, lambda loader: _load(path, text, loader))
    if isinstance(document, str):
        raise ConfigError(f"{path}: expected sections at the top; {_IF_TOML}")
    return document


def yaml_nodes(path: str, text: str) -> Any:
    """Return the root of PyYAML's nodes, which know their lines. Raises: ConfigError."""
    import yaml

    return _read(path, text, lambda loader: yaml.compose(text, loader))


def _read(path: str, text: str, build: Callable[[Any], object]) -> object:
    import yaml

    def read_with(loader: Any) -> object:
        _check_limits(path, text, loader)
        return build(loader)

    try:
        try:
            # The C parser is ten times as fast, which matters with thousands of users.
            return read_with(getattr(yaml, "CSafeLoader", yaml.SafeLoader))
        except yaml.YAMLError, ValueError:
            return read_with(yaml.SafeLoader)  # the C parser rejects the surrogate pairs in which JSON writes emoji
    except ValueError, OverflowError:  # PyYAML's scanner does not check the range of "\UFFFFFFFF"
        raise ConfigError(f"{path}: is not valid YAML: an escape sequence or a directive is out of range") from None
    except RecursionError:
        raise ConfigError(f"{path}: is nested too deeply") from None
    except yaml.YAMLError as error:
        is_tab = hasattr(error, "problem_mark") and text.startswith("\t", error.problem_mark.index)
        advice = "use spaces instead of tabs" if is_tab else "put strings with special characters in quotes"
        advice += "" if path.endswith((".yaml", ".yml", ".json")) else f"; {_IF_TOML}"
        raise ConfigError(f"{path}: is not valid YAML: {_problem(error, text)}; {advice}") from None


def _check_limits(path: str, text: str, loader: Any) -> None:
    """Measure the document as if its aliases were expanded, without building it. Raises: ConfigError, YAMLError."""
    import yaml

    values = chars = 0
    anchors: dict[str | None, tuple[int, int, int]] = {}  # the values, characters and levels that an alias adds
    opened: list[tuple[str | None, int, int]] = []  # each open collection's anchor, and the totals at its start
    deepest = [0]  # the greatest depth in the document, and in each open collection
    for event in yaml.parse(text, loader):
        if isinstance(event, yaml.ScalarEvent):
            anchors[event.anchor] = 1, len(event.value), 0
            values, chars = values + 1, chars + len(event.value)
        elif isinstance(event, yaml.AliasEvent):
            more_values, more_chars, levels = anchors.get(event.anchor, (1, 0, 0))
            values, chars = values + more_values, chars + more_chars
            deepest[-1] = max(deepest[-1], len(opened) + levels)
        elif isinstance(event, yaml.CollectionStartEvent):
            anchors[event.anchor] = 1, 0, DEPTH_MAX  # a collection that contains itself has no end
            opened.append((event.anchor, values, chars))
            deepest.append(len(opened))
            values += 1
        elif isinstance(event, yaml.CollectionEndEvent):
            (anchor, values_before, chars_before), depth = opened.pop(), deepest.pop()
            anchors[anchor] = values - values_before, chars - chars_before, depth - len(opened)
            deepest[-1] = max(deepest[-1], depth)
        if deepest[-1] > DEPTH_MAX:
            raise ConfigError(f"{path}: is nested too deeply: over {DEPTH_MAX} levels at {_location(event.start_mark)}")
        if values > VALUES_MAX or chars > TEXT_MAX_BYTES:
            limit = f"{VALUES_MAX} values" if values > VALUES_MAX else f"{TEXT_MAX_BYTES} characters"
            raise ConfigError(
                f"{path}: is too large: over {limit} at {_location(event.start_mark)}, with its aliases expanded"
            )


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

    flattened: set[object] = set()

    class Loader(base):  # type: ignore[misc]
        def construct_object(self, node: Any, deep: bool = False) -> object:
            try:
                return super().construct_object(node, deep)
            except AttributeError, LookupError, OverflowError, TypeError, ValueError:  # such as the date 2026-13-45
                raise _syntax_error(f"found an invalid {node.tag.rpartition(':')[2]}", node) from None

        def flatten_mapping(self, node: Any) -> None:
            """Check a mapping's own keys before PyYAML adds the merged ones, which may repeat them."""
            if node in flattened:
                return
            flattened.add(node)
            for key, value in node.value:
                # In {secret_key:abc} and {secret_key: abc,def}, a secret would be reported as an unknown name.
                if node.flow_style and value.value == "" and ":" not in text[key.end_mark.index : value.end_mark.index]:
                    raise _syntax_error("expected a name, a colon, a space and a value", key)
            seen: set[object] = set()
            for key, _ in node.value:
                if isinstance(key, yaml.ScalarNode) and key.tag != "tag:yaml.org,2002:merge":
                    if (name := self.construct_object(key, deep=True)) in seen:
                        raise ConfigError(f"{path}: {name} is given twice ({_location(key.start_mark)})")
                    seen.add(name)
            super().flatten_mapping(node)

        def construct_typed_number(self, node: Any) -> TypedNumber:
            if len(self.construct_scalar(node)) > NUMBER_MAX_CHARS:
                raise _syntax_error(f"found a number of over {NUMBER_MAX_CHARS} characters", node)
            return TypedNumber.of(self.construct_yaml_int(node), self.construct_scalar(node))

    Loader.add_constructor("tag:yaml.org,2002:int", Loader.construct_typed_number)
    return yaml.load(text, Loader)  # noqa: S506  # a SafeLoader


def _syntax_error(problem: str, node: Any) -> Exception:
    import yaml

    return yaml.MarkedYAMLError(problem=problem, problem_mark=node.start_mark)
