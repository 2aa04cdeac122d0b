"""Checks a declared state against schemas/state.schema.json, and converts its values to the types of that schema.

A validator alone would not do, because YAML reads the prefix 2024 as a number, and the version 2012-10-17 as a date.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from datetime import UTC, date, datetime
from functools import cache
from pathlib import Path
from typing import Any, Final

from bleepstore.config.kinds import Flag, Integer, Text, nearest, without_value
from bleepstore.config.sources.variables import escaped
from bleepstore.config.sources.yaml_file import DEPTH_MAX

Schema = dict[str, Any]
Entry = dict[str, Any]
State = dict[str, list[Entry]]  # the entries of each section, such as "users"
Location = tuple[str | int, ...]  # such as ("buckets", 2, "cors")

SEED_MAX_BYTES: Final = 64 << 20
ITEMS_MAX: Final = 10_000  # in a list or mapping outside policies
ENTRY_VALUES_MAX: Final = 200_000
ENTRY_MAX_CHARS: Final = 1 << 20  # for an identity or a target
BUCKET_MAX_CHARS: Final = 16 << 20
KEY_MAX_CHARS: Final = 1_024

_TYPES: Final = {"object": dict, "array": list, "boolean": bool, "integer": int, "string": str, "null": type(None)}


class Invalid(Exception):
    """A value is wrong. The message quotes no secret."""

    def __init__(self, location: Location, message: str) -> None:
        super().__init__(message)
        self.location = location


@cache
def root() -> Schema:
    installed = Path(__file__).with_name("state.schema.json")
    path = installed if installed.exists() else Path(__file__).parents[4] / "schemas" / installed.name
    schema: Schema = json.loads(path.read_bytes())
    return schema


def resolved(schema: Schema) -> Schema:
    return root()["definitions"][schema["$ref"].rpartition("/")[2]] if "$ref" in schema else schema


def name_of(section: str, entry: Entry) -> str:
    """Return what identifies an entry within its section."""
    if section == "targets":
        return f"{entry['name']}:{entry['type']}".lower()
    return str(entry["access_key" if section == "keys" else "name"])


def conformed(document: object, edit_text: Callable[[str], str] = str) -> State:
    """Return the sections that a document has. `edit_text` maps each text outside policies. Raises: Invalid."""
    sections = _conformed(document or {}, root(), (), edit_text)
    return {name: entries for name, entries in sections.items() if isinstance(entries, list)}


def manager_of(document: Any) -> str:
    """Return the `manager` of a document that has conformed, or ""."""
    name = (document or {}).get("manager")
    return "" if name is None else str(_conformed(name, root()["properties"]["manager"], ("manager",), str))


def with_escapes(value: Any, schema: Schema, key: str = "") -> Any:
    """Return a server's state with each "${" escaped that a reader would expand. Nothing is checked."""
    schema = _alternative(value, schema)
    if isinstance(value, list):
        return [with_escapes(each, schema["items"]) for each in value]
    if isinstance(value, dict) and "additionalProperties" in schema:
        known, others = schema.get("properties", {}), schema["additionalProperties"] or {"type": "string"}
        return {name: with_escapes(each, known.get(name, others), name) for name, each in value.items()}
    return escaped(value) if _has_variables(key, value) else value


def _has_variables(key: str | int, value: object) -> bool:
    return isinstance(value, str) and not (key == "policy" and value.startswith("{"))


def _check_size(entry: object, max_chars: int) -> None:
    """Bound an entry, because the server applies its values without a pause. Raises: ValueError."""
    chars, count, level = 0, 0, [entry]
    for _ in range(DEPTH_MAX):
        below: list[object] = []
        for value in level:
            if isinstance(value, dict | list | tuple):
                below += [*value, *value.values()] if isinstance(value, dict) else value
            else:
                chars += len(str(value))
            if chars > max_chars:
                raise ValueError(f"the entry has more than {max_chars} characters")
        if (count := count + len(below)) > ENTRY_VALUES_MAX:
            raise ValueError(f"the entry has more than {ENTRY_VALUES_MAX} keys and values")
        if not (level := below):
            return
    raise ValueError(f"the entry is nested too deeply: over {DEPTH_MAX} levels")


def _conformed(value: Any, schema: Schema, at: Location, edit_text: Callable[[str], str]) -> Any:
    try:
        if len(at) == 2:
            _check_size(value, BUCKET_MAX_CHARS if at[0] == "buckets" else ENTRY_MAX_CHARS)
        if isinstance(value, dict | list) and len(value) > ITEMS_MAX:
            raise ValueError(f"expected at most {ITEMS_MAX} entries")
        schema = _alternative(value, schema)
        match schema["type"]:
            case "object":
                return _mapping(value, schema, at, edit_text)
            case "array":
                if not isinstance(value, list):
                    raise ValueError(f"{at[-1]} has to be a list")
                return [_conformed(each, schema["items"], (*at, n), edit_text) for n, each in enumerate(value)]
            case "null":
                return None
            case _:
                return _scalar(edit_text(value) if _has_variables(at[-1], value) else value, schema, at)
    except ValueError as error:
        raise Invalid(at, str(error)) from None


def _alternative(value: object, schema: Schema) -> Schema:
    """Return the alternative that has the type of `value`, or else the first. A number such as 0123 counts as text."""
    if "anyOf" not in schema:
        return resolved(schema)
    options = [resolved(each) for each in schema["anyOf"]]
    if isinstance(value, int) and not isinstance(value, bool) and str(value) != str(int(value)):
        value = str(value)
    return next((each for each in options if isinstance(value, _TYPES[each["type"]])), options[0])


def _mapping(value: Any, schema: Schema, at: Location, edit_text: Callable[[str], str]) -> Any:
    known, others = schema.get("properties", {}), schema.get("additionalProperties")
    if not isinstance(value, dict):
        raise ValueError(f"expected a mapping with {', '.join(known)}" if known else "expected a mapping")
    if others is None:  # a policy, which the server checks
        try:
            return json.loads(_joined(json.dumps(value, default=str, ensure_ascii=False)))
        except TypeError, RecursionError:
            raise ValueError("expected a policy") from None
    result = {}
    for key, each in value.items():
        name = _scalar(key, {"type": "string"}, at)
        if len(name) > KEY_MAX_CHARS:
            raise ValueError(f"a key has more than {KEY_MAX_CHARS} characters")
        if name not in known and not others:
            near = nearest(name, sorted(known))
            hint = f"did you mean {near}?" if near else f"there are {', '.join(known) or 'no keys'}"
            raise Invalid((*at, name), f"{without_value(name)} is unknown; {hint}")
        result[name] = _conformed(each, known.get(name, others), (*at, name), edit_text)
    for name in schema.get("required", ()):
        if name not in result:
            raise ValueError(f"{name} is missing in {result.get('name') or result.get('access_key') or 'an entry'}")
    return result


def _scalar(value: object, schema: Schema, at: Location) -> Any:
    if schema["type"] == "boolean":
        return Flag().parse(value)
    if schema["type"] == "integer":
        return int(Integer(0, (1 << 63) - 1).parse(value))
    if schema.get("format") == "date-time" or (at[-1:] == ("Date",) and "tags" not in at and isinstance(value, date)):
        return _moment(value)
    # YAML has lost the spelling of 1.10 and of yes. That matters in prefixes and tags, so they need quotes.
    is_exact = isinstance(value, str) or type(value) is date
    is_tolerated = isinstance(value, bool | float) and "buckets" not in at and "tags" not in at
    text = str(value) if is_exact or is_tolerated else Text(is_secret=True).parse(value)
    if "enum" in schema and text not in schema["enum"]:
        raise ValueError(f"expected one of {', '.join(schema['enum'])}")
    if len(text) < schema.get("minLength", 0):
        raise ValueError("must not be empty")
    if "pattern" in schema and not re.fullmatch(schema["pattern"], text):
        raise ValueError(f"expected the form {schema['pattern']}")
    return _joined(text)


def _joined(text: str) -> str:
    """JSON may spell a character as two surrogates, which PyYAML does not join. Raises: ValueError."""
    try:
        return text if text.isascii() else text.encode("utf-16", "surrogatepass").decode("utf-16")
    except UnicodeError:
        raise ValueError("expected text without lone surrogates") from None


def _moment(value: object) -> str:
    try:
        moment = datetime.fromisoformat(str(value))
        return f"{moment.astimezone(UTC) if moment.tzinfo else moment:%Y-%m-%dT%H:%M:%S}.000Z"
    except ValueError, OverflowError:
        raise ValueError("expected a time such as 2030-12-31T23:59:59Z") from None
