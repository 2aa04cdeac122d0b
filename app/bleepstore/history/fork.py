"""A fork is a new bucket whose rows share the bytes of another bucket's versions."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from math import inf
from typing import Final

from bleepstore.core import iterate, placement
from bleepstore.core.buckets.crud import BucketSpec, create_bucket
from bleepstore.core.durable_jobs.rounds import Refused
from bleepstore.core.feed.describe import removal_op_id
from bleepstore.core.store import Store
from bleepstore.domain import encryption
from bleepstore.domain.config import public_access
from bleepstore.domain.config.forks import Fork, fork_of
from bleepstore.domain.config.names import FORK, READ_ONLY
from bleepstore.domain.errors import AccessDenied, BucketAlreadyExists, BucketAlreadyOwnedByYou, NoSuchBucket
from bleepstore.domain.names import new_op_id
from bleepstore.domain.principals import Principal
from bleepstore.domain.slashes import DOCUMENT as SLASHES
from bleepstore.domain.types import NULL_VERSION, Bucket, Guard, ListQuery, Removal, Version, Versioning
from bleepstore.history.batches import PAGE_ROWS, Batch, Step, commit_removals
from bleepstore.history.jobs import Job, Outcome
from bleepstore.history.rights import private_policy
from bleepstore.history.timeline import Cut, KeyHistory
from bleepstore.runtime import paced

CATALOG: Final = ".iceberg/"  # `iceberg.names.ROOT`, whose package is in the same layer
CLOCKS_APART_MAX_MS: Final = 60_000
WHY_FROZEN: Final = "it is a frozen fork. An administrator can thaw it, unless it is unfinished"
WHY_UNFINISHED: Final = "it is a fork that has not finished"


class ForkBatch(Batch):
    via = "fork"

    @property
    def cut(self) -> Cut:
        order = self.job.order
        if order.at_ms is not None:
            return Cut(order.at_ms, order.trusts_replicas)
        if self.source.versioning is not Versioning.ENABLED:
            return Cut(inf)
        return Cut(self.job.began_ms, order.trusts_replicas, self.now_ms() + CLOCKS_APART_MAX_MS)

    def decide(self, history: KeyHistory) -> Step:
        if appended := self.if_appended(history):
            return appended
        if history.then is None:
            return Step(history, Outcome.UNCHANGED)
        if self.job.order.is_read_only and not self.job.order.accepts_tables and is_pointer(history.key):
            return Step(history, Outcome.TABLE)
        return self.copying(history, Outcome.COPIED, self.target.owner_id, None)

    def write(self, steps: Sequence[Step]) -> None:
        query = ListQuery(self.target.name, after=self.job.progress.after, limit=PAGE_ROWS)
        # These rows are from an attempt that did not finish.
        earlier = {row.key: row for row in iterate.entries(self.store.metadata.list_current, query)}
        self.likeness.load(earlier.values())
        pairs = [(each.copy, earlier.pop(each.copy.key, None)) for each in steps if each.copy is not None]
        _remove(self.store, self.target, list(earlier.values()))
        self.publish(
            [(copy, row) for copy, row in paced(pairs) if not (row and self.likeness.is_same(row, copy))], FORK
        )

    def substitute(self, copy: Version, found: Version | None) -> Version | None:
        """Without versioning, copy the key's current object. Repeating the batch might never catch up with a writer."""
        if self.cut.at_ms == inf and copy.version_id == NULL_VERSION:
            self.likeness.load([found])
            with suppress(AccessDenied):
                step = self.decide(KeyHistory(copy.key, found, at_cut=found))
                self.revised[copy.key] = step
                return step.copy
        return super().substitute(copy, found)


def is_pointer(key: str) -> bool:
    """Return whether a key is that of an Iceberg table or view. It names files in the bucket that it was written to."""
    return key.startswith(CATALOG) and key.rpartition("/")[2][:1] not in ("", ".")


def planned(store: Store, job: Job, source: Bucket, creator: Principal) -> Bucket:
    """Return the bucket that a job is going to create, without its policy."""
    order = job.order
    documents = {
        FORK: Fork(source.name, job.began_ms if order.at_ms is None else order.at_ms, job.id).dump(),
        READ_ONLY: WHY_FROZEN if order.is_read_only else WHY_UNFINISHED,
        public_access.DOCUMENT: public_access.dump(public_access.BLOCKS_ALL),
    }
    documents |= {kind: text for kind, text in source.documents.items() if kind in (encryption.DOCUMENT, SLASHES)}
    bucket = Bucket(0, order.target, creator.id, source.region, job.began_ms, documents=documents)
    if store.placement is not None and store.placement.name_for(bucket) != store.placement.name_for(source):
        documents[placement.DOCUMENT] = placement.document(store.placement.name_for(source))
    return bucket


def create(store: Store, new: Bucket, creator: Principal) -> None:
    """Create a planned bucket, unless the name is taken. `own_bucket` then finds out whether this job has it."""
    location = None if store.region else new.region
    spec = BucketSpec(new.name, new.owner_id, location, policy=private_policy(new.name, creator))
    with suppress(BucketAlreadyOwnedByYou, BucketAlreadyExists):
        create_bucket(store, spec, new.documents)


def require_free(store: Store, name: str) -> None:
    """Raise Refused if a bucket has this name."""
    with suppress(NoSuchBucket):
        raise _taken(store.metadata.bucket(name))


def own_bucket(store: Store, job: Job) -> tuple[Bucket, Fork]:
    """Return the bucket that a job has created. Raises: Refused."""
    try:
        bucket = store.metadata.bucket(job.order.target)
    except NoSuchBucket:
        raise Refused(f"The fork {job.order.target} has been deleted.") from None
    found = fork_of(bucket)
    if found is None or found.job_id != job.id:
        raise _taken(bucket)
    return bucket, found


def amend(store: Store, bucket: Bucket, fork: Fork) -> None:
    """Rewrite the `fork` document. The bucket gets a new generation, so commits with an earlier guard fail."""
    store.metadata.put_document(bucket.name, FORK, fork.dump(), new_op_id(), bucket.generation)


def thaw(store: Store, bucket: Bucket) -> None:
    if READ_ONLY in bucket.documents:
        store.metadata.put_document(bucket.name, READ_ONLY, None, new_op_id(), bucket.generation)


def remove_page(store: Store, bucket: Bucket) -> int:
    """Remove some rows of an unfinished fork, and return their number."""
    rows = store.metadata.list_current(ListQuery(bucket.name, limit=PAGE_ROWS)).entries
    _remove(store, bucket, rows)
    return len(rows)


def _remove(store: Store, bucket: Bucket, rows: Sequence[Version]) -> None:
    now_ms = store.now_ms()
    removals = [
        (
            Removal(
                bucket=bucket.name, key=row.key, version_id=None, marker_id="", owner_id="", created_ms=now_ms,
                guard=Guard(bucket.id, bucket.generation, row.sequence),
            ),
            None,
            removal_op_id(store, bucket, row.key, None, FORK),
        )
        for row in paced(rows)
    ]  # fmt: skip
    commit_removals(store, bucket, removals, ForkBatch.via)


def _taken(bucket: Bucket) -> Refused:
    found = fork_of(bucket)
    name = bucket.name
    if found is not None and not found.is_finished:
        return Refused(
            f"The bucket {name} is an unfinished fork of {found.source}. If its job is not running, delete it with "
            f"`bleepstore admin buckets discard {name}`."
        )
    what = "" if found is None else f", as a fork of {found.source}"
    return Refused(f"The bucket {name} already exists{what}. A fork needs a new name.")
