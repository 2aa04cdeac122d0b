"""Evaluates rules and queries on made-up series, with `promtool test rules`. Time is counted in minutes."""

from __future__ import annotations

import json
import re
import subprocess
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

import yaml

from tests.packaging.helm.charts import CHART, VALUES, helm
from tests.support.components import require_promtool
from tests.system.prometheus.conftest import RULES

Labels = Mapping[str, str]
Series = Mapping[str, str]  # values in promtool's notation, by metric without the prefix `bleepstore_`
Rule = dict[str, Any]

REPEATED = re.compile(r"(-?[\d.]+)([+-][\d.]+)?x(\d+)")
OUTAGE_ALERTS = ("BleepStoreDown", "BleepStoreHasNoServer", "BleepStoreLacksServers")  # see test_outages.py
IDENTITY = ("namespace", "job", "instance")
# A store, its namesake in another namespace, and another store in its own namespace.
OURS, NAMESAKE, NEIGHBOUR = STORES = (("storage", "s3"), ("staging", "s3"), ("storage", "s3-bleepstore-b"))


@dataclass(frozen=True)
class Deployment:
    """A way to run and scrape BleepStore. It decides the targets' labels, and which rules Prometheus has."""

    monitor: str | None  # "serviceMonitor", "podMonitor", "" for the user's own scrape job, or None outside Kubernetes
    has_chart_rules: bool = False
    keeps_pod_names: bool = True  # a StatefulSet does, but a Deployment does not

    def target(self, store: tuple[str, str], node: int = 0, generation: int = 0) -> Labels:
        """Return a server's labels. Each generation of a pod has a new address."""
        namespace, release = store
        labels = {"instance": f"10.{STORES.index(store)}.{node}.{generation}:9100"}
        if self.monitor is None:
            return labels | {"job": f"{namespace}-{release}"}
        name = release if "bleepstore" in release else f"{release}-bleepstore"
        jobs = {"serviceMonitor": f"{name}-headless", "podMonitor": f"{namespace}/{name}", "": "kubernetes-pods"}
        pod = f"{name}-{node}" if self.keeps_pod_names else f"{name}-7d4b9c{generation}-x2k{node}{generation}"
        labels |= {"namespace": namespace, "job": jobs[self.monitor], "pod": pod, "container": "bleepstore"}
        return labels | ({"service": labels["job"]} if self.monitor == "serviceMonitor" else {})

    def rules(self, *values: str) -> list[Rule]:
        """Return the rules of a Prometheus that watches OURS. `values` are further settings for the chart."""
        return _rules(self, values)


DEPLOYMENTS = {
    "file-static": Deployment(None),
    "file-servicemonitor": Deployment("serviceMonitor"),
    "chart-servicemonitor": Deployment("serviceMonitor", has_chart_rules=True),
    "chart-podmonitor": Deployment("podMonitor", has_chart_rules=True, keeps_pod_names=False),
    "chart-own-job": Deployment("", has_chart_rules=True),
}


@cache
def _rules(deployment: Deployment, values: tuple[str, ...]) -> list[Rule]:
    document = yaml.load(RULES.read_text(), yaml.CSafeLoader)
    if deployment.has_chart_rules:
        switches = [f"metrics.{each}.enabled=true" for each in ("prometheusRule", deployment.monitor) if each]
        shared = [] if deployment.keeps_pod_names else [f"--values={VALUES / 'gateway-shared.yaml'}"]
        settings = ",".join([*switches, "replicas=1", "autoscaling.enabled=false", *values])
        text = helm(4, "template", OURS[1], str(CHART), f"--namespace={OURS[0]}", *shared, f"--set={settings}").stdout
        manifests = filter(None, yaml.load_all(text, yaml.CSafeLoader))
        (document,) = [each["spec"] for each in manifests if each["kind"] == "PrometheusRule"]
    return [rule for group in document["groups"] for rule in group["rules"]]


def scraped(target: Labels, series: Series, minutes: range) -> Iterator[dict[str, str]]:
    """Yield the series of a server that responds during these minutes, and is no target before and after them."""
    always = f"1x{minutes.stop}"
    for name, values in ({"build_info": always} | dict(series)).items():
        yield _series(f"bleepstore_{name}", target, _expanded(values), minutes)
    yield _series("up", target, _expanded(always), minutes)


def failing(target: Labels, minutes: range) -> Iterator[dict[str, str]]:
    """Yield the series of a target that does not respond during these minutes."""
    yield _series("up", target, ["0"] * minutes.stop, minutes)


def _series(name: str, target: Labels, values: Sequence[str], minutes: range) -> dict[str, str]:
    assert len(values) >= minutes.stop, f"the values of {name} end too early"
    metric, _, own = name.removesuffix("}").partition("{")
    samples = ["_"] * minutes.start + [values[minute] for minute in minutes] + ["stale"]
    return {"series": f"{metric}{_selector(target, own)}", "values": " ".join(samples)}


def _expanded(values: str) -> list[str]:
    found = []
    for word in values.split():
        if match := REPEATED.fullmatch(word):
            found += [str(float(match[1]) + step * float(match[2] or 0)) for step in range(int(match[3]) + 1)]
        else:
            found.append(word)
    return found


def _selector(labels: Labels, more: str = "") -> str:
    return "{" + ",".join([*(f'{name}="{value}"' for name, value in labels.items()), more]) + "}"


def expect(expr: str, minute: int, samples: Iterable[tuple[Labels, float]]) -> dict[str, Any]:
    expected = [{"labels": _selector(labels), "value": value} for labels, value in samples]
    return {"expr": expr, "eval_time": f"{minute}m", "exp_samples": expected}


def firing(minute: int, alerts: Iterable[tuple[str, Labels]]) -> dict[str, Any]:
    """Expect exactly these alerts, each once. Of their labels, those in IDENTITY are compared."""
    expr = f'count by (alertname, {", ".join(IDENTITY)}) (ALERTS{{alertstate="firing"}})'
    named = [{"alertname": name} | {each: of[each] for each in IDENTITY if each in of} for name, of in alerts]
    return expect(expr, minute, [(labels, 1) for labels in named])


def store_of(target: Labels) -> Labels:
    return {name: target[name] for name in ("namespace", "job") if name in target}


def scenario(name: str, series: Iterable[Iterable[dict[str, str]]], *checks: dict[str, Any]) -> dict[str, Any]:
    """Series with the same labels are joined, so that a target can respond at first and fail later."""
    joined: dict[str, list[str]] = {}
    for each in (each for of_target in series for each in of_target):
        before = joined.get(each["series"], [])[:-1]
        joined[each["series"]] = before + each["values"].split()[len(before) :]
    inputs = [{"series": labels, "values": " ".join(values)} for labels, values in joined.items()]
    return {"name": name, "interval": "1m", "input_series": inputs, "promql_expr_test": checks}


def simulate(directory: Path, rules: Sequence[Rule], *scenarios: dict[str, Any]) -> None:
    """Raises: AssertionError with promtool's report, if a check of a scenario fails."""
    (directory / "rules.json").write_text(json.dumps({"groups": [{"name": "all", "rules": rules}]}))
    files = [directory / f"{each['name']}.json" for each in scenarios]  # promtool's report names only the file
    for file, each in zip(files, scenarios, strict=True):
        file.write_text(json.dumps({"rule_files": ["rules.json"], "evaluation_interval": "1m", "tests": [each]}))
    done = subprocess.run(
        [require_promtool(), "test", "rules", *files], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    )
    assert done.returncode == 0, done.stdout
