"""A cluster, and gateways that share a database."""

from __future__ import annotations

import pytest

from tests.helm.charts import Refused
from tests.kubernetes.releases import NAME, POD, TIMEOUT_S, TODAY, Release, Version

pytestmark = pytest.mark.image

CLUSTER = "mode=cluster,replicas=3,cluster.antiAffinity=none"
LAST = f"{NAME}-2"


def wait_until_whole(release: Release) -> None:
    release.exec("bleepstore", "cluster", "status", "--wait", str(TIMEOUT_S), pod=POD)


def test_a_cluster_upgrades_replaces_a_volume_and_rolls_back(release: Release, earlier: Version) -> None:
    release.values.append(CLUSTER)
    release.upgrade(to=earlier)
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


def test_gateways_without_volumes_outlive_the_root_secret(release: Release) -> None:
    """Another release is the storage service, and its sidecar is the database."""
    service = "service-bleepstore"
    release.upgrade(
        "--set=buckets[0].name=blobs",
        f"""--set-json=sidecars=[{{
            "name": "rqlite", "image": "bleepstore:{TODAY.tag}", "imagePullPolicy": "Never",
            "command": ["rqlited", "-http-addr=0.0.0.0:4001", "-http-adv-addr=localhost:4001", "/tmp/rqlite"],
            "securityContext": {{"allowPrivilegeEscalation": false, "capabilities": {{"drop": ["ALL"]}}}}
        }}]""",
        name="service",
    )
    release.wait(f"pod/{service}-0", "condition=Ready")
    release.kind = "deployment"
    release.values += [
        f"mode=gateway,replicas=2,metadata.engine=raft,config.metadata.raft.urls=http://{service}-headless:4001",
        f"storage.backend=aws,storage.aws.endpointUrl=http://{service}:9000,storage.aws.usePathStyle=true",
        f"storage.aws.bucket=blobs,storage.aws.region=us-east-1,storage.aws.existingSecret={service}-auth",
        "storage.aws.accessKeyIdKey=access-key,storage.aws.secretAccessKeyKey=secret-key",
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
