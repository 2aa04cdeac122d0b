"""Checks the numbers on each panel against panels.yaml, with pods that are replaced, three nodes and two namespaces."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.system.prometheus.conftest import DASHBOARD
from tests.system.prometheus.running import filled
from tests.system.prometheus.simulation import (
    DEPLOYMENTS,
    NAMESAKE,
    NEIGHBOUR,
    OURS,
    Deployment,
    Series,
    expect,
    failing,
    scenario,
    scraped,
    simulate,
)

CASES = yaml.safe_load((Path(__file__).parent / "panels.yaml").read_text())
CONTENT = json.loads(DASHBOARD.read_text())
PANELS = [panel for panel in CONTENT["panels"] if panel["type"] != "row"]
END = 30
EARLY, LATE, ALWAYS = range(20), range(20, END + 1), range(END + 1)
SCRAPED_EACH_MINUTE = {"$__rate_interval": "4m", "$job": ".*"}


def reported(*, is_node: bool) -> Series:
    gauges = CASES["gauges"] | (CASES["gauges of nodes"] if is_node else {})
    buckets = {f'{name}_bucket{{le="{le}"}}': 1 for name in CASES["histograms"] for le in ("1", "+Inf")}
    growing = {name: f"0+{60 * rate}x{END}" for name, rate in (CASES["counters"] | buckets).items()}
    return {name: f"{value}x{END}" for name, value in gauges.items()} | growing


def world(deployment: Deployment) -> Iterator[Iterator[dict[str, str]]]:
    """Yield two clusters of three nodes, two further servers in one job, and a target that is not BleepStore."""
    node = reported(is_node=True)
    for store in (OURS, NAMESAKE):
        yield from (scraped(deployment.target(store, number), node, ALWAYS) for number in (0, 1))
        yield from (scraped(deployment.target(store, number), node, EARLY) for number in (2, 3))
        yield scraped(deployment.target(store, 2, generation=1), node, LATE)
    yield from (scraped(deployment.target(NEIGHBOUR, number), reported(is_node=False), ALWAYS) for number in (0, 1))
    yield iter([{"series": 'up{job="node",instance="a:9100"}', "values": f"1x{END}"}])


def checks(variables: Mapping[str, str], **units: int) -> Iterator[dict[str, Any]]:
    def number(text: str | float) -> float:
        factor, _, unit = str(text).partition(" ")
        return float(factor) * (units[unit] if unit else 1)

    for panel in PANELS:
        for target, case in zip(panel["targets"], CASES["panels"][panel["title"]], strict=True):
            query = f"# {panel['title']}\n{filled(target['expr'], SCRAPED_EACH_MINUTE | dict(variables))}"
            yield expect(f"count({query})", END, [({}, number(case.get("lines", 1)))])
            yield expect(f"round(1000 * sum({query}))", END, [({}, round(1000 * number(case["total"])))])


def test_every_panel_has_a_case() -> None:
    assert [panel["title"] for panel in PANELS] == list(CASES["panels"])


@pytest.mark.parametrize("name", ["file-static", "chart-servicemonitor", "chart-podmonitor"])
def test_panels_count_each_server_and_each_store_once(tmp_path: Path, name: str) -> None:
    deployment = DEPLOYMENTS[name]
    ours = deployment.target(OURS)
    # Two servers without a cluster are two stores, except in Kubernetes, where they are pods of one release.
    stores, selected = (3, {"$namespace": OURS[0]}) if deployment.monitor else (4, {"$job": f"{OURS[0]}-.*"})
    views = (
        *checks({}, servers=8, stores=stores, clusters=2, nodes=6),
        *checks(selected, servers=5, stores=stores - 1, clusters=1, nodes=3),
        *checks(selected | {"$job": ours["job"]}, servers=3, stores=1, clusters=1, nodes=3),
        *checks({"$instance": ours["instance"]}, servers=1, stores=1, clusters=1, nodes=1),
    )
    simulate(tmp_path, [], scenario("panels", world(deployment), *views))


def test_a_store_without_a_server_shows_zero_servers(tmp_path: Path) -> None:
    deployment = DEPLOYMENTS["chart-servicemonitor"]
    series = [scraped(deployment.target(OURS), {}, EARLY), failing(deployment.target(OURS, generation=1), LATE)]
    (query,) = [panel["targets"][0]["expr"] for panel in PANELS if panel["title"] == "Servers up"]
    simulate(tmp_path, [], scenario("down", series, expect(filled(query, SCRAPED_EACH_MINUTE), END, [({}, 0)])))


def test_the_start_of_a_new_pod_is_marked(tmp_path: Path) -> None:
    deployment = DEPLOYMENTS["chart-servicemonitor"]
    (annotation,) = CONTENT["annotations"]["list"]
    query = f"count by (instance) ({filled(annotation['expr'], SCRAPED_EACH_MINUTE)})"
    new = [({"instance": deployment.target(store, 2, generation=1)["instance"]}, 1) for store in (OURS, NAMESAKE)]
    simulate(tmp_path, [], scenario("starts", world(deployment), expect(query, 21, new), expect(query, END, [])))
