"""Passes a deleted bucket's trash setting on to its *successor*, the next bucket with the same name and owner.

The trash's document TRASH_SUCCESSORS is {OWNER ID: [keep_s, max_bytes], or null if the trash was off, …}. An owner that
it lacks gets the time in the trash's own record, because earlier releases do not write the document.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from contextlib import suppress

from bleepstore.core.store import Store
from bleepstore.core.trash import settings
from bleepstore.domain.config.names import TRASH_SUCCESSORS
from bleepstore.domain.errors import ConditionalRequestConflict, NoSuchBucket
from bleepstore.domain.names import new_op_id
from bleepstore.domain.trash import Setting, setting_of, trash_in
from bleepstore.domain.types import Bucket
from bleepstore.metadata.base import attempts_at

type Successors = dict[str, list[int | None] | None]


def setting_for(store: Store, name: str, owner_id: str) -> Setting | None:
    """Return the setting that a new bucket inherits, if any."""
    trash = settings.find_trash(store.metadata, name)
    if trash is None or (record := trash_in(trash)) is None:
        return None
    keep_s, max_bytes = ({record.owner_id: [record.keep_s, None]} | _of(trash)).get(owner_id) or (None, None)
    return None if keep_s is None else Setting(keep_s, store.now_ms(), max_bytes)


def before_deleting(store: Store, bucket: Bucket, default_keep_s: int | None) -> None:
    """Record a bucket's setting. That of `trash.keep` needs no record, so short-lived buckets leave nothing behind."""
    setting, owner_id = setting_of(bucket), bucket.owner_id
    value = None if setting is None else [setting.keep_s, setting.max_bytes]
    if value == [default_keep_s, None]:
        _edit(store, bucket.name, lambda old: {each: old[each] for each in old if each != owner_id})
        return
    if setting is not None and settings.find_trash(store.metadata, bucket.name) is None:
        settings.trash_for(store, bucket, setting)
    _edit(store, bucket.name, lambda old: old | {owner_id: value})


def forget(store: Store, trash: Bucket) -> None:
    """Let no successor of a deleted bucket inherit a setting."""
    if record := trash_in(trash):
        _edit(store, record.bucket, lambda old: dict.fromkeys([*old, record.owner_id]))


def are_awaited(trash: Bucket, bucket: Bucket | None) -> bool:
    """Return whether an empty trash must stay for a successor. `bucket` has the name now."""
    return any(value for owner_id, value in _of(trash).items() if bucket is None or bucket.owner_id != owner_id)


def _of(trash: Bucket) -> Successors:
    found: Successors = json.loads(trash.documents.get(TRASH_SUCCESSORS, "{}"))
    return found


def _edit(store: Store, name: str, edit: Callable[[Successors], Successors]) -> None:
    for _ in attempts_at("the trash"):
        trash = settings.find_trash(store.metadata, name)
        if trash is None or (new := edit(_of(trash))) == _of(trash):
            return
        with suppress(ConditionalRequestConflict, NoSuchBucket):
            store.metadata.put_document(trash.name, TRASH_SUCCESSORS, json.dumps(new), new_op_id(), trash.generation)
            return
