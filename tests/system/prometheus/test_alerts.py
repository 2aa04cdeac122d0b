"""Runs each case of alerts.yaml with pods that are replaced, three nodes and two namespaces, in every deployment."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.system.prometheus.simulation import (
    DEPLOYMENTS,
    NAMESAKE,
    NEIGHBOUR,
    OURS,
    OUTAGE_ALERTS,
    Deployment,
    Labels,
    Rule,
    firing,
    scenario,
    scraped,
    simulate,
    store_of,
)

CASES = yaml.load((Path(__file__).parent / "alerts.yaml").read_text(), yaml.CSafeLoader)
RECORDED = re.compile(r"bleepstore:[\w:]+")


def needed_for(alert: str, rules: list[Rule]) -> list[Rule]:
    """Return an alert with the recording rules that it depends on, which precede it."""
    needed: list[Rule] = []
    names = {alert}
    for rule in reversed(rules):
        if rule.get("alert", rule.get("record")) in names:
            needed.insert(0, rule)
            names.update(RECORDED.findall(rule["expr"]))
    return needed


def test_every_rule_has_a_case() -> None:
    rules = DEPLOYMENTS["file-static"].rules()
    tested = [rule for alert in (*OUTAGE_ALERTS, *CASES) for rule in needed_for(alert, rules)]
    assert [rule for rule in rules if rule not in tested] == []
    assert set(CASES) <= {rule.get("alert") for rule in rules}


@pytest.mark.parametrize("deployment", DEPLOYMENTS.values(), ids=DEPLOYMENTS)
@pytest.mark.parametrize("alert", CASES)
def test_an_alert_fires_once_for_whoever_has_the_problem(tmp_path: Path, alert: str, deployment: Deployment) -> None:
    simulate(tmp_path, needed_for(alert, deployment.rules()), *scenarios(alert, deployment))


def scenarios(alert: str, deployment: Deployment) -> Iterator[dict[str, Any]]:
    case = CASES[alert]
    at, fires, silent = case["at"], case["fires"], case["silent"]
    before, after, always = range(at + 1), range(at + 1, at + 3), range(at + 3)
    is_about_store = case["about"] != "server"
    is_standalone = deployment.monitor is None and case["about"] != "cluster"
    ours, others = deployment.target(OURS), [deployment.target(store) for store in (NAMESAKE, NEIGHBOUR)]
    if is_standalone:
        others.append(deployment.target(OURS, node=1))  # a standalone server in the same job

    def alone(target: Labels) -> tuple[str, Labels]:
        return alert, store_of(target) if is_about_store and not is_standalone else target

    yield scenario(
        "the only server has the problem until it is replaced",
        [
            scraped(ours, fires, before),
            scraped(deployment.target(OURS, generation=1), {}, after),
            *(scraped(each, silent, always) for each in others),
        ],
        firing(at, [alone(ours)]),
        firing(at + 2, []),
    )
    yield scenario(
        "only other stores have the problem",
        [scraped(ours, silent, always), *(scraped(each, fires, always) for each in others)],
        firing(at, [] if deployment.has_chart_rules else map(alone, others)),
    )
    nodes = [deployment.target(OURS, node) for node in range(3)]
    member = {'cluster_nodes{state="up"}': f"3x{at + 2}"}
    whole = [(alert, store_of(ours))]
    yield scenario(
        "of three nodes one stays, one is replaced and one is removed",
        [
            *(scraped(node, fires | member, before if number else always) for number, node in enumerate(nodes)),
            scraped(deployment.target(OURS, node=1, generation=1), member, after),
        ],
        firing(at, whole if is_about_store else [(alert, node) for node in nodes]),
        firing(at + 2, whole if is_about_store else [(alert, ours)]),
    )


@pytest.mark.parametrize("deployment", DEPLOYMENTS.values(), ids=DEPLOYMENTS)
@pytest.mark.parametrize("alert", ["BleepStoreSweepStands", "BleepStoreHealingStands", "BleepStoreBatchJobStands"])
def test_one_node_may_do_the_work_of_all(tmp_path: Path, alert: str, deployment: Deployment) -> None:
    case = CASES[alert]
    member, minutes = {'cluster_nodes{state="up"}': f"3x{case['at']}"}, range(case["at"] + 1)
    nodes = [
        scraped(deployment.target(OURS, node), case[state] | member, minutes)
        for node, state in enumerate(("fires", "silent", "fires"))
    ]
    simulate(tmp_path, needed_for(alert, deployment.rules()), scenario("one works", nodes, firing(case["at"], [])))


def test_a_pod_that_is_replaced_again_and_again_counts_as_restarting(tmp_path: Path) -> None:
    alert, deployment = "BleepStoreStartsAgainAndAgain", DEPLOYMENTS["chart-servicemonitor"]
    pods = [
        scraped(
            deployment.target(OURS, generation=n), {"process_start_time_seconds": f"{n}x20"}, range(5 * n, 5 * n + 5)
        )
        for n in range(4)
    ]
    checks = firing(14, []), firing(16, [(alert, store_of(deployment.target(OURS)))]), firing(21, [])
    simulate(tmp_path, needed_for(alert, deployment.rules()), scenario("four pods and then none", pods, *checks))


def test_one_restart_does_not_count_as_the_death_of_every_worker(tmp_path: Path) -> None:
    deployment = DEPLOYMENTS["file-static"]
    workers = {f'process_cpu_seconds_total{{worker="{index}"}}': "50x5 1x5" for index in range(4)}
    server = scraped(deployment.target(OURS), workers | {"process_start_time_seconds": "0x5 330x5"}, range(11))
    simulate(tmp_path, deployment.rules(), scenario("a restart", [server], firing(10, [])))
