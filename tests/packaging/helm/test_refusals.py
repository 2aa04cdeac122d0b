"""Tests that values which cannot work are rejected, with a reason, before anything is installed."""

from __future__ import annotations

import re
from collections.abc import Sequence
from itertools import cycle
from typing import Any

import pytest

from bleepstore import registry
from tests.packaging.helm.charts import CHART, MAJORS, Refused, rendered, with_values

pytestmark = pytest.mark.ci

PLUGIN = {"metadata.engine": "example", "metadata.plugin.enabled": True, "metadata.plugin.shared": True}
AWS = {"mode": "gateway", "storage.backend": "aws", "storage.aws.bucket": "b"}
CLUSTER = {"mode": "cluster", "replicas": 3}
TIERED = AWS | CLUSTER | {"storage.tiered": True}
COLD_DIRECTORY = {"storage.tiered": True, "config.storage.tiered.directory": "/cold"}
SECRET = "a-long-random-text"
POLICY = {"name": "photos", "statements": [{"actions": ["s3:GetObject"], "resources": ["*"]}]}


def condition(text: str) -> dict[str, Any]:
    return {"name": "p", "statements": [{"actions": ["*"], "resources": ["*"], "conditions": [{"StringLike": text}]}]}


REASONED: list[tuple[dict[str, Any], str]] = [
    (
        {"replicas": 2},
        "replicas: 2 is not possible, because SQLite's write-ahead log works only between processes on one machine",
    ),
    ({"autoscaling.enabled": True}, "autoscaling is not possible, because SQLite's write-ahead log"),
    (AWS | {"replicas": 3}, "Set replicas: 1 (a single pod runs several worker processes)"),
    (AWS | {"autoscaling.enabled": True}, "autoscaling.enabled: autoscaling is not possible"),
    ({"replicas": 2, "metadata.engine": "redis"}, "embedded mode stores object data on one pod's volume"),
    ({"replicas": 2, "metadata.engine": "memory"}, "the metadata engine memory cannot be shared between pods"),
    (CLUSTER | {"cluster.convert": True, "metadata.engine": "postgres"}, "converted only to the cluster's own"),
    (CLUSTER | {"replicas": 2}, "a cluster of two pods stops if either does"),
    (CLUSTER | {"autoscaling.enabled": True}, "must be removed with `bleepstore cluster leave`"),
    (CLUSTER | {"metadata.engine": "rocksdb"}, "cannot share the engine rocksdb"),
    (CLUSTER | {"storage.backend": "sqlite"}, "cannot use sqlite"),
    (CLUSTER | {"persistence.enabled": False}, "a cluster's pods need volumes"),
    (CLUSTER | {"persistence.existingClaim": "objects"}, "needs a claim of its own"),
    (CLUSTER | {"persistence.retention.whenScaled": "Delete"}, "lowering replicas would destroy the data"),
    (CLUSTER | {"podDisruptionBudget.maxUnavailable": "50%"}, "only one pod of a cluster may be stopped"),
    (CLUSTER | {"podDisruptionBudget.minAvailable": 1}, "only one pod of a cluster may be stopped"),
    (CLUSTER | {"metrics.port": 9301}, "metrics.port: the nodes of a cluster use the ports 9300 to 9302"),
    (AWS | CLUSTER, "set storage.tiered: true"),
    ({"config.observability.audit_file": "/var/log/audit.log"}, "the pod cannot write to /var/log/audit.log"),
    ({"config.observability.audit_file": "audit.log"}, "Use /data/audit.log"),
    (CLUSTER | {"storage.tiered": True}, "set storage.backend to the cold tier's service"),
    (TIERED | {"metadata.engine": "postgres"}, "cannot use metadata.engine: postgres"),
    (TIERED | {"config.storage.tiered.auto_rebuild": True}, "run `bleepstore tier rebuild`"),
    (CLUSTER | {"cluster.zones": True}, "cannot tell a pod its zone"),
    ({"storage.backend": "erasure"}, "To use it, set mode: cluster"),
    ({"metadata.engine": "mysql"}, "rocksdb, local, memory. If a plug-in"),
    ({"metadata.engine": "etcd", **AWS}, "unknown engine etcd"),
    ({"metadata.plugin.enabled": True}, "sqlite is a built-in engine"),
    ({"metadata.plugin.shared": True}, "applies only to plug-in engines"),
    (PLUGIN, "pods that share metadata must also share object data"),
    (
        AWS | {"metadata.engine": "example", "metadata.plugin.enabled": True, "replicas": 2},
        "example cannot be shared between pods",
    ),
    ({"storage.backend": "aws", "storage.aws.bucket": "b"}, "To use aws, set mode: gateway"),
    ({"mode": "gateway"}, "To use local, set mode: embedded"),
    ({"mode": "gateway", "storage.backend": "aws"}, "storage.aws.bucket is missing"),
    ({"mode": "gateway", "storage.backend": "gcp"}, "storage.gcp.bucket is missing"),
    ({"mode": "gateway", "storage.backend": "azure"}, "storage.azure.container is missing"),
    ({"mode": "gateway", "storage.backend": "azure", "storage.azure.container": "c"}, "set exactly one of"),
    (
        {
            "mode": "gateway",
            "storage.backend": "azure",
            "storage.azure.container": "c",
            "storage.azure.useManagedIdentity": True,
        },
        "storage.azure.account is missing",
    ),
    ({"persistence.accessModes": ["ReadWriteMany"]}, "implies a network file system, on which SQLite can lose data"),
    ({"auth.secretKey": "x" * 20, "auth.existingSecret": "keys"}, "both set"),
    ({"users": [{"accessKey": "ann"}]}, "users[0]: set either secretKey or existingSecret"),
    ({"users": [{"accessKey": "ann", "existingSecret": "x"}]}, "users[0].existingSecretKey is missing"),
    ({"users": [{"accessKey": "ann", "secretKey": "x", "policy": "readwrite"}]}, "users[0].secretKey is too short"),
    ({"users": [{"accessKey": "an", "secretKey": SECRET, "policy": "p"}]}, "users[0].accessKey: an is too short"),
    ({"users": [{"accessKey": "a=b", "secretKey": SECRET, "policy": "p"}]}, "a=b must not contain ="),
    ({"users": [{"accessKey": "a~b", "secretKey": SECRET, "policy": "p"}]}, "a~b is not a valid name for a user"),
    ({"buckets": [{"name": "photos", "purge": True}]}, "the chart never deletes data"),
    (
        {"users": [{"accessKey": "bleepstore", "secretKey": "x"}]},
        "the access key bleepstore is used more than once (counting the root user's key)",
    ),
    (
        {"users": [{"accessKey": f"key-{n}", "name": "ann", "secretKey": "x"} for n in (1, 2)]},
        "the name ann is used more than once",
    ),
    ({"users": [{"accessKey": "root", "secretKey": "x"}]}, "the root user is called root"),
    ({"buckets": [{"name": "photos"}, {"name": "photos"}]}, "photos is listed more than once"),
    ({"policies": [POLICY, POLICY]}, "policies: photos is listed more than once"),
    ({"policies": [condition("aws:username: ann")]}, "policies[0]: the condition StringLike must have the form"),
    ({"svcaccts": [{"accessKey": "tool", "user": "ann"}]}, "svcaccts[0]: set either secretKey or existingSecret"),
    ({"svcaccts": [{"accessKey": "tool", "user": "ann", "existingSecret": "x"}]}, "svcaccts[0].existingSecretKey is"),
    ({"svcaccts": [{"accessKey": "tool", "user": "ann", "secretKey": "x"}]}, "svcaccts[0].secretKey is too short"),
    (
        {"svcaccts": [{"accessKey": "bleepstore", "user": "ann", "secretKey": SECRET}]},
        "svcaccts[0]: the access key bleepstore is used more than once",
    ),
    (
        {
            "users": [{"accessKey": "ann", "secretKey": SECRET}],
            "svcaccts": [{"accessKey": "tool", "user": "ann", "secretKey": SECRET}],
        },
        "svcaccts[0].user: ann has no policy",
    ),
    ({"admin": {"enabled": True, "port": 9100}}, "admin.port: 9100 is already used for S3"),
    ({"auth.formerIdentityKeyKey": "old"}, "auth.identitySecret is missing"),
    (
        {"config.auth.openid_config_url": "https://id.example.com", "networkPolicy.enabled": True},
        "networkPolicy prevents the server from reaching https://id.example.com",
    ),
    ({"config.queue.enabled": True, "networkPolicy.enabled": True}, "prevents the server from reaching the broker"),
    (
        {"config.notifications.targets": [{"name": "a", "type": "webhook"}], "networkPolicy.enabled": True},
        "prevents the server from reaching the targets",
    ),
    ({"tls.enabled": True}, "tls.enabled: no certificate is configured"),
    ({"certificate.enabled": True}, "certificate.issuerRef.name is missing"),
    ({"certificate": {"enabled": True, "issuerRef": {"name": "x"}, "clusterNames": False}}, "no DNS names"),
    ({"ingress.enabled": True}, "no host is configured"),
    ({"ingress.enabled": True, "domain": "a.b", "ingress.tls": True}, "ingress.tls: no certificate is configured"),
    ({"console.hosts": ["a.b"]}, "console.enabled is false"),
    ({"console": {"enabled": True, "port": 9100}}, "console.port: 9100 is already used for S3"),
    ({"storage.tiered": True}, "It needs mode: gateway"),
    ({"config.storage.tiered.directory": "/cold"}, "Set storage.tiered: true"),
    (COLD_DIRECTORY, "no writable volume is mounted at /cold"),
    (COLD_DIRECTORY | {"storage.backend": "memory"}, "needs mode: embedded or cluster"),
    ({"tls.clientCaSecret": "a"}, "client certificates need tls.enabled"),
    ({"tls": {"enabled": True, "existingSecret": "a", "clientCaSecret": "a"}}, "Set tls.clientCertSecret"),
    (
        {
            "tls": {"enabled": True, "existingSecret": "a", "clientCaSecret": "a", "clientCertSecret": "a"},
            "metrics": {"port": 0, "podMonitor": {"enabled": True}},
        },
        "the S3 port would refuse Prometheus",
    ),
    ({"grpc.enabled": True}, "tls.enabled is needed as well"),
    (
        {"grpc": {"enabled": True, "port": 9000}, "tls": {"enabled": True, "existingSecret": "a"}},
        "grpc.port: 9000 is already used",
    ),
    ({"website.hosts": ["a.b"]}, "website.enabled is false"),
    (
        {"website": {"enabled": True, "port": 9001}, "console.enabled": True},
        "website.port: 9001 is already used for S3",
    ),
    ({"website": {"enabled": True, "domain": "b.c"}, "domain": "a.b.c"}, "the S3 domain a.b.c must not be"),
    ({"httpRoute.enabled": True}, "httpRoute.parentRefs is missing"),
    ({"httpRoute": {"enabled": True, "parentRefs": [{"name": "g"}]}}, "no host is configured"),
    (
        {"podDisruptionBudget": {"enabled": True, "maxUnavailable": None}},
        "neither minAvailable nor maxUnavailable is set",
    ),
    ({"metrics.serviceMonitor.enabled": True, "metrics.podMonitor.enabled": True}, "counted twice"),
    ({"metrics.enabled": False, "metrics.dashboard.enabled": True}, "metrics.enabled is false"),
    ({"metrics.port": 9000}, "9000 is the S3 port"),
    (AWS | PLUGIN | {"autoscaling": {"enabled": True, "minReplicas": 9}}, "greater than autoscaling.maxReplicas"),
    (
        AWS | PLUGIN | {"autoscaling": {"enabled": True, "targetCPUUtilizationPercentage": 0}},
        "no scaling target is set",
    ),
]

# The schema rejects these values, and the error names the value.
UNKNOWN: list[tuple[dict[str, Any], str]] = [
    ({"replica": 1}, "replica"),
    ({"image.repo": "x"}, "repo"),
    ({"mode": "distributed"}, "mode"),
    ({"storage.aws.secretAccessKey": "in plain text"}, "secretAccessKey"),
    ({"config.server.prot": 9000}, "prot"),
    ({"config.server.port": 9001}, "port"),
    ({"config.cluster.zone": "the-same-for-all"}, "zone"),
    ({"config.server.log_level": "loud"}, "log_level"),
    ({"config.sever": {}}, "sever"),
    ({"replicas": "two"}, "replicas"),
    ({"image.digest": "sha256:short"}, "digest"),
    ({"buckets": [{"name": "Photos"}]}, "name"),
    ({"buckets": [{"name": "10.0.0.1"}]}, "name"),
    ({"buckets": [{"name": "two..dots"}]}, "name"),
    ({"buckets": [{"name": "photos--x-s3"}]}, "name"),
    ({"buckets": [{"name": "photos", "policy": "everybody"}]}, "policy"),
    ({"users": [{"accessKey": "ann/key", "secretKey": "x"}]}, "accessKey"),
    ({"users": [{"name": "ann", "secretKey": "x"}]}, "accessKey"),
    ({"auth.secretKey": "bleepstore-secret"}, "secretKey"),
    ({"policies": [{"name": "p", "statements": []}]}, "statements"),
    ({"policies": [{"name": "p", "statements": [{"actions": ["*"]}]}]}, "resources"),
    ({"policies": [{"name": "p", "statements": [{"actions": ["*"], "resources": ["*"], "effect": "No"}]}]}, "effect"),
    ({"svcaccts": [{"accessKey": "tool", "secretKey": "x"}]}, "user"),
    ({"config.server.admin_bind": ":9002"}, "admin_bind"),
    ({"config.auth.identity_key": "in plain text"}, "identity_key"),
    ({"loadtest.scenarios": ["Everything"]}, "scenarios"),
    ({"persistence.retention.whenDeleted": "Keep"}, "whenDeleted"),
    ({"persistence.size": "a lot"}, "size"),
]


def on_alternate_majors(cases: Sequence[tuple[dict[str, Any], str]]) -> list[tuple[int, dict[str, Any], str]]:
    """Give each case one version of Helm. The rules belong to the chart, so a second version would only repeat them."""
    return [(major, *case) for major, case in zip(cycle(MAJORS), cases)]


@pytest.mark.parametrize(
    ("major", "values", "reason"),
    on_alternate_majors(REASONED),
    ids=lambda each: ",".join(each) if isinstance(each, dict) else "",
)
def test_unworkable_values_are_rejected_with_the_reason(major: int, values: dict[str, Any], reason: str) -> None:
    with pytest.raises(Refused) as refusal:
        with_values(major, values)
    assert reason in " ".join(str(refusal.value).split())


@pytest.mark.parametrize(
    ("major", "values", "name"),
    on_alternate_majors(UNKNOWN),
    ids=lambda each: ",".join(each) if isinstance(each, dict) else "",
)
def test_the_schema_rejects_unknown_and_invalid_values(major: int, values: dict[str, Any], name: str) -> None:
    with pytest.raises(Refused) as refusal:
        with_values(major, values)
    assert "don't meet the specifications of the schema" in str(refusal.value)
    assert name in str(refusal.value)


def test_two_sqlite_replicas_are_rejected_even_without_schema_validation() -> None:
    """A user who skips schema validation still gets the reason."""
    with pytest.raises(Refused, match="is not possible, because SQLite"):
        rendered(4, None, "--set=replicas=2", "--skip-schema-validation")


def test_the_chart_lists_the_same_engines_and_backends_as_the_server() -> None:
    """A new engine in the server needs a new entry in the chart's list. Until then, the chart rejects it."""
    text = (CHART / "templates/_engines.tpl").read_text()
    lists = {
        name: re.findall(r'"(\w+)"', items) for name, items in re.findall(r'"bleepstore\.(\w+)" .*\(list(.*?)\)', text)
    }
    assert lists["metadataEngines"] == list(registry.METADATA_STORES)
    storages = lists["localStorages"] + lists["remoteStorages"] + lists["clusterStorages"] + ["tiered"]
    assert sorted(storages) == sorted(registry.OBJECT_STORAGES)
    assert set(lists["sharedEngines"]) <= set(registry.METADATA_STORES)
    assert not {"sqlite", "memory"} & set(lists["sharedEngines"])
