"""A restore copies versions out of a trash: for each key, the one that it had before the damage."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import chain, groupby
from math import inf
from typing import Final

from bleepstore.auth.authz.resource import without_policy
from bleepstore.core.buckets import crud
from bleepstore.core.durable_jobs.rounds import Refused
from bleepstore.core.lifecycle.rules import versions_of
from bleepstore.core.lookup import find_bucket, refuse_read_only
from bleepstore.core.store import Store
from bleepstore.core.trash.entries import is_spare
from bleepstore.core.trash.settings import Pair
from bleepstore.domain.config import public_access
from bleepstore.domain.config.names import RECOVERED, TRASH
from bleepstore.domain.errors import AccessDenied, BucketAlreadyExists, BucketAlreadyOwnedByYou
from bleepstore.domain.policy.private import root_only
from bleepstore.domain.quotas import ROOT_ID
from bleepstore.domain.special_buckets import rules_of
from bleepstore.domain.trash import RESTORE, Kept, Setting, rank_of, trash_in
from bleepstore.domain.types import NULL_VERSION, Bucket, Page, Version, Versioning
from bleepstore.history import timeline
from bleepstore.history.appends import size_before_appends
from bleepstore.history.batches import Batch, Step
from bleepstore.history.jobs import Job, Outcome, Scope, State
from bleepstore.history.likeness import is_same_object
from bleepstore.history.rights import Rights, is_root, private_policy
from bleepstore.history.timeline import Cut, KeyHistory
from bleepstore.metadata.base import LOOK_UPS_MAX
from bleepstore.runtime import paced
from bleepstore.s3.request import S3Request

_ONLY_TO_TENANT: Final = "A tenant's entries go back only to that tenant, in a bucket with the name that they had."
_BLOCKED: Final = public_access.dump(public_access.BLOCKS_ALL)


@dataclass(slots=True)
class Lost(KeyHistory):
    """A key that has entries. `newest` is its row in the target, and `reason` says why nothing comes back, if so."""

    reason: Outcome | None = None


def scope_of(request: S3Request, job: Job) -> Scope:
    """Decide whose entries a new job takes, and which bucket gets them. Raises: NoSuchBucket, Refused, AccessDenied."""
    order, metadata = job.order, request.store.metadata
    pair = Pair.find(metadata, order.bucket)
    if pair.bucket is None or order.takes_earlier:
        _require_root(request)
    record = pair.trash and trash_in(pair.trash)
    if pair.trash is None or not record:
        raise Refused(f"The bucket {pair.name} has nothing in a trash.{_hint_at_rewind(pair.bucket)}")
    source_ms = record.created_ms if pair.bucket is None else pair.bucket.created_ms
    owner_id = record.owner_id if pair.bucket is None else pair.bucket.owner_id
    if order.target and not order.takes_earlier and owner_id != ROOT_ID and _is_checked_root(request):
        raise AccessDenied(f"{_ONLY_TO_TENANT} Leave out --into.")
    if target := find_bucket(metadata, order.target or order.bucket):
        return Scope(pair.trash.id, source_ms, target.created_ms, target.owner_id)
    if order.target or order.takes_earlier:
        crud.check_new_name(request.store, order.target or order.bucket)
        return Scope(pair.trash.id, source_ms, job.began_ms, request.principal.id, creates=True)
    return Scope(pair.trash.id, source_ms, record.created_ms, record.owner_id, creates=True)


class RestoreBatch(Batch):
    via = RESTORE

    def __init__(self, job: Job, request: S3Request) -> None:
        """Raises: Refused or AccessDenied if the job cannot go on."""
        assert job.scope is not None
        scope, order, metadata = job.scope, job.order, request.store.metadata
        pair = Pair.find(metadata, order.bucket)
        if pair.trash is None or pair.trash.id != scope.trash_id:
            raise Refused(f"The trash of {order.bucket} has been emptied.")
        self.trash = pair.trash
        self._scope = scope
        self._origin = pair.bucket if pair.bucket and pair.bucket.created_ms == scope.source_ms else None
        if self._origin is None or order.takes_earlier:
            _require_root(request)
        target = _target(request, job, scope, pair)
        self._is_in_place = (target.name, target.created_ms) == (order.bucket, scope.source_ms)
        super().__init__(job, request, self._origin or pair.trash, target)
        if not self._is_in_place or order.takes_earlier:
            _require_private(target)
        checked = without_policy(target) if scope.creates else target
        self._reads_as_root = is_root(request)
        self._guards_tenants = _is_checked_root(request)
        if self._reads_as_root and self._is_in_place:
            # Root must reach a tenant's bucket, because no tenant can run a job. `decide` guards a tenant's entries.
            checked = replace(checked, owner_id=request.principal.id)
        self.rights = Rights(request, without_policy(pair.trash) if self._reads_as_root else self.source, checked)

    @property
    def cut(self) -> Cut:
        """The last moment before the first removal that the job undoes."""
        return Cut(-inf if self.job.order.at_ms is None else self.job.order.at_ms - 1)

    def page_after(self, key: str) -> Page[KeyHistory]:
        since_ms = self.cut.at_ms
        query = self.query_after(self.trash, key)
        page = self.list_versions(query)
        rows = [each for each in page.entries if each.modified_ms > since_ms]
        keys = list(dict.fromkeys([*(each.key for each in rows), *([page.last] if page.is_truncated else ())]))
        in_target = self._newest_rows(self.target, keys)
        in_origin = in_target if self._is_in_place else self._newest_rows(self._origin, keys)
        rest = (each for each in timeline.rest_of_key(self.list_versions, query, page) if each.modified_ms > since_ms)
        found = [
            self._choose(Lost(name, in_target.get(name)), map(Kept.of, entries), in_origin.get(name))
            for name, entries in groupby(paced(chain(rows, rest)), lambda row: row.key)
        ]
        return Page(tuple(each for each in found if each.at_cut or each.reason), (), page.is_truncated, page.last)

    def decide(self, history: KeyHistory) -> Step:
        assert isinstance(history, Lost)
        newest, then, kept = history.newest, history.then, history.kept
        if history.reason or then is None or kept is None:
            return Step(history, history.reason or Outcome.WAS_DELETED)
        exists = newest is not None and not newest.is_delete_marker
        if newest is not None and not self._is_own(history):
            if self.likeness.is_same(newest, then):
                return Step(history, Outcome.UNCHANGED)
            if exists and not self.job.order.overwrites:
                return Step(history, Outcome.EXISTS)
            if self.is_concurrent(newest):
                return Step(history, Outcome.CONCURRENT)
        # An object's owner can read it, so only its own bucket gives it back to that owner.
        is_home = self._is_in_place and kept.entry.bucket_created_ms == self._scope.source_ms
        tenant_id = kept.tenant_id(self.trash) if self._guards_tenants and not is_home else None
        if tenant_id and (self.job.order.target or self.target.owner_id != tenant_id):
            raise AccessDenied(_ONLY_TO_TENANT)
        outcome = Outcome.RESTORED if exists and not self._is_own(history) else Outcome.UNDELETED
        return self.copying(history, outcome, then.owner_id if is_home else self.target.owner_id, None)

    def write(self, steps: Sequence[Step]) -> None:
        copies = []
        for history, _, copy, _ in paced(steps):
            if copy is not None and history.newest is not None and self._is_own(history):
                self.complete_annotations(history.newest, copy)
            elif copy is not None:
                copies.append((copy, history.newest))
        self.publish(copies, "CopyObject")

    def as_checked(self, history: KeyHistory, then: Version, copy: Version) -> tuple[Version, Version]:
        if self._reads_as_root and history.kept:
            return history.kept.row, copy._replace(owner_id=self.principal.id) if self._is_in_place else copy
        return super().as_checked(history, then, copy)

    def _is_own(self, history: KeyHistory) -> bool:
        """Return whether an earlier attempt has written the key. Without versioning, no version id tells."""
        newest, then = history.newest, history.then
        return bool(newest and then and newest.modified_ms > self.job.began_ms and is_same_object(newest, then))

    def _choose(self, lost: Lost, entries: Iterable[Kept], newest: Version | None) -> Lost:
        """Choose among a key's entries since the cut. `newest` is its row in the bucket that has lost them."""
        cut, at_cut, last, first = self.cut, None, None, None
        for kept in entries:
            if kept.entry.bucket_created_ms != self._scope.source_ms and not self.job.order.takes_earlier:
                lost.reason = Outcome.EARLIER if self._reads_as_root else None
                continue
            if kept.entry.version_id == NULL_VERSION and (first is None or kept.rank < first.rank):
                first = kept
            is_best_at_cut = cut.had(kept) and (at_cut is None or kept.rank > at_cut.rank)
            # A restore that took what an earlier one has overwritten would undo that one.
            is_last = kept.entry.cause != RESTORE and (last is None or kept.rank > last.rank)
            if (is_best_at_cut or is_last) and not self._is_spare(kept, newest):
                at_cut, last = kept if is_best_at_cut else at_cut, kept if is_last else last
        if at_cut is None and first is not None and self._has_grown(first) and not self._is_spare(first, newest):
            at_cut = first
        if at_cut is None and last is None:
            return lost
        lost.reason = None
        live = self._live_at_cut(newest)
        if live is not None and (at_cut is None or rank_of(live) > at_cut.rank):
            if not live.is_delete_marker:
                lost.reason = Outcome.UNCHANGED if live.is_current else Outcome.IN_HISTORY
                return lost
            at_cut = None
        if at_cut is not None and not at_cut.entry.is_delete_marker:
            lost.take(at_cut)
        elif last is None or last.entry.is_delete_marker:
            lost.reason = Outcome.WAS_DELETED
        elif newest is not None and not last.entry.was_current and rank_of(newest) > last.rank:
            lost.reason = Outcome.WAS_DELETED if newest.is_delete_marker else Outcome.UNCHANGED
        else:
            lost.take(last)
        return lost

    def _has_grown(self, kept: Kept) -> bool:
        """Return whether an entry is the object of the cut, which appends have given a later time."""
        history = KeyHistory(kept.row.key, later_null=kept.as_it_was())
        return self.job.order.at_ms is not None and bool(
            size_before_appends(self.store.metadata, self.source, history, self.cut)
        )

    def _is_spare(self, kept: Kept, newest: Version | None) -> bool:
        if newest is None or self._origin is None or self._origin.versioning is Versioning.UNVERSIONED:
            return kept.is_of(newest)
        return is_spare(self.store.metadata, self._origin, kept)

    def _live_at_cut(self, newest: Version | None) -> Version | None:
        """Return the newest version from before the cut that the key still has."""
        if newest is None or self._origin is None or self.job.order.at_ms is None:
            return None
        if self.cut.includes(newest):
            return newest
        if self._origin.versioning is Versioning.UNVERSIONED:
            return None
        return next(filter(self.cut.includes, paced(versions_of(self.store.metadata, newest.bucket, newest.key))), None)

    def _newest_rows(self, bucket: Bucket | None, keys: Sequence[str]) -> dict[str, Version | None]:
        found: dict[str, Version | None] = {}
        while bucket is not None and bucket.id and len(found) < len(keys):
            wanted = keys[len(found) : len(found) + LOOK_UPS_MAX]
            lookups = self.store.metadata.look_up_many(bucket.name, wanted)
            found |= zip(wanted, (each.version for each in paced(lookups)), strict=False)
        return found


def _target(request: S3Request, job: Job, scope: Scope, pair: Pair) -> Bucket:
    """Return the bucket that gets the objects. Create it once writing begins. Until then, its id is 0."""
    store, name = request.store, job.order.target or job.order.bucket
    found = find_bucket(store.metadata, name)
    if found is None and scope.creates and not (job.state is State.WRITING and job.progress.after):
        record = pair.trash and trash_in(pair.trash)
        assert record
        planned = Bucket(0, name, scope.owner_id, record.region, scope.target_ms)
        if job.state is not State.WRITING:
            return planned
        if job.order.target:
            _create(store, planned, private_policy(name, request.principal), {})
        else:
            _create(store, planned, root_only(name), {TRASH: Setting(record.keep_s, store.now_ms()).dump()})
        found = find_bucket(store.metadata, name)
    if found is None or (found.created_ms, found.owner_id) != (scope.target_ms, scope.owner_id):
        raise Refused(f"The bucket {name} has been {'deleted' if found is None else 'created'} by somebody else.")
    rules_of(found).require_history_allowed()
    refuse_read_only(found)
    return found


def _create(store: Store, new: Bucket, policy: str, more: dict[str, str]) -> None:
    location = None if store.region else new.region
    spec = crud.BucketSpec(new.name, new.owner_id, location, policy=policy, created_ms=new.created_ms)
    with suppress(BucketAlreadyOwnedByYou, BucketAlreadyExists):  # the caller checks whose it is
        crud.create_bucket(store, spec, more | {RECOVERED: "admin trash restore", public_access.DOCUMENT: _BLOCKED})


def _is_checked_root(request: S3Request) -> bool:
    """Other callers need the right to read each key in its bucket. Without authentication, there are no tenants."""
    return request.enforces_access and request.principal.is_unrestricted_root


def _require_root(request: S3Request) -> None:
    if not is_root(request):
        raise AccessDenied("Only root can restore the entries of a bucket that has been deleted.")


def _require_private(target: Bucket) -> None:
    if crud.is_public(target):
        raise Refused(
            f"The bucket {target.name} is public, and the objects come from another bucket. Restore them into a new "
            "bucket with --into, and copy from there what everybody may read."
        )


def _hint_at_rewind(bucket: Bucket | None) -> str:
    if bucket is None or bucket.versioning is Versioning.UNVERSIONED:
        return ""
    return " It has versioning, so `bleepstore admin buckets rewind` undoes ordinary deletes and overwrites."
