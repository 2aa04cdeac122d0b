"""Runs every dashboard and rule query against a real Prometheus that scrapes real servers under load."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from typing import Any

import pytest
import yaml

from tests.support.waiting import attempts, eventually
from tests.system.prometheus.conftest import DASHBOARD, RULES, Scene
from tests.system.prometheus.running import filled

COMPARISON = re.compile(r"\s*(==|>|<)\s*(\d[\d.* ]*|bleepstore:servers_wanted)$")
PROGRESS = re.compile(r"(unless .*increase.*) > 0")


def dashboard() -> dict[str, Any]:
    found: dict[str, Any] = json.loads(DASHBOARD.read_text())
    return found


def panel_queries() -> Iterator[Any]:
    for panel in dashboard()["panels"]:
        for target in panel.get("targets", ()):
            yield pytest.param(target["expr"], id=f"{panel['title']} {target['refId']}")


def rule_expressions() -> Iterator[Any]:
    for group in yaml.safe_load(RULES.read_text())["groups"]:
        for rule in group["rules"]:
            if rule.get("alert") != "BleepStoreHasNoServer":  # which looks for series that do not exist
                yield pytest.param(rule["expr"], id=rule.get("alert") or rule["record"])


@pytest.mark.parametrize("expr", list(panel_queries()))
def test_every_panel_query_returns_data(scene: Scene, expr: str) -> None:
    assert scene.prometheus.ask_until_answered(filled(expr)), expr


@pytest.mark.parametrize("expr", list(rule_expressions()))
def test_every_rule_queries_series_that_exist(scene: Scene, expr: str) -> None:
    """The rule's comparison is removed, because it should not be true under this load.

    A condition that hides the series while a counter rises is made false, because that depends on the scrapes' timing.
    """
    looked_at = COMPARISON.sub("", expr)
    assert looked_at != expr or ":" in scene_name(expr), expr
    assert scene.prometheus.ask_until_answered(PROGRESS.sub(r"\1 < 0", looked_at)), looked_at


@pytest.mark.parametrize("expr", [each for each in rule_expressions() if "Tier" in each.id])
def test_the_alerts_of_a_tier_name_a_single_machine_but_no_node_of_a_cluster(scene: Scene, expr: str) -> None:
    def are_named() -> list[bool]:
        return sorted("instance" in labels for labels, _ in scene.prometheus.query(COMPARISON.sub("", expr)))

    assert eventually(lambda: are_named() == [False, True]), are_named()


def scene_name(expr: str) -> str:
    """Return the name of the recording rule with this expression, or "" for an alert."""
    rules = [rule for group in yaml.safe_load(RULES.read_text())["groups"] for rule in group["rules"]]
    return next((str(rule.get("record", "")) for rule in rules if rule["expr"] == expr), "")


def test_the_dashboards_variables_have_values(scene: Scene) -> None:
    asked = [each for each in dashboard()["templating"]["list"] if each["type"] == "query"]
    assert [each["name"] for each in asked] == ["namespace", "job", "instance", "bucket"]
    for variable in asked[1:]:  # these targets have no namespace
        metric, label = re.fullmatch(r"label_values\((.+), (\w+)\)", variable["definition"]).groups()  # type: ignore[union-attr]
        for _ in attempts():
            values = {labels[label] for labels, _ in scene.prometheus.query(filled(metric))}
            if len(values) >= (1 if label == "job" else 2):
                break
        else:
            pytest.fail(f"{variable['name']} has only {values}")


def test_annotation_queries_are_valid(scene: Scene) -> None:
    for annotation in dashboard()["annotations"]["list"]:
        scene.prometheus.query(filled(annotation["expr"]))


def test_all_servers_are_scraped_with_the_token_and_every_rule_is_evaluated(scene: Scene) -> None:
    assert eventually(lambda: all(rule["health"] == "ok" for rule in scene.prometheus.rules())), (
        scene.prometheus.rules()
    )
    assert [rule["lastError"] for rule in scene.prometheus.rules() if rule.get("lastError")] == []
    assert eventually(
        lambda: [(each["health"], each["lastError"]) for each in scene.prometheus.targets()] == [("up", "")] * 4
    )


def test_no_alert_of_severity_critical_fires_under_this_load(scene: Scene) -> None:
    firing = scene.prometheus.query('ALERTS{alertstate="firing",severity="critical"}')
    assert [labels["alertname"] for labels, _ in firing] == []


def test_panels_do_not_overlap_and_have_unique_ids() -> None:
    panels = dashboard()["panels"]
    assert len({panel["id"] for panel in panels}) == len(panels)
    cells = [
        (x, y)
        for panel in panels
        for x in range(panel["gridPos"]["x"], panel["gridPos"]["x"] + panel["gridPos"]["w"])
        for y in range(panel["gridPos"]["y"], panel["gridPos"]["y"] + panel["gridPos"]["h"])
    ]
    assert len(set(cells)) == len(cells)
    assert max(x for x, _ in cells) < 24
