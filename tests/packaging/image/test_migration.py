"""Follows the section "With Compose" of docs/start/migration.md, with a real MinIO on a volume."""

import re
import shlex
import urllib.request
from contextlib import suppress

import pytest
import yaml

from tests import ROOT
from tests.packaging.image.compose import Compose
from tests.packaging.image.conftest import ACCESS_KEY, BODY, SECRET_KEY
from tests.support.comparer import assert_holds, snapshot
from tests.support.components import require
from tests.support.ports import free_port
from tests.support.servers import boto_client
from tests.support.waiting import PATIENCE_S, wait_until

pytestmark = pytest.mark.image


def from_the_manual(language):
    section = (ROOT / "docs/start/migration.md").read_text().partition("## With Compose")[2]
    return re.search(rf"```{language}\n(.*?)```", section, re.DOTALL)[1].replace("\\\n", "")


def client_when_ready(port):
    def is_ready():
        with suppress(OSError), urllib.request.urlopen(f"{endpoint}/minio/health/cluster", timeout=PATIENCE_S):
            return True
        return False

    endpoint = f"http://127.0.0.1:{port}"
    wait_until(is_ready, "the container to answer")
    return boto_client(endpoint, ACCESS_KEY, SECRET_KEY)


def test_applications_find_all_versions_at_the_old_address_after_the_switch(image, minio_image, tmp_path, monkeypatch):
    for user, password in [("MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD"), ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")]:
        monkeypatch.setenv(user, ACCESS_KEY)
        monkeypatch.setenv(password, SECRET_KEY)
    old_port, new_port, file = free_port(), free_port(), tmp_path / "compose.yaml"
    document = yaml.safe_load(from_the_manual("yaml"))
    new = document["services"]["bleepstore"]
    new |= {"image": image, "network_mode": "host", "extra_hosts": ["minio:127.0.0.1"]}
    old = new | {"image": minio_image, "command": f"server /data --address :{old_port}", "volumes": ["old:/data"]}
    new["environment"] = new["environment"] | {"BLEEPSTORE_SERVER_PORT": str(new_port)}
    document["services"]["minio"], document["volumes"]["old"] = old, None
    file.write_text(yaml.safe_dump(document))
    script = from_the_manual("sh").replace(":9000", f":{old_port}").replace(" exec ", " exec -T ")
    start, migrate = (shlex.split(line.removeprefix("docker compose")) for line in script.splitlines())
    compose = Compose([require("docker-compose"), "-p", f"bleepstore-move-{old_port}", "-f", str(file)], {})
    try:
        compose("up", "-d", "minio")
        s3 = client_when_ready(old_port)
        s3.create_bucket(Bucket="uploads", ObjectLockEnabledForBucket=True)
        first = s3.put_object(Bucket="uploads", Key="k", Body=b"first")["VersionId"]
        s3.put_object(Bucket="uploads", Key="k", Body=BODY, Tagging="a=b")

        compose(*start)
        client_when_ready(new_port)
        compose(*migrate, "--skip", "lifecycle,notifications")
        s3.delete_object(Bucket="uploads", Key="k", VersionId=first)
        s3.delete_object(Bucket="uploads", Key="k")
        expected = snapshot(s3, "uploads")
        compose(*migrate, "--delete")

        compose("down")
        document["services"] = {"minio": old | {"image": image, "volumes": new["volumes"]}}
        file.write_text(yaml.safe_dump(document))
        compose("up", "-d")
        assert_holds(client_when_ready(old_port), "uploads", expected)
    finally:
        compose("down", "-v")
