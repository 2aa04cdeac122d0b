"""The log that triggers write in rqlite is exact: a checkpoint and the commits after it give rqlite's own rows."""

# ruff: noqa: F811 - imported fixtures
from __future__ import annotations

from contextlib import closing, contextmanager

import apsw
import pytest

from bleepstore.core.leases import HeartbeatLease
from bleepstore.domain.errors import S3Error
from bleepstore.domain.types import Condition
from bleepstore.metadata import properties
from bleepstore.metadata.sql.operations import Statement
from bleepstore.metadata.sqlite import rqlite_format
from bleepstore.tiering import rebuild
from bleepstore.tiering.raft import startup
from bleepstore.tiering.shipper import BATCH_BYTES, SEGMENT_BYTES
from tests.contract.metadata.annotations import AnnotationContract
from tests.contract.metadata.appending import AppendContract
from tests.contract.metadata.quotas import QuotaContract
from tests.contract.metadata.scene import Scene, inline, race, task
from tests.contract.metadata.texts import NASTY, check_texts
from tests.contract.metadata_contract import MetadataContract
from tests.system.tiering.nodes import Cluster, before_each, clock, cluster, pause_at, rqlite  # noqa: F401 - fixtures
from tests.system.tiering.simulation import KEYS, UnreliableService

pytestmark = pytest.mark.full

UNLOGGED_TABLES = {"sqlite_sequence", "plan", "leases", "tier_log", "tier_state", "tier_checkpoints"}
UNREGISTERED = """
SELECT blob FROM (SELECT blob FROM versions UNION SELECT blob FROM parts) WHERE blob NOT LIKE '%:%'
EXCEPT SELECT ref FROM tier_blobs
"""


@contextmanager
def exactly_logged(node):
    """Take a checkpoint. Afterwards, replay the log on it, and compare all values and their types with rqlite's."""
    path, actual_path, position = node.directory / "replayed.db", node.directory / "actual.db", node.log.state().lwm
    with node.metadata.copy(str(node.directory / "copy.db"), bool, keeps_commit_log=True) as copy:
        path.write_bytes(b"".join(copy.pieces(SEGMENT_BYTES)))
    yield
    actual_path.write_bytes(node.cluster.rqlite.dump())
    with closing(apsw.Connection(str(path))) as replayed, closing(apsw.Connection(str(actual_path))) as actual:
        replayed.config(apsw.SQLITE_DBCONFIG_ENABLE_TRIGGER, 0)
        while commits := node.log.commits(position, SEGMENT_BYTES, BATCH_BYTES):
            rebuild._apply(replayed, commits)
            position = commits[-1].position
        actual.executemany("DELETE FROM notes WHERE name = ?", zip(rqlite_format.PROPERTIES))
        tables = {name for (name,) in replayed.execute("SELECT name FROM sqlite_schema WHERE type = 'table'")}
        for sql in ("SELECT sequence FROM plan", *(f"SELECT * FROM {name}" for name in tables - UNLOGGED_TABLES)):
            assert sorted(map(repr, replayed.execute(sql))) == sorted(map(repr, actual.execute(sql))), sql
        assert not actual.execute(UNREGISTERED).fetchall()


class Logged:
    remembers_ops = True

    @pytest.fixture
    def store(self, tmp_path, rqlite, clock):
        with Cluster(tmp_path, UnreliableService(), clock, rqlite) as cluster:
            node = cluster.nodes[0]
            node.log.update(lag_max_bytes=1 << 62)
            with exactly_logged(node):
                yield node.metadata


@pytest.mark.nightly
class TestWholeContract(Logged, MetadataContract):
    pass


class TestSomeWrites(Logged, AnnotationContract, AppendContract, QuotaContract):
    @pytest.mark.parametrize("group", NASTY)
    def test_texts_that_look_like_something_else(self, scene, group):
        check_texts(scene, (*NASTY[group], "😀"))
        assert scene.sweep()

    def test_extreme_values(self, scene):
        bucket = scene.bucket()
        for number, body in enumerate((b"", b"\0", b"[1]", b"x'ab'", bytes(range(256)) * 64)):
            scene.now_ms = 2**63 - 1 - number
            scene.put(bucket, str(number), inline(body))
            assert scene.current(bucket, str(number)).modified_ms == scene.now_ms

    def test_groups_with_rejected_writes(self, scene):
        bucket = scene.bucket()
        versions = [scene.new(bucket, key) for key in KEYS * 3]
        results = race(
            [task(scene.store.publish, each, Condition(if_none_match_any=True), scene.op()) for each in versions]
        )
        assert sum(not isinstance(each, S3Error) for each in results) == len(KEYS)


def test_a_commit_that_is_delivered_twice_is_logged_once(cluster):
    node = cluster.nodes[0]
    lwm, scene = node.log.state().lwm, Scene(node.metadata)
    with exactly_logged(node):
        before_each(node.metadata, "transact", node.metadata.transact)
        scene.put(scene.bucket(), "in a group")
    view = node.log.view(0)
    assert (view.state.lwm, view.hot_bytes) == (lwm + 2, 10)


def test_an_idle_cluster_adds_no_positions(cluster):
    node = cluster.nodes[0]
    node.heal(surveys=False)
    node.ship("a", b"data")
    lwm, lease = node.log.state().lwm, HeartbeatLease(node.tier.store, "shipper")
    for _ in range(2):
        properties.TICKS.update(node.metadata, lambda text: f"{text}1")
        assert node.metadata.lease("sweep", "holder", cluster.clock(), 1_000)
        lease.keep()
        lease.release()
        node.prepare()
        node.take_over()
        node.evict()
        node.get("a")
        node.tier.hot.save_reads()
    node.heal()
    assert node.log.state().lwm == lwm


@pytest.mark.parametrize("has_rival", [False, True])
def test_registration_misses_no_blob_while_other_nodes_write_and_prepare(
    tmp_path, rqlite, clock, monkeypatch, has_rival
):
    def write(*_):
        ref = f"{0xFF - len(refs):032x}"  # it sorts before the pages that are done
        with cluster.storage.restore(ref, 3) as blob:
            blob.write(b"new")
            blob.commit()
        refs.append(writer.publish(ref, b"new", ref))

    monkeypatch.setattr(startup, "REGISTER_ROWS", 2)
    with Cluster(tmp_path, UnreliableService(), clock, rqlite, is_tiered=False) as cluster:
        first, rival, writer = cluster.nodes
        writer.with_bucket()
        refs = [writer.put(key, b"old") for key in KEYS]
        before_each(first.metadata, "write", write)
        if has_rival:
            pause_at(first.log, "write", lambda: (rival.prepare(), rival.flush()))
        first.prepare()
        rival.flush()
        rival.recount()
        assert all(map(cluster.service.blob, refs))
        assert (rival.log.view(0).hot_bytes, len(rival.log.checkpoints())) == (3 * len(refs), 1)
        assert cluster.rebuilt_contents() == dict.fromkeys(KEYS, b"old")


@pytest.mark.parametrize("versions", [0, 1])
def test_the_log_continues_after_a_migration_has_dropped_its_triggers(cluster, versions):
    node = cluster.nodes[0]
    node.ship("a", b"shipped")
    node.put("b", b"logged")
    node.metadata.transact([Statement(sql, {}) for sql in node.metadata.drop_tier_triggers()])
    node.log.write("UPDATE tier_state SET schema_version = schema_version - :versions", versions=versions)
    node.put("c", b"not logged")  # nodes of the older release go on working
    node.evict()
    cluster.nodes[1].prepare()
    node.flush()
    with exactly_logged(node):
        node.put("d", b"logged again")
    node.flush()
    node.recount()
    assert node.log.view(0).hot_bytes == sum(node.listed().values())
    assert cluster.rebuilt_contents() == {"a": b"shipped", "b": b"logged", "c": b"not logged", "d": b"logged again"}
