"""Verifies that the tests of rewinds and forks detect the loss of each safeguard in history/DESIGN.md."""

from functools import partial

import pytest

from bleepstore.history import fork, rewind, timeline
from bleepstore.history.batches import Batch
from bleepstore.history.jobs import Kind
from bleepstore.history.likeness import Likeness
from bleepstore.history.rewind import RewindBatch
from tests.api.history.interruption_checks import check_failures_between_commits, check_suspended_versioning
from tests.api.history.model_checks import check_histories
from tests.api.history.race_checks import check_overtaken_round, check_repeated_batch, check_write_before_the_commit
from tests.api.history.workbench import opened
from tests.support.faulty import Crash

GUARD, AMEND = Batch.guard, fork.amend
HISTORIES = partial(check_histories, seed=1, keys_count=100)
RACE = check_write_before_the_commit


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
        check_suspended_versioning,
        "written without versioning",
    ),
    "no fence": (
        (fork, "amend", only_to_finish),
        check_overtaken_round,
        "a stale round has written",
    ),
    "own rows look foreign": (
        (RewindBatch, "_is_own", lambda *_: False),
        partial(check_repeated_batch, kind=Kind.REWIND),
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
    with pytest.raises(AssertionError, match="wrong objects"):
        check_failures_between_commits(tmp_path, Kind.REWIND, Crash, after=True)
