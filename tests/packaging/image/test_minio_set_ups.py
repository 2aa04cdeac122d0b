"""The ways in which projects start MinIO, each from a Compose file in minio/set_ups/.

Only the images are replaced. Most files also run on the real MinIO and its client, which shows that they are right.
"""

from __future__ import annotations

import json
import os
import re
import shlex
import subprocess
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.error import HTTPError

import pytest
import yaml
from botocore.exceptions import ClientError

from tests.packaging.image.compose import Compose
from tests.packaging.image.conftest import BODY, Container, Run, docker, wait_until_healthy, wait_until_ready
from tests.packaging.image.privileges import USER, refusal, users
from tests.support.components import require, require_engine
from tests.support.servers import boto_client
from tests.support.waiting import PATIENCE_S, eventually, wait_until

pytestmark = pytest.mark.image

SET_UPS = Path(__file__).parent / "minio/set_ups"
also_on_minio = pytest.mark.parametrize("images", ["image", "minio_image"], indirect=True)


@dataclass
class Project:
    compose: Compose
    file: Path
    images: dict[str, str]
    network: str

    def up(self, name: str, port: int = 9000) -> Container:
        """Start a set-up, and return the server's container."""
        document = yaml.safe_load((SET_UPS / f"{name}.yaml").read_text())
        for service in document["services"].values():
            service |= {"image": self.images[service["image"]], "network_mode": self.network}
            if "healthcheck" in service:  # a busy machine must not fail the check
                service["healthcheck"] |= {"timeout": f"{PATIENCE_S:.0f}s", "retries": 1_000}
        self.file.write_text(yaml.safe_dump(document))
        self.compose("up", "-d")
        return self.container("minio", port)

    def container(self, service: str, port: int = 0) -> Container:
        return Container(self.compose("ps", "-q", service).strip(), port)

    def finish_setup(self, status: str = "0") -> str:
        """Wait until the second container has ended for good, and return its output."""
        setup = self.container("setup")
        wait_until(lambda: setup.inspect("{{.State.Status}}") == "exited", "the set-up container")
        assert setup.inspect("{{.State.ExitCode}}") == status, setup.logs()
        return setup.logs()


@pytest.fixture
def images(request: pytest.FixtureRequest) -> dict[str, str]:
    tag = request.getfixturevalue(getattr(request, "param", "image"))
    return dict.fromkeys(("minio/minio", "minio/mc", "bitnami/minio"), tag)


@pytest.fixture
def project(images: dict[str, str], network: str, tmp_path: Path) -> Iterator[Project]:
    file = tmp_path / "compose.yaml"
    compose = Compose([require("docker-compose"), "-p", f"bleepstore-{network[-12:]}", "-f", str(file)], {})
    yield Project(compose, file, images, network)
    compose("down", "-v", "-t", "0")


def client(server: Container, keys: tuple[str, str] = ("admin", "password"), **options: Any) -> Any:
    """Return a client once the server is ready, and has passed its own or the image's health check."""
    wait_until_ready(server)
    if server.inspect("{{json .State.Health}}") != "null":
        wait_until_healthy(server)
    return boto_client(server.endpoint, *keys, **options)


def round_trip(s3: Any, **options: str) -> Any:
    stored = s3.put_object(Bucket="uploads", Key="k", Body=BODY, **options)
    assert s3.get_object(Bucket="uploads", Key="k")["Body"].read() == BODY
    return stored


def get(server: Container, url: str) -> bytes:
    """Send a request for any host name to the server."""
    host, _, path = url.removeprefix("http://").partition("/")
    request = urllib.request.Request(f"{server.endpoint}/{path}", headers={"Host": host})
    with urllib.request.urlopen(request, timeout=PATIENCE_S) as answer:
        return bytes(answer.read())


def get_by_link(server: Container, style: str, region: str = "us-east-1") -> bytes:
    """Use a presigned URL, because boto3 would correct a region that the server refuses."""
    options = {"s3": {"addressing_style": style}, "signature_version": "s3v4", "region": region}
    s3 = boto_client(f"http://minio:{server.port}", "admin", "password", **options)
    url = s3.generate_presigned_url("get_object", {"Bucket": "uploads", "Key": "k"})
    assert url.startswith("http://uploads.minio:") == (style == "virtual")
    return get(server, url)


def data_of(user: int, group: int, tmp_path: Path, mode: int = 0o755) -> Path:
    (data := tmp_path / "data").mkdir()
    os.chown(data, user, group)
    data.chmod(mode)
    return data


@also_on_minio
@pytest.mark.parametrize(
    ("name", "port"),
    [("library", 9000), ("library-without-console", 9000), ("other-port", 4566), ("empty-certs-dir", 9001),
     ("program", 9002)],
)  # fmt: skip
def test_server_alone_is_healthy_and_serves(project: Project, name: str, port: int) -> None:
    s3 = client(server := project.up(name, port))
    get(server, "localhost/minio/health/live")
    s3.create_bucket(Bucket="uploads")
    round_trip(s3)


def test_request_succeeds_as_soon_as_the_api_line_is_on_standard_error(project: Project) -> None:
    server = project.up("library")
    logs = [require_engine(), "logs", server.id]
    wait_until(lambda: b"API: http" in subprocess.run(logs, capture_output=True, check=True).stderr, "the line")
    boto_client(server.endpoint, "admin", "password").create_bucket(Bucket="uploads")


@also_on_minio
@pytest.mark.parametrize(("name", "port"), [("mkdir-first", 9002), ("old-path", 9000), ("mc-beside-the-server", 9002)])
def test_entrypoint_creates_the_bucket(project: Project, name: str, port: int) -> None:
    s3 = client(project.up(name, port))
    assert eventually(lambda: s3.list_buckets()["Buckets"])
    round_trip(s3)


@also_on_minio
@pytest.mark.parametrize(("name", "port"), [("config-dir", 9000), ("folders-after-the-start", 3200)])
def test_second_container_creates_the_bucket(project: Project, name: str, port: int) -> None:
    s3 = client(project.up(name, port))
    project.finish_setup()
    round_trip(s3)


@also_on_minio
def test_master_key_and_public_metrics_work_among_foreign_variables(project: Project) -> None:
    s3 = client(server := project.up("variables"))
    s3.create_bucket(Bucket="uploads")
    assert round_trip(s3, ServerSideEncryption="AES256")["ServerSideEncryption"] == "AES256"
    assert b"minio_" in get(server, "localhost/minio/v2/metrics/cluster")


@also_on_minio
def test_user_1000_gets_a_versioned_bucket(project: Project, tmp_path: Path) -> None:
    data_of(1000, 1000, tmp_path)
    s3 = client(project.up("user-1000"))
    project.finish_setup()
    assert round_trip(s3)["VersionId"] != "null"


@also_on_minio
def test_domain_works_and_an_idle_second_container_is_not_unhealthy(project: Project) -> None:
    s3, setup = client(server := project.up("domain", 9002)), project.container("setup")
    wait_until(lambda: "finished" in setup.logs(), "the set-up container")
    round_trip(s3)
    assert get_by_link(server, "virtual") == BODY
    if setup.inspect("{{json .State.Health}}") != "null":  # `docker compose up --wait` waits for this
        wait_until_healthy(setup)


def test_health_check_passes_without_a_server_only_if_mc_alone_has_run(run: Run, image: str, network: str) -> None:
    container = run("--entrypoint=sleep", command=("infinity",), network=network)
    check = shlex.join(json.loads(docker("inspect", "--format", "{{json .Config.Healthcheck.Test}}", image))[1:])

    def passes(line: str) -> bool:
        return docker("exec", container.id, "sh", "-c", f"{line} && echo passed", check=False).endswith("passed")

    assert not passes(check)
    assert passes("mc alias set store http://minio:9000 admin password --api s3v4")
    assert passes(check)
    assert not passes("mc ping store")
    docker("exec", "-d", container.id, "sh", "-c", "echo $$ > /tmp/pid; exec bleepstore serve")
    wait_until_ready(container)
    assert passes("kill $(cat /tmp/pid)")
    assert eventually(lambda: not passes(check))


@also_on_minio
def test_pod_and_jobs_of_minios_chart(project: Project, tmp_path: Path) -> None:
    data_of(0, 1000, tmp_path, 0o2775)  # as with fsGroup
    server = project.up("chart")
    project.finish_setup()
    round_trip(s3 := client(server, ("webapp", "webapp-secret")))
    assert get(server, "localhost/uploads/k") == BODY
    assert s3.get_object_lock_configuration(Bucket="locked")["ObjectLockConfiguration"]["ObjectLockEnabled"]


@pytest.mark.parametrize("is_real_client", [False, True])
def test_script_adds_users_and_files_but_needs_the_real_client_for_links(
    project: Project, minio_image: str, *, is_real_client: bool
) -> None:
    if is_real_client:
        project.images["minio/mc"] = minio_image
    server = project.up("users-and-links")
    said = project.finish_setup("0" if is_real_client else "2")
    round_trip(s3 := client(server, ("webapp", "webapp-secret"), region="eu-west-1"))
    assert get_by_link(server, "virtual", "eu-west-1") == BODY
    seed = s3.get_object(Bucket="uploads", Key="seed/passwd")["Body"].read()
    if is_real_client:
        assert get(server, re.findall(r"Share: (\S+)", said)[0]) == seed
    else:
        assert "does not have the command `share`" in said


def test_bitnami_container_passes_its_check_with_curl(project: Project) -> None:
    s3 = client(project.up("bitnami-check"), ("minioadmin", "minioadmin"))
    s3.create_bucket(Bucket="uploads")
    round_trip(s3)


def test_bitnami_service_has_its_default_bucket(project: Project) -> None:
    round_trip(client(project.up("bitnami-service"), ("123456", "12345678")))


@pytest.mark.parametrize(("owner", "runs_as"), [(0, USER), (1001, 1001)])
def test_bitnami_volume_keeps_the_data(project: Project, tmp_path: Path, owner: int, runs_as: int) -> None:
    data_of(owner, 0, tmp_path)
    round_trip(client(server := project.up("bitnami-volume")))
    assert get_by_link(server, "path", "local-01") == BODY
    assert users(server) == {str(runs_as)}
    docker("exec", server.id, "bleepstore", "fsck")
    project.compose("down", "-v")
    assert client(project.up("bitnami-volume")).get_object(Bucket="uploads", Key="k")["Body"].read() == BODY


# -- What does not work as with MinIO ----------------------------------------------------------------------------


def test_start_without_keys_is_refused(project: Project) -> None:
    assert "MINIO_ROOT_PASSWORD" in refusal(project.up("no-keys"))


def test_bitnami_service_has_no_alias_for_root_and_only_one_region(project: Project) -> None:
    wait_until_ready(server := project.up("bitnami-alias"))
    round_trip(boto_client(server.endpoint, "admin", "password"))
    assert get_by_link(server, "path") == BODY
    with pytest.raises(HTTPError, match="400"):  # without a volume, nothing shows that the file is for Bitnami's image
        get_by_link(server, "path", "local-01")
    assert eventually(lambda: "mc alias set" in server.inspect("{{json .State.Health.Log}}"))
    assert server.inspect("{{.State.Health.Status}}") != "healthy"


def test_folder_made_after_the_start_becomes_a_bucket_only_at_the_next_start(project: Project) -> None:
    """A hook such as Kubernetes' postStart therefore works only if it is faster than the server."""
    s3 = client(server := project.up("library"))
    docker("exec", server.id, "mkdir", "/data/uploads")
    with pytest.raises(ClientError, match="NoSuchBucket"):
        round_trip(s3)
    docker("restart", server.id)
    round_trip(client(server))
