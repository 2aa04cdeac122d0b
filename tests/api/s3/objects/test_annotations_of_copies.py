"""Tests what happens to annotations when their object is copied, renamed or deleted."""

from __future__ import annotations

import base64
import hashlib
import json
import subprocess
import urllib.request
from collections.abc import Iterator
from typing import Any

import apsw
import pytest

from tests.api.s3.conftest import Crowd
from tests.api.s3.naming import fresh_name, refusal
from tests.support.servers import RunningServer, boto_client
from tests.support.waiting import PATIENCE_S

pytestmark = pytest.mark.ci

RING = "first:" + base64.b64encode(hashlib.sha256(b"first").digest()).decode()
TEXTS = {"a": b"first text", "b": b"second text " * 30_000}


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    environ = {"BLEEPSTORE_ENCRYPTION_BY_DEFAULT": "false", "BLEEPSTORE_ENCRYPTION_KEYS": RING}
    running = RunningServer(tmp_path_factory.mktemp("annotated") / "data", environ=environ)
    try:
        yield running.start()
    finally:
        running.kill9()


@pytest.fixture(scope="module")
def s3(server: RunningServer) -> Any:
    return boto_client(server.endpoint, server.access_key, server.secret_key)


def annotated(s3: Any, bucket: str, key: str = "k", **more: Any) -> None:
    s3.put_object(Bucket=bucket, Key=key, Body=b"body", **more)
    for name, text in TEXTS.items():
        s3.put_object_annotation(Bucket=bucket, Key=key, AnnotationName=name, AnnotationPayload=text)


def texts(s3: Any, bucket: str, key: str) -> dict[str, bytes]:
    listed = s3.list_object_annotations(Bucket=bucket, Key=key)["Annotations"]
    return {
        name: s3.get_object_annotation(Bucket=bucket, Key=key, AnnotationName=name)["AnnotationPayload"].read()
        for name in (each["AnnotationName"] for each in listed)
    }


def copy(s3: Any, bucket: str, key: str = "copy", **more: Any) -> Any:
    return s3.copy_object(Bucket=bucket, Key=key, CopySource={"Bucket": bucket, "Key": "k"}, **more)


@pytest.mark.each_engine
def test_a_copy_has_the_annotations_unless_they_are_excluded(s3: Any, bucket: str) -> None:
    annotated(s3, bucket)
    copy(s3, bucket)
    copy(s3, bucket, "without", AnnotationDirective="EXCLUDE")
    s3.delete_object(Bucket=bucket, Key="k")
    assert texts(s3, bucket, "copy") == TEXTS
    assert texts(s3, bucket, "without") == {}


def test_presigned_copy_can_exclude_annotations(s3: Any, bucket: str) -> None:
    annotated(s3, bucket)
    source = {"Bucket": bucket, "Key": "k"}
    url = s3.generate_presigned_url(
        "copy_object", {"Bucket": bucket, "Key": "copy", "CopySource": source, "AnnotationDirective": "EXCLUDE"}
    )
    with urllib.request.urlopen(urllib.request.Request(url, method="PUT"), timeout=PATIENCE_S) as answer:
        assert answer.status == 200
    assert texts(s3, bucket, "copy") == {}


def test_unknown_annotation_directive_is_rejected(s3: Any, bucket: str) -> None:
    annotated(s3, bucket)
    assert refusal(copy, s3=s3, bucket=bucket, AnnotationDirective="MOVE") == (400, "InvalidArgument")


@pytest.mark.each_engine
@pytest.mark.parametrize("before", [{}, {"ServerSideEncryption": "AES256"}])
@pytest.mark.parametrize("after", [{}, {"ServerSideEncryption": "AES256"}, {"ServerSideEncryption": "aws:kms"}])
def test_object_copied_onto_itself_keeps_its_annotations(s3: Any, bucket: str, before: Any, after: Any) -> None:
    annotated(s3, bucket, **before)
    copy(s3, bucket, "k", MetadataDirective="REPLACE", Metadata={"new": "1"}, **after)
    assert texts(s3, bucket, "k") == TEXTS
    found = s3.get_object_annotation(Bucket=bucket, Key="k", AnnotationName="a")
    assert found.get("ServerSideEncryption") == (after or before).get("ServerSideEncryption")


def test_sse_c_copy_is_rejected_unless_annotations_are_excluded(s3: Any, bucket: str) -> None:
    annotated(s3, bucket)
    customer = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
    assert refusal(copy, s3=s3, bucket=bucket, **customer) == (400, "InvalidRequest")
    copy(s3, bucket, AnnotationDirective="EXCLUDE", **customer)


def test_copying_annotations_needs_permission_to_get_and_put_annotations(crowd: Crowd) -> None:
    alice, bob, bucket = crowd.alice.s3, crowd.bob.s3, fresh_name()
    alice.create_bucket(Bucket=bucket)
    annotated(alice, bucket)
    actions = ["s3:GetObject", "s3:PutObject"]

    def allow(*more: str) -> None:
        statement = {
            "Effect": "Allow",
            "Principal": {"CanonicalUser": crowd.bob.id},
            "Action": [*actions, *more],
            "Resource": f"arn:aws:s3:::{bucket}/*",
        }
        policy = {"Version": "2012-10-17", "Statement": [statement]}
        alice.put_bucket_policy(Bucket=bucket, Policy=json.dumps(policy))

    for given in ([], ["s3:GetObjectAnnotation"], ["s3:PutObjectAnnotation"]):
        allow(*given)
        assert refusal(copy, s3=bob, bucket=bucket) == (403, "AccessDenied")
    copy(bob, bucket, "without", AnnotationDirective="EXCLUDE")
    allow("s3:GetObjectAnnotation", "s3:PutObjectAnnotation")
    copy(bob, bucket)


@pytest.mark.each_engine
@pytest.mark.parametrize("versioning", [None, "Enabled"])
def test_renamed_object_keeps_its_annotations(s3: Any, bucket: str, versioning: str | None) -> None:
    if versioning:
        s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": versioning})
    annotated(s3, bucket)
    s3.rename_object(Bucket=bucket, Key="new", RenameSource=f"/{bucket}/k")
    assert texts(s3, bucket, "new") == TEXTS


@pytest.mark.needs_sqlite
def test_sweep_removes_the_annotations_of_deleted_versions(server: RunningServer, s3: Any, bucket: str) -> None:
    annotated(s3, bucket)
    annotated(s3, bucket, "kept")
    s3.delete_object(Bucket=bucket, Key="k")
    command = [*server.command()[:3], "sweep", "--data-dir", str(server.data_dir)]
    done = subprocess.run(command, env=server.environment(), capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stderr
    path = server.data_dir / "metadata.db"
    reader = apsw.Connection(str(path), flags=apsw.SQLITE_OPEN_READONLY)
    try:
        count = (
            "SELECT count(*) FROM annotations WHERE sequence > 0 AND sequence NOT IN (SELECT sequence FROM versions)"
        )
        assert reader.execute(count).get == 0
        count = "SELECT count(*) FROM annotation_payloads WHERE id NOT IN (SELECT payload FROM annotations)"
        assert reader.execute(count).get == 0
    finally:
        reader.close()
    assert texts(s3, bucket, "kept") == TEXTS
