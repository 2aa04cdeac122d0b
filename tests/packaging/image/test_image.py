"""Tests for the image as users run it: `docker run` with any user and volume, health checks, stop and kill."""

from __future__ import annotations

import json
import socket
import subprocess
import urllib.request
from pathlib import Path

import pytest
from packaging.utils import canonicalize_name

from release import sbom
from tests import ROOT
from tests.packaging.image.conftest import (
    ACCESS_KEY,
    BODY,
    SECRET_KEY,
    Container,
    Run,
    docker,
    put_and_get,
    wait_until_answered,
    wait_until_healthy,
    writable_by_all,
)
from tests.support.components import require_engine
from tests.support.ports import free_port
from tests.support.waiting import NEVER_S, PATIENCE_S

pytestmark = pytest.mark.image


def finished(container: Container) -> int:
    return int(docker("wait", container.id))


def test_image_declares_labels_port_stop_signal_and_health_check(image: str) -> None:
    (found,) = json.loads(docker("inspect", image))
    config = found["Config"]
    assert config["Labels"]["org.opencontainers.image.title"] == "BleepStore"
    assert config["Labels"]["org.opencontainers.image.version"] == "1.2.3"
    assert "BLEEPSTORE_RUN_AS=10001:0" in config["Env"]
    assert config["StopSignal"] == "SIGTERM"
    assert "9000/tcp" in config["ExposedPorts"]
    assert config["Healthcheck"]["Test"] == ["CMD", "bleepstore", "healthcheck", "--or-set-up"]


def test_the_licence_label_and_the_bill_of_materials_cover_the_installed_packages(image: str) -> None:
    code = (
        "import importlib.metadata as m, json;"
        "print(json.dumps([(d.name, d.version, d.metadata.get('License-Expression', '')) for d in m.distributions()]))"
    )
    installed = json.loads(docker("run", "--rm", "--network=none", "--entrypoint=python", image, "-c", code))
    label = docker("inspect", "--format", '{{index .Config.Labels "org.opencontainers.image.licenses"}}', image)
    assert {word for _, _, licence in installed for word in licence.split()} <= {*label.split(), "OR"}
    bill = sbom.bill_of_materials((ROOT / "requirements/image.lock").read_text())
    listed = {(each["name"], each["version"]) for each in (bill["metadata"]["component"], *bill["components"])}
    assert {(canonicalize_name(name), version) for name, version, _ in installed} <= listed


def test_image_contains_no_build_tools(run: Run) -> None:
    container = run()
    wait_until_answered(container)
    for tool in ("gcc", "cc", "make", "strip", "git"):
        found = subprocess.run(
            [require_engine(), "exec", container.id, "sh", "-c", f"command -v {tool}"], capture_output=True, check=False
        )
        assert found.returncode != 0, tool
    assert "No module named pip" in subprocess.run(
        [require_engine(), "exec", container.id, "/opt/bleepstore/bin/python", "-m", "pip"],
        capture_output=True, text=True, check=False,
    ).stderr  # fmt: skip


def test_container_serves_and_becomes_healthy(run: Run) -> None:
    container = run()
    wait_until_answered(container)
    put_and_get(container)
    wait_until_healthy(container)


@pytest.mark.parametrize("user", ["4711:4711", "0:0", "1000710000:0"])
def test_container_runs_as_any_user_with_a_read_only_root_file_system(run: Run, user: str) -> None:
    container = run("--read-only", "--user", user, "--cap-drop", "ALL", "--security-opt", "no-new-privileges")
    wait_until_answered(container)
    put_and_get(container)


def test_data_in_a_host_directory_outlives_the_container(run: Run, tmp_path: Path) -> None:
    data = writable_by_all(tmp_path / "data")
    first = run("-v", f"{data}:/data")
    wait_until_answered(first)
    put_and_get(first)
    assert (data / "metadata.db").exists()
    docker("kill", first.id)
    second = run("-v", f"{data}:/data")
    wait_until_answered(second)
    assert second.client().get_object(Bucket="in-a-container", Key="k")["Body"].read() == BODY


def test_unwritable_data_directory_is_reported_in_one_line(run: Run, tmp_path: Path) -> None:
    data = tmp_path / "data"
    data.mkdir(mode=0o755)
    container = run("-v", f"{data}:/data", "--user", "4711:4711")
    assert finished(container) == 1
    lines = [line for line in container.logs().splitlines() if "cannot start" in line]
    assert len(lines) == 1, container.logs()
    assert "/data" in lines[0]
    assert "Permission denied" in lines[0]
    assert "Traceback" not in container.logs()


def test_container_refuses_to_start_without_credentials(run: Run) -> None:
    container = run(BLEEPSTORE_AUTH_SECRET_KEY="", BLEEPSTORE_AUTH_ACCESS_KEY="")
    assert finished(container) == 2
    assert "BLEEPSTORE_AUTH_SECRET_KEY" in container.logs()


def test_docker_stop_exits_cleanly_and_docker_kill_loses_nothing(run: Run) -> None:
    container = run()
    wait_until_answered(container)
    put_and_get(container)
    docker("stop", "-t", str(NEVER_S), container.id)
    assert container.inspect("{{.State.ExitCode}}") == "0"
    for number in range(3):
        docker("start", container.id)
        wait_until_answered(container)
        put_and_get(container, f"k{number}")
        docker("kill", container.id)
    docker("start", container.id)
    wait_until_answered(container)
    keys = [each["Key"] for each in container.client().list_objects_v2(Bucket="in-a-container")["Contents"]]
    assert keys == ["k", "k0", "k1", "k2"]


def test_fsck_and_version_run_in_the_container(run: Run) -> None:
    container = run()
    wait_until_answered(container)
    put_and_get(container)
    assert "errors 0" in docker("exec", container.id, "bleepstore", "fsck")
    assert docker("exec", container.id, "bleepstore", "version").startswith("bleepstore ")


def test_admin_commands_work_in_the_container_and_the_admin_port_is_loopback_only(run: Run) -> None:
    container = run()
    wait_until_answered(container)
    docker("exec", container.id, "bleepstore", "admin", "users", "add", "ann", "--policy", "readwrite")
    assert "sqlite" in docker("exec", container.id, "bleepstore", "admin", "status")
    assert "ann" in docker("exec", container.id, "bleepstore", "admin", "users", "list")
    assert listening_addresses(container.port + 2) == {"127.0.0.1"}
    assert listening_addresses(container.port) == {"0.0.0.0"}


def listening_addresses(port: int) -> set[str]:
    """Return the IPv4 addresses with a listener on this port, from the kernel's table (proc_net(5))."""
    lines = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:]]
    found = {
        local.partition(":")[0] for _, local, _, state, *_ in lines if state == "0A" and local.endswith(f":{port:04X}")
    }
    return {socket.inet_ntoa(bytes.fromhex(address)[::-1]) for address in found}


def test_image_accepts_minios_variables_command_and_health_path(run: Run) -> None:
    """The container is configured with MinIO's variables and command, and checked at MinIO's health path."""
    port = free_port()
    container = run(
        command=("server", "/data", "--address", f":{port}", "--console-address", ":9001"),
        BLEEPSTORE_AUTH_ACCESS_KEY="", BLEEPSTORE_AUTH_SECRET_KEY="", BLEEPSTORE_SERVER_PORT="",
        MINIO_ROOT_USER=ACCESS_KEY, MINIO_ROOT_PASSWORD=SECRET_KEY,
    )  # fmt: skip
    container.port = port
    wait_until_answered(container)
    put_and_get(container)
    with urllib.request.urlopen(f"{container.endpoint}/minio/health/ready", timeout=PATIENCE_S) as answer:
        assert answer.status == 200
