"""Faults at chosen moments in a tiered cluster. test_faults.py has the tests that also apply to one machine."""

from __future__ import annotations

import threading
from itertools import count

import pytest

from tests.support import fault_proxy
from tests.support.fault_proxy import ALWAYS, Fault
from tests.support.guard.long_timeouts import real_timeouts
from tests.support.tiered_cluster import lease_holder
from tests.support.waiting import wait_until
from tests.system.cluster import faults
from tests.system.cluster.operating import assert_serves, fill
from tests.system.tiering.conftest import in_a_cluster
from tests.system.tiering.kill_points import FIRST_RUN, KILL_POINTS, MIB, body, put_unless_stuck

pytestmark = [pytest.mark.full, pytest.mark.timeout(900), in_a_cluster]

EVICTION = ("HEAD", "/blobs/")


@pytest.mark.parametrize("seed", [0, *(pytest.param(each, marks=pytest.mark.nightly) for each in range(1, 20))])
def test_a_kill_of_the_shipping_node_at_any_request_loses_nothing(site, seed):
    """T-02."""

    def hang_at(method, target):
        return site.proxy.add(Fault(fault_proxy.swallow_and_hang, method, (target,)))

    def restart_shipping_node():
        lease_holder(site.servers)[0].restart()
        for node in site.servers:
            node.wait_until_ready()

    written, keys = {}, (f"{seed}-{number}" for number in count())
    first_faults = [hang_at(*point) for point in KILL_POINTS[:FIRST_RUN]]
    site.start(hot_max_bytes=2 * MIB)
    for number, point in enumerate([*KILL_POINTS, EVICTION]):
        if number >= FIRST_RUN:
            site.settle()
        fault = first_faults[number] if number < FIRST_RUN else hang_at(*point)
        if number == FIRST_RUN:
            restart_shipping_node()
        for key in (next(keys) for _ in range(11 if point == EVICTION else 1)):
            if put_unless_stuck(site, key, fault):
                written[key] = body(key)
        wait_until(lambda: fault.met, " ".join(point))  # noqa: B023 - called at once
        restart_shipping_node()
    assert site.contents() == written
    site.assert_rebuilds_exactly()
    assert site.contents() == written


def test_requests_go_on_while_the_service_hangs_and_a_rebuild_gives_the_state_at_hwm(site):
    """T-03, T-06. The timeouts for the service are an hour long."""
    site.start()
    shipped = fill(site.server, "shipped")
    site.settle()
    at_hwm = site.export()
    hanging = site.proxy.add(Fault(fault_proxy.hang, times=ALWAYS))
    site.put("key", body("key"))
    wait_until(lambda: hanging.met, "the shipper")
    objects = dict(shipped)
    for node in site.servers:
        objects |= fill(node, node.name)
        assert_serves(node, objects)
    site.s3.delete_object(Bucket="shipped", Key="1")
    site.s3.put_object(Bucket="shipped", Key="2", Body=b"overwritten")
    assert site.export() != at_hwm
    site.wipe()
    site.proxy.clear()
    for rebuild in (site.rebuild_machine, site.rebuild_cluster):
        rebuild()
        assert site.export() == at_hwm
        assert_serves(site.servers[-1], shipped)


def test_rebuilds_keep_the_block_checksums(site):
    site.start()
    site.put("large", bytes(range(256)) * (5 * MIB // 256))
    checksums = wait_until(lambda: site.export(of_checksums=True), "the block checksums")
    site.settle()
    site.wipe()
    for rebuild in (site.rebuild_machine, site.rebuild_cluster):
        rebuild()
        assert site.export(of_checksums=True) == checksums


def test_a_segment_that_arrives_after_the_takeover_changes_nothing(site):
    """T-07."""
    site.gateway |= real_timeouts("core.leases")
    site.start()
    site.settle()
    released = threading.Event()
    late = site.proxy.add(Fault(lambda each: (released.wait(), fault_proxy.passing(each)), "PUT", (".segment",)))

    def refusals():
        return sum(node.log().count("no longer on this server's timeline") for node in site.servers)

    site.put("key", body("old"))
    wait_until(lambda: late.met, "the segment")
    with faults.shipper_paused(site.cluster):
        site.put("key", body("new"))
        site.settle()
        hwm, before = site.metrics()["hwm"], refusals()
        released.set()
    wait_until(lambda: refusals() > before, "the former holder to notice")
    assert site.metrics()["hwm"] >= hwm
    site.assert_rebuilds_exactly()
    assert site.contents() == {"key": body("new")}
