"""Finds the versions that the change feed does not announce: existing ones, and those whose events were dropped."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import partial
from itertools import groupby
from typing import Final

from bleepstore import runtime
from bleepstore.core.lifecycle.rules import versions_of
from bleepstore.core.replication_progress import Depth, Scan
from bleepstore.core.store import Store
from bleepstore.domain.config.replication import Rule
from bleepstore.domain.replication_state import COMPLETED, State
from bleepstore.domain.types import Version, VersionQuery
from bleepstore.replication.sender import KEYS_AT_ONCE, Sender

PAGE_VERSIONS: Final = 200


def advance(store: Store, sender: Sender, scan: Scan) -> Scan:
    """Bring the next keys up to date, and return the scan's new state."""
    query = VersionQuery(sender.bucket.name, after=scan.after, limit=PAGE_VERSIONS)
    page, before = store.metadata.list_versions(query), sender.counts
    keys = {key: list(versions) for key, versions in groupby(page.entries, lambda version: version.key)}
    listings: dict[str, Iterable[Version]] = dict(keys)
    if not scan.after:
        sender.lacks_received = False
    if page.is_truncated and keys:  # the last key may have more versions
        listings[page.last] = versions_of(store.metadata, sender.bucket.name, page.last)
    if page.is_truncated or any(
        _is_due(sender, sender.recognised(each), scan.depth) for each in runtime.paced(page.entries)
    ):
        sender.destination.confirm()
    runtime.gather([partial(catch_up, sender, versions, scan.depth) for versions in listings.values()], KEYS_AT_ONCE)
    return scan._replace(
        after=page.last or scan.after,
        checked=scan.checked + len(page.entries),
        counts=scan.counts.plus(sender.counts.since(before)),
        ended_ms=None if page.is_truncated else store.now_ms(),
    )


def catch_up(sender: Sender, versions: Iterable[Version], depth: Depth) -> None:
    """Send what the destination lacks of one key, oldest first. `versions` must be ordered newest first."""
    key, due, unmarked, has_new_objects = "", [], set(), False
    for version in map(sender.recognised, runtime.paced(versions)):
        if _is_due(sender, version, depth):
            key = version.key
            due.append(version.version_id)
            if sender.copy_of(version) is not None:
                continue
            if _is_inherited(sender, version, depth):
                sender.mark_pending(version)
            elif not version.is_delete_marker:
                has_new_objects = True
            elif not State.of(version).is_replica or (State.of(version).is_migrated and depth is not Depth.RESYNC):
                unmarked.add(version.version_id)
        elif depth is not Depth.WAITING and sender.rule_of(version) is None:
            sender.skip(version)
        elif depth is Depth.COMPARE and version.is_current:
            sender.look_for_received(version)
    # A marker without a state is either older than the rule or a lifecycle rule's. It is sent only with the existing
    # objects of its key. It gets its state first, because after an interruption those objects may no longer be new.
    for version_id in unmarked if has_new_objects else ():
        if marker := sender.find(key, version_id):
            sender.mark_pending(marker)
    _send(sender, key, [each for each in reversed(due) if has_new_objects or each not in unmarked], depth)


def _send(sender: Sender, key: str, version_ids: list[str], depth: Depth) -> None:
    """Compare all the versions before sending any, so that those which a destination has lost arrive once, in order."""
    missing, has_compared, is_forced = [], False, depth is Depth.RESYNC
    for version, rule in _selected(sender, key, version_ids):
        copy = sender.copy_of(version)
        if sender.is_doubtful(version) or (depth is not Depth.WAITING and (copy or State.of(version).is_replica)):
            has_compared = True
            if not sender.compare(version, rule, is_forced=is_forced):
                continue
        missing.append(version.version_id)
    for version, rule in _selected(sender, key, missing):
        if (copy := sender.copy_of(version)) is None or copy.status != COMPLETED:
            sender.put(version, rule)
    if has_compared:
        sender.compare_current(key, is_forced=is_forced)


def _selected(sender: Sender, key: str, version_ids: list[str]) -> Iterator[tuple[Version, Rule]]:
    for version_id in runtime.paced(version_ids):
        version = sender.find(key, version_id)
        if version is not None and (rule := sender.rule_of(version)):
            yield version, rule


def _is_due(sender: Sender, version: Version, depth: Depth) -> bool:
    rule, copy = sender.rule_of(version), sender.copy_of(version)
    if rule is None:
        return False
    if copy is not None:
        return copy.status != COMPLETED or depth is not Depth.WAITING
    is_existing = bool(rule.existing_objects) and (depth is Depth.RESYNC or State.of(version).is_original)
    return is_existing or _is_inherited(sender, version, depth)


def _is_inherited(sender: Sender, version: Version, depth: Depth) -> bool:
    """Return whether a resync must send a version that was meant for a former destination, such as a deleted one."""
    return depth is Depth.RESYNC and bool(sender.rules.former_copies(version, State.of(version)))
