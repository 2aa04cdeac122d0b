"""A cluster, and gateways that share a database."""

from __future__ import annotations

import json

import pytest

from tests.packaging.helm.charts import Refused
from tests.packaging.kubernetes.releases import NAME, POD, TIMEOUT_S, TODAY, Release, Version

pytestmark = pytest.mark.image

CLUSTER = "mode=cluster,replicas=3,cluster.antiAffinity=none"
LAST = f"{NAME}-2"
ZONE = "topology.kubernetes.io/zone"
SERVICE = "service-bleepstore"  # another release, which is the storage service
STORAGE = (
    f"storage.backend=aws,storage.aws.endpointUrl=http://{SERVICE}:9000,storage.aws.usePathStyle=true,"
    f"storage.aws.bucket=blobs,storage.aws.region=us-east-1,storage.aws.existingSecret={SERVICE}-auth,"
    "storage.aws.accessKeyIdKey=access-key,storage.aws.secretAccessKeyKey=secret-key"
)


def wait_until_whole(release: Release) -> None:
    release.exec("bleepstore", "cluster", "status", "--wait", str(TIMEOUT_S), pod=POD)


def test_a_cluster_upgrades_replaces_a_volume_and_rolls_back(release: Release, rolling_from: Version) -> None:
    release.values.append(CLUSTER)
    release.upgrade(to=rolling_from)
    keys = release.fill()
    wait_until_whole(release)
    release.upgrade("--set=updateStrategy.type=RollingUpdate,updateStrategy.rollingUpdate.partition=2")
    release.wait(f"pod/{LAST}", f"jsonpath={{.spec.containers[0].image}}=bleepstore:{TODAY.tag}")
    release.client("read", *keys, pod=POD)
    release.wait(f"pod/{LAST}", "condition=Ready")
    release.client("read", *keys, pod=LAST)
    release.upgrade()
    release.assert_serves(keys)
    with pytest.raises(Refused, match="mode: "):
        release.upgrade("--set=mode=embedded,replicas=1")

    release.kubectl("delete", "pvc", f"data-{LAST}", "--wait=false")
    release.kubectl("delete", "pod", LAST)
    release.client("read", *keys, pod=POD)
    release.until("", "exec", POD, "--", "bleepstore", "cluster", "replace", LAST)
    wait_until_whole(release)
    release.client("read", *keys, pod=LAST)

    release.helm("rollback", "s3", "1")
    release.assert_serves(keys)


def test_a_cluster_outlives_its_secrets(release: Release) -> None:
    release.values.append(CLUSTER)
    release.upgrade()
    release.wait_for_rollout()
    keys = release.client("fill", pod=POD).split()  # not on the pod that gets the next secret first
    release.upgrade("--set=auth.secretKey=another-secret-of-root")
    release.assert_serves(keys)

    for number in range(3):
        release.exec("rm", "/data/spare-identity-key", pod=f"{NAME}-{number}")
    release.uninstall()
    release.kubectl("delete", "secrets", "--all")
    release.upgrade()
    release.until("bleepstore reset-identity-key", "logs", POD)
    assert keys[0] in release.exec("bleepstore", "reset-identity-key", pod=POD)
    release.assert_serves([])


def test_a_cluster_gets_a_cold_tier_outlives_all_volumes_and_reports_only_true_zones(release: Release) -> None:
    release.upgrade("--set=buckets[0].name=blobs", name="service")
    release.values += [CLUSTER, "buckets[0].name=photos"]
    release.upgrade()
    keys = release.fill()
    release.values += [STORAGE, "storage.tiered=true"]
    with pytest.raises(Refused, match="above the size of the store"):
        release.upgrade()
    release.upgrade("--set=config.storage.tiered.hot.max_bytes=1GiB")
    release.assert_serves(keys)
    release.until("has everything", "exec", POD, "--", "bleepstore", "tier", "flush")

    release.upgrade("--set=replicas=0")
    release.kubectl("delete", "pvc", "--selector=app.kubernetes.io/instance=s3")
    release.upgrade()
    release.wait_for_rollout()
    release.exec("bleepstore", "tier", "rebuild", pod=POD)
    release.assert_serves(keys)
    release.until("has everything", "exec", LAST, "--", "bleepstore", "tier", "flush")
    assert_has_its_machines_zone_or_does_not_start(release)


def assert_has_its_machines_zone_or_does_not_start(release: Release) -> None:
    """Give the last pod a zone. The outcome depends on the machine's labels and on Kubernetes' feature gates."""
    anywhere = [{"topologyKey": ZONE, "maxSkew": 1, "whenUnsatisfiable": "ScheduleAnyway"}]
    zone = release.get(f"node/{release.get(f'pod/{LAST}')['spec']['nodeName']}")["metadata"]["labels"].get(ZONE)
    release.upgrade(
        "--set=cluster.zones=true,updateStrategy.type=RollingUpdate,updateStrategy.rollingUpdate.partition=2",
        f"--set-json=topologySpreadConstraints={json.dumps([] if zone else anywhere)}",
    )
    release.wait(f"pod/{LAST}", "jsonpath={.status.initContainerStatuses[0].name}=zone")
    if ZONE in release.get(f"pod/{LAST}")["metadata"]["labels"]:
        release.until(zone, "exec", POD, "--", "bleepstore", "cluster", "status", "--json")
    else:
        release.until(f"this pod has no label {ZONE}", "logs", LAST, "--container=zone")
        release.helm("rollback", "s3")
        release.wait_for_rollout()


def test_gateways_without_volumes_outlive_the_root_secret(release: Release) -> None:
    """Another release is the storage service, and its sidecar is the database."""
    release.upgrade(
        "--set=buckets[0].name=blobs",
        f"""--set-json=sidecars=[{{
            "name": "rqlite", "image": "bleepstore:{TODAY.tag}", "imagePullPolicy": "Never",
            "command": ["rqlited", "-http-addr=0.0.0.0:4001", "-http-adv-addr=localhost:4001", "/tmp/rqlite"],
            "securityContext": {{"allowPrivilegeEscalation": false, "capabilities": {{"drop": ["ALL"]}}}}
        }}]""",
        name="service",
    )
    release.wait(f"pod/{SERVICE}-0", "condition=Ready")
    release.kind = "deployment"
    release.values += [
        f"mode=gateway,replicas=2,metadata.engine=raft,config.metadata.raft.urls=http://{SERVICE}-headless:4001",
        STORAGE,
    ]
    release.upgrade("--set=auth.secretKey=the-first-secret-of-root")
    keys = release.fill()
    release.uninstall()
    release.upgrade()
    release.assert_serves(keys)
    with pytest.raises(Refused, match="spare-key.*immutable"):
        release.apply()
    release.delete_pods()
    release.assert_serves(keys)
