"""Validates the JSON body and the query parameters of an admin API request. Unknown names are rejected."""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping
from enum import StrEnum
from typing import Any

from bleepstore.config.kinds import nearest
from bleepstore.domain import past_times
from bleepstore.domain.dates import parse_date
from bleepstore.domain.identity_errors import ValidationError
from bleepstore.domain.names import shown
from bleepstore.util.text_files import decoded


class Fields:
    """Typed access to a request's fields. All methods except `has` treat a null field as absent."""

    def __init__(self, values: Mapping[str, Any], known: Collection[str], what: str = "field") -> None:
        """Wrap a request's fields. Raises: ValidationError if `values` has a name that is not in `known`."""
        for name in values:
            if name not in known:
                near = nearest(shown(name), sorted(known)) if known else None
                there = f"there are {', '.join(known)}" if known else "there are none here"
                hint = f"did you mean {near}?" if near else there
                raise ValidationError(f"{shown(name)} is not a {what} of this operation; {hint}")
        self._values = values

    @classmethod
    def read(cls, body: bytes, known: Collection[str]) -> Fields:
        """Parse a body that is empty or a JSON object. Raises: ValidationError."""
        text = text_of(body)
        try:
            values = read_json(text) if text.strip() else {}
        except ValueError as error:
            raise ValidationError(f"The body is not JSON: {error}") from None
        if not isinstance(values, dict):
            raise ValidationError("The body is not a JSON object.")
        return cls(values, known)

    def has(self, name: str) -> bool:
        return name in self._values

    def need(self, name: str) -> str:
        """Return a required, non-empty string. Raises: ValidationError."""
        value = self.text(name)
        if not value:
            raise ValidationError(f"The field {name} is missing.")
        return value

    def text(self, name: str) -> str | None:
        return self._of(name, str, "a string")

    def key_or_prefix(self) -> tuple[str, bool]:
        """Return the field `key` or `prefix`, and whether it is the key. Raises: ValidationError."""
        key, prefix = self.text("key"), self.text("prefix") or ""
        if key == "":
            raise ValidationError("The field key is empty. To include all keys, leave it out.")
        if key and prefix:
            raise ValidationError("Give either key or prefix, not both.")
        return key or prefix, bool(key)

    def flag(self, name: str) -> bool | None:
        return self._of(name, bool, "true or false")

    def choice[E: StrEnum](self, name: str, default: E) -> E:
        """Return a member of the enumeration that `default` belongs to. Raises: ValidationError."""
        text, kind = self.text(name), type(default)
        if text is not None and text not in list(kind):
            raise ValidationError(f"{name} has to be one of {', '.join(kind)}.")
        return default if text is None else kind(text)

    def number(self, name: str) -> int | None:
        """Return a non-negative integer, or None if the field is absent. Raises: ValidationError."""
        value = self._values.get(name)
        if value is not None and (not isinstance(value, int) or isinstance(value, bool) or value < 0):
            raise ValidationError(f"{name} has to be a whole number, or null.")
        return value

    def texts(self, name: str) -> tuple[str, ...]:
        values = self._of(name, list, "a list of strings") or []
        if not all(isinstance(each, str) for each in values):
            raise ValidationError(f"{name} has to be a list of strings.")
        return tuple(dict.fromkeys(values))

    def mapping(self, name: str) -> dict[str, Any] | None:
        return self._of(name, dict, "an object")

    def document(self, name: str) -> str | None:
        """Return a policy as a string, whether it was sent as a JSON object or as a string. Raises: ValidationError."""
        value = self._values.get(name)
        if value is None or isinstance(value, str):
            return value
        if not isinstance(value, dict):
            raise ValidationError(f"{name} has to be a policy, which is a JSON object.")
        return json.dumps(value, ensure_ascii=False)

    def moment_ms(self, name: str) -> int | None:
        """Return a date in milliseconds since the epoch. Raises: ValidationError."""
        text = self.text(name)
        moment_s = None if text is None else parse_date(text)
        if text is not None and moment_s is None:
            raise ValidationError(f"{name} has to be a date like 2026-12-31T23:59:59Z.")
        return None if moment_s is None else moment_s * 1000

    def past_ms(self, name: str, now_ms: int) -> int | None:
        """Return a time that is given with its zone, or as an age. Raises: ValidationError."""
        text = self.text(name)
        try:
            return None if text is None else past_times.moment_ms(text, now_ms)
        except ValueError as error:
            raise ValidationError(f"{name}: {error}.") from None

    def _of[T](self, name: str, kind: type[T], what: str) -> T | None:
        value = self._values.get(name)
        if value is not None and not isinstance(value, kind):
            raise ValidationError(f"{name} has to be {what}.")
        return value


def read_json(text: str) -> Any:
    r"""Parse JSON text and return its value.

    Raises: ValueError if the text is not valid JSON, is nested too deeply, or contains a lone surrogate such as \ud800,
    which cannot be stored.
    """
    try:
        value = json.loads(text)
        json.dumps(value, ensure_ascii=False).encode()
    except RecursionError:
        raise ValueError("it is nested too deeply") from None
    return value


def text_of(body: bytes) -> str:
    """Decode a body, which may start with a byte order mark. Raises: ValidationError."""
    try:
        return decoded(body)
    except ValueError as error:
        raise ValidationError(f"The body cannot be read: {error}") from None
