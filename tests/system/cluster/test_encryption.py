"""What a cluster encrypts, and that none of it is on any node's disk in plain."""

from __future__ import annotations

import json
import os
import secrets
import signal
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from botocore.exceptions import ClientError

from tests.api.s3.conftest import ring
from tests.support.cluster import Cluster, RunningNode
from tests.support.plain_bytes import found_in_plain
from tests.support.waiting import wait_until

AES256 = {"Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}]}
KEY = {"BLEEPSTORE_ENCRYPTION_KEYS": ring("first")}
OFF = {"BLEEPSTORE_ENCRYPTION_BY_DEFAULT": "false"}


def encrypts(node: RunningNode) -> bool:
    s3 = node.client(retries={"total_max_attempts": 10})
    return "ServerSideEncryption" in s3.put_object(Bucket="data", Key=node.name, Body=b"x")


def test_no_disk_has_the_bytes_that_a_changed_bucket_wants_encrypted(tmp_path: Path) -> None:
    """Every worker has seen both buckets without their new settings. The earlier objects show that the search works."""
    with Cluster(tmp_path, environ=KEY | OFF).running() as cluster:
        clients, bodies = [node.client() for node in cluster.nodes], {}

        def put(number: int, bucket: str, key: str) -> dict[str, str]:
            body = bodies[f"{bucket}/{key}{number}"] = secrets.token_bytes(3_000)
            return dict(clients[number].put_object(Bucket=bucket, Key=f"{key}{number}", Body=body))

        for bucket in ("default", "demanding"):
            clients[0].create_bucket(Bucket=bucket)
            for number in range(3):
                put(number, bucket, "earlier")
        earlier = set(bodies)
        clients[0].put_bucket_encryption(Bucket="default", ServerSideEncryptionConfiguration=AES256)
        deny = {"Effect": "Deny", "Principal": "*", "Action": "s3:PutObject", "Resource": "arn:aws:s3:::demanding/*"}
        deny["Condition"] = {"Null": {"s3:x-amz-server-side-encryption": "true"}}
        clients[0].put_bucket_policy(Bucket="demanding", Policy=json.dumps({"Statement": [deny]}))
        for number in range(3):
            assert put(number, "default", "later")["ServerSideEncryption"] == "AES256"
            with pytest.raises(ClientError, match="AccessDenied"):
                put(number, "demanding", "later")
    assert found_in_plain(tmp_path, bodies) == earlier


def test_a_new_cluster_encrypts_from_its_first_request(unformed: Cluster) -> None:
    for node in unformed.nodes:
        node.environ = KEY
    unformed.start().nodes[0].client().create_bucket(Bucket="data")
    assert all(map(encrypts, unformed.nodes))


def test_the_default_begins_when_the_last_node_gets_the_key_and_then_stays(unformed: Cluster, tmp_path: Path) -> None:
    nodes = first, second, last = unformed.nodes
    file = tmp_path / "last.yaml"
    file.write_text("{}")
    last.args = ["--config", str(file)]
    unformed.start()
    first.client().create_bucket(Bucket="data")
    for node in (first, second):
        node.environ = KEY
        node.restart()
    assert not any(map(encrypts, nodes))
    assert last.client().get_object(Bucket="data", Key=first.name)["Body"].read() == b"x"

    file.write_text(json.dumps({"encryption": {"keys": [ring("first")]}}))
    os.kill(last.pid, signal.SIGHUP)  # the supervisor itself does not reload
    wait_until(lambda: all(map(encrypts, nodes)), "every node encrypts")

    last.kill9()
    first.environ = {"BLEEPSTORE_ENCRYPTION_KEYS": ring("second", "first")}
    first.restart()
    assert encrypts(first), "a new master key ends nothing"
    first.client().delete_object(Bucket="data", Key=first.name)  # a node without that key would refuse to start
    second.kill9()
    (second.directory / "encrypts-by-default").unlink()  # as on a node that has just joined
    second.start()
    assert encrypts(second)


def test_parts_that_several_nodes_copy_at_once_make_one_encrypted_object(tmp_path: Path) -> None:
    with Cluster(tmp_path, environ=KEY | OFF).running() as cluster:
        clients, body = [node.client() for node in cluster.nodes], secrets.token_bytes(5 << 20)
        s3, where = clients[0], {"Bucket": "data", "Key": "copy"}
        s3.create_bucket(Bucket="data")
        s3.put_object(Bucket="data", Key="source", Body=body, ServerSideEncryption="AES256")
        upload = where | {"UploadId": s3.create_multipart_upload(**where)["UploadId"]}

        def copy(number: int) -> dict[str, object]:
            copied = clients[number - 1].upload_part_copy(**upload, PartNumber=number, CopySource="data/source")
            return {"PartNumber": number, "ETag": copied["CopyPartResult"]["ETag"]}

        with ThreadPoolExecutor(3) as pool:
            s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": list(pool.map(copy, (1, 2, 3)))})
        found = s3.get_object(**where)
        assert (found["ServerSideEncryption"], found["Body"].read() == body * 3) == ("AES256", True)
