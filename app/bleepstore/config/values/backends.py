"""Parses `storage.backends`: additional named backends, each with its own settings and the buckets that it stores.

backends:
  cold:
    backend: aws
    buckets: ["archive-*"]
    aws: {bucket: our-archive}
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Final

from bleepstore.config.kinds import Flag, Kind, Setting, Text, TextList, shown
from bleepstore.config.values.named_entries import Kinds, check_sections, named_entries, sections_in, values_of
from bleepstore.util.frozen import frozen_dataclass

BACKENDS_MAX: Final = 100
PATTERNS_MAX: Final = 100  # per backend
LOCATION_CHARS_MAX: Final = 63
RESERVED: Final = "main"  # the name of the backend that `storage.backend` selects

_NAME = re.compile(r"[a-z][a-z0-9-]{0,31}", re.ASCII)
_LOCATION = re.compile(rf"[A-Za-z0-9_-]{{1,{LOCATION_CHARS_MAX}}}", re.ASCII)
_OWN_KINDS: Final[dict[str, Kind[object]]] = {
    "backend": Text(), "buckets": TextList(), "location": Text(), "default": Flag(), "storage_class": Text(),
}  # fmt: skip
_EXAMPLE: Final = '{"cold": {"backend": "local", "local": {"root_dir": "…"}}}'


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
        entries = named_entries(value, "backends", BACKENDS_MAX, _EXAMPLE)
        kinds = {path: each.kind for path, each in self.settings().items()} | _OWN_KINDS
        return tuple(_backend(name, entry, kinds) for name, entry in entries.items())


def _backend(name: str, entry: object, kinds: Kinds) -> Backend:
    if not _NAME.fullmatch(name) or name == RESERVED:
        raise ValueError(
            f"{name!r} is not a valid backend name: expected a lower-case letter followed by up to 31 lower-case "
            f"letters, digits and hyphens; {RESERVED} is reserved"
        )
    values = values_of(name, entry, kinds)
    if values["backend"] in sections_in(kinds):  # a plug-in may use any section
        check_sections(name, values)
    buckets = values.get("buckets", ())
    if len(buckets) > PATTERNS_MAX:
        raise ValueError(f"{name}.buckets: expected at most {PATTERNS_MAX} patterns{shown(len(buckets))}")
    location = values.get("location", name)
    if not _LOCATION.fullmatch(location):
        raise ValueError(f"{name}.location: expected up to {LOCATION_CHARS_MAX} letters, digits, _ and -")
    storage_class = values.get("storage_class", "")
    if storage_class == "STANDARD" or (storage_class and not _LOCATION.fullmatch(storage_class)):
        raise ValueError(f"{name}.storage_class: expected letters, digits, _ and -, such as GLACIER, but not STANDARD")
    settings = tuple((f"storage.{path}", value) for path, value in values.items() if path not in _OWN_KINDS)
    return Backend(
        name=name, kind=values["backend"], buckets=buckets, location=location, is_default=values.get("default", False),
        storage_class=storage_class, values=settings,
    )  # fmt: skip
