"""Finds the lifecycle rules that reach tables or views, and refuses new ones under such a rule.

A table needs its files at any age, so every rule that expires current objects there counts, however late it is due.
Transitions are harmless, because every storage class is readable without a restore.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from itertools import islice
from typing import Final, NamedTuple

from bleepstore.core import lookup
from bleepstore.core.lifecycle.rules import configuration
from bleepstore.core.store import Store
from bleepstore.domain.config.lifecycle import DOCUMENT, Configuration, Rule
from bleepstore.domain.errors import S3Error
from bleepstore.domain.types import Version
from bleepstore.iceberg import locations, names
from bleepstore.iceberg.errors import BadRequestException
from bleepstore.iceberg.locations import Listed, Locations
from bleepstore.iceberg.names import Name
from bleepstore.iceberg.pointers import Pointer

ENTRIES_MAX: Final = 1_000  # tables and views that `warnings` checks
EXAMPLES_MAX: Final = 3


class Reach(NamedTuple):
    """A rule that selects the pointer or the files of a table or view."""

    rule_id: str
    is_spared: bool
    table: Listed


def require_unreached(store: Store, bucket: str, name: Name, pointer: Pointer, *, is_new: bool = True) -> None:
    """Raise BadRequestException if a rule selects a table's folders, or the pointer of one that `is_new`."""
    found = lookup.bucket(store, bucket)
    for rule in _expiring(configuration(found)) if DOCUMENT in found.documents else ():
        if _reaches(rule, [*locations.places_of(pointer), *[name.key] * is_new]):
            raise BadRequestException(
                f'The lifecycle rule "{rule.id}" expires objects where {name} would be, and Iceberg needs its files at '
                f'any age. Narrow the rule, whose prefix is "{rule.filter.prefix or ""}", or choose another place.'
            )


def warnings(
    store: Store,
    bucket: str,
    rules: Configuration,
    key: str = names.ROOT,
    may_read: Callable[[Version], bool] = lambda _: True,
) -> list[str]:
    """Describe the rules that reach a pointer's `key`, or a namespace's with all below it. Raises: NoSuchBucket."""
    if not _expiring(rules):
        return []
    is_namespace = key.endswith("/")
    tables = list(islice(locations.listed(store, bucket, key), ENTRIES_MAX + 1 if is_namespace else 1))
    readable = (each for each in tables[:ENTRIES_MAX] if may_read(each.row))
    found = described(reached(store, rules, readable), EXAMPLES_MAX)
    if len(tables) > ENTRIES_MAX:
        found.append(f"Only the first {ENTRIES_MAX:,} tables and views were checked against the rules.")
    return found


def reached(store: Store, rules: Configuration, tables: Iterable[Listed]) -> Iterator[Reach]:
    expiring = _expiring(rules)
    for table in tables if expiring else ():
        (name, row), pointer = table, None
        with suppress(S3Error):  # an unreadable pointer must not hide the warnings about the others
            pointer = store.features[Locations].pointer_at(store, row)
        folders, spared = locations.places_of(pointer), pointer and locations.managed_folder(name, pointer)
        exposed = [each for each in folders if not (spared and each.startswith(spared))]
        for rule in expiring:
            if rule.filter.takes(row.key, row.size_bytes, row.tags) or _reaches(rule, folders):
                yield Reach(rule.id, not _reaches(rule, exposed), table)


def described(found: Iterable[Reach], names_max: int | None = None) -> list[str]:
    """Return a sentence for each rule and outcome, the harmful ones first."""
    grouped = defaultdict[tuple[bool, str], list[str]](list)
    for each in found:
        grouped[each.is_spared, each.rule_id].append(str(each.table.name))
    return [_sentence(*group, tables, names_max) for group, tables in sorted(grouped.items())]


def _expiring(rules: Configuration) -> list[Rule]:
    return [each for each in rules.enabled if (each.expiration_days, each.expiration_date_ms) != (None, None)]


def _reaches(rule: Rule, places: list[str]) -> bool:
    """Return whether a rule may select these keys, or files in these folders, which can have any size.

    A rule for a tag does not count. Clients can tag the files that they no longer need, for just such a rule.
    """
    prefix = rule.filter.prefix or ""
    return not rule.filter.tags and any(
        each.startswith(prefix) or (each.endswith("/") and prefix.startswith(each)) for each in places
    )


def _sentence(is_spared: bool, rule_id: str, tables: list[str], names_max: int | None) -> str:
    named = tables[:names_max]
    text = ", ".join(named) + (f" and {len(tables) - len(named):,} more" if len(named) < len(tables) else "")
    if is_spared:
        return f'The lifecycle rule "{rule_id}" reaches {text}. It spares their files, but new tables are refused under it.'
    return f'The lifecycle rule "{rule_id}" would destroy {text}. Iceberg tables and views need their files at any age.'
