"""The nodes of a tiered cluster in one process. They share one real rqlite, and a real pool of directories."""

from __future__ import annotations

from contextlib import closing

import pytest

from bleepstore import runtime
from bleepstore.config import Config
from bleepstore.config.kinds import fill
from bleepstore.core.clock.store_clock import StoreClock
from bleepstore.healing import disk_changes, lost, repairs
from bleepstore.healing.disk_watch import DiskWatch
from bleepstore.healing.pending import PendingBlobs
from bleepstore.healing.survey import Survey
from bleepstore.metadata import properties
from bleepstore.metadata.rqlite import admin as rqlite_admin, client as rqlite_client
from bleepstore.metadata.rqlite.client import RqliteClient
from bleepstore.metadata.rqlite.store import RqliteStore
from bleepstore.metadata.sqlite import rqlite_format
from bleepstore.storage.erasure.backend import ErasureStorage
from bleepstore.storage.erasure.code import Code
from bleepstore.tiering.evictor import Evictor
from bleepstore.tiering.raft import hot_pool, log, startup
from bleepstore.tiering.two_tiers import TwoTiers
from tests.contract.patience import lift, lift_common_timeouts, set_default
from tests.contract.storage_contract import put
from tests.support.damage import lose
from tests.support.databases import Rqlite, drop_tables
from tests.support.erasure import Array, lift_timeouts
from tests.support.waiting import NEVER_S
from tests.system.tiering.simulation import ADDRESS, Clock, Machine, ServiceStorage, UnreliableService, rebuild_in
from tests.unit.healing.rig import BATCHES_MAX

NODES = 3
COPIES, ENCODED = Code(1, 2), Code(2, 1)


@pytest.fixture(scope="module")
def rqlite(tmp_path_factory):
    """Run rqlite, and make the nodes independent of real time and of the order of threads."""
    with Rqlite.running(tmp_path_factory.mktemp("rqlite")) as server, pytest.MonkeyPatch.context() as patch:
        lift_common_timeouts(patch)
        lift_timeouts(patch)
        lift(patch, rqlite_client, "CHECK_MAX_S", "DEADLINE_S", "CONNECT_MAX_S")
        lift(patch, rqlite_admin, "STATUS_MAX_S")
        set_default(patch, RqliteClient._send, "wait_max_s", NEVER_S)
        lift(patch, log, "VIEW_MAX_S", "EAGER_S", "POLL_S")  # so a view is as stale as it can be
        patch.setattr(hot_pool, "MEASURE_EVERY_S", 0)
        patch.setattr(hot_pool, "DELETES_AT_ONCE", 1)
        patch.setattr(repairs, "BLOBS_AT_ONCE", 1)
        yield server


@pytest.fixture
def clock(monkeypatch):
    monkeypatch.setattr(runtime, "now_ms", clock := Clock())
    return clock


@pytest.fixture
def cluster(tmp_path, rqlite, clock, request):
    """Provide a cluster whose first node has shipped a bucket. An indirect parameter chooses the code."""
    with closing(Cluster(tmp_path, UnreliableService(), clock, rqlite, getattr(request, "param", COPIES))) as cluster:
        cluster.nodes[0].with_bucket().flush()
        yield cluster


class Cluster(Array):
    """Replaces all that `rqlite` has: by the database that was rebuilt in `root`, or else by an empty one."""

    def __init__(self, root, service, clock, rqlite, code=COPIES, *, is_tiered=True):
        super().__init__(root, code, code.width + code.data - 1)
        self.service, self.clock, self.rqlite = service, clock, rqlite
        with closing(RqliteClient([rqlite.url])) as client:
            drop_tables(client)
        self.nodes = [Node(self, root / f"node{number}") for number in range(NODES)]
        first, rebuilt = self.nodes[0], root / "metadata.db"
        if rebuilt.exists():
            rqlite_format.upload(first.metadata, first.config, [rebuilt.read_bytes()], _without_pool, str(root))
        first.metadata.migrate()
        if is_tiered:
            first.prepare()
            assert not any(node.log.why_unused() for node in self.nodes)

    def close(self):
        for node in self.nodes:
            Machine.close(node)
        super().close()

    def fragments(self, ref):
        """Return a blob's files, including those on unplugged disks."""
        return sorted(self.root.glob(f"disk*/fragments/*/{ref[0]}/{ref[1]}/{ref}"))

    def ruin(self, ref):
        """Damage all fragments of a blob, and put it on the pending lists as the scrub would."""
        for file in self.fragments(ref):
            lose(file)
            file.write_bytes(b"damaged")
        for member in self.holders(ref):
            self.pool.disk(member).add_pending(ref)

    def replace_disk(self, number):
        self.paths[number].rename(self.root / f"lost{self.clock()}")
        self.paths[number].mkdir()
        self._notice(is_noticed=True)
        disk_changes.replace(self.nodes[0].metadata, self.pool, str(self.paths[number]))
        self._notice(is_noticed=True)

    def rebuilt_contents(self):
        rebuild_in(directory := self.root / f"rebuilt{self.clock()}", self.service, is_read_only=True)
        with closing(Machine(directory, self.service, self.clock)) as machine:
            return machine.contents()


class Node(Machine):
    def __init__(self, cluster, directory):
        self.cluster = cluster
        directory.mkdir()
        super().__init__(directory, cluster.service, cluster.clock)

    def _open(self, settings):
        own = {"metadata.raft.urls": (self.cluster.rqlite.url,), "cluster.data_dir": str(self.directory)}
        self.config = config = fill(Config(), settings | own | {"storage.reserve_bytes": 0})
        self.metadata = RqliteStore(RqliteClient(config.metadata.raft.urls), config=config)
        hot = hot_pool.HotPool(config, ErasureStorage(self.cluster.another_pool()))
        self.storage = TwoTiers(config, ServiceStorage(self.service), hot)
        self.storage.cold.address = ADDRESS
        startup.connect(self.storage, self.metadata)

    def close(self):
        self.cluster.close()

    def prepare(self):
        startup.prepare(self.tier, "", lambda: [ADDRESS] * NODES)

    def take_over(self):
        self.restart_tasks()
        self.flush()

    def has_hot(self, ref):
        return len(self.cluster.fragments(ref)) >= self.cluster.pool.layout.code.data

    def listed(self):
        return dict(self.log.read("SELECT ref, size_bytes FROM tier_hot"))

    def count_lost(self):
        """Count the blobs that the shipper or the healer has recorded as lost."""
        return self.log.count_lost() + len(lost.read(self.metadata, self.cluster.pool.layout.pool))

    def write(self, data):
        return put(self.storage, data)

    def evict(self, max_bytes=0):
        self.log.expire_view()
        super().evict(max_bytes)

    def recount(self):
        for remnants in self.tier.hot.recount():
            Evictor(self.tier).evict(remnants)

    def heal(self, *, surveys=True):
        """Run the healer's steps to their ends. Pending blobs get the two attempts after which they count as lost."""
        store, storage = self.tier.store, self.tier.hot.storage
        work, now = repairs.Repairs(store, storage.pool, storage.calls), StoreClock(store).read()
        watch, survey, pending = DiskWatch(work), Survey(work, store.limits.orphan_grace_s), PendingBlobs(work)
        for step in (watch, survey, pending, pending, watch) if surveys else (pending, pending):
            pending.retry_now()
            assert not all(step.run(now) for _ in range(BATCHES_MAX)), "the step does not end"
        self.cluster._notice(is_noticed=True)


def before_each(target, method, action):
    """Call `action` with the arguments of each call of a method, before the method runs."""
    real = getattr(target, method)

    def call(*args, **named):
        action(*args)
        return real(*args, **named)

    setattr(target, method, call)


def pause_at(target, method, meanwhile):
    """Call `meanwhile` before the next call of a method. Return a list that is empty until that has happened."""
    calls = []

    def pause(*args):
        if not calls:
            calls.append(args)
            meanwhile()

    before_each(target, method, pause)
    return calls


def _without_pool(notes):
    return {name: text for name, text in notes.items() if name not in (properties.LAYOUT.name, properties.SURVEY.name)}
