"""Verifies that the tests of rewinds and forks detect the loss of each safeguard in history/DESIGN.md."""

from functools import partial

import pytest

from bleepstore.history import fork, rewind, timeline
from bleepstore.history.batches import Batch
from bleepstore.history.jobs import Kind
from bleepstore.history.likeness import Likeness
from bleepstore.history.rewind import RewindBatch
from tests.history import test_interruptions as interruptions, test_model as model, test_races as races
from tests.history.workbench import opened

GUARD, AMEND = Batch.guard, fork.amend
HISTORIES = partial(model.check_histories, seed=1, keys_count=100)
RACE = races.test_a_write_between_the_plan_and_the_commit_wins


def with_any_generation(self, newest):
    return GUARD(self, newest)._replace(generation=self.store.metadata.bucket(self.target.name).generation)


def only_to_finish(store, bucket, document):
    if document.is_finished:
        AMEND(store, bucket, document)


MUTANTS = {
    "no guard": ((Batch, "guard", lambda *_: None), RACE, "a write is superseded"),
    "later writes look old": ((rewind, "written_here_ms", lambda _: 0), RACE, "a write is superseded"),
    "any generation": (
        (Batch, "guard", with_any_generation),
        interruptions.test_a_rewind_writes_nothing_once_versioning_is_suspended,
        "written without versioning",
    ),
    "no fence": (
        (fork, "amend", only_to_finish),
        races.test_a_new_round_of_a_fork_rejects_the_rows_of_the_old_one,
        "a stale round has written",
    ),
    "own rows look foreign": (
        (RewindBatch, "_is_own", lambda *_: False),
        partial(races.test_a_repeated_batch_writes_and_counts_each_key_once, kind=Kind.REWIND),
        "wrong counts",
    ),
    "replicas are trusted": ((timeline, "written_here_ms", lambda row: row.modified_ms), HISTORIES, "wrong objects"),
    "no annotations": ((Likeness, "is_annotated", lambda *_: False), HISTORIES, "wrong objects"),
}


@pytest.mark.parametrize("name", MUTANTS)
def test_a_missing_safeguard_is_detected(name, tmp_path, monkeypatch):
    patch, check, complaint = MUTANTS[name]
    monkeypatch.setattr(*patch)
    with opened("memory", tmp_path, page_rows=3) as bench, pytest.raises(AssertionError, match=complaint):
        check(bench)


def test_annotations_that_stay_incomplete_are_detected(tmp_path, monkeypatch):
    monkeypatch.setattr(RewindBatch, "_complete_annotations", lambda *_: None)
    check = interruptions.test_a_failure_between_the_commits_of_a_key_value_engine_loses_no_annotation
    with pytest.raises(AssertionError, match="wrong objects"):
        check(tmp_path, Kind.REWIND, interruptions.Crash, after=True)
