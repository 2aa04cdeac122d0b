"""Tests the image's target `cluster`: its contents, a store on several disks, and docker-compose.cluster.yaml."""

from __future__ import annotations

import os
import re
import secrets
import shutil
import subprocess
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any

import pytest
import yaml

from bleepstore.cluster.voters import build
from release import sbom
from tests import ROOT
from tests.packaging.image.compose import Compose
from tests.packaging.image.conftest import (
    BODY,
    SECRET_KEY,
    Container,
    Run,
    docker,
    put_and_get,
    wait_until_healthy,
    writable_by_all,
)
from tests.packaging.image.privileges import USER, owners, refusal, users
from tests.support.components import require, require_root
from tests.support.ports import free_port
from tests.support.servers import boto_client
from tests.support.waiting import PATIENCE_S, wait_until

pytestmark = pytest.mark.image

COMPOSE_FILE = ROOT / "docker-compose.cluster.yaml"
DRIVES = ("server", "/disk{1...4}")
PATIENT = f"{PATIENCE_S:.0f}s"  # for health checks on a busy machine


def test_the_image_has_the_tested_rqlited_and_a_licence_for_each_module(cluster_image: str) -> None:
    def shell(script: str) -> str:
        return docker("run", "--rm", "--network=none", "--user=1234", "--entrypoint=sh", cluster_image, "-ec", script)

    assert shell("rqlited -version 2>&1").startswith(f"rqlited {build.VERSION} ")
    require("go")
    bill = sbom.bill_of_materials("")
    sbom.add_rqlited(bill, ROOT / "rqlite")
    modules = {f"{each['name']}@{each['version']}" for each in bill["components"]}
    licensed = shell("cd /usr/local/share/doc/rqlited; dirname $(find * -name 'LICEN*' -readable)").splitlines()
    assert f"{sbom.RQLITE}@v{build.RELEASE}" in modules
    assert {each for each in licensed if not each.startswith("go@")} == modules


# -- Several disks -----------------------------------------------------------------------------------------------


@pytest.fixture
def disks(tmp_path: Path) -> list[Path]:
    """Return four directories like freshly formatted disks."""
    require_root()
    made = [tmp_path / f"disk{number}" for number in range(1, 5)]
    for disk in made:
        disk.mkdir(0o755)
        (disk / "lost+found").mkdir(0o700)
    return made


@cache
def voters_address() -> str:
    """Return the address of the voters, which take seven ports and must keep them across restarts."""
    first, _, _ = (free_port() for _ in range(3))
    return f"127.0.0.1:{first}"


def on_disks(run: Run, disks: list[Path], command: tuple[str, ...] = DRIVES, **environ: Any) -> Container:
    mounts = [f"--volume={disk}:/{disk.name}" for disk in disks]
    return run("--read-only", *mounts, command=command, BLEEPSTORE_CLUSTER_BIND_ADDR=voters_address(), **environ)


def wait_until_ready(container: Container) -> None:
    def is_ready() -> bool:
        assert container.inspect("{{.State.Running}}") == "true", container.logs()
        return docker("exec", container.id, "sh", "-c", "bleepstore healthcheck && echo ready", check=False) == "ready"

    wait_until(is_ready, "the container to be ready", 4 * PATIENCE_S)


@pytest.mark.parametrize("owner", [0, 1234])
def test_a_new_container_serves_from_three_of_four_disks(
    run: Run, cluster_image: str, disks: list[Path], owner: int
) -> None:
    for disk in disks:
        os.chown(disk, owner, owner)
    container = on_disks(run, disks, tag=cluster_image)
    wait_until_ready(container)
    put_and_get(container)
    assert users(container) == {str(owner or USER)}
    docker("rm", "-f", "-v", container.id)
    shutil.rmtree(disks[0])  # the engine creates an empty directory in its place
    container = on_disks(run, disks, tag=cluster_image)
    wait_until_ready(container)
    assert container.client().get_object(Bucket="in-a-container", Key="k")["Body"].read() == BODY


def test_the_default_image_uses_several_disks_only_with_another_engine(run: Run, disks: list[Path]) -> None:
    assert "--target cluster" in refusal(on_disks(run, disks))
    container = on_disks(run, disks, BLEEPSTORE_METADATA_ENGINE="sqlite")
    wait_until_ready(container)
    put_and_get(container)
    assert list(disks[3].glob("fragments/2+2/*/*/*"))


def test_a_disk_with_other_files_is_not_changed(run: Run, cluster_image: str, disks: list[Path]) -> None:
    (disks[1] / ".minio.sys").mkdir()
    before = owners(disks[1])
    assert "/disk2" in refusal(on_disks(run, disks, tag=cluster_image))
    assert owners(disks[1]) == before


def test_disks_that_a_file_names_are_not_changed(run: Run, disks: list[Path], tmp_path: Path) -> None:
    (folder := tmp_path / "config").mkdir()
    (folder / "b.yaml").write_text("storage: {backend: erasure, erasure: {disks: ['/disk{1...4}']}}")
    before = owners(disks[0])
    assert "/disk1" in refusal(on_disks(run, [*disks, folder], ("serve", "--config", "/config/b.yaml")))
    assert owners(disks[0]) == before


@pytest.mark.parametrize("owner", [0, 1234])
@pytest.mark.parametrize(("link", "target"), [("cluster", "/other/cluster"), ("above", "/other")])
def test_a_link_in_the_data_directory_gives_no_rights(
    run: Run, tmp_path: Path, link: str, target: str, owner: int
) -> None:
    require_root()
    data, other = writable_by_all(tmp_path / "data"), tmp_path / "other"
    (other / "cluster").mkdir(0o755, parents=True)
    os.chown(other / "cluster", owner, owner)
    (data / link).symlink_to(target)
    before = owners(other)
    environ = node_settings("/data/cluster" if link == "cluster" else "/data/above/cluster")
    assert "Permission denied" in refusal(run(f"--volume={data}:/data", f"--volume={other}:/other", **environ))
    assert owners(other) == before


def node_settings(directory: str) -> dict[str, Any]:
    """Return the variables of a node whose only peer never starts."""
    own, absent = (f"127.0.0.1:{free_port()}" for _ in range(2))
    settings = {"DATA_DIR": directory, "BIND_ADDR": own, "PEERS": f"{own},{absent}", "SECRET": secrets.token_hex(32)}
    return {f"BLEEPSTORE_CLUSTER_{name}": value for name, value in settings.items()}


def test_a_node_that_waits_is_healthy_and_can_use_a_volume_of_root(
    run: Run, cluster_image: str, tmp_path: Path
) -> None:
    require_root()
    container = run(
        "--read-only",
        f"--health-timeout={PATIENT}",
        f"--volume={tmp_path / 'node'}:/node",
        tag=cluster_image,
        **node_settings("/node"),
    )
    wait_until_healthy(container)
    assert "waiting for all nodes" in container.logs()
    assert (tmp_path / "node/node.json").stat().st_uid == USER


# -- The Compose file --------------------------------------------------------------------------------------------


@pytest.fixture
def compose(cluster_image: str, tmp_path: Path) -> Iterator[Compose]:
    """Start the file with the changes that the host's network requires: free ports, and names for the loopback."""
    document = yaml.safe_load(COMPOSE_FILE.read_text())
    services = document["services"]
    s3_ports, node_ports = ({name: str(free_port()) for name in services} for _ in range(2))
    for name, service in services.items():
        del service["ports"]
        service["network_mode"], service["extra_hosts"] = "host", [f"{each}:127.0.0.1" for each in services]
        service["healthcheck"]["timeout"] = PATIENT
        given = service["environment"]
        peers = re.sub(
            r"([^,]+):9300", lambda node: f"{node[1]}:{node_ports[node[1]]}", given["BLEEPSTORE_CLUSTER_PEERS"]
        )
        service["environment"] = given | {
            "BLEEPSTORE_SERVER_PORT": s3_ports[name],
            "BLEEPSTORE_CLUSTER_BIND_ADDR": f"0.0.0.0:{node_ports[name]}",
            "BLEEPSTORE_CLUSTER_PEERS": peers,
        }
    (tmp_path / "compose.yaml").write_text(yaml.safe_dump(document))
    (tmp_path / ".env").write_text(
        f"BLEEPSTORE_CLUSTER_IMAGE={cluster_image}\nBLEEPSTORE_AUTH_SECRET_KEY={SECRET_KEY}\n"
        f"BLEEPSTORE_CLUSTER_SECRET={secrets.token_hex(32)}\n"
    )
    project = f"bleepstore-cluster-{s3_ports['node-1']}"
    made = Compose([require("docker-compose"), "-p", project, "-f", str(tmp_path / "compose.yaml")], s3_ports)
    try:
        made("up", "-d")
        yield made
    finally:
        made("down", "-v")


def test_the_compose_file_survives_the_loss_of_a_node_and_of_all_containers(compose: Compose) -> None:
    def wait_for_all() -> None:
        for name, port in compose.ports.items():
            wait_until_healthy(Container(compose("ps", "-q", name).strip(), int(port)))

    retries = {"max_attempts": 10}  # the lost node may have been the leader
    first, second, _ = (
        boto_client(f"http://127.0.0.1:{port}", "bleepstore", SECRET_KEY, retries=retries)
        for port in compose.ports.values()
    )
    wait_for_all()
    assert "Any one node can be stopped" in compose(
        "exec", "-T", "node-2", "bleepstore", "cluster", "status", "--wait=60"
    )
    first.create_bucket(Bucket="composed")
    first.put_object(Bucket="composed", Key="before", Body=BODY)
    compose("kill", "node-1")
    assert second.get_object(Bucket="composed", Key="before")["Body"].read() == BODY
    second.put_object(Bucket="composed", Key="after", Body=BODY)
    compose("down")
    compose("up", "-d")
    wait_for_all()
    assert first.get_object(Bucket="composed", Key="after")["Body"].read() == BODY


def test_the_compose_file_has_no_default_secret(tmp_path: Path) -> None:
    (empty := tmp_path / ".env").touch()
    command = [require("docker-compose"), "--env-file", str(empty), "-f", str(COMPOSE_FILE), "config"]
    environ = {"PATH": os.environ["PATH"], "BLEEPSTORE_AUTH_SECRET_KEY": SECRET_KEY}
    done = subprocess.run(command, env=environ, capture_output=True, text=True, check=False)
    assert done.returncode != 0
    assert "BLEEPSTORE_CLUSTER_SECRET" in done.stderr
