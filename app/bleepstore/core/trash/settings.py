"""Turns a bucket's trash on and off, and finds or creates the bucket that holds it."""

from __future__ import annotations

import heapq
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from itertools import groupby
from typing import Final, NamedTuple

from bleepstore.auth.authz.resource import POLICY_DOCUMENT
from bleepstore.core import iterate
from bleepstore.core.feed.describe import op_id
from bleepstore.core.hooks import NodeUpgrades
from bleepstore.core.lookup import find_bucket
from bleepstore.core.store import Store
from bleepstore.domain import quotas
from bleepstore.domain.config import public_access
from bleepstore.domain.config.names import READ_ONLY, TRASH, TRASH_OF
from bleepstore.domain.errors import (
    BucketAlreadyExists,
    BucketAlreadyOwnedByYou,
    ConditionalRequestConflict,
    InvalidBucketState,
    NoSuchBucket,
    QuotaExceeded,
    ServiceUnavailable,
    UserQuotaExceeded,
)
from bleepstore.domain.names import new_op_id
from bleepstore.domain.policy.private import root_only
from bleepstore.domain.special_buckets import rules_of
from bleepstore.domain.trash import Setting, Trash, account_of, setting_of, trash_in, trash_name
from bleepstore.domain.types import Bucket, NewBucket, Versioning
from bleepstore.metadata.base import MetadataStore, attempts_at
from bleepstore.util.sizes import binary_size

WHY_READ_ONLY: Final = "it is a trash, which only an administrator can empty"
BUCKETS_PAGE: Final = 1_000


class Pair(NamedTuple):
    """A name, its bucket and its trash. The bucket may have been deleted, and the trash may not exist yet."""

    name: str
    bucket: Bucket | None
    trash: Bucket | None

    @classmethod
    def find(cls, metadata: MetadataStore, name: str) -> Pair:
        """Raises: NoSuchBucket if neither exists; InvalidBucketState for the name of a trash itself."""
        found = cls(name, find_bucket(metadata, name), find_trash(metadata, name))
        if found.bucket is not None:
            rules_of(found.bucket).require_configurable()
        elif found.trash is None:
            raise NoSuchBucket(BucketName=name)
        return found

    @property
    def setting(self) -> Setting | None:
        return None if self.bucket is None else setting_of(self.bucket)

    @property
    def keep_s(self) -> int | None:
        """How long entries are kept. That still holds after the trash has been turned off."""
        record = None if self.trash is None else trash_in(self.trash)
        if self.bucket is None or self.setting is None:
            return None if record is None else record.keep_s
        return _record_for(self.bucket, self.setting, record).keep_s

    def may_have_earlier(self, now_ms: int) -> bool:
        """Return whether the trash may still hold entries of an earlier bucket of this name."""
        if self.bucket is None or self.trash is None:
            return False
        return max(self.trash.created_ms, now_ms - (self.keep_s or 0) * 1_000) < self.bucket.created_ms


def find_trash(metadata: MetadataStore, name: str) -> Bucket | None:
    """Return the trash of the bucket with this name, if it has one."""
    found = find_bucket(metadata, trash_name(name))
    return found if found is not None and TRASH_OF in found.documents else None


def names(metadata: MetadataStore) -> Iterator[str]:
    """Yield, in order, the names of the buckets whose trash is on or still exists. They may have been deleted."""
    trashes = iterate.names(partial(metadata.configured, TRASH_OF), BUCKETS_PAGE)
    found = filter(None, (find_bucket(metadata, each) for each in trashes))
    of_trashes = sorted(record.bucket for record in map(trash_in, found) if record)
    turned_on = iterate.names(partial(metadata.configured, TRASH), BUCKETS_PAGE)
    return (name for name, _ in groupby(heapq.merge(of_trashes, turned_on)))


def turn_on(store: Store, pair: Pair, keep_s: int, max_bytes: int | None) -> None:
    """Keep what a bucket loses for `keep_s` seconds. Of a deleted bucket, only change how long its entries stay.

    Raises: InvalidBucketState, ServiceUnavailable, ConditionalRequestConflict.
    """
    bucket, old, now_ms = pair.bucket, pair.setting, store.now_ms()
    if bucket is None:
        _change_record(store, pair.name, None, lambda record: record._replace(keep_s=keep_s))
        return
    rules_of(bucket).require_trash_allowed()
    _require_possible(store, bucket.name)
    # The trash comes first, so that no entry expires by an earlier time once the bucket shows the new one (I17).
    _change_record(store, bucket.name, _record(bucket, keep_s), lambda record: record._replace(keep_s=keep_s))
    if old is None or (pair.keep_s, old.keep_s, old.max_bytes) != (keep_s, keep_s, max_bytes):
        since_ms = now_ms if old is None else max(old.since_ms, now_ms - (pair.keep_s or 0) * 1_000)
        _put_setting(store, bucket, Setting(keep_s, since_ms, max_bytes))


def turn_off(store: Store, pair: Pair) -> None:
    """Stop filling a trash. Its entries stay until they expire. Raises: ConditionalRequestConflict."""
    if pair.bucket is not None and pair.setting is not None:
        _put_setting(store, pair.bucket, None)


def note_gap(store: Store, name: str, until_ms: int) -> None:
    """Record that the trash may lack versions that were lost up to this time, so that a rewind warns of it."""
    for _ in attempts_at("the bucket"):
        bucket = find_bucket(store.metadata, name)
        if bucket is None or (setting := setting_of(bucket)) is None or setting.since_ms >= until_ms:
            return
        with suppress(ConditionalRequestConflict, NoSuchBucket):
            _put_setting(store, bucket, setting._replace(since_ms=until_ms))
            return


def for_new_bucket(store: Store, name: str, keep_s: int) -> dict[str, str]:
    """Return the document that turns on a new bucket's trash. Raises: InvalidBucketState, ServiceUnavailable."""
    _require_possible(store, name)
    return {TRASH: Setting(keep_s, store.now_ms()).dump()}


def trash_for(store: Store, bucket: Bucket, setting: Setting) -> Bucket:
    """Return the trash into which a bucket's entries go. Create it if necessary. Raises: InvalidBucketState."""
    return _change_record(store, bucket.name, _record(bucket, setting.keep_s), partial(_record_for, bucket, setting))


def max_bytes_of(bucket: Bucket) -> int | None:
    """Return the size of the trash above which a bucket refuses uploads."""
    setting = setting_of(bucket)
    if setting is None:
        return None
    return quotas.limits_of(bucket).max_bytes if setting.max_bytes is None else setting.max_bytes


def require_room(store: Store, bucket: Bucket, user_id: str | None) -> None:
    """Refuse an upload while the bucket's trash, or the user's share of all trashes, is too large.

    Raises: QuotaExceeded.
    """
    max_bytes = max_bytes_of(bucket)
    trash = None if max_bytes is None else find_trash(store.metadata, bucket.name)
    if max_bytes is not None and trash is not None and store.metadata.bucket_quota(trash).size_bytes > max_bytes:
        raise QuotaExceeded(
            f"The bucket's trash holds more than {binary_size(max_bytes)}. Uploads are refused until entries expire, "
            "or an administrator runs `bleepstore admin trash empty` or raises the limit."
        )
    if user_id is not None and (max_bytes := store.metadata.user_limits(user_id).max_bytes) is not None:
        size_bytes = store.metadata.user_quota(account_of(user_id)).size_bytes
        if size_bytes > max_bytes:
            raise UserQuotaExceeded(
                f"The trash holds {binary_size(size_bytes)} that this user has written, which exceeds the user's quota "
                f"of {binary_size(max_bytes)}. Uploads are refused until entries expire, or an administrator runs "
                "`bleepstore admin trash empty` or raises the quota."
            )


def _require_possible(store: Store, name: str) -> None:
    if not store.features[NodeUpgrades].know_trash():
        raise ServiceUnavailable("A bucket can have a trash once all nodes of the cluster have been upgraded.")
    if (found := find_bucket(store.metadata, trash_name(name))) is not None:
        _record_in(found, name)


def _record(bucket: Bucket, keep_s: int) -> Trash:
    return Trash(bucket.name, keep_s, bucket.created_ms, bucket.owner_id, bucket.region)


def _record_for(bucket: Bucket, setting: Setting, old: Trash | None) -> Trash:
    """A later bucket of the same name must not shorten the time, because anybody may be able to create one."""
    if old is not None and old.created_ms == bucket.created_ms:
        return old
    return _record(bucket, max(setting.keep_s, 0 if old is None else old.keep_s))


def _record_in(trash: Bucket, name: str) -> Trash:
    found = trash_in(trash)
    if found is None:
        raise InvalidBucketState(f"The bucket {name} cannot have a trash, because a bucket {trash.name} exists.")
    return found


def _change_record(store: Store, name: str, first: Trash | None, edit: Callable[[Trash], Trash]) -> Bucket:
    """Edit the record of a bucket's trash, and return that trash. If it does not exist, create it with `first`."""
    metadata = store.metadata
    for _ in attempts_at("the trash"):
        trash = find_bucket(metadata, trash_name(name))
        with suppress(BucketAlreadyExists, BucketAlreadyOwnedByYou, ConditionalRequestConflict):
            if trash is None:
                return _create(store, name, first)
            old = _record_in(trash, name)
            if (new := edit(old)) == old:
                break
            with suppress(NoSuchBucket):
                metadata.put_document(trash.name, TRASH_OF, new.dump(), new_op_id(), trash.generation)
    assert trash is not None
    return trash


def _create(store: Store, name: str, record: Trash | None) -> Bucket:
    if record is None:
        raise NoSuchBucket(BucketName=name)
    own = trash_name(name)
    documents = {
        TRASH_OF: record.dump(),
        READ_ONLY: WHY_READ_ONLY,
        POLICY_DOCUMENT: root_only(own),
        public_access.DOCUMENT: public_access.dump(public_access.BLOCKS_ALL),
    }
    new = NewBucket(own, quotas.ROOT_ID, record.region, store.now_ms(), documents, Versioning.ENABLED)
    return store.metadata.create_bucket(new, op_id(store, new, operation=TRASH))


def _put_setting(store: Store, bucket: Bucket, setting: Setting | None) -> None:
    text = None if setting is None else setting.dump()
    store.metadata.put_document(bucket.name, TRASH, text, new_op_id(), bucket.generation)
