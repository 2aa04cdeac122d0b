"""`persistence.existingClaim` with a claim that MinIO has filled, as MinIO's chart and Bitnami's run it."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial

import pytest

from tests.packaging.kubernetes.releases import NAME, POD, Release

pytestmark = pytest.mark.image

ROOT_USER, ROOT_PASSWORD = "minio-root", "the-password-of-minio"
ALIAS = f"until mc alias set it http://127.0.0.1:9000 {ROOT_USER} {ROOT_PASSWORD} && mc ready it; do sleep 1; done\n"
FILL = """
mc mb it/kept it/many
python -c "import hashlib, sys; sys.stdout.buffer.write(hashlib.shake_128().digest(300_000))" | mc pipe it/kept/object
mkdir /tmp/many && cd /tmp/many && seq 2000 | split -l 1 -a 3 && mc mirror --quiet . it/many
mc admin user add it bob bob-secret-text
mc admin policy attach it readwrite --user bob
"""
# The content of each of MinIO's files, and its owner and mode, each as one digest.
FILES = "cd {} && find . -path ./.bleepstore -prune -o -path ./lost+found -prune -o -type f {} | sort | sha256sum"
CONTENT, OWNERS = "-exec sha256sum {} +", "-printf '%p %U %G %m\\n'"


@contextmanager
def minio_pod(
    release: Release, image: str, user: int, mount: dict[str, str], *command: str
) -> Iterator[Callable[[str], str]]:
    """Run a pod on the claim, and yield a function that runs a script there."""
    container = {
        "name": "minio", "image": image, "imagePullPolicy": "Never", "command": command,
        "env": [{"name": "MINIO_ROOT_USER", "value": ROOT_USER}, {"name": "MINIO_ROOT_PASSWORD", "value": ROOT_PASSWORD}],
        "volumeMounts": [{"name": "data", **mount}],
        "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}},
    }  # fmt: skip
    container["env"] += [{"name": "HOME", "value": "/tmp"}, {"name": "MINIO_BROWSER", "value": "off"}]
    context = {
        "runAsNonRoot": True, "runAsUser": user, "runAsGroup": user, "fsGroup": user,
        "fsGroupChangePolicy": "OnRootMismatch", "seccompProfile": {"type": "RuntimeDefault"},
    }  # fmt: skip
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "minio"}}]
    spec = {"containers": [container], "securityContext": context, "volumes": volumes, "enableServiceLinks": False}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "minio"}, "spec": spec}
    release.kubectl("apply", "-f-", stdin=json.dumps(pod))
    release.wait("pod/minio", "condition=Ready")
    yield partial(release.exec, "sh", "-ec", pod="minio")
    release.kubectl("delete", "pod", "minio", "--grace-period=3")


@pytest.mark.parametrize(
    ("user", "path", "sub_path", "keeps_owners"),
    [
        pytest.param(1000, "/export", "", False, id="MinIO's chart, and our user"),
        pytest.param(1001, "/bitnami/minio/data", "drive", True, id="Bitnami's chart with a subPath, and its user"),
    ],
)
def test_the_claim_is_taken_over_and_minio_can_return(
    release: Release, minio: str, user: int, path: str, sub_path: str, keeps_owners: bool
) -> None:
    on_claim = partial(minio_pod, release, minio, user, {"mountPath": path, "subPath": sub_path})
    listings = [CONTENT, OWNERS] if keeps_owners else [CONTENT]
    release.claim("minio")
    with on_claim("minio", "server", path) as run:
        run(ALIAS + FILL)
    with on_claim("sleep", "infinity") as run:
        before = [run(FILES.format(path, each)) for each in listings]

    keys = f"--from-literal=rootUser={ROOT_USER}", f"--from-literal=rootPassword={ROOT_PASSWORD}"
    release.kubectl("create", "secret", "generic", "minio", *keys)
    release.values += [
        f"persistence.existingClaim=minio,persistence.subPath={sub_path}",
        "auth.existingSecret=minio,auth.accessKeyKey=rootUser,auth.secretKeyKey=rootPassword",
        "users[0].accessKey=eve,users[0].secretKey=eve-secret-text,users[0].policy=readwrite",
        *(f"podSecurityContext.{name}={user}" for name in ("runAsUser", "runAsGroup", "fsGroup") if keeps_owners),
    ]
    release.upgrade()
    release.assert_serves(["bob", "bob-secret-text"])
    assert '"files_not_copied": 0' in release.kubectl("logs", POD).replace("files_not_copied=", '"files_not_copied": ')
    release.wait_for_jobs()
    assert release.working("bob", "eve") == {"bob", "eve"}
    with release.undisturbed():
        release.helm("test", "s3", f"--filter=name={NAME}-test-list")

    release.upgrade("--set=auth.existingSecret=,auth.secretKey=another-secret-of-root")
    release.assert_serves(["bob", "bob-secret-text"])
    assert [release.exec("sh", "-c", FILES.format("/data", each)) for each in listings] == before

    release.uninstall()
    with on_claim("minio", "server", path) as run:
        assert run(f"{ALIAS} mc ls it/many | wc -l").split()[-1] == "2000"
