"""Tests which alerts fire when servers fail, vanish or never start. All rules are loaded, so no other may fire."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.system.prometheus.simulation import (
    DEPLOYMENTS,
    NAMESAKE,
    NEIGHBOUR,
    OURS,
    OUTAGE_ALERTS,
    Deployment,
    Labels,
    failing,
    firing,
    scenario,
    scraped,
    simulate,
    store_of,
)

DOWN, NO_SERVER, LACKS = OUTAGE_ALERTS
EARLY, LATE, ALWAYS, END = range(10), range(10, 31), range(31), 30
STATIC = DEPLOYMENTS["file-static"]


def each_deployment(*, where: str = "") -> pytest.MarkDecorator:
    names = [name for name in DEPLOYMENTS if where in name]
    return pytest.mark.parametrize("deployment", [DEPLOYMENTS[name] for name in names], ids=names)


def healthy_others(deployment: Deployment) -> list[Iterator[dict[str, str]]]:
    return [scraped(deployment.target(store), {}, ALWAYS) for store in (NAMESAKE, NEIGHBOUR)]


@each_deployment()
def test_the_outage_of_the_only_server_is_not_hidden_by_other_stores(tmp_path: Path, deployment: Deployment) -> None:
    old, new = deployment.target(OURS), deployment.target(OURS, generation=1)

    def after_a_good_start(name: str, *series: Iterator[dict[str, str]], alerts: list[tuple[str, Labels]]) -> dict:
        everything = [scraped(old, {}, EARLY), *series, *healthy_others(deployment)]
        return scenario(name, everything, firing(11, []), firing(16, alerts), firing(END, alerts))

    no_server = [(NO_SERVER, store_of(old))]
    short_lived = [failing(deployment.target(OURS, generation=n), range(n, n + 2)) for n in range(10, 31, 2)]
    simulate(
        tmp_path,
        deployment.rules(),
        after_a_good_start("it crashes in place", failing(old, LATE), alerts=[(DOWN, old)]),
        # Outside Kubernetes, nothing says that a new address belongs to BleepStore.
        after_a_good_start(
            "its successor crashes", failing(new, LATE), alerts=no_server if deployment is STATIC else [(DOWN, new)]
        ),
        after_a_good_start("its successor is Pending", alerts=no_server),
        after_a_good_start("each successor is evicted", *short_lived, alerts=no_server),
        after_a_good_start(
            "its successor serves", failing(new, range(11, 12)), scraped(new, {}, range(12, 31)), alerts=[]
        ),
    )


@each_deployment()
def test_the_outage_of_another_store_is_not_ours(tmp_path: Path, deployment: Deployment) -> None:
    ours, crashed, pending = (deployment.target(store) for store in (OURS, NAMESAKE, NEIGHBOUR))
    series = [
        scraped(ours, {}, ALWAYS),
        scraped(crashed, {}, EARLY),
        failing(crashed, LATE),
        scraped(pending, {}, EARLY),
    ]
    alerts = [] if deployment.has_chart_rules else [(DOWN, crashed), (NO_SERVER, store_of(pending))]
    simulate(tmp_path, deployment.rules(), scenario("others fail", series, firing(END, alerts)))


@each_deployment(where="chart")
def test_a_release_whose_pod_has_never_started_is_reported(tmp_path: Path, deployment: Deployment) -> None:
    pod = deployment.target(OURS)
    release = store_of(pod) if deployment.monitor else {"namespace": OURS[0]}
    simulate(
        tmp_path,
        deployment.rules(),
        scenario("Pending", healthy_others(deployment), firing(4, []), firing(END, [(NO_SERVER, release)])),
        scenario("crashing", [failing(pod, ALWAYS), *healthy_others(deployment)], firing(END, [(DOWN, pod)])),
    )


def test_the_rule_file_reports_a_server_that_has_never_started_but_no_other_program(tmp_path: Path) -> None:
    server, program = {"job": "bleepstore", "instance": "s3:9100"}, {"job": "node", "instance": "s3:9100"}
    ours, stranger = STATIC.target(OURS), STATIC.target(OURS, node=1)
    simulate(
        tmp_path,
        STATIC.rules(),
        scenario(
            "the job of Compose", [failing(server, ALWAYS), failing(program, ALWAYS)], firing(END, [(DOWN, server)])
        ),
        scenario("any other job", [failing(ours, ALWAYS)], firing(END, [(NO_SERVER, {})])),
        scenario("a shared job", [scraped(ours, {}, ALWAYS), failing(stranger, ALWAYS)], firing(END, [])),
    )


@each_deployment()
def test_of_three_servers_one_may_be_removed_but_none_may_fail(tmp_path: Path, deployment: Deployment) -> None:
    *staying, last = (deployment.target(OURS, node) for node in range(3))

    def series() -> list[Iterator[dict[str, str]]]:
        return [*(scraped(each, {}, ALWAYS) for each in staying), scraped(last, {}, EARLY)]

    simulate(
        tmp_path,
        deployment.rules() if deployment.keeps_pod_names else deployment.rules("replicas=2"),
        scenario("a scale-down", series(), firing(END, [])),
        scenario("a crash", [*series(), failing(last, LATE)], firing(END, [(DOWN, last)])),
    )


@pytest.mark.parametrize("wanted", ["replicas=3", "autoscaling.enabled=true,autoscaling.minReplicas=3", "recorded"])
def test_a_pending_pod_among_several_is_reported(tmp_path: Path, wanted: str) -> None:
    deployment = STATIC if wanted == "recorded" else DEPLOYMENTS["chart-podmonitor"]
    store = store_of(deployment.target(OURS))
    recorded = [{"record": "bleepstore:servers_wanted", "expr": "3", "labels": store}] if deployment is STATIC else []
    pods = [scraped(deployment.target(OURS, node), {}, ALWAYS if node else EARLY) for node in range(3)]
    checks = firing(24, []), firing(END, [(LACKS, store)])
    simulate(
        tmp_path,
        recorded + deployment.rules(wanted),
        scenario("two of three", pods + healthy_others(deployment), *checks),
    )


@each_deployment(where="chart")
def test_a_release_that_is_scaled_to_zero_is_silent(tmp_path: Path, deployment: Deployment) -> None:
    pod = scraped(deployment.target(OURS), {}, EARLY)
    simulate(tmp_path, deployment.rules("replicas=0"), scenario("no pod", [pod], firing(END, [])))
