"""The machinery for declaring and parsing settings: value types (kinds), names, and suggestions for mistyped names.

The settings themselves are defined in `sections/`. A `Kind` parses a value from a configuration file, or the string from
an environment variable or flag, into a typed value. This module imports no YAML or TOML parser.
"""

from __future__ import annotations

import dataclasses
import json
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import field
from datetime import date
from typing import Any, Literal, Protocol

from bleepstore.config.spelling import meant, related
from bleepstore.util import logins
from bleepstore.util.frozen import frozen_dataclass
from bleepstore.util.text_files import TypedNumber

Auto = Literal["auto"]
Unlimited = Literal["unlimited"]

_TRUE = frozenset({"true", "yes", "on", "1"})
_FALSE = frozenset({"false", "no", "off", "0"})
_UNITS = {"": 1, "b": 1}
_UNITS |= {f"{letter}ib": 1024**power for power, letter in enumerate("kmgt", 1)}
_UNITS |= {f"{letter}b": 1000**power for power, letter in enumerate("kmgt", 1)}


class ConfigError(Exception):
    """The configuration is invalid.

    The message says where the faulty setting was given and how to fix it. It never contains a secret.
    """

    def __str__(self) -> str:
        return logins.masked_in(super().__str__())


class Kind[Parsed](Protocol):
    """The interface of a setting's value type, such as a string or a list.

    The `parse` method raises ValueError for an invalid value. Its caller prefixes the error message with the setting's
    source, such as the name of the environment variable.
    """

    def parse(self, value: object) -> Parsed: ...


@frozen_dataclass
class Setting:
    """The definition of one setting.

    `path` is the dotted name, such as "server.tls.cert_file". If `is_secret` is true, messages never show the value.
    """

    path: str
    kind: Kind[Any]
    default: object
    help: str
    is_secret: bool

    @property
    def variable(self) -> str:
        return "BLEEPSTORE_" + self.path.replace(".", "_").upper()

    @property
    def flag(self) -> str:
        return "--" + self.path


@frozen_dataclass
class Given:
    """A setting's unparsed value from one source: the configuration file, an environment variable or a flag.

    Messages quote `source`. If several sources give the same setting, the one with the highest `rank` wins.
    """

    value: object
    source: str
    rank: int


def setting[T](default: T, kind: Kind[T], help: str, *, is_secret: bool = False, in_repr: bool = True) -> T:
    """Declare a field of a settings dataclass."""
    declared: T = field(default=default, repr=in_repr, metadata={"kind": kind, "help": help, "is_secret": is_secret})
    return declared


def secret_setting(help: str, check: Callable[[str], str | None] | None = None, default: str = "") -> str:
    """Declare a text field whose value is never shown."""
    return setting(default, Text(check, is_secret=True), help, is_secret=True)


def source_of(given: Mapping[str, Given], path: str) -> str:
    """Return how messages name a setting: by its source, or by its path if it was not given."""
    return given[path].source if path in given else path


@contextmanager
def errors_in(source: str, raised: type[Exception] = ValueError) -> Iterator[None]:
    """Put `source` before the message of a ValueError, and raise it again as an error of the type `raised`."""
    try:
        yield
    except ValueError as error:
        raise raised(f"{source}: {error}") from None


def walk(section: object, prefix: str = "") -> Iterator[Setting]:
    """Yield a `Setting` for every field of a configuration section and its subsections, in declaration order.

    Despite its name, `Setting.default` is simply the value that the field has in `section`. For a loaded configuration,
    that is the configured value rather than the built-in default.
    """
    for each in dataclasses.fields(section):  # type: ignore[arg-type]  # an instance of a dataclass that we made
        value = getattr(section, each.name)
        if dataclasses.is_dataclass(value):
            yield from walk(value, f"{prefix}{each.name}.")
        elif each.metadata:  # a field without metadata is not a setting
            metadata = each.metadata
            yield Setting(prefix + each.name, metadata["kind"], value, metadata["help"], metadata["is_secret"])


def fill[T](section: T, values: Mapping[str, object], prefix: str = "") -> T:
    """Return a copy of a section with `values` applied. `values` is keyed by dotted path."""
    changes: dict[str, object] = {}
    for each in dataclasses.fields(section):  # type: ignore[arg-type]
        current = getattr(section, each.name)
        if dataclasses.is_dataclass(current):
            changes[each.name] = fill(current, values, f"{prefix}{each.name}.")
        elif prefix + each.name in values:
            changes[each.name] = values[prefix + each.name]
    return dataclasses.replace(section, **changes)  # type: ignore[type-var]


def unknown(source: str, name: str, known: Iterable[str], paths: Mapping[str, str] | None = None) -> ConfigError:
    """Return the error for an unknown name. It suggests the name that was meant, or else lists the related ones.

    If the names are environment variables, `paths` maps them to the same names with dots between the sections.
    """
    names = {(paths or {}).get(each, each): each for each in sorted(known)}
    if near := nearest(name, list(names)):
        hint = f"did you mean {names[near]}?"
    else:
        hint = related(name, list(names.values()))
    if name.rpartition(".")[2] == "data_dir" and "cluster.data_dir" in names:  # that one does not move a single store
        hint = "use --data-dir or BLEEPSTORE_DATA_DIR, or set metadata.sqlite.path and storage.local.root_dir"
    return ConfigError(f"{source}: {without_value(name)} is not a setting; {hint}")


def without_value(name: str) -> str:
    """Truncate an unknown name at its first ":", "=" or whitespace, for use in an error message.

    The name may really be a mistyped "name: value" pair, and the value may be a secret.
    """
    return re.sub(r"([:=\s]).+", r"\1…", name)


def nearest(name: str, known: Sequence[str]) -> str | None:
    """Return the known name that a mistyped one stands for, or None if that is not clear."""
    return meant(name, known)


def from_json(text: str, example: str) -> object:
    """Parse the JSON value of an environment variable or flag.

    Raises: ValueError. Its message shows `example`, and never quotes the input.
    """
    try:
        return json.loads(text)
    except json.JSONDecodeError as error:
        raise ValueError(f"line {error.lineno}, column {error.colno}: expected JSON such as {example}") from None
    except ValueError, RecursionError:
        raise ValueError(f"expected JSON such as {example}") from None


# -- Kinds -------------------------------------------------------------------------------------------------------


@frozen_dataclass
class Text:
    """A setting type for strings without control characters.

    The field `check` is an optional validator. It returns an error message for an invalid string, and otherwise None.
    `drops_login` is for a URL whose login the server has no use for, and could otherwise pass on in a link or an error.
    """

    check: Callable[[str], str | None] | None = None
    is_secret: bool = False
    drops_login: bool = False

    def parse(self, value: object) -> str:
        if isinstance(value, bool) or not isinstance(value, str | int):
            advice = "; put it in quotes" if isinstance(value, bool | float | date) else ""
            raise ValueError(f"expected text{'' if self.is_secret else shown(value)}{advice}")
        text = str(value)
        if any(ord(char) < 32 or ord(char) == 127 for char in text):
            raise ValueError("expected text without control characters")
        complaint = self.check(text) if self.check else None
        if complaint:
            raise ValueError(complaint)
        return logins.removed(text) if self.drops_login and "@" in text else text


@frozen_dataclass
class Choice:
    names: tuple[str, ...]

    def parse(self, value: object) -> str:
        text = value.lower() if isinstance(value, str) else value
        if text not in self.names:
            raise ValueError(f"expected one of {', '.join(name or '""' for name in self.names)}{shown(value)}")
        return str(text)


@frozen_dataclass
class Flag:
    def parse(self, value: object) -> bool:
        if isinstance(value, bool):
            return value
        word = str(value).lower()
        if word not in _TRUE | _FALSE:
            raise ValueError(f"expected true or false{shown(value)}")
        return word in _TRUE


@frozen_dataclass
class FlagOr:
    """A setting type that accepts true, false, or one special keyword, which is given in the field `word`."""

    word: str

    def parse(self, value: object) -> bool | str:
        if isinstance(value, str) and value.lower() == self.word:
            return self.word
        try:
            return Flag().parse(value)
        except ValueError:
            raise ValueError(f"expected true, false or {self.word}{shown(value)}") from None


@frozen_dataclass
class Integer:
    minimum: int
    maximum: int

    def parse(self, value: object) -> int:
        number = _whole_number(value)
        if number is None or not self.minimum <= number <= self.maximum:
            raise ValueError(f"expected a whole number from {self.minimum} to {self.maximum}{shown(value)}")
        return number


@frozen_dataclass
class Size:
    """A number of bytes: 65536, "64KiB", "1.5 GB". A fraction needs a unit above bytes, and loses less than a byte."""

    minimum: int
    maximum: int

    def parse(self, value: object) -> int:
        number = _whole_number(value)
        if number is None and isinstance(value, str):
            digits = value.strip().rstrip("BbIiKkMmGgTt ")
            unit = value.strip()[len(digits) :].strip().lower()
            whole, point, decimals = digits.partition(".")
            count, unit_bytes = _whole_number(whole + decimals), _UNITS.get(unit, 0)
            if count is not None and unit_bytes and (not point or (decimals.isdigit() and unit_bytes > 1)):
                number = count * unit_bytes // 10 ** len(decimals)
        if number is None or not self.minimum <= number <= self.maximum:
            raise ValueError(
                f'expected bytes from {self.minimum} to {self.maximum}, as a whole number or like "10GiB"{shown(value)}'
            )
        return number


@frozen_dataclass
class AutoOr:
    """A setting that is either "auto" or a value that another `Kind` parses."""

    kind: Kind[int]

    def parse(self, value: object) -> int | Auto:
        number = _number_or("auto", self.kind, value)
        return "auto" if number is None else number


@frozen_dataclass
class UnlimitedOr:
    """A setting that is either "unlimited" or a value that another `Kind` parses."""

    kind: Kind[int]

    def parse(self, value: object) -> int | Unlimited:
        number = _number_or("unlimited", self.kind, value)
        return "unlimited" if number is None else number


def _number_or(word: str, kind: Kind[int], value: object) -> int | None:
    """Parse a number, or return None if the value is `word`."""
    if isinstance(value, str) and value.lower() == word:
        return None
    try:
        return kind.parse(value)
    except ValueError as error:
        raise ValueError(str(error).replace("expected", f"expected {word}, or", 1)) from None


def host_and_port(text: str) -> tuple[str, int]:
    """Split "host:port", "[::1]:port" or ":port" into host (possibly empty) and port. Raises: ValueError."""
    host, colon, port = text.rpartition(":")
    if not colon or not port.isascii() or not port.isdigit() or not 0 < int(port[:6]) <= 65_535:
        raise ValueError(f"expected HOST:PORT or :PORT{shown(text)}")
    if ":" in host and not (host.startswith("[") and host.endswith("]")):
        raise ValueError(f"expected brackets around an IPv6 address, [::1]:PORT{shown(text)}")
    return host.removeprefix("[").removesuffix("]"), int(port)


def host_with_port(host: str, port: int) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def chosen[T](value: int | Auto, automatic: T) -> int | T:
    """Return `value`, or return `automatic` if the value is "auto"."""
    return automatic if value == "auto" else value


@frozen_dataclass
class TextList:
    """A YAML list or a comma-separated string. Surrounding whitespace and empty items are dropped."""

    item: Text = Text()

    def parse(self, value: object) -> tuple[str, ...]:
        parts = value.split(",") if isinstance(value, str) else value
        if not isinstance(parts, list | tuple):
            raise ValueError(f"expected a list, or comma-separated values{shown(value)}")
        texts = (self.item.parse(part.strip() if isinstance(part, str) else part) for part in parts if part != "")
        return tuple(text for text in texts if text)


def shown(value: object) -> str:
    """Return a suffix for an error message, showing the rejected value. A long value is truncated.

    For example, `"must be a number" + shown("abc")` gives "must be a number, not 'abc'".
    """
    text = "nothing" if value is None else repr(without_logins(value))
    return f", not {text if len(text) <= 60 else text[:57] + '...'}"


def without_logins(value: object) -> object:
    """Return a setting's value with the login of every URL masked, also inside lists and mappings."""
    if isinstance(value, dict):
        return {name: without_logins(each) for name, each in value.items()}
    if isinstance(value, list | tuple):
        return [without_logins(each) for each in value]
    return logins.masked(value) if isinstance(value, str) and "@" in value else value


def _whole_number(value: object) -> int | None:
    if isinstance(value, bool):
        return None
    if isinstance(value, int):
        # YAML reads 010 as 8 and 12:30 as 750, which is never intended, so parse the original text. Hex is accepted.
        return (
            int(value)
            if not isinstance(value, TypedNumber) or value.text[:2].lower() == "0x"
            else _whole_number(value.text)
        )
    text = value.strip().replace("_", "") if isinstance(value, str) else ""
    is_number = text.isascii() and text.removeprefix("-").isdigit() and len(text) <= 20
    return int(text) if is_number else None
