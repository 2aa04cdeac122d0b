"""Tests the objects of `mode: cluster`. test_cluster_starts.py runs the nodes that they describe."""

from __future__ import annotations

import copy
import subprocess
import sys
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from tests.packaging.helm.charts import Manifest, Refused, Rendered, rendered, with_values

pytestmark = pytest.mark.ci

CLUSTER = {"mode": "cluster", "replicas": 3}
TIERED = CLUSTER | {"storage": {"tiered": True, "backend": "aws", "aws": {"bucket": "cold", "existingSecret": "keys"}}}
ZONE = "topology.kubernetes.io/zone"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
NODE_PORTS = {"peer", "rqlite", "raft"}


def findings(chart: Rendered) -> Iterator[str]:
    """Yield each reason why the objects would not give a cluster that starts, stays available and is closed."""
    spec, container = chart.workload["spec"], chart.container
    nodes = spec["selector"]
    if spec.get("podManagementPolicy") != "Parallel":
        yield "the first pod would wait for ever for the others"
    if not chart.one("Service", spec["serviceName"])["spec"].get("publishNotReadyAddresses"):
        yield "unready pods would not find each other"
    if {container[name]["httpGet"]["path"] for name in ("startupProbe", "livenessProbe")} != {"/healthz"}:
        yield "a node without a leader would be killed"
    if container["readinessProbe"]["httpGet"]["path"] != "/readyz":
        yield "a node without a leader would get requests"
    if [each["spec"] for each in chart.of("PodDisruptionBudget")] != [{"selector": nodes, "maxUnavailable": 1}]:
        yield "two nodes could be evicted at once"
    if nodes not in [each["labelSelector"] for each in chart.pod["affinity"]["podAntiAffinity"].get(REQUIRED, [])]:
        yield "two nodes could share a machine"
    for rule in chart.one("NetworkPolicy")["spec"]["ingress"]:
        if NODE_PORTS & {each["port"] for each in rule["ports"]} and rule.get("from") != [{"podSelector": nodes}]:
            yield "other pods could reach the nodes' ports"
    if not container["securityContext"].get("runAsNonRoot"):
        yield "a node could run as root"
    if not container["securityContext"].get("readOnlyRootFilesystem"):
        yield "a node could change its programs"


@pytest.mark.parametrize("values", ["cluster", "cluster-postgres"])
def test_a_cluster_has_no_findings(values: str) -> None:
    """C-15: test_manifests.py validates the same objects against Kubernetes' schemas."""
    assert list(findings(rendered(4, values))) == []


FAULTS: dict[str, Callable[[Rendered], object]] = {
    "wait for ever": lambda chart: chart.workload["spec"].pop("podManagementPolicy"),
    "not find": lambda chart: chart.one("Service", "demo-bleepstore-headless")["spec"].pop("publishNotReadyAddresses"),
    "be killed": lambda chart: chart.container["livenessProbe"]["httpGet"].update(path="/readyz"),
    "get requests": lambda chart: chart.container["readinessProbe"]["httpGet"].update(path="/healthz"),
    "evicted": lambda chart: chart.one("PodDisruptionBudget")["spec"].update(maxUnavailable=2),
    "share a machine": lambda chart: chart.pod["affinity"]["podAntiAffinity"].clear(),
    "reach": lambda chart: chart.one("NetworkPolicy")["spec"]["ingress"][-1].pop("from"),
    "as root": lambda chart: chart.container["securityContext"].pop("runAsNonRoot"),
    "programs": lambda chart: chart.container["securityContext"].pop("readOnlyRootFilesystem"),
}


@pytest.mark.parametrize("fault", FAULTS)
def test_each_seeded_fault_is_found(fault: str) -> None:
    """C-15: This control shows that the previous test can fail."""
    chart = Rendered(copy.deepcopy(rendered(4, "cluster").manifests), "")
    FAULTS[fault](chart)
    (finding,) = findings(chart)
    assert fault in finding


@pytest.mark.parametrize("values", [CLUSTER, TIERED], ids=["plain", "tiered"])
def test_scaling_restarts_no_node_but_another_setting_does(values: dict[str, Any]) -> None:
    three, five, changed = (
        with_values(4, values | more) for more in ({}, {"replicas": 5}, {"config.server.workers": 2})
    )
    assert len(five.config["cluster"]["peers"]) == 5
    assert template(three) == template(five) != template(changed)


def template(chart: Rendered) -> Any:
    return chart.workload["spec"]["template"]


def test_a_cluster_can_be_stopped_and_keeps_its_secret() -> None:
    chart = with_values(4, CLUSTER | {"replicas": 0})
    assert len(chart.config["cluster"]["peers"]) == 3
    secret = chart.one("Secret", "demo-bleepstore-cluster")
    assert (secret["immutable"], secret["metadata"]["annotations"]) == (True, {"helm.sh/resource-policy": "keep"})


def test_only_pods_that_run_rqlite_get_its_image_and_ports() -> None:
    outside = with_values(4, CLUSTER | {"config.metadata.raft.urls": ["https://rqlite:4001"]})
    for chart, runs in ((rendered(4, "cluster"), True), (rendered(4, "cluster-postgres"), False), (outside, False)):
        assert chart.container["image"].endswith("-cluster") == runs
        assert NODE_PORTS & {each["name"] for each in chart.container["ports"]} == (NODE_PORTS if runs else {"peer"})
    assert with_values(4, CLUSTER | {"image.tag": "mine"}).container["image"] == "bleepstore:mine"


def test_the_default_policy_restricts_only_the_ports_of_the_nodes() -> None:
    policy = with_values(4, CLUSTER | {"admin.enabled": True}).one("NetworkPolicy")["spec"]
    assert policy["policyTypes"] == ["Ingress"]
    assert {port["port"] for rule in policy["ingress"] if "from" in rule for port in rule["ports"]} == NODE_PORTS


def test_restricted_egress_still_reaches_the_nodes_dns_and_the_database() -> None:
    def egress(chart: Rendered) -> list[Manifest]:
        rules: list[Manifest] = chart.one("NetworkPolicy")["spec"]["egress"]
        return rules

    closed = CLUSTER | {"networkPolicy.enabled": True}
    nodes, dns = egress(chart := with_values(4, closed))
    assert nodes == {"to": [{"podSelector": chart.workload["spec"]["selector"]}]}
    assert {each["port"] for each in dns["ports"]} == {53}
    assert egress(rendered(4, "cluster-postgres")) == [nodes, dns, {"ports": [{"port": 5432, "protocol": "TCP"}]}]
    assert egress(with_values(4, closed | {"metadata.engine": "postgres"})) == [{}]
    assert egress(with_values(4, closed | TIERED)) == [{}]


def test_anti_affinity_is_added_to_the_given_affinity() -> None:
    own = {"topologyKey": "rack", "labelSelector": {"matchLabels": {"app": "database"}}}
    given = CLUSTER | {"affinity": {"podAntiAffinity": {REQUIRED: [own]}}}
    first, added = with_values(4, given).pod["affinity"]["podAntiAffinity"][REQUIRED]
    assert first == own
    assert with_values(4, given | {"cluster.antiAffinity": "preferred"}).pod["affinity"]["podAntiAffinity"] == {
        REQUIRED: [own],
        "preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "podAffinityTerm": added}],
    }
    assert "affinity" not in with_values(4, CLUSTER | {"cluster.antiAffinity": "none"}).pod


def test_a_tiered_cluster_has_the_service_and_a_hot_tier_that_fits_its_volumes() -> None:
    chart = with_values(3, TIERED | {"persistence.size": "1000Gi"})
    tiered = {"cold": "aws", "hot": {"max_bytes": f"{700 * 1024}MiB"}}
    assert chart.config["storage"] == {"backend": "tiered", "tiered": tiered, "aws": {"bucket": "cold"}}
    assert "BLEEPSTORE_STORAGE_AWS_SECRET_ACCESS_KEY" in [each["name"] for each in chart.container["env"]]
    chosen = with_values(4, TIERED | {"config.storage.tiered.hot.max_bytes": "1GiB"})
    assert chosen.config["storage"]["tiered"]["hot"] == {"max_bytes": "1GiB"}


def zoned(major: int = 4, **values: Any) -> Rendered:
    return with_values(major, CLUSTER | {"cluster.zones": True} | values, kubernetes="1.35.0")


def test_a_pod_starts_only_with_the_zone_that_kubernetes_gives_it() -> None:
    chart = zoned(3)
    (check,) = chart.pod["initContainers"]
    (variable,) = check["env"]
    assert variable["valueFrom"] == {"fieldRef": {"fieldPath": f"metadata.labels['{ZONE}']"}}
    assert variable in chart.container["env"]
    for zone, fails in (("", True), ("west", False)):
        command = [sys.executable, *check["command"][1:]]
        done = subprocess.run(command, env={variable["name"]: zone}, capture_output=True, text=True)
        assert (done.returncode != 0) == (f"has no label {ZONE}" in done.stderr) == fails
    with pytest.raises(Refused, match="a zone in which it does not run"):
        zoned(podLabels={ZONE: "west"})


@pytest.mark.parametrize(("key", "added"), [("rack", [(ZONE, "DoNotSchedule")]), (ZONE, [])])
def test_pods_are_spread_over_zones_unless_the_values_say_how(key: str, added: list[tuple[str, str]]) -> None:
    own = {"topologyKey": key, "maxSkew": 2, "whenUnsatisfiable": "ScheduleAnyway"}
    found = zoned(topologySpreadConstraints=[own]).pod["topologySpreadConstraints"]
    assert [(each["topologyKey"], each["whenUnsatisfiable"]) for each in found] == [(key, "ScheduleAnyway"), *added]
