"""Tests the chart as a subchart, under other names, and twice in one release."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
import yaml

from bleepstore.version import __version__
from tests.packaging.helm.charts import CHART, KUBERNETES, MAJORS, Refused, Rendered, helm, rendered

pytestmark = pytest.mark.ci

DIGEST = "sha256:" + "0" * 64


@pytest.fixture
def parent(tmp_path: Path) -> Path:
    """A parent chart that includes this chart twice, once under an alias, and sets global values."""
    chart = tmp_path / "parent"
    (chart / "templates").mkdir(parents=True)
    repository = f"file://{CHART}"
    dependencies = [
        {"name": "bleepstore", "version": __version__, "repository": repository, "condition": "bleepstore.enabled"},
        {
            "name": "bleepstore",
            "version": __version__,
            "repository": repository,
            "alias": "cold",
            "condition": "cold.enabled",
        },
    ]
    described = {"apiVersion": "v2", "name": "parent", "version": "1.0.0", "dependencies": dependencies}
    (chart / "Chart.yaml").write_text(yaml.safe_dump(described))
    values = {
        "global": {
            "imageRegistry": "mirror.example.com",
            "imagePullSecrets": ["mirror"],
            "storageClass": "slow",
            "unknown": 1,
        },
        "bleepstore": {"enabled": True, "buckets": [{"name": "photos"}]},
        "cold": {
            "enabled": True,
            "nameOverride": "archive",
            "podSecurityContext": {"runAsUser": ""},
            "image": {"registry": "other", "digest": DIGEST},
        },
    }
    (chart / "values.yaml").write_text(yaml.safe_dump(values))
    return chart


@pytest.mark.parametrize("major", MAJORS)
def test_parent_chart_can_include_the_subchart_twice(major: int, parent: Path) -> None:
    helm(major, "dependency", "build", str(parent))
    assert "[ERROR]" not in helm(major, "lint", "--strict", str(parent), "--kube-version", KUBERNETES).stdout
    both = rendered(major, chart=parent)
    servers = {each["metadata"]["name"]: each for each in both.of("StatefulSet")}
    assert set(servers) == {"demo-bleepstore", "demo-archive"}
    names = [(each["kind"], each["metadata"]["name"]) for each in both.manifests]
    assert len(set(names)) == len(names), "both have an object of one name"
    selectors = [set(each["spec"]["selector"]["matchLabels"].items()) for each in servers.values()]
    labels = [set(each["spec"]["template"]["metadata"]["labels"].items()) for each in servers.values()]
    assert [[one <= other for other in labels] for one in selectors] == [[True, False], [False, True]]
    images = [pod_of(each)["containers"][0]["image"] for each in servers.values()]
    assert sorted(images) == [f"mirror.example.com/bleepstore:{__version__}", f"mirror.example.com/bleepstore@{DIGEST}"]
    for each in servers.values():
        assert pod_of(each)["imagePullSecrets"] == [{"name": "mirror"}]
        (claim,) = each["spec"]["volumeClaimTemplates"]
        assert claim["spec"]["storageClassName"] == "slow"
    users = {name: pod_of(each)["securityContext"].get("runAsUser") for name, each in servers.items()}
    assert users == {"demo-bleepstore": 10001, "demo-archive": None}
    assert config_of(both, "demo-bleepstore")["server"]["default_buckets"] == ["photos"]
    assert config_of(both, "demo-archive")["server"]["default_buckets"] == []


def pod_of(workload: dict[str, Any]) -> dict[str, Any]:
    spec: dict[str, Any] = workload["spec"]["template"]["spec"]
    return spec


def config_of(chart: Rendered, name: str) -> Any:
    return yaml.safe_load(chart.one("ConfigMap", name)["data"]["bleepstore.yaml"])


@pytest.mark.parametrize("major", MAJORS)
def test_invalid_values_from_a_parent_chart_are_rejected(major: int, parent: Path) -> None:
    helm(major, "dependency", "build", str(parent))
    with pytest.raises(Refused, match="SQLite"):
        rendered(major, None, "--set=cold.replicas=2", chart=parent)
    with pytest.raises(Refused, match="bucket"):
        rendered(major, None, "--set=cold.bucket=photos", chart=parent)


def test_parent_chart_can_disable_the_subchart(parent: Path) -> None:
    helm(4, "dependency", "build", str(parent))
    assert rendered(4, None, "--set=bleepstore.enabled=false,cold.enabled=false", chart=parent).manifests == ()


@pytest.mark.parametrize(
    ("settings", "name"),
    [
        ("fullnameOverride=objects", "objects"),
        ("nameOverride=files", "demo-files"),
        ("nameOverride=demo", "demo"),  # the chart's name is not repeated if the release name contains it
    ],
)
def test_name_overrides_apply_to_the_workload_and_services(settings: str, name: str) -> None:
    chart = rendered(4, None, f"--set={settings}")
    assert chart.workload["metadata"]["name"] == name
    assert {each["metadata"]["name"] for each in chart.of("Service")} == {name, f"{name}-headless", f"{name}-admin"}


@pytest.mark.parametrize("major", MAJORS)
def test_packaged_chart_renders_like_its_directory(major: int, tmp_path: Path) -> None:
    """The output of `helm package` must render like the chart's directory, including the load tests."""
    helm(major, "package", str(CHART), "--destination", str(tmp_path))
    (archive,) = tmp_path.glob("bleepstore-*.tgz")
    packed = rendered(major, "loadtest", chart=archive)
    assert packed.manifests == rendered(major, "loadtest").manifests
