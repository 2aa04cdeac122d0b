"""Tests that every set of values renders valid objects for the supported Kubernetes versions, with Helm 3 and 4."""

from __future__ import annotations

import json
import re
from functools import lru_cache
from typing import Any

import pytest

from tests.packaging.helm.charts import CHART, KUBERNETES, MAJORS, VALUE_SETS, VALUES, Manifest, helm, rendered
from tests.support.cases import full_except
from tests.support.components import require_python

OLDEST = (1, 28)
SETS_MIN = 8

# Custom resources, for which Kubernetes itself has no schema.
FOREIGN = {
    "Certificate": "cert-manager.io/v1",
    "HTTPRoute": "gateway.networking.k8s.io/v1",
    "ServiceMonitor": "monitoring.coreos.com/v1",
    "PodMonitor": "monitoring.coreos.com/v1",
    "PrometheusRule": "monitoring.coreos.com/v1",
}


@pytest.fixture(scope="module")
def validator() -> Any:
    """kubernetes-validate with a schema cache. Without it, megabytes of schemas would be read for every object."""
    package = require_python("kubernetes_validate", "kubernetes-validate")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(package.utils, "schema_contents", lru_cache(maxsize=64)(package.utils.schema_contents))
        patch.setattr(package.utils, "all_versions", lru_cache(maxsize=1)(package.utils.all_versions))
        yield package


def versions(package: Any) -> list[str]:
    """Return the package's Kubernetes versions from OLDEST on. Each has two schemas, a strict and a lenient one."""
    names = dict.fromkeys(package.utils.all_versions())
    return [each for each in names if tuple(map(int, each.split(".")[:2])) >= OLDEST]


@pytest.mark.ci
def test_there_are_enough_value_sets() -> None:
    assert len(VALUE_SETS) >= SETS_MIN


@pytest.mark.ci
@pytest.mark.parametrize("major", MAJORS)
@pytest.mark.parametrize("values", full_except(VALUE_SETS, "default", "cluster"))
def test_helm_lint_reports_no_warnings_or_errors(major: int, values: str) -> None:
    said = helm(
        major, "lint", "--strict", str(CHART), "--kube-version", KUBERNETES, "--values", str(VALUES / f"{values}.yaml")
    ).stdout
    assert "[WARNING]" not in said
    assert "[ERROR]" not in said


@pytest.mark.parametrize("values", VALUE_SETS)
def test_manifests_are_valid_for_the_supported_kubernetes_and_helm_versions(values: str, validator: Any) -> None:
    """The default values are checked on every Kubernetes version, and the others on the oldest and the newest."""
    known = sorted(versions(validator))
    for version in known if values == "default" else (known[0], known[-1]):
        distinct = {
            json.dumps(manifest, sort_keys=True): manifest
            for major in MAJORS
            for manifest in rendered(major, values, kubernetes=version).manifests
        }
        assert len(distinct) >= 5
        for manifest in distinct.values():
            check(manifest, version, validator)


@pytest.mark.ci
@pytest.mark.parametrize("values", VALUE_SETS)
def test_helm_4_manifests_are_valid_for_one_kubernetes_version(values: str, validator: Any) -> None:
    """This is a quick version of the previous test."""
    manifests = rendered(4, values).manifests
    assert len(manifests) >= 5
    for manifest in manifests:
        check(manifest, KUBERNETES.removesuffix(".0"), validator)


@pytest.mark.ci
def test_the_sets_of_values_use_every_template() -> None:
    texts = "".join(rendered(4, values).text for values in VALUE_SETS)
    used = set(re.findall(r"^# Source: bleepstore/(.+)$", texts, re.MULTILINE))
    used.add("templates/rollback-check.yaml")  # it renders only for a live release, as in tests/packaging/kubernetes
    assert used == {str(path.relative_to(CHART)) for path in CHART.glob("templates/**/*.yaml")}


def check(manifest: Manifest, version: str, validator: Any) -> None:
    kind = manifest["kind"]
    if kind in FOREIGN:
        assert manifest["apiVersion"] == FOREIGN[kind]
        return
    try:
        validator.validate(manifest, version, strict=True)
    except validator.ValidationError as error:
        where = ".".join(map(str, error.path))
        pytest.fail(f"{kind} {manifest['metadata']['name']}, Kubernetes {version}: {where}: {error.message}")


@pytest.mark.ci
def test_the_validator_rejects_an_unknown_field(validator: Any) -> None:
    """This control shows that the validator can fail."""
    manifest = json.loads(json.dumps(rendered(4, "default").workload))
    manifest["spec"]["template"]["spec"]["containers"][0]["imagePullPolicies"] = "Always"
    with pytest.raises(validator.ValidationError):
        validator.validate(manifest, "1.31", strict=True)


@pytest.mark.ci
@pytest.mark.parametrize("values", full_except(VALUE_SETS, "default", "cluster"))
def test_helm_3_and_4_render_the_same_manifests(values: str) -> None:
    three, four = (rendered(major, values).manifests for major in MAJORS)
    assert [without_random(each) for each in three] == [without_random(each) for each in four]


def without_random(manifest: Manifest) -> Manifest:
    """Return the manifest without generated keys, which differ on every rendering."""
    if manifest["kind"] == "Secret":
        return {**manifest, "data": sorted(manifest["data"])}
    return manifest


@pytest.mark.ci
def test_the_pre_stop_hook_matches_the_kubernetes_version() -> None:
    """The `sleep` action exists since Kubernetes 1.30. On older versions, the hook waits with the image's Python."""
    old, new = (rendered(4, "default", kubernetes=version).container for version in ("1.29.0", "1.30.0"))
    assert old["lifecycle"]["preStop"]["exec"]["command"][0] == "python"
    assert new["lifecycle"]["preStop"] == {"sleep": {"seconds": 5}}


@pytest.mark.ci
def test_persistence_values_reach_the_volume_claim() -> None:
    (claim,) = rendered(4, "embedded-exposed").workload["spec"]["volumeClaimTemplates"]
    assert claim["spec"]["storageClassName"] == "fast"
    assert claim["spec"]["resources"]["requests"]["storage"] == "100Gi"
    assert (
        rendered(4, "embedded-exposed").workload["spec"]["persistentVolumeClaimRetentionPolicy"]["whenDeleted"]
        == "Delete"
    )
    (none,) = rendered(4, "gateway-gcp").workload["spec"]["volumeClaimTemplates"]
    assert none["spec"]["storageClassName"] == ""


@pytest.mark.ci
def test_the_network_policy_admits_the_configured_peers_and_the_releases_pods() -> None:
    s3, metrics, _ = rendered(4, "embedded-exposed").one("NetworkPolicy")["spec"]["ingress"]
    own, others = s3["from"]
    assert own["podSelector"]["matchLabels"] == {
        "app.kubernetes.io/name": "bleepstore",
        "app.kubernetes.io/instance": "demo",
    }
    assert others == {"namespaceSelector": {"matchLabels": {"name": "ingress-nginx"}}}
    assert metrics["from"] == [{"namespaceSelector": {"matchLabels": {"name": "monitoring"}}}]


@pytest.mark.ci
@pytest.mark.parametrize(("values", "egress"), [("embedded-exposed", []), ("gateway-aws", [{}])])
def test_the_network_policy_allows_egress_only_in_gateway_mode(values: str, egress: list[object]) -> None:
    assert rendered(4, values).one("NetworkPolicy")["spec"]["egress"] == egress


@pytest.mark.ci
def test_service_values_reach_the_service() -> None:
    exposed = rendered(4, "embedded-exposed").one("Service", "objects")
    assert exposed["metadata"]["annotations"]["example.com/lb"] == "internal"
    assert exposed["spec"]["type"] == "LoadBalancer"
    assert exposed["spec"]["externalTrafficPolicy"] == "Local"
    assert exposed["spec"]["loadBalancerSourceRanges"] == ["10.0.0.0/8"]
    assert rendered(4, "embedded-tls").one("Service", "demo-bleepstore")["spec"]["ipFamilyPolicy"] == "PreferDualStack"


@pytest.mark.ci
def test_scheduling_and_update_values_reach_the_workload() -> None:
    pod = rendered(4, "embedded-openshift").pod
    assert (pod["priorityClassName"], pod["runtimeClassName"]) == ("important", "gvisor")
    assert pod["nodeSelector"] == {"kubernetes.io/arch": "amd64"}
    assert pod["tolerations"] == [{"key": "storage", "operator": "Exists"}]
    assert list(pod["affinity"]) == ["nodeAffinity"]
    assert pod["imagePullSecrets"] == [{"name": "registry"}]
    assert rendered(4, "embedded-extras").workload["spec"]["updateStrategy"] == {"type": "OnDelete"}
    assert rendered(4, "gateway-shared").workload["spec"]["strategy"]["rollingUpdate"]["maxSurge"] == 1
