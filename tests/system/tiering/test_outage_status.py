"""What the status, the metrics and the console say while the cold tier cannot be read."""

from __future__ import annotations

import json
import urllib.error
import urllib.request

import pytest

from tests.api.console.site import ConsoleServer as Console, settings as console_settings
from tests.support import fault_proxy, tiers
from tests.support.cluster import Cluster
from tests.support.fault_proxy import ALWAYS, Fault
from tests.support.servers import STORAGE_PREFIX
from tests.support.tiered_cluster import command
from tests.support.waiting import LONG_PATIENCE_S, wait_until
from tests.system.cluster.operating import healthy, status
from tests.system.tiering.conftest import in_a_cluster

pytestmark = [pytest.mark.full, pytest.mark.timeout(1_200)]


def wait_for_warning(node, text):
    """Wait until a warning of the cluster's status has this text, and return that status."""

    def look():
        found = status(node)
        return found if any(text in each for each in found["warnings"]) else None

    return wait_until(look, f"a warning with {text!r}", LONG_PATIENCE_S)


def tier_warnings(found):
    return [each for each in found["warnings"] if "cold tier" in each.lower()]


def metrics(node):
    with urllib.request.urlopen(f"{node.endpoint}/metrics") as response:
        return response.read().decode()


@in_a_cluster
def test_the_verdict_names_the_node_that_cannot_read_the_cold_tier(site):
    site.start()
    first, _, third = site.servers
    assert not tier_warnings(healthy(first))
    third.terminate()
    third.environ = third.environ | {f"{STORAGE_PREFIX}AWS_SECRET_ACCESS_KEY": "a-mistyped-key"}
    site.cluster.start(third)
    wait_for_warning(first, "node3 cannot read from the cold tier")
    found = json.loads(command(first, "cluster", "status", "--json", "--wait", "180"))
    assert (found["health"], found["can_lose_node"], third.is_ready()) == ("degraded", True, True)
    (warning,) = [each for each in found["warnings"] if "cannot read from" in each]
    assert warning.startswith("node3 cannot")
    assert "SignatureDoesNotMatch" in warning
    for node, value in (("node1", 0), ("node3", 1)):
        assert f'bleepstore_cluster_cold_tier_unreadable{{node="{node}"}} {value}' in metrics(first)
    assert "reads fail" in command(third, "tier", "status", code=1)
    assert "reads fail" not in command(first, "tier", "status", code=None)


def test_an_outage_of_the_cold_tier_is_named_and_takes_no_node_out_of_service(site):
    with Cluster(site.folder, 1, environ=tiers.tiered(site.gateway)).running() as cluster:
        (node,) = cluster.nodes
        command(node, "tier", "flush")
        site.proxy.go_away()
        node.store_sample()
        wait_for_warning(node, "node1 cannot read from the cold tier")
        wait_for_warning(node, "shipping fails")
        assert node.is_ready()

        site.proxy.come_back()
        wait_until(lambda: not tier_warnings(status(node)), "the end of the warnings", LONG_PATIENCE_S)

        # The requests of a test's server wait for an hour, so a status that asked the service would not end.
        hanging = site.proxy.add(Fault(fault_proxy.hang, times=ALWAYS))
        wait_until(lambda: hanging.met, "a request that hangs")
        assert status(node)["nodes"][0]["state"] == "serving"
        assert "bleepstore_cluster_nodes" in metrics(node)


def test_the_console_of_one_machine_names_an_outage_of_the_cold_tier(site):
    site.start(environ=tiers.tiered(site.gateway) | console_settings(site.folder))
    site.settle()
    browser = Console(site.server).client()
    assert ">Healthy<" in browser.get("/overview").text
    site.proxy.go_away()
    site.put("unshipped", b"")
    wait_until(lambda: "Cold tier: shipping fails" in browser.get("/overview").text, "the console's warning")
    assert ">Degraded<" in browser.get("/overview").text
    assert "shipping fails" in site.run("admin", "status", "--server.port", str(site.server.port))
