"""T-01: the invariants hold in a seeded simulation, which catches each of a list of bugs."""

from __future__ import annotations

import inspect
import random
import secrets
import shutil
import textwrap
from collections import Counter
from functools import partial

import pytest

from bleepstore.tiering import compactor, uploads
from bleepstore.tiering.backend import TieredStorage
from bleepstore.tiering.cold import ColdTier
from bleepstore.tiering.compactor import Compactor
from bleepstore.tiering.evictor import Evictor
from bleepstore.tiering.history import Gap
from bleepstore.tiering.log import CommitLog
from bleepstore.tiering.shipper import Shipper
from tests.tiering.simulation import Simulation

SEEDS, STEPS, SEEDS_PER_TEST = 600, 80, 20
NIGHTLY_FROM_SEED = 80

SEAL = "tier.cold.put_segment(state.timeline, commits)"
MUTANTS = {
    "HWM is set without a comparison": (CommitLog.swap, '= (:was_hwm, :was_timeline, :was_next)"', 'IS NOT (0, 0, 0)"'),
    "HWM passes commits that came during the upload": (Shipper._advance, "hwm=hwm", "hwm=self._tier.log.state().lwm"),
    "HWM moves before the seal": (Shipper.step, SEAL, f"self._advance(state, commits[-1].position); {SEAL}; return"),
    "a segment skips a commit": (Shipper.step, "timeline, commits)", "timeline, commits[1:] or commits)"),
    "a former owner goes on shipping": (Shipper._advance, "self._tier.ownership.require(state.timeline)", "pass"),
    "a blob is not verified": (uploads._store, "cold.has_blob(blob, reads=True)", "True"),
    "a segment is not verified": (ColdTier.put, "self.read(file)", "()"),
    "a kept state's blob is deleted": (Compactor._prune, "expired(horizon.last)", "expired(1 << 40)"),
    "eviction passes HWM": (Evictor.evict, "safe = {", "self._tier.hot.remove(self._tier.log.blobs(refs)); safe = {"),
    "an upload in progress is evicted": (
        Evictor.evict,
        "safe = {",
        "[self._tier.hot.storage.delete(ref) for ref in refs if not self._tier.log.blobs([ref])]; safe = {",
    ),
    "the sweep deletes an unshipped blob": (TieredStorage.delete, "found[0].is_shipped", "True"),
    "the log is trimmed past HWM": (
        CommitLog.swap,
        "SELECT :hwm FROM",
        "SELECT min(:hwm + 1, (SELECT max(position) FROM tier_log)) FROM",
    ),
}


@pytest.fixture
def simulate(tmp_path, monkeypatch):
    monkeypatch.setattr(compactor, "MERGE_MIN", 3)

    def run(seeds):
        counts = Counter()
        for seed in seeds:
            print(f"seed {seed}")
            monkeypatch.setattr(
                secrets, "token_hex", partial(lambda dice, n: dice.randbytes(n).hex(), random.Random(seed))
            )
            simulation = Simulation(tmp_path / str(seed), seed)
            simulation.run(STEPS)
            counts += simulation.counts
            shutil.rmtree(tmp_path / str(seed))
        return counts

    return run


@pytest.mark.ci
def test_the_invariants_hold_for_a_few_seeds(simulate):
    counts = simulate(range(4))
    assert {"kills", "spoiled", "ship", "ship_twice", "compact", "evict", "read"} <= set(counts)


@pytest.mark.full
@pytest.mark.parametrize(
    "first",
    [
        pytest.param(first, marks=pytest.mark.nightly if first >= NIGHTLY_FROM_SEED else ())
        for first in range(0, SEEDS, SEEDS_PER_TEST)
    ],
)
def test_the_invariants_hold(simulate, first):
    counts = simulate(range(first, first + SEEDS_PER_TEST))
    assert {"kills", "lose_machine", "look_back"} <= set(counts)


@pytest.mark.full
@pytest.mark.parametrize("bug", MUTANTS)
def test_the_simulation_catches_a_mutant(simulate, monkeypatch, bug):
    function, right, wrong = MUTANTS[bug]
    source = textwrap.dedent(inspect.getsource(function))
    assert source.count(right) == 1
    names = dict(function.__globals__)
    exec(f"class Mutant:\n{textwrap.indent(source.replace(right, wrong), ' ')}", names)
    monkeypatch.setattr(function, "__code__", vars(names["Mutant"])[function.__name__].__code__)
    with pytest.raises((AssertionError, Gap), match=r"^T\d|^The cold tier"):
        simulate(range(SEEDS))
