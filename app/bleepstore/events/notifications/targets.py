"""The targets to which buckets may send notifications.

*Configured* targets come from the server's configuration. An administrator adds *declared* targets with a state file or
with `mc admin config` (S-20). Those are one system property: a JSON object of entries by name, which the identity key
encrypts. It is empty if there are none.
"""

from __future__ import annotations

import json
import logging
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from bleepstore.config import Config
from bleepstore.config.values.targets import TargetSettings, parse_target
from bleepstore.core.store import Store
from bleepstore.domain.identity_errors import LimitExceeded
from bleepstore.keys.sealing import WrongKey
from bleepstore.metadata import properties

TEXT_MAX_CHARS: Final = 100_000

_log = logging.getLogger("bleepstore.notifications")


@dataclass(frozen=True, slots=True)
class NotificationSettings:
    targets: Sequence[TargetSettings]

    @classmethod
    def from_config(cls, config: Config) -> NotificationSettings:
        return cls(config.notifications.targets)


def configured(store: Store) -> Sequence[TargetSettings]:
    return store.features[NotificationSettings].targets


def available(store: Store) -> list[TargetSettings]:
    """Return the targets of the configuration, and those declared ones that this machine can use."""
    found = {each.id: each for each in configured(store)}
    for name, entry in declared(store).items():
        try:
            target = parse_target(entry)
            found.setdefault(target.id, target)
        except ValueError as error:  # a certificate or a package is missing here
            _log.warning("notification.target_invalid", extra={"target": name, "reason": str(error)})
    return list(found.values())


def revision(store: Store) -> str | None:
    """Return a value that changes whenever a declared target does."""
    return properties.TARGETS.text(store.metadata)


def declared(store: Store) -> dict[str, dict[str, Any]]:
    return _opened(store, revision(store))


def declare(store: Store, name: str, entry: Mapping[str, Any] | None) -> None:
    """Add or replace a target, or remove it if `entry` is None. Raises: LimitExceeded."""
    edit(store, name, lambda _: entry)


def edit(store: Store, name: str, change: Callable[[dict[str, Any] | None], Mapping[str, Any] | None]) -> None:
    """Replace a target with the result of `change`, atomically. None stands for no target. Raises: LimitExceeded."""

    def edited(old: str) -> str:
        before = _opened(store, old)
        entries = {key: each for key, each in {**before, name: change(before.get(name))}.items() if each}
        if len(text := json.dumps(entries)) > TEXT_MAX_CHARS:
            raise LimitExceeded(f"The declared targets have at most {TEXT_MAX_CHARS} characters together.")
        return store.identities().key.seal(text, properties.TARGETS.name) if entries else ""

    properties.TARGETS.update(store.metadata, edited)


def _opened(store: Store, note: str | None) -> dict[str, dict[str, Any]]:
    try:
        return json.loads(store.identities().key.unseal(note, properties.TARGETS.name)) if note else {}
    except WrongKey:  # an import has replaced the identity key
        reason = "the declared targets cannot be decrypted; declare them again"
        _log.warning("notification.target_invalid", extra={"target": "", "reason": reason})
        return {}
