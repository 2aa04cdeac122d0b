"""A real MinIO and a BleepStore replicate with a key that has only the policy of docs/tasks/replication.md."""

from __future__ import annotations

import io
import subprocess

from loadtests.support import peers
from tests import ROOT
from tests.api.iam.conftest import Account
from tests.support.comparer import assert_alike, differences
from tests.support.components import require
from tests.support.replication import Site, put_rules, rule, settings, versioned
from tests.support.servers import boto_client
from tests.support.waiting import wait_until


def prepare(server):
    """Create the destination bucket, and return the sender's user and a client of root."""
    account = Account(server, Account(server, None).client(server.access_key, server.secret_key))
    user, here = account.user(), server.client()
    documented = (ROOT / "docs/tasks/replication.md").read_text().split("```json\n")[1].split("```")[0]
    account.root.put_user_policy(UserName=user.name, PolicyName="replicate", PolicyDocument=documented)
    here.create_bucket(Bucket="photos-copy", ObjectLockEnabledForBucket=True)
    return user, here


def test_bleepstore_replicates_objects_and_their_changes_with_the_documented_policy(start_server):
    site, server = Site(start_server(environ=settings())), start_server()
    (user, here), bucket = prepare(server), versioned(site.s3, locks=True)
    arn = site.add_target(bucket, Site(server), "photos-copy", access_key=user.keys[0], secret_key=user.keys[1])
    put_rules(site.s3, bucket, rule(arn))
    site.s3.put_object(Bucket=bucket, Key="k", Tagging="a=b", ACL="public-read")
    site.s3.upload_fileobj(io.BytesIO(bytes(9 << 20)), bucket, "parts")
    site.settle(bucket)
    site.s3.delete_object_tagging(Bucket=bucket, Key="k")
    site.s3.put_object_legal_hold(Bucket=bucket, Key="k", LegalHold={"Status": "ON"})
    site.s3.delete_object(Bucket=bucket, Key="parts")
    assert site.resync(bucket)["failed"] == 0
    assert_alike(site.s3, bucket, here, "photos-copy")


def test_minio_replicates_objects_and_their_changes_with_the_documented_policy(start_server, tmp_path):
    server = start_server()
    user, here = prepare(server)
    with peers.minio(tmp_path, require("minio")) as running:
        minio, named = running.signer, {"Bucket": "photos", "Key": "k"}
        source = boto_client(minio.endpoint, minio.access_key, minio.secret_key)
        source.create_bucket(Bucket="photos", ObjectLockEnabledForBucket=True)
        alias = minio.endpoint.replace("//", f"//{minio.access_key}:{minio.secret_key}@")
        remote = server.endpoint.replace("//", f"//{':'.join(user.keys)}@") + "/photos-copy"
        command = [require("mc"), "replicate", "add", "old/photos", "--remote-bucket", remote]
        subprocess.run(command, env={"HOME": str(tmp_path), "MC_HOST_old": alias}, check=True)

        def are_alike() -> bool:
            return not differences(source, "photos", here, "photos-copy")

        source.put_object(**named, Body=b"small", Tagging="a=b", ContentType="text/plain")
        for key, algorithm in (("parts", "CRC32"), ("full checksum", "CRC64NVME")):
            described = {"ContentType": "text/plain", "ChecksumAlgorithm": algorithm}
            source.upload_fileobj(io.BytesIO(bytes(9 << 20)), "photos", key, described)
        wait_until(are_alike, "the buckets to be alike")
        source.put_object_tagging(**named, Tagging={"TagSet": [{"Key": "c", "Value": "d"}]})
        wait_until(are_alike, "the buckets to be alike")
        source.delete_object(Bucket="photos", Key="parts")
        wait_until(are_alike, "the buckets to be alike")
