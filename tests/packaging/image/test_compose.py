"""Tests for docker-compose.yaml and for Compose files that were written for MinIO.

The files run unchanged, except that they use the host's network like all containers in these tests.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests import ROOT
from tests.packaging.image.compose import Compose
from tests.packaging.image.conftest import Container, docker, wait_until_answered
from tests.support.components import require, require_engine, require_mc
from tests.support.ports import free_port
from tests.support.servers import boto_client
from tests.support.waiting import PATIENCE_S

pytestmark = pytest.mark.image

SECRET_KEY = "compose-secret-key-0123"


@pytest.fixture
def composed(image: str, tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Container]:
    folder = ROOT / getattr(request, "param", "")
    document = yaml.safe_load((folder / "docker-compose.yaml").read_text())
    service, port = document["services"]["s3"], free_port()
    del service["ports"], service["build"]
    service["volumes"] = [each.replace(".:", f"{folder}:") for each in service["volumes"]]
    service["network_mode"] = "host"
    service["environment"]["BLEEPSTORE_SERVER_PORT"] = str(port)
    file = tmp_path / "compose.yaml"
    file.write_text(yaml.safe_dump(document))
    command = [require("docker-compose"), "-p", f"bleepstore-test-{port}", "-f", str(file)]
    environ = os.environ | {
        "BLEEPSTORE_IMAGE": image,
        "BLEEPSTORE_SECRET_KEY": SECRET_KEY,
        "APP_SECRET_KEY": SECRET_KEY,
    }
    subprocess.run([*command, "up", "-d"], env=environ, check=True, capture_output=True)
    try:
        ids = subprocess.run([*command, "ps", "-q"], env=environ, check=True, capture_output=True, text=True).stdout
        yield Container(ids.strip(), port)
    finally:
        subprocess.run([*command, "down", "-v"], env=environ, check=True, capture_output=True)


def test_example_stores_objects_with_a_read_only_root_file_system(composed: Container) -> None:
    wait_until_answered(composed)
    s3 = boto_client(composed.endpoint, "bleepstore", SECRET_KEY)
    s3.create_bucket(Bucket="composed")
    s3.put_object(Bucket="composed", Key="k", Body=b"kept")
    assert s3.get_object(Bucket="composed", Key="k")["Body"].read() == b"kept"
    assert composed.inspect("{{.HostConfig.ReadonlyRootfs}}") == "true"


@pytest.mark.parametrize("composed", ["examples/compose"], indirect=True)
def test_example_with_a_state_file_needs_no_second_container(composed: Container) -> None:
    wait_until_answered(composed)
    app = boto_client(composed.endpoint, "app", SECRET_KEY)
    assert app.put_object(Bucket="uploads", Key="k")["VersionId"]
    assert b"seed object" in app.get_object(Bucket="site", Key="index.html")["Body"].read()


def test_example_requires_a_secret_key(tmp_path: Path) -> None:
    (empty := tmp_path / ".env").touch()
    environ = {name: value for name, value in os.environ.items() if not name.startswith("BLEEPSTORE_")}
    done = subprocess.run(
        [require("docker-compose"), "--env-file", str(empty), "-f", str(ROOT / "docker-compose.yaml"), "config"],
        env=environ, capture_output=True, text=True, check=False,
    )  # fmt: skip
    assert done.returncode != 0
    assert "BLEEPSTORE_SECRET_KEY" in done.stderr


# -- Compose files written for MinIO -----------------------------------------------------------------------------

MINIO = Path(__file__).parent / "minio"
# Each of these health checks is common in such files, as is an entrypoint that creates a bucket.
CHECKS = {
    "curl": ["CMD", "curl", "-f", "http://localhost:9000/minio/health/live"],
    "curl in a shell": ["CMD-SHELL", "curl -sf http://127.0.0.1:9000/minio/health/ready || exit 1"],
    "curl with options behind": ["CMD-SHELL", "curl -sf http://localhost:9000/minio/health/live -o /dev/null"],
    "mc with an alias": ["CMD-SHELL", "mc alias set local http://localhost:9000 key secret && mc ready local"],
    "mc": ["CMD", "mc", "ready", "local"],
    "bash": ["CMD-SHELL", "timeout 5s bash -c ':> /dev/tcp/127.0.0.1/9000' || exit 1"],
}


@pytest.fixture(scope="module")
def images(image: str, tmp_path_factory: pytest.TempPathFactory) -> dict[str, str]:
    """Map the file's image names to local images. Migrating users only have to change the server's image."""
    context = tmp_path_factory.mktemp("mc")
    shutil.copy(require_mc(), context / "mc")
    (context / "Dockerfile").write_text(
        "FROM python:3.14-slim-trixie\nCOPY mc /usr/bin/mc\nRUN chmod 0755 /usr/bin/mc\n"
    )
    docker("build", "--network=host", "-t", "bleepstore-tested-mc", str(context))
    context = tmp_path_factory.mktemp("app")
    shutil.copy(MINIO / "app.py", context / "app.py")
    lines = [
        f"FROM {image}",
        "COPY app.py /app.py",
        'ENTRYPOINT ["/opt/bleepstore/bin/python", "/app.py"]',
        "CMD []",
        "HEALTHCHECK NONE",
    ]
    (context / "Dockerfile").write_text("\n".join(lines))
    docker("build", "--network=host", "-t", "bleepstore-tested-app", str(context))
    return {
        "minio/minio:latest": image,
        "minio/mc:latest": "bleepstore-tested-mc",
        "app:latest": "bleepstore-tested-app",
    }


@pytest.mark.parametrize("check", CHECKS)
def test_minio_compose_file_runs_with_the_bleepstore_image(images: dict[str, str], tmp_path: Path, check: str) -> None:
    document = yaml.safe_load((MINIO / "docker-compose.yaml").read_text())
    document["services"]["minio"]["healthcheck"]["test"] = CHECKS[check]
    with up(document, images, tmp_path) as compose:
        said = compose("logs", "--no-color", "app")
        assert "the application is content" in said, said
        assert compose.status(":9001/docs") == 200


@pytest.mark.parametrize("file", ["users", "access-keys"])
def test_users_created_with_mc_admin_in_a_compose_file_work(images: dict[str, str], tmp_path: Path, file: str) -> None:
    """The application uses the keys of a user that `mc admin` created."""
    document = yaml.safe_load((MINIO / f"{file}.yaml").read_text())
    with up(document, images, tmp_path) as compose:
        assert "the application is content" in compose("logs", "--no-color", "app")


def test_directory_created_by_the_entrypoint_becomes_a_bucket(images: dict[str, str], tmp_path: Path) -> None:
    document = yaml.safe_load((MINIO / "docker-compose.yaml").read_text())
    server = document["services"]["minio"]
    del server["command"]
    server["volumes"] = ["./data:/data"]  # the engine creates the directory, owned by root
    server["entrypoint"] = ["sh", "-c", "mkdir -p /data/uploads && /usr/bin/minio server /data"]
    makes = document["services"]["createbuckets"]
    makes["entrypoint"] = makes["entrypoint"].replace("/usr/bin/mc mb --ignore-existing myminio/uploads;", "")
    with up(document, images, tmp_path) as compose:
        assert "the application is content" in compose("logs", "--no-color", "app")


@contextmanager
def up(document: dict[str, Any], images: dict[str, str], directory: Path) -> Iterator[Compose]:
    """Start the Compose file, and wait until its application container has exited.

    The host's network requires two changes: free ports, and a host name that the engine's own network would have
    resolved. Health checks also get the time that they need on a busy machine.
    """
    ports = {"9000": str(free_port()), "9001": str(free_port())}
    for service in document["services"].values():
        service["image"] = images[service["image"]]
        service["network_mode"], service["extra_hosts"] = "host", ["minio:127.0.0.1"]
        service.pop("ports", None)
        if "healthcheck" in service:
            service["healthcheck"]["timeout"] = f"{PATIENCE_S:.0f}s"
        given = service.get("environment", {})
        variables = given if isinstance(given, dict) else dict(each.split("=", 1) for each in given)
        service["environment"] = variables | {"BLEEPSTORE_SERVER_PORT": ports["9000"]}
    text = re.sub(r"(?<=[:/])900[01]\b", lambda found: ports[found.group()], yaml.safe_dump(document, width=1_000))
    file = directory / "compose.yaml"
    file.write_text(text)
    compose = Compose([require("docker-compose"), "-p", f"bleepstore-minio-{ports['9000']}", "-f", str(file)], ports)
    try:
        compose("up", "-d")
        subprocess.run([require_engine(), "wait", compose("ps", "-q", "app").strip()], check=True, capture_output=True)
        yield compose
    finally:
        compose("down", "-v")
