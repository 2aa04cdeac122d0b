"""Runs a Compose file that was written for a distributed MinIO, behind nginx."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from tests.packaging.image.compose import Compose
from tests.packaging.image.conftest import ACCESS_KEY, BODY, SECRET_KEY, Container, docker
from tests.packaging.image.privileges import USER
from tests.support.components import require
from tests.support.ports import free_port
from tests.support.servers import boto_client
from tests.support.waiting import PATIENCE_S, attempts
from tests.system.server.nginx import serving_site

pytestmark = pytest.mark.image

HOSTS = {f"store{number}": f"127.0.1.{number}" for number in range(1, 5)}
SITE = """
    upstream port{port} {{ {servers} }}
    server {{
        listen 127.0.0.1:{port};
        location / {{
            proxy_pass http://port{port};
            proxy_http_version 1.1; proxy_request_buffering off; chunked_transfer_encoding off;
            proxy_set_header Host $http_host; proxy_set_header Connection "{connection}";
        }}
    }}
"""


@pytest.fixture
def compose(cluster_image: str, tmp_path: Path) -> Iterator[Compose]:
    """Start the file with the changes that the host's network requires: free ports, and an address for each node."""
    document = yaml.safe_load((Path(__file__).parent / "minio/distributed.yaml").read_text())
    s3, console, peer = (free_port() for _ in range(3))
    # With this driver, all containers together would get as much of a busy CPU as one thread of another test.
    shares_cpu = docker("info", "--format={{.CgroupDriver}}").strip() == "cgroupfs"
    for name, service in document["services"].items():
        service |= {"cgroup_parent": "/", "cpu_shares": 4_096} if shares_cpu else {}
        service |= {"image": cluster_image, "network_mode": "host", "extra_hosts": HOSTS}
        addresses = f"{name}:{console} --address {name}:{s3} --cluster.bind_addr {name}:{peer} --workers 1"
        service["command"] = service["command"].replace(":9001", addresses)
    (file := tmp_path / "compose.yaml").write_text(yaml.safe_dump(document))
    command = [require("docker-compose"), "-p", f"bleepstore-urls-{s3}", "-f", str(file)]
    made, site = Compose(command, {"9000": str(s3), "9001": str(console)}), ""
    for port, connection in ((s3, ""), (console, "upgrade")):
        servers = " ".join(f"server {address}:{port} max_fails=0;" for address in HOSTS.values())
        site += SITE.format(port=port, servers=servers, connection=connection)
    try:
        with serving_site(tmp_path / "nginx", site, s3):
            made("up", "-d")
            yield made
    finally:
        print(made("logs", "--tail=30"))
        made("down", "-v")


@pytest.mark.timeout(1_200)
def test_the_cluster_survives_new_containers_and_the_loss_of_a_node_with_its_volumes(compose: Compose) -> None:
    def wait_for(*names: str) -> None:
        for name in names:
            container, polls = Container(compose("ps", "-q", name).strip(), 0), attempts(6 * PATIENCE_S, pause_s=2)
            assert any(container.inspect("{{.State.Health.Status}}") == "healthy" for _ in polls), name

    def bleepstore(*arguments: str) -> str:
        return docker("exec", compose("ps", "-q", "store2").strip(), "bleepstore", *arguments, timeout_s=600)

    def assert_intact() -> None:
        for key in keys:
            assert s3.get_object(Bucket="composed", Key=key)["Body"].read() == BODY

    s3 = boto_client(f"http://127.0.0.1:{compose.ports['9000']}", ACCESS_KEY, SECRET_KEY, retries={"max_attempts": 10})
    keys = [str(number) for number in range(12)]
    wait_for(*HOSTS)
    assert compose("exec", "-T", "store1", "stat", "-c%u:%a", "/data2/.bleepstore/cluster-secret") == f"{USER}:600\n"
    assert compose.status(":9001/") == 200
    s3.create_bucket(Bucket="composed")
    for key in keys:
        s3.put_object(Bucket="composed", Key=key, Body=BODY)

    compose("down")
    docker("volume", "rm", *(f"{compose.command[2]}_{name}" for name in ("a1", "b1")))
    compose("up", "-d", "store2", "store3", "store4")
    wait_for("store2", "store3", "store4")
    assert_intact()
    compose("up", "-d")
    bleepstore("cluster", "replace", f"store1-{compose.ports['9000']}")
    assert "Any one node can be stopped" in bleepstore("cluster", "status", "--wait=500")
    bleepstore("fsck")
    bleepstore("backup", "/data/backup")
    compose("kill", "store3")
    s3.put_object(Bucket="composed", Key=keys[0], Body=BODY)
    assert_intact()
