"""What `storage.backends` and `storage.origins` share: named entries, each with a `backend` and its section."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from bleepstore.config.kinds import Kind, errors_in, from_json, unknown

Kinds = Mapping[str, Kind[Any]]  # by dotted name, such as "aws.bucket"


def named_entries(value: object, plural: str, count_max: int, example: str) -> dict[str, object]:
    """Return the unparsed entries of a mapping or a JSON string. Raises: ValueError."""
    if isinstance(value, str):
        value = from_json(value, example) if value.strip() else {}
    if value in (None, [], ()):
        return {}
    if not isinstance(value, dict):
        raise ValueError(f"expected a mapping of names to {plural}")
    if len(value) > count_max:
        raise ValueError(f"expected at most {count_max} {plural}")
    return {str(name): entry for name, entry in value.items()}


def values_of(name: str, entry: object, kinds: Kinds) -> dict[str, Any]:
    """Return an entry's parsed values by dotted name. Raises: ValueError, which never shows a secret."""
    if not isinstance(entry, dict) or not entry.get("backend"):
        raise ValueError(f"{name}: expected backend: and its settings")
    values = {}
    for path, value in _leaves(name, entry, "", kinds):
        with errors_in(f"{name}.{path}"):
            values[path] = kinds[path].parse(value)
    return values


def sections_in(values: Mapping[str, object]) -> set[str]:
    return {path.partition(".")[0] for path in values if "." in path}


def check_sections(name: str, values: Mapping[str, Any]) -> None:
    """Raise ValueError if an entry has the section of another backend than its own."""
    if wrong := sections_in(values) - {values["backend"]}:
        raise ValueError(
            f"{name}.{min(wrong)}: this section does not apply, because its backend is {values['backend']}"
        )


def _leaves(name: str, node: Mapping[object, object], prefix: str, kinds: Kinds) -> Iterator[tuple[str, object]]:
    for key, value in node.items():
        path = f"{prefix}{key}"
        if path in kinds:
            yield path, value
        elif path not in sections_in(kinds):
            raise ValueError(str(unknown(name, path, [each for each in kinds if each.startswith(prefix)])))
        elif isinstance(value, dict):
            yield from _leaves(name, value, f"{path}.", kinds)
        elif value is not None:
            raise ValueError(f"{name}.{path} is a section; its settings go below it, indented")
