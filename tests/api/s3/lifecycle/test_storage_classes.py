"""Tests storage classes that have their own backends: direct writes, lifecycle transitions and restores."""

from __future__ import annotations

import json
import os
import secrets
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from botocore.exceptions import ClientError

from tests.api.s3.backends import blobs
from tests.api.s3.lifecycle.commands import preview
from tests.api.s3.naming import fresh_name
from tests.support import storages
from tests.support.servers import RunningServer, boto_client
from tests.support.waiting import eventually

WAIT_MAX_S = 120.0  # for the server's next pass over the rules

pytestmark = pytest.mark.skipif(storages.VARIABLE in os.environ, reason="this server has backends of its own")

MIB = 1 << 20


@pytest.fixture(scope="module")
def cold(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("cold")


@pytest.fixture(scope="module")
def server(cold: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    entry = {
        "backend": "local",
        "storage_class": "GLACIER",
        "garbage_grace_s": 0,
        "local": {"root_dir": str(cold / "objects")},
    }
    environ = {
        "BLEEPSTORE_STORAGE_BACKENDS": json.dumps({"cold": entry}),
        "BLEEPSTORE_ENCRYPTION_KEYS": f"k:{'A' * 43}=",
        "BLEEPSTORE_ENCRYPTION_BY_DEFAULT": "false",
        "BLEEPSTORE_TRASH_KEEP": "off",  # even in the group s3-trash, because each test waits for its space to be freed
    }
    flags = ("--lifecycle.day_seconds", "4", "--storage.garbage_grace_s", "0")
    running = RunningServer(tmp_path_factory.mktemp("classes") / "data", flags, environ, workers=2)
    try:
        yield running.start()
    finally:
        running.kill9()


@pytest.fixture(scope="module")
def s3(server: RunningServer) -> Any:
    return boto_client(server.endpoint, server.access_key, server.secret_key)


@pytest.fixture
def bucket(s3: Any, cold: Path) -> Iterator[str]:
    name = fresh_name()
    s3.create_bucket(Bucket=name)
    yield name
    for each in s3.list_objects_v2(Bucket=name).get("Contents", []):
        s3.delete_object(Bucket=name, Key=each["Key"])
    assert eventually(lambda: stored(cold) == 0, WAIT_MAX_S)


def stored(folder: Path) -> int:
    """Return the total size of the blobs in a directory."""
    return sum(blobs(folder / "objects"))


def upload(s3: Any, bucket: str, key: str, data: bytes, **more: Any) -> None:
    id_ = s3.create_multipart_upload(Bucket=bucket, Key=key, **more)["UploadId"]
    parts = [
        {"PartNumber": number, "ETag": s3.upload_part(Bucket=bucket, Key=key, UploadId=id_, PartNumber=number, Body=part)["ETag"]}
        for number, part in enumerate((data[: 5 * MIB], data[5 * MIB :]), start=1)
    ]  # fmt: skip
    s3.complete_multipart_upload(Bucket=bucket, Key=key, UploadId=id_, MultipartUpload={"Parts": parts})


@pytest.mark.parametrize("name", [pytest.param("cold", marks=pytest.mark.ci), "GLACIER"])
def test_storage_class_selects_its_backend(s3: Any, bucket: str, cold: Path, name: str) -> None:
    data = secrets.token_bytes(6 * MIB)
    s3.put_object(Bucket=bucket, Key="hot", Body=data)
    assert stored(cold) == 0
    s3.put_object(Bucket=bucket, Key="k", Body=data, StorageClass=name)
    upload(s3, bucket, "parts", data, StorageClass=name)
    assert stored(cold) == 2 * len(data)
    s3.copy_object(Bucket=bucket, Key="copy", CopySource=f"{bucket}/hot", StorageClass=name)
    assert stored(cold) == 3 * len(data)
    for key in ("k", "parts", "copy"):
        found = s3.get_object(Bucket=bucket, Key=key)
        assert (found["StorageClass"], found["Body"].read()) == (name, data)
    assert {each["StorageClass"] for each in s3.list_objects_v2(Bucket=bucket)["Contents"]} == {name, "STANDARD"}


@pytest.mark.full
def test_lifecycle_transitions_objects_and_restore_brings_them_back_temporarily(
    s3: Any, bucket: str, cold: Path
) -> None:
    data = secrets.token_bytes(6 * MIB)
    s3.put_object(Bucket=bucket, Key="old/blob", Body=data, ServerSideEncryption="AES256")
    upload(s3, bucket, "old/parts", data)
    s3.put_object(Bucket=bucket, Key="old/small", Body=b"small")
    s3.put_object(Bucket=bucket, Key="kept", Body=data)
    rule = {
        "ID": "1",
        "Status": "Enabled",
        "Filter": {"Prefix": "old/"},
        "Transitions": [{"Days": 1, "StorageClass": "GLACIER"}],
    }
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [rule]})
    assert eventually(lambda: stored(cold) > 2 * len(data), WAIT_MAX_S)

    def classes() -> dict[str, str]:
        return {each["Key"]: each["StorageClass"] for each in s3.list_objects_v2(Bucket=bucket)["Contents"]}

    moved = {"kept": "STANDARD", "old/blob": "GLACIER", "old/parts": "GLACIER", "old/small": "STANDARD"}
    assert eventually(lambda: classes() == moved, WAIT_MAX_S)
    for key in ("old/blob", "old/parts"):
        assert s3.get_object(Bucket=bucket, Key=key)["Body"].read() == data

    in_cold = stored(cold)
    s3.restore_object(Bucket=bucket, Key="old/parts", RestoreRequest={"Days": 100})
    assert eventually(
        lambda: 'ongoing-request="false"' in s3.head_object(Bucket=bucket, Key="old/parts").get("Restore", ""),
        WAIT_MAX_S,
    )
    assert eventually(lambda: stored(cold) == in_cold - len(data), WAIT_MAX_S)
    assert classes() == moved
    assert s3.get_object(Bucket=bucket, Key="old/parts")["Body"].read() == data
    s3.restore_object(Bucket=bucket, Key="old/parts", RestoreRequest={"Days": 1})
    # The restored copy expires after its one day.
    assert eventually(lambda: "Restore" not in s3.head_object(Bucket=bucket, Key="old/parts"), WAIT_MAX_S)
    assert stored(cold) == in_cold
    assert s3.get_object(Bucket=bucket, Key="old/parts")["Body"].read() == data


@pytest.mark.full
def test_restore_status_is_listed_on_request_and_not_inherited_by_a_copy(s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="k", Body=b"k" * MIB, StorageClass="GLACIER")
    s3.restore_object(Bucket=bucket, Key="k", VersionId="null", RestoreRequest={"Days": 100})
    assert "Restore" in s3.head_object(Bucket=bucket, Key="k")
    for call, entries in (
        (s3.list_objects, "Contents"),
        (s3.list_objects_v2, "Contents"),
        (s3.list_object_versions, "Versions"),
    ):
        assert "RestoreStatus" not in call(Bucket=bucket)[entries][0]
        assert "RestoreStatus" in call(Bucket=bucket, OptionalObjectAttributes=["RestoreStatus"])[entries][0]
    s3.copy_object(Bucket=bucket, Key="copy", CopySource=f"{bucket}/k")
    assert "Restore" not in s3.head_object(Bucket=bucket, Key="copy")


@pytest.mark.full
def test_unavailable_backend_delays_transitions_but_not_expiry(s3: Any, bucket: str, cold: Path) -> None:
    data = secrets.token_bytes(MIB)
    s3.put_object(Bucket=bucket, Key="old", Body=data)
    s3.put_object(Bucket=bucket, Key="young", Body=data)
    away = cold / "away"
    (cold / "objects").rename(away)
    (cold / "objects").write_bytes(b"")  # nothing can be created there
    try:
        rules = [
            {
                "ID": "move",
                "Status": "Enabled",
                "Filter": {"Prefix": "old"},
                "Transitions": [{"Days": 1, "StorageClass": "cold"}],
            },
            {"ID": "delete", "Status": "Enabled", "Filter": {"Prefix": "young"}, "Expiration": {"Days": 2}},
        ]
        s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": rules})
        assert eventually(
            lambda: [each["Key"] for each in s3.list_objects_v2(Bucket=bucket)["Contents"]] == ["old"], WAIT_MAX_S
        )
        found = s3.get_object(Bucket=bucket, Key="old")
        assert ("StorageClass" in found, found["Body"].read()) == (False, data)
    finally:
        (cold / "objects").unlink()
        away.rename(cold / "objects")
    assert eventually(lambda: s3.head_object(Bucket=bucket, Key="old").get("StorageClass") == "cold", WAIT_MAX_S)
    assert stored(cold) == len(data)
    assert s3.get_object(Bucket=bucket, Key="old")["Body"].read() == data


def test_transition_and_restore_need_a_storage_class_with_a_backend(s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="k", Body=b"k", StorageClass="DEEP_ARCHIVE")
    with pytest.raises(ClientError, match="InvalidObjectState"):
        s3.restore_object(Bucket=bucket, Key="k", RestoreRequest={"Days": 1})
    rule = {"ID": "1", "Status": "Enabled", "Filter": {}, "Transitions": [{"Days": 1, "StorageClass": "DEEP_ARCHIVE"}]}
    with pytest.raises(ClientError, match="InvalidStorageClass"):
        s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [rule]})
    with pytest.raises(ClientError, match="InvalidStorageClass"):
        s3.put_object(Bucket=bucket, Key="k", Body=b"k", StorageClass="warm")


@pytest.mark.full
def test_preview_shows_the_expiry_of_an_object_that_is_already_in_the_class_of_its_transition(
    server: RunningServer, s3: Any, bucket: str
) -> None:
    s3.put_object(Bucket=bucket, Key="archived", Body=bytes(MIB), StorageClass="GLACIER")
    rule = {
        "ID": "age",
        "Status": "Enabled",
        "Filter": {},
        "Transitions": [{"Date": "2020-01-01T00:00:00Z", "StorageClass": "GLACIER"}],
        "Expiration": {"Date": "2100-01-01T00:00:00Z"},
    }
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [rule]})
    shown = preview(server, bucket)
    assert shown.stdout.startswith("2100-01-01")
    assert shown.stderr == "preview: 0 due now, 1 later\n"
