"""Optimistic transactions on identities.

Each change is written in one commit. The commit fails if any record that the change read has been modified since.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from contextlib import closing
from dataclasses import replace
from typing import Final

from bleepstore.core.identities.bindings import bind_old_policies
from bleepstore.core.identities.directory import Identities
from bleepstore.domain.errors import S3Error
from bleepstore.domain.identities import (
    AccessKey,
    Actor,
    Group,
    IdentityRecord,
    Kind,
    ManagedPolicy,
    Provider,
    Role,
    TrustBinding,
    User,
)
from bleepstore.domain.identity_errors import (
    ConcurrentModification,
    EntityAlreadyExists,
    LimitExceeded,
    NoSuchEntity,
    UnmodifiableEntity,
    ValidationError,
)
from bleepstore.domain.principals import ROOT
from bleepstore.metadata.features.identities import IDENTITY_EDITS_MAX, IdentityEdit

ATTEMPTS_MAX: Final = 20
TAGS_MAX: Final = 50
NAME_MAX_CHARS: Final = 128
_NAME = re.compile(r"[\w+=,.@-]+", re.ASCII)
# Identity providers use group names such as "/staff/admins" and "org:admins", so policy names allow "/" and ":". The
# prefix "key/" is reserved for references in session tokens.
_POLICY_NAME = re.compile(r"(?!key/)[\w+=,.@:/-]+(?<!/)", re.ASCII)
_PATH = re.compile(r"/|/[!-~]{1,510}/")


class IdentityTransaction:
    """Tracks the IAM records that one change reads and writes.

    The change is committed only if no other change has modified those records since they were read.
    """

    def __init__(self, identities: Identities) -> None:
        self.identities = identities
        self._seen: dict[tuple[type[IdentityRecord], str], str | None] = {}
        self._current: dict[tuple[type[IdentityRecord], str], IdentityRecord | None] = {}

    def find[R: IdentityRecord](self, of: type[R], name: str) -> R | None:
        """Return the record of type `of` with this name, or None.

        The result reflects this transaction's own changes.
        """
        record_key = (of, name)
        if record_key not in self._current:
            text = self._seen[record_key] = self.identities.metadata.identity(of.kind, name)
            self._current[record_key] = None if text is None else of.load(text)
        found: R | None = self._current[record_key]  # type: ignore[assignment]  # a record has the kind of its place
        return found

    def need[R: IdentityRecord](self, of: type[R], name: str) -> R:
        """Return a record that the caller intends to change.

        Raises: NoSuchEntity if there is no such record. UnmodifiableEntity if the name is that of the root user or of
        another user defined in the server's configuration.
        """
        # The root user has a stored record too, but it holds only additional access keys.
        if of is User and (name == ROOT or name in self.identities.fixed):
            raise UnmodifiableEntity(
                f"The user {name} is in the server's configuration, and can only be changed there."
            )
        found = self.find(of, name)
        if found is None:
            raise NoSuchEntity(f"The {of.kind} with name {name} cannot be found.")
        return found

    def add(self, record: IdentityRecord) -> None:
        """Add a new record. Raises: EntityAlreadyExists, ValidationError (invalid name, path or tags)."""
        kind, name = record.kind, record.name
        _check(record)
        is_taken = isinstance(record, User) and (name == ROOT or name in self.identities.fixed)
        if isinstance(record, AccessKey):
            is_taken = name == self.identities.root.access_key or any(
                name == each.access_key for each in self.identities.fixed.values()
            )
        if is_taken or self.find(type(record), name) is not None:
            raise EntityAlreadyExists(f"The {kind} with name {name} already exists.")
        self._current[type(record), name] = record

    def put(self, record: IdentityRecord) -> None:
        """Replace a record that this transaction has already read."""
        _check(record)
        self._current[type(record), record.name] = record

    def drop(self, record: IdentityRecord) -> None:
        self._current[type(record), record.name] = None
        if isinstance(record, Role) and (binding := self.find(TrustBinding, record.id)):
            self.drop(binding)

    def count(self, of: type[Group | ManagedPolicy], name: str, change: int) -> None:
        """Add `change` to a group's member count or a stored policy's attachment count.

        Updating the count makes this transaction conflict with a concurrent deletion, so a group or policy cannot be
        deleted while a reference to it is being added.
        """
        found = self.find(of, name)
        if isinstance(found, Group):
            self.put(replace(found, members=found.members + change))
        elif isinstance(found, ManagedPolicy):
            self.put(replace(found, uses=found.uses + change))

    def count_boundary(self, policy: str, change: int) -> None:
        """Add `change` to the number of users and roles that have this policy as their permissions boundary."""
        found = self.find(ManagedPolicy, policy)
        if found is not None:
            self.put(replace(found, boundaries=found.boundaries + change))

    def edits(self) -> list[IdentityEdit]:
        return [
            IdentityEdit(of.kind, name, seen, None if (record := self._current[of, name]) is None else record.dump())
            for (of, name), seen in self._seen.items()
        ]


def change[T](
    identities: Identities, by: Actor, action: str, target: str, edit: Callable[[IdentityTransaction], T]
) -> T:
    """Run the callback `edit` in a transaction, and return its result. After a conflict, `edit` is called again.

    A log message is written whether the change is committed or rejected. It names the caller (`by`), the operation in
    the IAM API (`action`) and the affected entity (`target`).

    Raises: LimitExceeded, ConcurrentModification, and any error that `edit` raises.
    """
    try:
        with closing(identities.turns.attempts(ATTEMPTS_MAX)) as attempts:
            result = _commit(identities, edit, attempts)
    except S3Error as error:
        identities.log(by, action, target, error.code)
        raise
    identities.log(by, action, target)
    return result


def _commit[T](identities: Identities, edit: Callable[[IdentityTransaction], T], attempts: Iterable[None]) -> T:
    for _ in attempts:
        txn = IdentityTransaction(identities)
        result = edit(txn)
        edits = txn.edits()
        if len(edits) > IDENTITY_EDITS_MAX:
            raise LimitExceeded(f"This would change more than {IDENTITY_EDITS_MAX} identities at once.")
        if any(
            each.kind in (Kind.USER, Kind.ROLE) and (each.expected is None) != (each.text is None) for each in edits
        ):
            bind_old_policies(identities)
        if identities.metadata.change_identities(edits):
            return result
    raise ConcurrentModification


def check_name(kind: str, name: str) -> None:
    """Raise ValidationError unless `name` is a valid IAM name."""
    if not _NAME.fullmatch(name) or len(name) > NAME_MAX_CHARS:
        raise ValidationError(
            f"The name of a {kind} has 1 to {NAME_MAX_CHARS} letters, digits and characters of _+=,.@-"
        )


def _check(record: IdentityRecord) -> None:
    if isinstance(record, ManagedPolicy):
        if not _POLICY_NAME.fullmatch(record.name) or len(record.name) > NAME_MAX_CHARS:
            raise ValidationError(
                f"The name of a policy has 1 to {NAME_MAX_CHARS} letters, digits and characters of _+=,.@:/- and "
                'neither begins with "key/" nor ends with "/".'
            )
    elif not isinstance(record, AccessKey | Provider):  # their names follow different rules
        check_name(record.kind, record.name)
    if not _PATH.fullmatch(record.path):
        raise ValidationError("A path begins and ends with a slash.")
    names = [name for name, _ in record.tags]
    if len(names) > TAGS_MAX:
        raise LimitExceeded(f"An identity has at most {TAGS_MAX} tags.")
    if len({name.lower() for name in names}) < len(names):
        raise ValidationError("Two tags have the same key.")
    if any(not 1 <= len(name) <= 128 or len(value) > 256 for name, value in record.tags):
        raise ValidationError("A tag's key has 1 to 128 characters, and its value at most 256.")
