"""Finds the lifecycle rules that would destroy tables or views.

A table needs its files at any age, so every rule that expires current objects there is a danger, however late it is
due. Transitions are harmless, because every storage class is readable without a restore.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import closing
from typing import Final

from bleepstore import runtime
from bleepstore.core.objects.read import chunks, open_content
from bleepstore.core.store import Store
from bleepstore.domain.config.lifecycle import Configuration, Rule
from bleepstore.domain.errors import S3Error
from bleepstore.domain.types import ListQuery, Version
from bleepstore.iceberg import names, shapes
from bleepstore.iceberg.pointers import POINTER_MAX_BYTES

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
        levels = [names.name_in(each) or "" for each in pointer.key.removeprefix(names.ROOT).split("/")]
        if len(levels) > 1 and all(levels) and may_read(pointer):
            name, folders = ".".join(levels), list(_folders(store, bucket, pointer.key))
            for rule in expiring:
                if rule.filter.takes(pointer.key, pointer.size_bytes, pointer.tags) or _reaches(rule, folders):
                    victims[rule.id].append(name)
    found = [_warning(rule_id, destroyed) for rule_id, destroyed in victims.items() if destroyed]
    if is_namespace and page.is_truncated:
        found.append(f"Only the first {ENTRIES_MAX:,} namespaces, tables and views were checked against the rules.")
    return found


def _folders(store: Store, bucket: str, key: str) -> Iterator[str]:
    """Yield a pointer's location and the folder of its metadata file, if they are in its bucket and can be read."""
    try:
        version = store.metadata.look_up(bucket, key, inline=True).version
        if version is None or version.is_delete_marker or version.size_bytes > POINTER_MAX_BYTES:
            return
        data_key = None if version.encryption is None else store.keys.unwrap(version.encryption)
        with closing(chunks(open_content(store, version, 0, version.size_bytes, data_key))) as body:
            fields = shapes.decode(b"".join(body), key)
    except S3Error:  # a damaged pointer must not hide the warnings about the others
        return
    written_in = str(fields.get("bucket"))  # a fork or a replica has the same keys under another name
    if location := names.key_in(written_in, str(fields.get("location"))):
        yield f"{location}/"
    if file := names.key_in(written_in, str(fields.get("metadata-location"))):
        yield file[: file.rfind("/") + 1] or file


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
