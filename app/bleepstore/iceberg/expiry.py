"""Finds the lifecycle rules that would destroy tables or views.

A table needs its files at any age, so every rule that expires current objects there is a danger, however late it is
due. Transitions are harmless, because every storage class is readable without a restore.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Final

from bleepstore import runtime
from bleepstore.core.store import Store
from bleepstore.domain.config.lifecycle import Configuration, Rule
from bleepstore.domain.errors import S3Error
from bleepstore.domain.types import ListQuery, Version
from bleepstore.iceberg import locations, names

ENTRIES_MAX: Final = 1_000  # namespaces and pointers
EXAMPLES_MAX: Final = 3


def warnings(
    store: Store,
    bucket: str,
    rules: Configuration,
    key: str = names.ROOT,
    may_read: Callable[[Version], bool] = lambda _: True,
) -> list[str]:
    """Return a warning for each dangerous rule. `key` is a pointer's, or a namespace's with all that is below it.

    Raises: NoSuchBucket.
    """
    expiring = [each for each in rules.enabled if (each.expiration_days, each.expiration_date_ms) != (None, None)]
    if not expiring:
        return []
    is_namespace = key.endswith("/")
    page = store.metadata.list_current(ListQuery(bucket, key, limit=ENTRIES_MAX if is_namespace else 1))
    victims: dict[str, list[str]] = {each.id: [] for each in expiring}
    for pointer in runtime.paced(page.entries):
        levels = names.levels_in(pointer.key.removeprefix(names.ROOT)) or []
        if len(levels) > 1 and may_read(pointer):
            name, folders = ".".join(levels), []
            with suppress(S3Error):  # an unreadable pointer must not hide the warnings about the others
                folders = locations.folders_of(store, bucket, pointer.key)
            for rule in expiring:
                if rule.filter.takes(pointer.key, pointer.size_bytes, pointer.tags) or _reaches(rule, folders):
                    victims[rule.id].append(name)
    found = [_warning(rule_id, destroyed) for rule_id, destroyed in victims.items() if destroyed]
    if is_namespace and page.is_truncated:
        found.append(f"Only the first {ENTRIES_MAX:,} namespaces, tables and views were checked against the rules.")
    return found


def _reaches(rule: Rule, folders: list[str]) -> bool:
    """Return whether a rule may select files in these folders, which can have any size.

    A rule for a tag does not count. Clients can tag the files that they no longer need, for just such a rule.
    """
    prefix = rule.filter.prefix or ""
    return not rule.filter.tags and any(each.startswith(prefix) or prefix.startswith(each) for each in folders)


def _warning(rule_id: str, destroyed: list[str]) -> str:
    others = f" and {len(destroyed) - EXAMPLES_MAX:,} more" if len(destroyed) > EXAMPLES_MAX else ""
    return (
        f'The lifecycle rule "{rule_id}" would destroy {", ".join(destroyed[:EXAMPLES_MAX])}{others}. '
        "Iceberg tables and views need their files at any age."
    )
