"""Entries leave the trash when their time is over or an administrator empties it, and never earlier."""

import pytest

from bleepstore.core.clock.moment import Moment
from bleepstore.core.lifecycle.worker import LifecycleRunner
from bleepstore.core.mode import DELETES_SUSPENDED
from bleepstore.core.trash import entries, expiry, settings, successors
from bleepstore.domain.config.names import TRASH
from bleepstore.domain.names import new_op_id
from bleepstore.domain.trash import Setting
from bleepstore.history.jobs import Kind
from tests.api.trash.bench import KEEP_S

KEEP_MS, HOUR_S = KEEP_S * 1_000, 3_600


def lose(bench, *keys):
    for key in keys:
        bench.put(key, key.encode())
        bench.delete(key)
    return bench.now_ms


def run_worker(bench, now_ms):
    bench.now_ms, runner = now_ms, LifecycleRunner(bench.store, "test")
    while runner.run(Moment(0, now_ms, (), now_ms)):
        pass


def left_at(bench, now_ms):
    run_worker(bench, now_ms)
    return [each.row.key for each in bench.kept()]


def test_each_entry_expires_at_its_own_time(bench, monkeypatch):
    monkeypatch.setattr(entries, "REMOVALS_MAX", 2)
    monkeypatch.setattr(expiry, "FIRST_PAGE_ROWS", 1)
    monkeypatch.setattr(expiry, "SMALL_TRASH_ROWS", 1)
    first_ms = lose(bench, "a", "b", "c")
    bench.now_ms += 86_400_000
    second_ms = lose(bench, "d")
    assert left_at(bench, first_ms + KEEP_MS - 1) == ["c", "d"]
    assert left_at(bench, second_ms + KEEP_MS - 1) == ["d"]
    assert left_at(bench, second_ms + KEEP_MS) == []


def test_an_entry_from_a_clock_that_was_ahead_holds_up_no_other_and_expires_too(bench):
    now_ms = bench.now_ms
    bench.now_ms += 10 * KEEP_MS
    ahead_ms = lose(bench, "ahead")
    bench.now_ms = now_ms
    assert left_at(bench, lose(bench, "usual") + KEEP_MS) == ["ahead"]
    assert left_at(bench, ahead_ms + KEEP_MS) == []


def test_the_trash_of_a_deleted_bucket_goes_with_its_last_entry(bench):
    due_ms = lose(bench, "k") + KEEP_MS
    bench.destroy()
    successors.forget(bench.store, bench.pair.trash)
    assert left_at(bench, due_ms - 1) == ["k"]
    for _ in range(2):
        run_worker(bench, due_ms)
    assert list(settings.names(bench.metadata)) == []


def test_a_new_bucket_of_the_same_name_cannot_shorten_the_time(bench):
    lost_ms = lose(bench, "earlier")
    bench.destroy()
    bench.create(bench.bucket, is_versioned=False, keep_s=None)
    bench.metadata.put_document(bench.bucket, TRASH, Setting(HOUR_S, 0).dump(), new_op_id())  # as trash.keep does
    lose(bench, "later")
    assert left_at(bench, lost_ms + KEEP_MS - 1) == ["earlier", "later"]


def test_a_new_time_applies_to_the_entries_that_are_there(bench):
    lost_ms = lose(bench, "k")
    settings.turn_on(bench.store, bench.pair, 2 * KEEP_S, None)
    assert left_at(bench, lost_ms + KEEP_MS) == ["k"]
    settings.turn_on(bench.store, bench.pair, HOUR_S, None)
    assert left_at(bench, lost_ms + KEEP_MS) == []


@pytest.mark.parametrize("reason", ["job", "suspended"])
def test_expiry_pauses(bench, reason):
    due_ms = lose(bench, "k") + KEEP_MS
    if reason == "job":
        bench.submit(Kind.RESTORE)
    else:
        bench.store.mode.watch(DELETES_SUSPENDED, lambda: True)
    assert left_at(bench, due_ms) == ["k"]


def test_emptying_takes_only_the_selected_entries_page_by_page(bench, monkeypatch):
    monkeypatch.setattr(entries, "EMPTIED_MAX", 2)
    before_ms = lose(bench, "a/1", "a/1", "a/1", "a/2", "b/1") + 1
    lose(bench, "a/3")
    for is_dry_run in (True, False):
        selection, counts = entries.Selection("a/", before_ms=before_ms), []
        while True:
            found = entries.empty(bench.store, bench.pair, selection, list, is_dry_run=is_dry_run)
            counts.append(len(found.entries))
            if found.last is None:
                break
            selection = selection._replace(after=(found.last.key, found.last.version_id))
        assert counts == [2, 2, 0]
    assert [key for key, _ in bench.lost()] == ["a/3", "b/1"]
