"""Builds the images, loads them into the given cluster, and gives each test a namespace. See tests/README.md."""

from __future__ import annotations

import os
import secrets
import shlex
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest
import yaml

from tests import ROOT
from tests.packaging.helm.charts import CHART, Refused
from tests.packaging.image.conftest import BUILD_TIMEOUT_S, build, docker, minio_image
from tests.packaging.kubernetes.releases import KUBECONFIG, TODAY, Release, Version
from tests.support.components import missing_commit, require_path
from tests.support.releases import BEFORE_BLOCKS

__all__ = ["minio_image"]

LOAD = os.environ.get("BLEEPSTORE_TEST_KUBERNETES_LOAD")  # without it, the cluster must have the images already
EARLIER_COMMIT = os.environ.get("BLEEPSTORE_TEST_UPGRADE_FROM", "04733c38")


@pytest.fixture(scope="session", autouse=True)
def cluster() -> None:
    """Require the cluster, and load today's image. The target `cluster` is the default image with rqlited added."""
    require_path(os.environ.get(KUBECONFIG) or f"${KUBECONFIG}", f"set {KUBECONFIG} to a test cluster's kubeconfig")
    if LOAD:
        _load(build("cluster", f"bleepstore:{TODAY.tag}"))


@pytest.fixture(scope="session")
def earlier(tmp_path_factory: pytest.TempPathFactory) -> Version:
    return _released(EARLIER_COMMIT, "server", tmp_path_factory.mktemp("earlier"))


@pytest.fixture(scope="session")
def rolling_from(tmp_path_factory: pytest.TempPathFactory) -> Version:
    """0.28.1, from which a cluster can be upgraded pod by pod."""
    return _released(BEFORE_BLOCKS[:8], "cluster", tmp_path_factory.mktemp("rolling-from"))


def _released(commit: str, target: str, tree: Path) -> Version:
    """Return the chart and the image of an earlier release, from the repository's history."""
    # With the file modes of a checkout, the build can reuse the layers that have not changed.
    archive = subprocess.run(["git", "-c", "tar.umask=user", "archive", commit], cwd=ROOT, capture_output=True)
    if archive.returncode != 0:
        missing_commit(commit)
    subprocess.run(["tar", "-x"], input=archive.stdout, cwd=tree, check=True)
    # Without --no-deps, an old pip takes `pyjwt[crypto]` for another, unpinned package. The packages stay the same.
    dockerfile = tree / "Dockerfile"
    dockerfile.write_text(dockerfile.read_text().replace("--require-hashes", "--require-hashes --no-deps"))
    version = Version(tree / "helm/bleepstore", f"tested-at-{commit}")
    _provide(f"bleepstore:{version.tag}", f"--target={target}", str(tree))
    return version


@pytest.fixture(scope="session")
def locust(tmp_path_factory: pytest.TempPathFactory) -> str:
    """The values that select an image with the chart's version of Locust. It needs no registry."""
    tree = tmp_path_factory.mktemp("locust")
    version = yaml.safe_load((CHART / "values.yaml").read_text())["loadtest"]["image"]["tag"]
    (tree / "Dockerfile").write_text(
        f"FROM python:3.14-slim-trixie\nRUN pip install --no-cache-dir locust=={version}\n"
    )
    _provide(f"bleepstore-locust:{version}", str(tree))
    return "loadtest.image.repository=bleepstore-locust,loadtest.image.pullPolicy=Never"


@pytest.fixture(scope="session")
def minio(request: pytest.FixtureRequest) -> str:
    """The image with MinIO's server and client."""
    if LOAD:
        _load(request.getfixturevalue("minio_image"))
    return "bleepstore-tested-minio"


@pytest.fixture
def release() -> Iterator[Release]:
    """A release that is not installed yet, in a new namespace that enforces the strictest Pod Security standard."""
    made = Release(f"bleepstore-test-{secrets.token_hex(4)}")
    made.kubectl("create", "namespace", made.namespace)
    try:
        made.kubectl("label", "namespace", made.namespace, "pod-security.kubernetes.io/enforce=restricted")
        yield made
        with suppress(Refused):  # pytest shows this if the test has failed
            print(made.kubectl("get", "pods"))
            print(made.kubectl("logs", "--selector=app.kubernetes.io/instance", "--prefix", "--ignore-errors"))
    finally:
        made.kubectl("delete", "namespace", made.namespace, "--wait=false")


def _provide(image: str, *arguments: str) -> None:
    if LOAD:
        docker("build", "--network=host", "--tag", image, *arguments, timeout_s=BUILD_TIMEOUT_S)
        _load(image)


def _load(image: str) -> None:
    with tempfile.TemporaryDirectory() as directory:
        docker("save", "--output", f"{directory}/image.tar", image, timeout_s=BUILD_TIMEOUT_S)
        subprocess.run([*shlex.split(LOAD or ""), f"{directory}/image.tar"], check=True)
