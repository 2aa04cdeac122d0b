"""A release with one pod, from its installation to the loss of its keys."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from tests.packaging.helm.charts import MAJORS, Refused
from tests.packaging.kubernetes.releases import NAME, POD, TODAY, Release, Version
from tests.system.server.certificates import self_signed

pytestmark = pytest.mark.image

MISTYPED = replace(TODAY, tag="mistyped")
IMMUTABLE = (
    "mode=cluster,replicas=3",
    "persistence.size=2Gi",
    "persistence.storageClass=other",
    "persistence.existingClaim=other",
    "persistence.accessModes={ReadWriteOncePod}",
    "podManagementPolicy=OrderedReady",
    "service.clusterIP=None",
    "persistence.subPath=other",
    "fullnameOverride=other",
    "metadata.engine=local",
    "storage.backend=sqlite",
)
ZERO_AN_INDEX = """
import apsw
database = apsw.Connection("/data/metadata.db")
size = database.pragma("page_size")
page = database.execute("SELECT min(rootpage) FROM sqlite_schema WHERE type = 'index' AND tbl_name = 'versions'").get
database.close()
with open("/data/metadata.db", "r+b") as file:
    file.seek((page - 1) * size)
    file.write(bytes(size))
"""


def test_a_new_release_survives_mistakes_and_reinstallation(release: Release) -> None:
    release.values.append("persistence.size=1.5Gi")  # Kubernetes spells it differently
    release.upgrade()
    keys = release.fill()
    for major in MAJORS:
        assert replace(release, helm_major=major).helm("test", "s3", "--logs").count(": passed") == 3

    before = release.get("configmaps,secrets")
    for change in IMMUTABLE:
        with pytest.raises(Refused, match=f"{change.partition('=')[0]}: "):
            release.upgrade(f"--set={change},domain=changed.example.com")
    assert release.get("configmaps,secrets") == before

    release.upgrade("--no-hooks", to=MISTYPED)
    release.wait(f"pod/{POD}", "jsonpath={.spec.containers[0].image}=bleepstore:mistyped")
    release.helm("rollback", "s3")
    release.assert_serves(keys)

    root = release.get(f"secret/{NAME}-auth")["data"]
    release.uninstall()
    release.upgrade()
    release.assert_serves(keys)
    assert release.get(f"secret/{NAME}-auth")["data"] == root


@pytest.mark.parametrize("major", MAJORS)
def test_an_earlier_release_upgrades_and_rolls_back(major: int, release: Release, earlier: Version) -> None:
    release.helm_major = major
    release.upgrade(to=earlier)
    keys = release.fill()
    before = release.get(f"statefulset/{NAME}")["spec"]
    with pytest.raises(Refused, match="pre-upgrade"):
        release.upgrade("--timeout=2s", to=MISTYPED)
    assert release.get(f"statefulset/{NAME}")["spec"] == before
    release.upgrade("--reuse-values")
    release.assert_serves(keys)
    release.helm("rollback", "s3", "1")
    release.assert_serves(keys)


def test_rendering_without_the_cluster_upgrades_and_never_locks_the_store(release: Release, earlier: Version) -> None:
    root = "--set=auth.secretKey=the-first-secret-of-root"
    release.apply(root, to=earlier)
    keys = release.fill()
    for version in (replace(TODAY, tag=earlier.tag), TODAY):
        release.apply(root, to=version)
        release.assert_serves(keys)
    for _ in range(2):
        release.apply()  # each rendering generates another secret
        release.delete_pods()
        release.assert_serves(keys)


def test_the_steps_of_the_manual_recover_from_a_lost_key(release: Release) -> None:
    release.upgrade("--set=auth.secretKey=the-secret-that-gets-lost")
    keys = release.fill()
    release.exec("rm", "/data/spare-identity-key")
    release.uninstall()
    release.upgrade()
    release.until("bleepstore reset-identity-key", "logs", POD)

    with release.stopped() as run:
        assert keys[0] in run("bleepstore", "reset-identity-key")
    release.assert_serves([])

    release.upgrade(
        "--set=extraEnv[0].name=BLEEPSTORE_AUTH_FORMER_IDENTITY_KEY,extraEnv[0].value=the-secret-that-gets-lost"
    )
    release.assert_serves(keys)


def test_the_steps_of_the_manual_restore_a_scheduled_backup_after_the_volume_is_lost(release: Release) -> None:
    release.claim("backups")
    release.upgrade()
    keys = release.fill()
    release.upgrade("--set=backup.existingClaim=backups")
    release.until("backup.finished", "logs", POD)

    release.kubectl("scale", "statefulset", NAME, "--replicas=0")
    release.kubectl("delete", "pvc", f"data-{POD}")
    release.kubectl("scale", "statefulset", NAME, "--replicas=1")
    release.until("backup.failed", "logs", POD)  # the empty store must leave the repository alone
    with release.stopped() as run:
        run("sh", "-c", 'cd /data && mv -t "$(mktemp -d old.XXXX)" metadata.db* objects')
        run("bleepstore", "restore", "/backup")
    release.assert_serves(keys)


def test_the_steps_of_the_manual_salvage_a_damaged_database(release: Release) -> None:
    release.upgrade()
    keys = release.fill()
    with release.stopped() as run:
        run("python", "-c", ZERO_AN_INDEX)
        run("bleepstore", "salvage")
        run("bleepstore", "salvage", "--accept")
    release.assert_serves(keys)


def test_a_renewed_certificate_is_served_without_a_signal(release: Release, tmp_path: Path) -> None:
    def issue() -> str:
        pem = self_signed(tmp_path)
        flags = (f"--from-file=tls.crt={pem}", f"--from-file=tls.key={pem}", "--dry-run=client", "--output=json")
        release.kubectl("apply", "-f-", stdin=release.kubectl("create", "secret", "generic", "certificate", *flags))
        return pem.read_text().partition("-----BEGIN CERTIFICATE-----")[2]

    def wait_for(certificate: str) -> None:
        for port in (9000, 9003):
            program = f"import ssl; print(ssl.get_server_certificate(('127.0.0.1', {port})))"
            release.until(certificate, "exec", POD, "--", "python", "-c", program)

    first = issue()
    release.upgrade("--set=tls.enabled=true,tls.existingSecret=certificate,grpc.enabled=true")
    release.wait_for_rollout()
    wait_for(first)
    second = issue()
    release.kubectl("annotate", "pod", POD, "renewed=true")  # the kubelet updates the files now, not within a minute
    wait_for(second)
    release.helm("test", "s3", f"--filter=name={NAME}-test-presign")
    release.wait_for_rollout()

    # The certificate is its own CA, so it also serves as the client's.
    release.upgrade(
        "--set=tls.enabled=true,tls.existingSecret=certificate",
        "--set=tls.clientCaSecret=certificate,tls.clientCaKey=tls.crt,tls.clientCertSecret=certificate",
    )
    release.wait_for_rollout()
    release.exec("bleepstore", "healthcheck")
    release.exec("bleepstore", "admin", "status")
    release.helm("test", "s3", f"--filter=name={NAME}-test-presign")


def test_four_workers_run_locust_and_select_within_the_default_memory_limit(release: Release, locust: str) -> None:
    release.upgrade(f"--set={locust},loadtest.enabled=true,loadtest.runTime=10s,config.server.workers=4")
    release.wait_for_rollout()
    job = f"job/{NAME}-loadtest-1"
    release.wait(job, "jsonpath={.status.conditions[0].status}=True")
    assert not release.get(job)["status"].get("failed"), release.kubectl("logs", job)
    assert "Aggregated" in release.kubectl("logs", job)
    release.client("select")
    # In each pair, the first file is that of cgroup v2, and the second that of v1.
    peak = release.exec("sh", "-c", "cd /sys/fs/cgroup; cat memory.peak || cat memory/memory.max_usage_in_bytes || :")
    print("peak bytes, with the page cache:", peak)
    assert "oom_kill 0" in release.exec(
        "sh", "-c", "cd /sys/fs/cgroup; cat memory.events || cat memory/memory.oom_control"
    )
    release.wait_for_rollout()


def test_a_claim_is_served_as_an_origin_and_keeps_its_owner(release: Release) -> None:
    """A first release with another fsGroup fills the claim."""
    release.claim("photos")
    release.upgrade(
        "--set=extraVolumes[0].name=photos,extraVolumes[0].persistentVolumeClaim.claimName=photos",
        "--set=extraVolumeMounts[0].name=photos,extraVolumeMounts[0].mountPath=/origins/nas",
        "--set=podSecurityContext.fsGroup=4321",
    )
    release.wait_for_rollout()
    release.exec("sh", "-c", "cd /origins/nas && echo first > a.txt && chgrp 4321 a.txt && chmod 644 a.txt")

    release.upgrade(
        "--set=origins.nas.attachAs=photos,origins.nas.volume.persistentVolumeClaim.claimName=photos",
        "--set=buckets[0].name=photos,buckets[0].policy=download",
    )
    release.wait_for_rollout()
    release.until("origin.scanned", "logs", POD)
    fetch = "from urllib.request import urlopen; print(urlopen('http://127.0.0.1:9000/photos/a.txt').read().decode())"
    assert release.exec("python", "-c", fetch).strip() == "first"
    assert release.exec("stat", "--format=%g %a", "/origins/nas/a.txt").strip() == "4321 644"
