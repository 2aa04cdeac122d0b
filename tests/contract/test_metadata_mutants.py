"""Mutation tests of the contract: the test named in MUTANTS must detect each fault injected into the memory engine."""

from __future__ import annotations

import dataclasses
import math
import threading
from collections import Counter
from collections.abc import Callable
from itertools import count
from typing import Any

import pytest

from bleepstore.domain import quotas
from bleepstore.domain.annotations import Annotation
from bleepstore.domain.appends import Append
from bleepstore.domain.conditions import check_condition
from bleepstore.domain.quotas import ROOT_ID
from bleepstore.domain.renames import Rename
from bleepstore.domain.types import Condition, Content, ListQuery, NewVersion, Page, Published, Version, VersionQuery
from bleepstore.metadata.engines.memory import MemoryKeyspace, MemoryStore
from bleepstore.metadata.kv import (
    annotations as keyed_annotations,
    layout,
    listing as keyed_listing,
    rename as renaming,
    shared_blobs,
)
from bleepstore.metadata.kv.annotations import KeyedAnnotations
from bleepstore.metadata.kv.append import Appends
from bleepstore.metadata.kv.base import KeyValueBase
from bleepstore.metadata.kv.buckets import Buckets
from bleepstore.metadata.kv.key_rows import History
from bleepstore.metadata.kv.keyspace import Batch, Transaction
from bleepstore.metadata.kv.listing import Listings, PageReader
from bleepstore.metadata.kv.move import BlobMoves
from bleepstore.metadata.kv.objects import Objects
from bleepstore.metadata.kv.rename import Renames
from bleepstore.metadata.kv.store import KeyValueStore
from bleepstore.metadata.kv.sweeping import Sweeping
from bleepstore.metadata.kv.uploads import Uploads
from tests.contract.metadata_contract import MetadataContract
from tests.contract.runner import Finder, Patch, Seed, first_failure
from tests.support.waiting import PATIENCE_S

FAR_MS = 1 << 50


def meeting_point() -> Callable[[], None]:
    """Return a function that blocks the first racing thread until a second arrives.

    It never blocks the test's thread.
    """
    own, arrivals, met = threading.current_thread(), count(1), threading.Event()

    def meet() -> None:
        if threading.current_thread() is not own:
            if next(arrivals) > 1:
                met.set()
            assert met.wait(PATIENCE_S), "no second racer came"

    return meet


def forgets_conditions(patch: Patch) -> None:
    publish = Objects.publish
    patch.setattr(Objects, "publish", lambda self, new, condition, op_id: publish(self, new, None, op_id))


def checks_conditions_before_the_commit(patch: Patch) -> None:
    publish, meet = Objects.publish, meeting_point()

    def racy(self: Objects, new: NewVersion, condition: Condition | None, op_id: str) -> Published:
        check_condition(condition, self.look_up(new.bucket, new.key).version)
        meet()
        return publish(self, new, None, op_id)

    patch.setattr(Objects, "publish", racy)


def commits_without_its_checks(patch: Patch) -> None:
    commit, meet = MemoryKeyspace.commit, meeting_point()

    def blind(self: MemoryKeyspace, scope: bytes, batch: Batch) -> None:
        meet()
        commit(self, scope, Batch({}, batch.writes))

    patch.setattr(MemoryKeyspace, "commit", blind)


def forgets_who_has_written(patch: Patch) -> None:
    patch.setattr(quotas, "counted", lambda writer, owner_id: None if owner_id == ROOT_ID else owner_id)


def lets_writes_pass_a_limit_by_one(patch: Patch) -> None:
    admits = quotas.admits
    patch.setattr(quotas, "admits", lambda limits, used, change: admits(limits, used, (change[0] - 1, change[1])))


def loses_garbage(patch: Patch) -> None:
    patch.setattr(Sweeping, "garbage", lambda self, before_ms, limit: [])


def gives_up_what_is_referred_to(patch: Patch) -> None:
    patch.setattr(shared_blobs, "_is_used", lambda hold, age: False)


def counts_grace_from_the_first_reference(patch: Patch) -> None:
    patch.setattr(shared_blobs, "_is_used", lambda hold, age: bool(hold.count) or age is None)


def forgets_what_it_condemned(patch: Patch) -> None:
    forget = Sweeping.forget

    def amnesia(self: Sweeping, garbage_id: int, blobs: Any) -> None:
        forget(self, garbage_id, blobs)
        self.expire_condemned(FAR_MS, 1_000)

    patch.setattr(Sweeping, "forget", amnesia)


def publishes_condemned_blobs(patch: Patch) -> None:
    patch.setattr(KeyValueBase, "_register", lambda self, content, bucket_id, home=None: None)


def sweeps_before_the_time(patch: Patch) -> None:
    garbage = Sweeping.garbage
    patch.setattr(Sweeping, "garbage", lambda self, before_ms, limit: garbage(self, FAR_MS, limit))


def never_sweeps_unlisted_parts(patch: Patch) -> None:
    patch.setattr(Objects, "_has_unlisted", lambda self, tx, new: False)


def completes_without_a_fence(patch: Patch) -> None:
    fenced = Objects._fenced_upload

    def open_gate(self: Objects, tx: Transaction, new: NewVersion, completion: Any) -> Any:
        value = tx.get(layout.UPLOAD + completion.upload_id.encode())
        assert value is not None
        revision = self.upload(new.bucket, new.key, completion.upload_id).revision  # type: ignore[attr-defined]
        return fenced(self, tx, new, dataclasses.replace(completion, revision=revision))

    patch.setattr(Objects, "_fenced_upload", open_gate)


def keeps_a_completed_upload_for_ever(patch: Patch) -> None:
    patch.setattr(Uploads, "_is_referenced", lambda self, content: True)


def follows_the_clock_back(patch: Patch) -> None:
    version = Objects._version

    def clocked(self: Objects, new: NewVersion, history: History, version_id: str) -> Version:
        return version(self, new, history, version_id)._replace(modified_ms=new.created_ms)

    patch.setattr(Objects, "_version", clocked)


def makes_no_older_version_current(patch: Patch) -> None:
    patch.setattr(History, "_next", lambda self, sequence: None)


def updates_the_head_only(patch: Patch) -> None:
    patch.setattr(History, "put", lambda self, version: self._set_head(version))


def deletes_full_buckets(patch: Patch) -> None:
    scan = Transaction.scan

    def blind(self: Transaction, start: bytes, end: bytes, limit: int) -> Any:
        return [] if start == layout.VERSION else scan(self, start, end, limit)

    patch.setattr(Transaction, "scan", blind)


def reuses_bucket_ids(patch: Patch) -> None:
    delete = Buckets.delete_bucket

    def rewinding(self: Buckets, name: str, op_id: str, now_ms: int) -> None:
        delete(self, name, op_id, now_ms)
        tx = self._in(layout.CATALOGUE)
        tx.delete(layout.NEXT_ID)
        tx.commit()

    patch.setattr(Buckets, "delete_bucket", rewinding)


def orders_keys_by_utf16(patch: Patch) -> None:
    list_current = Listings.list_current

    def reordered(self: Listings, query: ListQuery, **options: Any) -> Page[Version]:
        page = list_current(self, query, **options)
        return dataclasses.replace(
            page, entries=tuple(sorted(page.entries, key=lambda row: row.key.encode("utf-16-be")))
        )

    patch.setattr(Listings, "list_current", reordered)


def guesses_that_a_full_page_is_truncated(patch: Patch) -> None:
    list_current = Listings.list_current

    def guessing(self: Listings, query: ListQuery, **options: Any) -> Page[Version]:
        page = list_current(self, query, **options)
        count = len(page.entries) + len(page.common_prefixes)
        return dataclasses.replace(page, is_truncated=0 < count == query.limit)

    patch.setattr(Listings, "list_current", guessing)


def sums_delete_markers_as_versions(patch: Patch) -> None:
    patch.setattr(keyed_listing, "is_marker", lambda value: False)


def lists_a_common_prefix_twice(patch: Patch) -> None:
    patch.setattr(PageReader, "_first", lambda self, start: start)


def ends_a_prefix_at_the_last_letter_of_two_bytes(patch: Patch) -> None:
    """Make the classic mistake of ending a prefix at prefix + U+FFFF, which sorts before all astral characters."""
    init = PageReader.__init__

    def short(self: PageReader, *args: Any) -> None:
        init(self, *args)
        self._end = self._prefix + "\uffff".encode()

    patch.setattr(PageReader, "__init__", short)


def leaves_a_key_when_a_version_is_gone(patch: Patch) -> None:
    list_versions = Listings.list_versions

    def leaving(self: Listings, query: VersionQuery, **options: Any) -> Page[Version]:
        if query.after_version_id and self.look_up(query.bucket, query.after, query.after_version_id).version is None:  # type: ignore[attr-defined]
            query = dataclasses.replace(query, after_version_id=None)
        return list_versions(self, query, **options)

    patch.setattr(Listings, "list_versions", leaving)


def follows_the_clock_with_version_ids(patch: Patch) -> None:
    patch.setattr(History, "next_id", lambda self, version_id: version_id)


def starts_a_key_again_when_a_version_is_gone(patch: Patch) -> None:
    list_versions = Listings.list_versions

    def restarting(self: Listings, query: VersionQuery, **options: Any) -> Page[Version]:
        if query.after_version_id and self.look_up(query.bucket, query.after, query.after_version_id).version is None:  # type: ignore[attr-defined]
            query = dataclasses.replace(query, after=query.after[:-1] + chr(ord(query.after[-1]) - 1))
        return list_versions(self, query, **options)

    patch.setattr(Listings, "list_versions", restarting)


def logs_no_removal(patch: Patch) -> None:
    log = KeyValueBase._log
    patch.setattr(
        KeyValueBase,
        "_log",
        lambda self, tx, row, op, kind, *rest: kind == "remove" or log(self, tx, row, op, kind, *rest),
    )


def leases_to_everybody(patch: Patch) -> None:
    patch.setattr(KeyValueStore, "lease", lambda self, name, holder, now_ms, ttl_ms: True)


def moves_without_a_look_at_the_row(patch: Patch) -> None:
    move = BlobMoves._move_blob

    def blind(self: BlobMoves, version: Version, *rest: Any) -> bool:
        now = self.look_up(version.bucket, version.key).version  # type: ignore[attr-defined]
        return move(self, now or version, *rest)

    patch.setattr(BlobMoves, "_move_blob", blind)


def leaves_what_was_moved(patch: Patch) -> None:
    exchange = BlobMoves._exchange

    def hoarding(self: BlobMoves, *args: Any) -> Counter[bytes]:
        return +exchange(self, *args)

    patch.setattr(BlobMoves, "_exchange", hoarding)


def trusts_in_any_copy(patch: Patch) -> None:
    exchange = BlobMoves._exchange
    patch.setattr(BlobMoves, "_exchange", lambda self, *args: exchange(self, *args[:-1], math.inf))


def moves_parts_that_nobody_has(patch: Patch) -> None:
    patch.setattr(BlobMoves, "_has_parts", lambda self, tx, upload_id, *, is_deleted: True)


def forgets_the_tokens_of_renames(patch: Patch) -> None:
    patch.setattr(renaming, "_known", lambda tx, rename: None)


def renames_whatever_is_there(patch: Patch) -> None:
    checked = Renames._checked

    def blind(self: Renames, rename: Rename, source: History, target: History) -> Version:
        return checked(self, rename._replace(seen=None), source, target)

    patch.setattr(Renames, "_checked", blind)


def loses_small_objects_when_they_are_renamed(patch: Patch) -> None:
    successor = Renames._successor
    patch.setattr(Renames, "_successor", lambda *arguments: successor(*arguments)._replace(content=Content()))


def appends_to_whatever_is_there(patch: Patch) -> None:
    append_part = Appends._append_part

    def blind(self: Appends, append: Append, op_id: str) -> Published:
        now = self.look_up(append.bucket, append.key).version
        return append_part(self, append._replace(seen=now.sequence if now else 0), op_id)

    patch.setattr(Appends, "_append_part", blind)


def annotates_versions_that_are_gone(patch: Patch) -> None:
    def put(self: KeyedAnnotations, version: Version, new: Annotation, payload: bytes, op_id: str) -> None:
        self._put_annotation(version, new, payload, op_id, staged_ms=1)

    patch.setattr(KeyedAnnotations, "put_annotation", put)


def deletes_annotations_of_locked_versions(patch: Patch) -> None:
    delete = KeyedAnnotations.delete_annotation

    def early(
        self: KeyedAnnotations,
        version: Version,
        name: str,
        now_ms: int,
        op_id: str,
        *,
        bypasses_governance: bool = False,
    ) -> None:
        delete(self, version, name, 2 * FAR_MS, op_id, bypasses_governance=bypasses_governance)

    patch.setattr(KeyedAnnotations, "delete_annotation", early)


def counts_no_annotations(patch: Patch) -> None:
    patch.setattr(keyed_annotations, "_count", lambda tx, sequence: 0)


def keeps_annotations_of_deleted_versions(patch: Patch) -> None:
    patch.setattr(KeyedAnnotations, "drop_annotations", lambda self, now_ms: False)


MUTANTS: dict[Seed, Finder] = {
    sums_delete_markers_as_versions: Finder("test_sums_by_folder_equal_a_listing_of_versions"),
    forgets_conditions: Finder("test_if_match_refuses_another_etag"),
    checks_conditions_before_the_commit: Finder("test_writers_who_all_replace_the_same_etag_have_one_winner"),
    commits_without_its_checks: Finder("test_one_of_many_writers_wins"),
    forgets_who_has_written: Finder("test_the_error_tells_whose_quota_it_is"),
    lets_writes_pass_a_limit_by_one: Finder("test_a_write_that_would_pass_a_limit_changes_nothing"),
    loses_garbage: Finder("test_garbage_says_what_was_given_up_and_when_oldest_first"),
    gives_up_what_is_referred_to: Finder("test_a_copy_outlives_the_bucket_it_was_uploaded_to"),
    counts_grace_from_the_first_reference: Finder("test_a_moved_row_is_what_it_was_but_for_its_blob"),
    forgets_what_it_condemned: Finder("test_no_publish_accepts_a_condemned_blob"),
    publishes_condemned_blobs: Finder("test_a_condemned_copy_is_refused"),
    sweeps_before_the_time: Finder("test_grace_counts_from_the_last_reference"),
    never_sweeps_unlisted_parts: Finder("test_parts_that_complete_leaves_out_are_garbage"),
    completes_without_a_fence: Finder("test_a_stale_revision_is_refused_and_leaves_the_upload_open"),
    keeps_a_completed_upload_for_ever: Finder("test_a_completed_upload_is_known_until_its_object_is_gone"),
    follows_the_clock_back: Finder("test_a_clock_that_goes_back_does_not_take_a_key_back"),
    makes_no_older_version_current: Finder("test_order_is_by_sequence_when_the_null_row_is_the_older_one"),
    updates_the_head_only: Finder("test_a_named_version_is_changed_alone"),
    deletes_full_buckets: Finder("test_a_bucket_with_an_object_is_not_deleted"),
    reuses_bucket_ids: Finder("test_a_bucket_id_is_never_used_again"),
    orders_keys_by_utf16: Finder("test_keys_come_in_the_order_of_their_utf8_bytes"),
    guesses_that_a_full_page_is_truncated: Finder("test_a_page_filled_to_its_limit_is_not_truncated_when_nothing_follows"),
    lists_a_common_prefix_twice: Finder("test_after_a_common_prefix_goes_on_behind_all_its_keys"),
    ends_a_prefix_at_the_last_letter_of_two_bytes: Finder("test_keys_come_in_the_order_of_their_utf8_bytes"),
    starts_a_key_again_when_a_version_is_gone: Finder("test_versions_go_on_behind_one_that_was_deleted"),
    leaves_a_key_when_a_version_is_gone: Finder("test_versions_go_on_behind_one_that_was_deleted"),
    follows_the_clock_with_version_ids: Finder("test_a_version_written_again_after_a_lost_answer_keeps_its_id"),
    logs_no_removal: Finder("test_with_a_consumer_every_mutation_is_kept_in_order"),
    leases_to_everybody: Finder("test_a_lease_has_one_holder_until_it_ends"),
    moves_without_a_look_at_the_row: Finder("test_a_row_that_went_is_not_moved"),
    leaves_what_was_moved: Finder("test_a_moved_row_is_what_it_was_but_for_its_blob"),
    moves_parts_that_nobody_has: Finder("test_parts_that_nobody_has_are_not_moved"),
    trusts_in_any_copy: Finder("test_a_copy_that_may_be_gone_is_taken_only_while_a_row_refers_to_it"),
    forgets_the_tokens_of_renames: Finder("test_a_token_makes_a_repeated_rename_harmless"),
    renames_whatever_is_there: Finder("test_only_the_object_that_the_caller_has_seen_is_renamed"),
    loses_small_objects_when_they_are_renamed: Finder("test_everything_about_an_object_moves_to_its_new_key"),
    appends_to_whatever_is_there: Finder("test_what_does_not_fit_is_refused"),
    annotates_versions_that_are_gone: Finder("test_a_new_object_has_none"),
    deletes_annotations_of_locked_versions: Finder("test_a_lock_protects_annotations"),
    counts_no_annotations: Finder("test_a_version_has_a_limit"),
    keeps_annotations_of_deleted_versions: Finder("test_each_version_has_its_own"),
}  # fmt: skip


@pytest.mark.parametrize("seed", MUTANTS, ids=lambda seed: seed.__name__)
def test_the_contract_detects_an_injected_fault(seed: Seed, monkeypatch: pytest.MonkeyPatch) -> None:
    assert first_failure(MetadataContract, MemoryStore, MUTANTS[seed]) is None, "the test fails without the fault"
    seed(Patch(monkeypatch))
    assert first_failure(MetadataContract, MemoryStore, MUTANTS[seed]) is not None
