"""Parses `storage.backends`: additional named backends, each with its own settings and the buckets that it stores.

backends:
  cold:
    backend: aws
    buckets: ["archive-*"]
    aws: {bucket: our-archive}
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Final, TypeVar

from bleepstore.config.kinds import Flag, Kind, Setting, Text, TextList, errors_in, from_json, shown, unknown
from bleepstore.util.frozen import frozen_dataclass

T = TypeVar("T")

BACKENDS_MAX: Final = 100
PATTERNS_MAX: Final = 100  # per backend
LOCATION_CHARS_MAX: Final = 63
RESERVED: Final = "main"  # the name of the backend that `storage.backend` selects

_NAME = re.compile(r"[a-z][a-z0-9-]{0,31}", re.ASCII)
_LOCATION = re.compile(rf"[A-Za-z0-9_-]{{1,{LOCATION_CHARS_MAX}}}", re.ASCII)
_OWN_KEYS: Final = ("backend", "buckets", "location", "default", "storage_class")
_COMMON: Final = ("garbage_grace_s", "reserve_bytes")  # top-level `storage` settings that an entry may override


@frozen_dataclass
class Backend:
    """One entry of `storage.backends`.

    `values` holds the entry's settings, including secrets, as pairs of a dotted name ("storage.aws.bucket") and a
    value.
    """

    name: str
    kind: str
    buckets: tuple[str, ...] = ()
    location: str = ""
    is_default: bool = False
    storage_class: str = ""  # a storage class that selects this backend, in addition to its name
    values: tuple[tuple[str, object], ...] = ()

    def __repr__(self) -> str:
        """Describe the backend for logs. `values` is left out, because it may contain secrets."""
        return f"Backend(name={self.name!r}, kind={self.kind!r}, buckets={self.buckets!r}, location={self.location!r})"


@frozen_dataclass
class Backends:
    """Parses `storage.backends` from a YAML mapping or a JSON string. Error messages never show secrets.

    The callback `settings` returns the settings that a backend's entry may contain, keyed by names such as
    "aws.bucket".
    """

    settings: Callable[[], Mapping[str, Setting]]

    def parse(self, value: object) -> tuple[Backend, ...]:
        entries = _from_json(value) if isinstance(value, str) else value
        if not isinstance(entries, dict):
            if entries in (None, [], ()):
                return ()
            raise ValueError("expected a mapping of names to backends")
        if len(entries) > BACKENDS_MAX:
            raise ValueError(f"expected at most {BACKENDS_MAX} backends")
        settings = self.settings()
        return tuple(_backend(str(name), entry, settings) for name, entry in entries.items())


def settings_of_entries(storage: Iterable[Setting]) -> dict[str, Setting]:
    """Return the `storage` settings that are allowed in an entry of `storage.backends`.

    Each is keyed by its dotted name without the "storage." prefix, such as "aws.bucket".
    """
    allowed = (each for each in storage if "." in each.path or each.path in _COMMON)
    return {each.path: each for each in allowed if not each.path.startswith("erasure.")}


# -- One entry ---------------------------------------------------------------------------------------------------


def _from_json(text: str) -> object:
    return from_json(text, '{"cold": {"backend": "local", "local": {"root_dir": "…"}}}') if text.strip() else {}


def _backend(name: str, entry: object, settings: Mapping[str, Setting]) -> Backend:
    if not _NAME.fullmatch(name) or name == RESERVED:
        raise ValueError(
            f"{name!r} is not a valid backend name: expected a lower-case letter followed by up to 31 lower-case "
            f"letters, digits and hyphens; {RESERVED} is reserved"
        )
    if not isinstance(entry, dict) or not entry.get("backend"):
        raise ValueError(f"{name}: expected backend: and its settings")
    values: dict[str, object] = {}
    for path, value in _leaves(name, entry, "", settings):
        if path not in _OWN_KEYS:
            values[f"storage.{path}"] = _parsed(name, path, settings[path].kind, value)
    kind = _parsed(name, "backend", Text(), entry["backend"])
    _check_sections(name, kind, values, settings)
    buckets = _parsed(name, "buckets", TextList(), entry.get("buckets", ()))
    if len(buckets) > PATTERNS_MAX:
        raise ValueError(f"{name}.buckets: expected at most {PATTERNS_MAX} patterns{shown(len(buckets))}")
    location = _parsed(name, "location", Text(), entry.get("location", name))
    if not _LOCATION.fullmatch(location):
        raise ValueError(f"{name}.location: expected up to {LOCATION_CHARS_MAX} letters, digits, _ and -")
    storage_class = _parsed(name, "storage_class", Text(), entry.get("storage_class", ""))
    if storage_class == "STANDARD" or (storage_class and not _LOCATION.fullmatch(storage_class)):
        raise ValueError(f"{name}.storage_class: expected letters, digits, _ and -, such as GLACIER, but not STANDARD")
    is_default = _parsed(name, "default", Flag(), entry.get("default", False))
    return Backend(name, kind, buckets, location, is_default, storage_class, tuple(values.items()))


def _leaves(
    name: str, node: Mapping[object, object], prefix: str, settings: Mapping[str, Setting]
) -> Iterator[tuple[str, object]]:
    sections = {path.partition(".")[0] for path in settings if "." in path}
    for key, value in node.items():
        path = f"{prefix}{key}"
        if path in settings or (not prefix and path in _OWN_KEYS):
            yield path, value
        elif prefix or path not in sections:
            known = [*settings, *_OWN_KEYS] if not prefix else [each for each in settings if each.startswith(prefix)]
            raise ValueError(str(unknown(name, path, known)))
        elif isinstance(value, dict):
            yield from _leaves(name, value, f"{path}.", settings)
        elif value is not None:
            raise ValueError(f"{name}.{path} is a section; its settings go below it, indented")


def _parsed(name: str, key: str, kind: Kind[T], value: object) -> T:
    with errors_in(f"{name}.{key}"):
        return kind.parse(value)


def _check_sections(name: str, kind: str, values: Mapping[str, object], settings: Mapping[str, Setting]) -> None:
    sections = {path.partition(".")[0] for path in settings if "." in path}
    given = {path.split(".")[1] for path in values if path.count(".") > 1}
    wrong = sorted(given - {kind})
    if kind in sections and wrong:
        raise ValueError(f"{name}.{wrong[0]}: this section does not apply, because its backend is {kind}")
