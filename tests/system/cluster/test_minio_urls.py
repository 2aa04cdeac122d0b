"""Nodes that are started with MinIO's distributed command line, on consecutive ports of one host."""

from __future__ import annotations

import re
import shutil
from collections.abc import Iterator
from pathlib import Path

import boto3
import pytest

from bleepstore.cluster.greetings.derived_secret import FILE
from tests.support.advice import advised
from tests.support.cluster import Cluster
from tests.support.jobs import allow, policy
from tests.support.servers import boto_client
from tests.support.waiting import wait_until
from tests.system.cluster.operating import assert_serves, fill, healthy, status, succeeds
from tests.system.cluster.url_nodes import UrlNode, url_nodes


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[list[UrlNode]]:
    """Provide four nodes that have not been started. The URLs name the first three."""
    yield from url_nodes(tmp_path, 4)


def test_a_mistyped_password_can_be_corrected_and_a_new_one_splits_nothing(nodes, tmp_path):
    cluster, (first, second, third, fourth) = Cluster(tmp_path, 0), nodes
    third.secret_key += "-typo"
    first.start(wait=False)
    second.start(wait=False)
    third.start_until("the same root user and password")
    assert not list(tmp_path.glob(f"*/*/{FILE}"))
    third.kill9()
    third.secret_key = first.secret_key
    cluster.start(third)
    healthy(first)
    objects = fill(first, "kept")
    keys = {"aws_access_key_id": first.access_key, "aws_secret_access_key": first.secret_key}
    iam = boto3.client("iam", "us-east-1", endpoint_url=first.endpoint, **keys)
    iam.create_user(UserName="ann")
    iam.put_user_policy(UserName="ann", PolicyName="all", PolicyDocument=policy(allow("s3:*")))
    key = iam.create_access_key(UserName="ann")["AccessKey"]

    for node in (first, second, third):
        node.terminate()
        node.secret_key = fourth.secret_key = "a-new-password-0123456789"
        cluster.start(node)
        assert_serves(node, objects)
        boto_client(node.endpoint, key["AccessKeyId"], key["SecretAccessKey"]).head_bucket(Bucket="kept")

    # The second drive still has the secret.
    third.kill9()
    shutil.rmtree(third.data_dir / "d1")
    succeeds(first, *advised(third.start_until("cluster replace"), "cluster replace"))

    # A node of a further pool cannot derive it any more.
    fourth.peers, fourth.environ = [], {"MINIO_VOLUMES": " ".join(each.url for each in nodes)}
    assert f"BLEEPSTORE_CLUSTER_SECRET to the content of {FILE}" in fourth.start_until("different secrets")
    fourth.kill9()
    fourth.environ["BLEEPSTORE_CLUSTER_SECRET"] = (third.data_dir / "d1" / FILE).read_text().strip()
    succeeds(first, *advised(fourth.start_until("cluster join"), "cluster join"))
    healthy(fourth)
    first.terminate()
    assert_serves(fourth, objects)


def test_a_second_drive_is_replaced_and_commands_need_only_the_first(nodes, tmp_path):
    cluster, (first, second, third, _) = Cluster(tmp_path, 0), nodes
    cluster.start(first, second, third)
    objects = fill(first, "kept")
    healthy(first)  # a disk that is lost before the first survey has ended must be given up by the operator
    third.terminate()
    shutil.rmtree(lost := third.data_dir / "d2")
    lost.mkdir()
    cluster.start(third)
    assert not list(lost.iterdir())
    succeeds(third, "disk", "replace", str(lost), "--data-dir", str(third.data_dir / "d1"))
    healthy(third)
    wait_until((lost / FILE).exists, "the secret on the new drive")
    first.terminate()
    for drive in ("d1", "d2"):
        (second.data_dir / drive / "fragments").rename(tmp_path / drive)
    assert_serves(third, objects)


def test_nodes_whose_drives_are_not_mounted_form_no_second_cluster(nodes, tmp_path):
    cluster, (first, second, third, _) = Cluster(tmp_path, 0), nodes
    members = first, second, third
    drives = [node.data_dir / name for node in members for name in ("d1", "d2")]

    def stop_and_swap_drives():
        """Exchange the drives with empty mount points, or back."""
        for node in members:
            node.kill9()
        for drive in drives:
            (other := drive.with_suffix(".other")).mkdir(exist_ok=True)
            drive.rename(tmp_path / "moving")
            other.rename(drive)
            (tmp_path / "moving").rename(other)

    cluster.start(*members)
    objects = fill(first, "kept")
    # The third node's data directory is as an older release has left it. The others will lose theirs.
    third.kill9()
    shutil.rmtree(third.data_dir / ".bleepstore")
    cluster.start(third)
    stop_and_swap_drives()
    for node in (first, second):
        shutil.rmtree(node.data_dir / ".bleepstore")
        node.start(wait=False)
    (token,) = {*re.findall(r"--storage.adopt ([\w-]+)", third.start_until("Mount them"))}
    wait_until(lambda: f"waiting for node 127.0.0.1-{third.port} to be ready" in first.log(), "the first node to wait")
    assert not any(node.is_ready() for node in members)

    stop_and_swap_drives()
    cluster.start(*members)
    assert_serves(first, objects)

    stop_and_swap_drives()
    for node in members:
        node.environ = {"BLEEPSTORE_STORAGE_ADOPT": token}
    cluster.start(*members)
    assert not first.client().list_buckets()["Buckets"]

    # The nodes now remember the new cluster, for which the token is not valid.
    stop_and_swap_drives()
    assert "Mount the right drives" in first.refusal()


def test_a_node_in_the_urls_is_named_until_it_has_joined(nodes, tmp_path):
    cluster, (first, second, third, fourth) = Cluster(tmp_path, 0), nodes
    cluster.start(first, second, third)
    objects = fill(first, "kept")
    assert not [each for each in status(first)["warnings"] if "URLs" in each]
    first.terminate()
    first.peers = fourth.peers = [each.url for each in nodes]
    assert fourth.address in first.start_until("cluster.node_not_joined")
    first.wait_until_ready()
    (warning,) = [each for each in healthy(second)["warnings"] if fourth.address in each]
    fourth.start_until("cluster join")
    succeeds(second, *advised(warning, "cluster join", "Start that node"))
    assert not [each for each in healthy(second)["warnings"] if fourth.address in each]
    assert_serves(fourth, objects)
