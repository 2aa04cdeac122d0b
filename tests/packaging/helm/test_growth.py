"""Tests the objects with which a release grows. tests/packaging/kubernetes/test_growing.py runs them."""

from __future__ import annotations

import json

import pytest

from tests.packaging.helm.charts import with_values
from tests.packaging.helm.installed import notes

pytestmark = pytest.mark.ci

CONVERTED = {"mode": "cluster", "replicas": 1, "cluster.convert": True, "extraArgs": ["--server.region=eu-west-1"]}


def test_one_pod_founds_a_cluster_alone_and_does_not_restart_for_two_more() -> None:
    one, three = with_values(4, CONVERTED), with_values(4, CONVERTED | {"replicas": 3})
    assert one.config["cluster"]["peers"] == three.config["cluster"]["peers"][:1]
    assert one.workload["spec"] | {"replicas": 3} == three.workload["spec"]
    assert {"name": "CHART_AUTO_JOIN", "value": "true"} in three.container["env"]


def test_a_conversion_keeps_the_claim_and_has_the_settings_of_the_server() -> None:
    single, converted = with_values(4, {}), with_values(4, CONVERTED)
    for field in ("selector", "serviceName", "volumeClaimTemplates"):
        assert single.workload["spec"][field] == converted.workload["spec"][field]
    (init,) = converted.pod["initContainers"]
    assert init["args"] == ["cluster", "init", "--if-needed", "--server.region=eu-west-1"]
    for field in ("image", "env", "volumeMounts", "securityContext"):
        assert init[field] == converted.container[field]


def test_a_cluster_is_redundant_unless_the_values_ask_for_one_pod() -> None:
    assert with_values(4, {"mode": "cluster"}).workload["spec"]["replicas"] == 3


def test_a_release_that_gets_anothers_store_manages_its_keys() -> None:
    def manager(name: str) -> str:
        chart = with_values(4, {"fullnameOverride": name})
        return str(json.loads(chart.one("ConfigMap", f"{name}-identities")["data"]["identities.json"])["manager"])

    assert manager("old") == manager("new")


def test_the_notes_of_one_pod_name_no_command_that_needs_three() -> None:
    texts = [notes(4, None, f"--set=mode=cluster,replicas={count}") for count in (1, 3)]
    assert [("status --wait" in each, "bleepstore-2" in each) for each in texts] == [(False, False), (True, True)]
