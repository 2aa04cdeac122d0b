"""Parses `encryption.keys`, the master keys that encrypt objects."""

from __future__ import annotations

import base64
import re
from collections.abc import Iterator
from typing import Final

from bleepstore.domain.encryption import KEY_BYTES
from bleepstore.util.frozen import frozen_dataclass

KEYS_MAX: Final = 100
_NAME = re.compile(r"[A-Za-z0-9._-]{1,64}")
_ENTRY = re.compile(r"[^,\s][^,]*")
_EXPECTED: Final = f"expected NAME:KEY, where KEY is {KEY_BYTES} random bytes in base64"


@frozen_dataclass
class MasterKey:
    name: str
    key: bytes

    def __repr__(self) -> str:
        """Describe the master key without its secret bytes, because the result may be logged."""
        return f"MasterKey({self.name!r})"


@frozen_dataclass
class MasterKeyRing:
    """Parses master keys: NAME:KEY entries, separated by commas or newlines or given as a YAML list.

    A # starts a comment, which runs to the end of the line. However, if a comment contains a comma and then a valid
    entry, that entry is still loaded. For example, "#old:KEY,new:KEY" ignores `old` but loads `new`. Ignoring `new` as
    well would make any objects encrypted with it unreadable.

    Error messages never include the keys.
    """

    def parse(self, value: object) -> tuple[MasterKey, ...]:
        if isinstance(value, str):
            entries = list(_entries(value))
        elif isinstance(value, list | tuple) and all(isinstance(each, str) for each in value):
            texts = [each for each in value if each.strip() and not each.lstrip().startswith("#")]
            entries = [(f"key {number}", _key(text)) for number, text in enumerate(texts, start=1)]
        else:
            raise ValueError(_EXPECTED)
        if len(entries) > KEYS_MAX:
            raise ValueError(f"expected at most {KEYS_MAX} keys")
        keys: dict[str, MasterKey] = {}
        for source, key in entries:
            if key is None:
                raise ValueError(f"{source}: {_EXPECTED}")
            if keys.setdefault(key.name, key) is not key:
                raise ValueError(
                    f"{source}: two keys have the same name; rename one (a renamed key still decrypts its objects)"
                )
        return tuple(keys.values())


def _entries(text: str) -> Iterator[tuple[str, MasterKey | None]]:
    """Yield (position, master key) for each entry in the text. The key is None if the entry is invalid.

    The position is a string such as "line 2, column 1".
    """
    for number, line in enumerate(text.split("\n"), start=1):
        for entry in _ENTRY.finditer(line):
            written = entry[0].partition("#")[0]
            key, is_in_comment = _key(written), "#" in line[: entry.start()]
            if key or (written and not is_in_comment):
                yield f"line {number}, column {entry.start() + 1}", key


def _key(text: str) -> MasterKey | None:
    name, _, encoded = text.strip().partition(":")
    try:
        key = base64.b64decode(encoded.strip(), validate=True)
    except ValueError:
        return None
    return MasterKey(name, key) if len(key) == KEY_BYTES and _NAME.fullmatch(name) else None
