"""A real MinIO fills a volume. The image then takes the volume over, and MinIO gets it back."""

from __future__ import annotations

import hashlib
import json
import os
import random
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from botocore.exceptions import ClientError

from bleepstore.minio.take_over.attempt import REPORT_NAME
from tests.packaging.image.conftest import (
    ACCESS_KEY,
    BODY,
    SECRET_KEY,
    Container,
    Run,
    docker,
    wait_until_answered,
    wait_until_healthy,
    wait_until_ready,
    writable_by_all,
)
from tests.packaging.image.privileges import USER, owners, users
from tests.support.commands import MASTER_KEY
from tests.support.comparer import Snapshot, assert_holds, snapshot
from tests.support.servers import boto_client
from tests.support.waiting import NEVER_S, wait_until

pytestmark = pytest.mark.image

BITNAMI = "/bitnami/minio/data"
VARIABLES = {
    "BLEEPSTORE_SERVER_PORT": "", "BLEEPSTORE_AUTH_ACCESS_KEY": "", "BLEEPSTORE_AUTH_SECRET_KEY": "",
    "MINIO_ROOT_USER": ACCESS_KEY, "MINIO_ROOT_PASSWORD": SECRET_KEY, "MINIO_KMS_SECRET_KEY": MASTER_KEY,
    "MINIO_COMPRESSION_ENABLE": "on", "MINIO_COMPRESSION_ALLOW_ENCRYPTION": "on",
}  # fmt: skip
TEXT = b"a line that compresses well\n" * 100_000
POLICY = {
    "Version": "2012-10-17",
    "Statement": [{"Effect": "Allow", "Action": ["s3:GetObject"], "Resource": ["arn:aws:s3:::objects/*"]}],
}
ADD_USER = f"""
mc alias set old http://localhost:9000 {ACCESS_KEY} {SECRET_KEY}
echo '{json.dumps(POLICY)}' > /tmp/policy.json
mc admin policy create old reading /tmp/policy.json
mc admin user add old reader reader-secret
mc admin policy attach old reading --user reader
"""


@dataclass
class Volume:
    """A directory that MinIO has filled and left. `buckets` has what MinIO served, and `files` what it wrote."""

    path: Path
    run: Run
    network: str
    minio_image: str

    def start(self, *options: str, mount: str = "/data", **more: Any) -> Container:
        command = () if mount == BITNAMI else ("server", mount)
        mounted = ("-v", f"{self.path}:{mount}", *options)
        container = self.run(*mounted, command=command, network=self.network, **VARIABLES, **more)
        container.port = 9000
        return container

    def start_minio(self) -> Container:
        status = self.path.stat()
        wait_until_ready(minio := self.start("--user", f"{status.st_uid}:{status.st_gid}", tag=self.minio_image))
        return minio

    def fill(self, user: int = 0, group: int = 0) -> None:
        self.path.mkdir()
        self.path.chmod(0o755)
        os.chown(self.path, user, group)
        minio = self.start_minio()
        put_objects(s3 := minio.client())
        docker("exec", minio.id, "sh", "-ec", ADD_USER)
        self.buckets: dict[str, Snapshot] = {name: snapshot(s3, name) for name in ("locked", "objects")}
        docker("stop", minio.id)
        stored_bytes = sum(each.stat().st_size for each in (self.path / "objects/compressed.txt").rglob("*"))
        assert stored_bytes < len(TEXT) / 10, "MinIO has not compressed the object"
        self.files = self.minios_files()

    def minios_files(self) -> dict[str, object]:
        """Return the owner, mode and content of everything but BleepStore's folder."""
        found: dict[str, object] = {}
        for top in (each for each in self.path.iterdir() if each.name != ".bleepstore"):
            for name, owner in owners(top).items():
                path = Path(name)
                found[name] = owner, path.stat().st_mtime_ns, path.is_file() and hashlib.md5(path.read_bytes()).digest()
        status = self.path.stat()
        return found | {"": (status.st_uid, status.st_gid, status.st_mode)}

    def assert_is_served(self, container: Container) -> None:
        wait_until_ready(container)
        s3, reader = container.client(), boto_client(container.endpoint, "reader", "reader-secret")
        assert [each["Name"] for each in s3.list_buckets()["Buckets"]] == list(self.buckets)
        for name, expected in self.buckets.items():
            assert_holds(s3, name, expected)
        assert reader.get_object(Bucket="objects", Key="compressed.txt")["Body"].read() == TEXT
        with pytest.raises(ClientError, match="AccessDenied"):
            reader.put_object(Bucket="objects", Key="k")
        with pytest.raises(ClientError, match=r"AccessDenied|WORM"):
            s3.delete_object(Bucket="locked", Key="kept", VersionId=self.buckets["locked"]["kept"][0]["VersionId"])

    def assert_is_taken_over(self, container: Container, user: int = USER) -> None:
        self.assert_is_served(container)
        assert users(container) == {str(user)}
        assert "fsck: versions 10," in docker("exec", container.id, "bleepstore", "fsck")
        docker("exec", container.id, "bleepstore", "healthcheck")
        assert self.minios_files() == self.files


@pytest.fixture
def volume(tmp_path: Path, network: str, run: Run, minio_image: str) -> Volume:
    return Volume(tmp_path / "data", run, network, minio_image)


def put_objects(s3: Any) -> None:
    """The bucket `objects` has the name of a store's own folder."""
    s3.create_bucket(Bucket="objects")
    s3.put_object(Bucket="objects", Key="a/small", Body=b"small", Metadata={"colour": "red"}, Tagging="a=b")
    s3.put_object(Bucket="objects", Key="compressed.txt", Body=TEXT)
    s3.put_object(Bucket="objects", Key="encrypted", Body=BODY, ServerSideEncryption="AES256")
    s3.put_object(Bucket="objects", Key="both.txt", Body=TEXT, ServerSideEncryption="aws:kms")
    where = {"Bucket": "objects", "Key": "multipart"}
    where["UploadId"] = s3.create_multipart_upload(**where)["UploadId"]
    parts = [
        {"PartNumber": number, "ETag": s3.upload_part(**where, PartNumber=number, Body=body)["ETag"]}
        for number, body in enumerate((random.Random(1).randbytes(5 << 20), BODY), 1)
    ]
    s3.complete_multipart_upload(**where, MultipartUpload={"Parts": parts})
    s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    for body in (b"first", BODY):
        s3.put_object(Bucket="locked", Key="deleted", Body=body)
    s3.delete_object(Bucket="locked", Key="deleted")
    until = datetime(2099, 1, 1, tzinfo=UTC)
    s3.put_object(Bucket="locked", Key="kept", Body=BODY, ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=until)
    s3.put_object(Bucket="locked", Key="held", Body=b"held", ObjectLockLegalHoldStatus="ON")


def test_root_owned_volume_is_taken_over_and_minio_serves_it_again(volume: Volume) -> None:
    volume.fill()
    volume.assert_is_taken_over(ours := volume.start())
    ours.client().put_object(Bucket="objects", Key="later", Body=BODY)
    docker("restart", ours.id)
    wait_until_ready(ours)
    assert ours.client().get_object(Bucket="objects", Key="later")["Body"].read() == BODY
    assert ours.logs().count("take_over.started") == 1
    wait_until_healthy(ours)
    docker("stop", ours.id)
    assert volume.minios_files() == volume.files

    volume.assert_is_served(minio := volume.start_minio())
    docker("stop", minio.id)
    wait_until_ready(ours := volume.start())
    assert ours.client().get_object(Bucket="objects", Key="later")["Body"].read() == BODY


@pytest.mark.parametrize(
    ("owner", "mount", "options", "runs_as"),
    [
        ((0, 0), BITNAMI, "", USER),
        ((1001, 0), BITNAMI, "", 1001),
        ((1000, 1000), "/data", "", 1000),
        ((1000, 1000), "/data", "--user 1000", 1000),
        ((0, 0), "/data", "--cap-drop ALL", USER),
        ((0, 0), "/export", "--read-only", USER),
    ],
    ids=str,
)
def test_volume_is_taken_over_with_other_users_and_options(
    volume: Volume, owner: tuple[int, int], mount: str, options: str, runs_as: int
) -> None:
    volume.fill(*owner)
    volume.assert_is_taken_over(ours := volume.start(*options.split(), mount=mount), runs_as)
    docker("restart", ours.id)
    volume.assert_is_taken_over(ours, runs_as)


def test_slim_image_takes_the_volume_over(volume: Volume, slim_image: str) -> None:
    volume.fill()
    volume.assert_is_taken_over(volume.start(tag=slim_image))


def test_docker_stop_interrupts_the_take_over_and_the_next_start_finishes_it(volume: Volume) -> None:
    """The take-over cannot finish, because its report is a pipe that nobody reads."""
    volume.fill()
    os.mkfifo(report := writable_by_all(volume.path / ".bleepstore") / REPORT_NAME)
    report.chmod(0o666)
    wait_until_answered(ours := volume.start())
    wait_until(report.with_name("metadata.db").exists, "the new store")
    with pytest.raises(ClientError) as refused:
        ours.client().get_object(Bucket="objects", Key="encrypted")
    assert refused.value.response["ResponseMetadata"]["HTTPStatusCode"] == 503
    docker("stop", "--time", str(NEVER_S), ours.id)
    assert ours.inspect("{{.State.ExitCode}}") == "0"
    assert "the next start continues" in ours.logs()
    report.unlink()
    docker("start", ours.id)
    volume.assert_is_taken_over(ours)
