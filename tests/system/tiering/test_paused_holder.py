"""T9: a node is paused in the middle of a task, another takes over, and the first goes on (tiering/DESIGN.md)."""

# ruff: noqa: F811 - imported fixtures
from __future__ import annotations

from contextlib import suppress

import pytest

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.tiering.compactor import MERGE_MIN
from bleepstore.tiering.history import Gap
from bleepstore.tiering.ownership import Overtaken
from tests.system.tiering.nodes import Cluster, clock, cluster, pause_at, rqlite  # noqa: F401 - fixtures
from tests.system.tiering.simulation import KEEP_MS, Killed, UnreliableService, name_of

pytestmark = pytest.mark.full


def kill():
    raise Killed


def go_on(node):
    node.take_over()
    node.ship("b", b"newer")
    node.evict()


def expire_history(node):
    node.compactor.step(forces_checkpoint=True)
    node.later(KEEP_MS)
    node.compactor.step()


@pytest.mark.parametrize(("part", "method"), [("service", "put"), ("log", "swap")])
def test_a_late_segment_changes_nothing(cluster, part, method):
    old, new, _ = cluster.nodes
    old.publish("a", b"inline")
    pause_at(getattr(old, part), method, lambda: go_on(new))
    with pytest.raises(Overtaken):
        old.shipper.step()
    assert new.log.state().hwm == new.log.state().lwm
    assert cluster.rebuilt_contents() == {"a": b"inline", "b": b"newer"}


@pytest.mark.parametrize(("is_first", "is_killed"), [(True, False), (False, False), (False, True)])
@pytest.mark.parametrize("then", ["idle", "ships", "expires"])
def test_a_late_marker_neither_fences_the_cluster_nor_misleads_a_rebuild(
    tmp_path, rqlite, clock, then, is_killed, is_first
):
    def meanwhile():
        go_on(second)  # it completes the same takeover
        go_on(second)
        third.take_over()
        if then != "idle":
            third.ship("c", b"newest")
        if then == "expires":
            expire_history(third)
        if is_killed:
            pause_at(old.tier.cold, "files", kill)

    with Cluster(tmp_path, UnreliableService(), clock, rqlite) as cluster:
        old, second, third = cluster.nodes
        old.with_bucket()
        if not is_first:
            old.flush()
        pause_at(cluster.service, "replace", meanwhile)
        with pytest.raises(Killed if is_killed else Overtaken):
            old.take_over()
        assert cluster.rebuilt_contents() == third.contents()
        with suppress(Overtaken):
            third.flush()
        third.ship("d", b"afterwards")
        assert cluster.rebuilt_contents() == third.contents()


@pytest.mark.parametrize("is_killed", [False, True])
def test_a_hold_keeps_the_hot_copy_of_a_blob_whose_cold_copy_is_deleted_late(cluster, is_killed):
    def meanwhile():
        go_on(new)
        new.tier.hot.remove(new.log.blobs([ref]))  # as an evictor that chose the blob before the hold
        if is_killed:
            pause_at(cluster.service, "put", kill)

    old, new, _ = cluster.nodes
    cluster.service.objects[name_of(ref := old.put("a", b"right"))] = b"wrong"
    pause_at(cluster.service, "delete", meanwhile)
    with pytest.raises(Killed if is_killed else Overtaken):
        old.shipper.step()
    new.evict()
    assert (new.has_hot(ref), new.get("a")) == (is_killed, b"right")
    new.compactor.step()
    assert cluster.rebuilt_contents() == {"a": b"right", "b": b"newer"}


def test_the_audit_replaces_the_damaged_upload_of_a_former_holder(cluster):
    def upload_wrongly_and_die():
        cluster.service.objects[name] = b"wrong"
        kill()

    old, new, _ = cluster.nodes
    cluster.service.objects[name := name_of(old.put("a", b"right"))] = b"wrong"
    pause_at(cluster.service, "delete", lambda: (go_on(new), pause_at(cluster.service, "put", upload_wrongly_and_die)))
    with pytest.raises(Killed):
        old.shipper.step()
    new.compactor.step()
    assert cluster.rebuilt_contents() == {"a": b"right", "b": b"newer"}


def test_a_blob_that_was_replaced_and_evicted_before_the_hold_is_not_deleted(cluster):
    """The former holder was paused after it had checked its lease, so it ships in its successor's timeline."""
    old, new, _ = cluster.nodes
    new.take_over()
    cluster.service.objects[name_of(old.put("a", b"right"))] = b"wrong"
    pause_at(old.tier.hot, "holding", lambda: (new.flush(), new.evict()))
    with pytest.raises(Overtaken):
        old.shipper.step()
    assert (new.get("a"), new.count_lost()) == (b"right", 0)


def test_a_checkpoint_covers_a_merged_segment_that_is_deleted_late(cluster):
    def meanwhile():
        service.objects.popitem()
        new.take_over()
        new.compactor.step()

    (old, new, _), service = cluster.nodes, cluster.service
    for number in range(MERGE_MIN):
        old.ship("a", b"%d" % number)
    put = pause_at(service, "put", lambda: service.objects.setdefault(put[0][0], b"damaged"))
    pause_at(service, "delete", meanwhile)
    with pytest.raises(ServiceUnavailable, match="damaged an upload"):
        old.compactor.step()
    with pytest.raises(Gap):
        cluster.rebuilt_contents()
    new.compactor.step()
    assert cluster.rebuilt_contents() == {"a": b"%d" % number}


@pytest.mark.parametrize("what", ["merged segments", "expired files", "expired blobs"])
def test_no_later_state_needs_what_a_compactor_deletes_late(cluster, what):
    old, new, _ = cluster.nodes
    refs = [old.ship("a", b"data") for _ in range(MERGE_MIN if what == "merged segments" else 2)]
    old.sweep()
    if what != "merged segments":
        old.compactor.step(forces_checkpoint=True)
        old.later(KEEP_MS)
    target = old.tier.cold.storage if what == "expired blobs" else old.tier.cold
    paused = pause_at(target, "delete", lambda: (go_on(new), expire_history(new)))
    with suppress(Overtaken):
        old.compactor.step()
    assert paused
    assert cluster.service.blob(refs[0]) is None
    assert cluster.rebuilt_contents() == {"a": b"data", "b": b"newer"}


def test_two_compactors_do_not_delete_each_others_checkpoint_of_one_position(cluster):
    """`tier flush --checkpoint` runs a second compactor on any node."""
    old, new, _ = cluster.nodes
    old.ship("a", b"data")
    old.compactor.step(forces_checkpoint=True)
    own = old.log.checkpoints()[-1]
    new.shipper.is_owner = True
    new.compactor.step(forces_checkpoint=True)
    twin = new.log.checkpoints()[-1]
    assert (twin.position, twin.name != own.name) == (own.position, True)
    old.log.add_checkpoint(own)  # as if the twin were uploaded, but not yet recorded
    old.later(KEEP_MS)
    paused = pause_at(old.tier.cold, "delete", lambda: (new.log.add_checkpoint(twin), new.compactor.step()))
    old.compactor.step()
    assert paused
    assert cluster.rebuilt_contents() == {"a": b"data"}


def test_a_read_refills_a_blob_whose_new_fragments_are_deleted_late(cluster):
    old, new, _ = cluster.nodes
    ref = old.ship("a", b"data")
    pause_at(old.tier.hot.storage, "delete", lambda: (new.take_over(), new.recount(), new.evict(), new.get("a")))
    old.evict()
    assert (new.listed(), new.has_hot(ref)) == ({ref: 4}, False)
    assert new.get("a") == b"data"
    assert (new.log.view(0).hot_bytes, new.has_hot(ref)) == (4, True)
