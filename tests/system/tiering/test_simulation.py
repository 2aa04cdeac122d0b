"""T-01: the invariants hold in a seeded simulation, which catches each of a list of bugs."""

# ruff: noqa: F811 - imported fixtures
from __future__ import annotations

import inspect
import random
import secrets
import shutil
import textwrap
from collections import Counter
from functools import partial

import pytest

from bleepstore.healing.repairs import Repairs
from bleepstore.tiering import compactor, uploads
from bleepstore.tiering.cold import ColdTier
from bleepstore.tiering.compactor import Compactor
from bleepstore.tiering.evictor import Evictor
from bleepstore.tiering.history import Gap
from bleepstore.tiering.log import CommitLog
from bleepstore.tiering.ownership import Ownership
from bleepstore.tiering.raft.hot_pool import HotPool
from bleepstore.tiering.shipper import Shipper
from bleepstore.tiering.two_tiers import TwoTiers
from tests.system.tiering.cluster_simulation import ClusterSimulation
from tests.system.tiering.nodes import clock, rqlite  # noqa: F401 - fixtures
from tests.system.tiering.simulation import Simulation, UnreliableDirectory

SEEDS, STEPS, SEEDS_PER_TEST = 600, 80, 20
NIGHTLY_FROM_SEED, CLUSTER_NIGHTLY_FROM_SEED = 80, 8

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
    "the sweep deletes an unshipped blob": (TwoTiers.delete_many, "blob.is_shipped", "True"),
    "the log is trimmed past HWM": (
        CommitLog.swap,
        "SELECT :hwm FROM",
        "SELECT min(:hwm + 1, (SELECT max(position) FROM tier_log)) FROM",
    ),
}
# Each has a seed that catches it, at which the search begins.
CLUSTER_MUTANTS = {
    "a paused holder sets HWM": (2, *MUTANTS["HWM is set without a comparison"]),
    "a late marker fences the cluster": (3, Ownership._is_late, "self._log.is_shared", "False"),
    "a cold blob is deleted without a hold": (1, uploads._upload, "tier.hot.holding(blob, timeline)", "suppress()"),
    "a blob on absent disks is lost": (1, uploads._open_hot, "except InternalError", "except S3Error"),
    "healing brings evicted blobs back": (3, Repairs._evicted, "self._tiered is None", "True"),
    "healing ignores the cold tier": (3, Repairs._heal, "self._tiered is None", "True"),
    "healing skips unshipped blobs": (1, HotPool.evicted, "self._select(_EVICTED, refs)", "set(refs)"),
    "a recount overlooks remnants": (3, HotPool.recount, "if page[ref]]", "if False]"),
}


@pytest.fixture
def simulate(tmp_path, monkeypatch):
    monkeypatch.setattr(compactor, "MERGE_MIN", 3)

    def run(seeds, create=Simulation):
        counts = Counter()
        for seed in seeds:
            print(f"seed {seed}")
            seed_identifiers(monkeypatch, seed)
            simulation = create(tmp_path / str(seed), seed)
            simulation.run(STEPS)
            counts += simulation.counts
            shutil.rmtree(tmp_path / str(seed))
        return counts

    return run


@pytest.fixture
def simulate_cluster(simulate, rqlite, clock):
    return partial(simulate, create=partial(ClusterSimulation, rqlite=rqlite, clock=clock))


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
@pytest.mark.filterwarnings("ignore::ResourceWarning", "ignore::pytest.PytestUnraisableExceptionWarning")
def test_the_invariants_hold_on_a_directory(simulate):
    """A simulated kill leaves files open, as the warnings would report."""
    counts = simulate(range(10), lambda path, seed: Simulation(path, seed, service=UnreliableDirectory(path / "cold")))
    assert {"kills", "spoiled", "lose_machine", "look_back"} <= set(counts)


@pytest.mark.full
@pytest.mark.parametrize("bug", MUTANTS)
def test_the_simulation_catches_a_mutant(simulate, monkeypatch, bug):
    mutate(monkeypatch, *MUTANTS[bug])
    with pytest.raises((AssertionError, Gap), match=r"^T\d|^The cold tier"):
        simulate(range(SEEDS))


@pytest.mark.full
@pytest.mark.parametrize(
    "seed",
    [
        pytest.param(seed, marks=pytest.mark.nightly if seed >= CLUSTER_NIGHTLY_FROM_SEED else ())
        for seed in range(SEEDS)
    ],
)
def test_the_invariants_hold_in_a_cluster(simulate_cluster, seed):
    simulate_cluster([seed])


@pytest.mark.full
@pytest.mark.parametrize("bug", CLUSTER_MUTANTS)
def test_the_simulation_of_a_cluster_catches_a_mutant(simulate_cluster, monkeypatch, bug):
    seed, *change = CLUSTER_MUTANTS[bug]
    mutate(monkeypatch, *change)
    with pytest.raises(AssertionError, match=r"^(T\d|Pool)"):
        simulate_cluster(range(seed, SEEDS))


def seed_identifiers(monkeypatch, seed):
    """Seed the names and the placement of blobs."""
    dice = random.Random(seed)
    monkeypatch.setattr(secrets, "token_hex", lambda size: dice.randbytes(size).hex())
    monkeypatch.setattr(secrets, "token_bytes", dice.randbytes)
    monkeypatch.setattr(secrets, "randbelow", dice.randrange)


def mutate(monkeypatch, function, right, wrong):
    source = textwrap.dedent(inspect.getsource(function))
    assert source.count(right) == 1
    names = dict(function.__globals__)
    exec(f"class Mutant:\n{textwrap.indent(source.replace(right, wrong), ' ')}", names)
    monkeypatch.setattr(function, "__code__", vars(names["Mutant"])[function.__name__].__code__)
