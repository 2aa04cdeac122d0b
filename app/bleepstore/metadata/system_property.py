"""Reads and writes a system property, a small named string that the store keeps about itself. See properties.py."""

from __future__ import annotations

import enum
import json
from collections.abc import Callable
from typing import Any, NamedTuple

from bleepstore.domain.errors import S3Error
from bleepstore.domain.serialize import from_plain, to_plain
from bleepstore.metadata.base import MetadataStore, attempts_at


class Transfer(enum.Flag):
    """The ways in which one store's metadata becomes that of another."""

    FULL_RESTORE = enum.auto()
    METADATA_RESTORE = enum.auto()
    REBUILD = enum.auto()  # from a cold tier
    CONVERSION = enum.auto()  # of an embedded store into a cluster
    EXPORT = enum.auto()  # imported only into a new, empty store
    SECRET_EXPORT = enum.auto()  # exported only with the secrets, and imported only with the users
    REHEARSAL = enum.auto()  # of a state file


def compact_json(value: object) -> str:
    return json.dumps(value, separators=(",", ":"))


class Property[T](NamedTuple):
    """A property with values of type T or, if `name` ends in "*", a family of them.

    `subject` describes it in errors. `load` gets None if the property is unset.
    """

    name: str
    kept_by: Transfer
    subject: str
    load: Callable[[str | None], T]
    dump: Callable[[T], str]

    def of(self, member: str) -> Property[T]:
        """Return one member of a family."""
        assert self.name.endswith("*")
        return self._replace(name=self.name[:-1] + member)

    def covers(self, name: str) -> bool:
        return name.startswith(self.name[:-1]) if self.name.endswith("*") else name == self.name

    def encoded[U](self, load: Callable[[str | None], U], dump: Callable[[U], str] = compact_json) -> Property[U]:
        """Return the same property with another type of value."""
        return Property(self.name, self.kept_by, self.subject, load, dump)

    def as_json(self, unset: str = "{}") -> Property[Any]:
        return self.encoded(lambda text: json.loads(text or unset))

    def as_record[U](self, unset: U) -> Property[U]:
        """Return the property as a dataclass or named tuple. Earlier releases reject fields that they do not know."""
        return self.encoded(
            lambda text: from_plain(type(unset), json.loads(text)) if text else unset,
            lambda record: compact_json(to_plain(record)),
        )

    def text(self, metadata: MetadataStore) -> str | None:
        """Return the stored text, or None if the property is unset."""
        return metadata.note(self.name)

    def read(self, metadata: MetadataStore) -> T:
        return self.load(self.text(metadata))

    def update(self, metadata: MetadataStore, edit: Callable[[T], T], exhausted: S3Error | None = None) -> T:
        """Atomically replace the value by `edit(value)`, and return the result. An unchanged value is not written.

        `edit` is called again after each conflict, and must not modify its argument.

        Raises: after too many conflicts, `exhausted` or else SlowDown.
        """
        for _ in attempts_at(self.subject, exhausted):
            text = self.text(metadata)
            new = edit(old := self.load(text))
            if new == old or (dumped := self.dump(new)) == text or metadata.put_note(self.name, dumped, text):
                break
        return new

    def swap(self, metadata: MetadataStore, value: T, expected: str | None) -> bool:
        """Store a value if the stored text is still `expected`, and return whether it was."""
        return metadata.put_note(self.name, self.dump(value), expected)

    def offer(self, metadata: MetadataStore, value: T) -> None:
        """Store a value, unless another process stores one at the same moment."""
        self.swap(metadata, value, self.text(metadata))
