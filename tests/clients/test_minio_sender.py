"""A real MinIO replicates to BleepStore with a key that has only the policy of docs/replication.md."""

from __future__ import annotations

import io
import subprocess

from loadtests import peers
from tests import ROOT
from tests.iam.conftest import Account
from tests.support.comparer import differences
from tests.support.components import require
from tests.support.servers import boto_client
from tests.support.waiting import wait_until


def test_minio_replicates_objects_and_their_changes_with_the_documented_policy(start_server, tmp_path):
    server = start_server()
    account = Account(server, Account(server, None).client(server.access_key, server.secret_key))
    user, here = account.user(), server.client()
    documented = (ROOT / "docs/replication.md").read_text().split("```json\n")[1].split("```")[0]
    account.root.put_user_policy(UserName=user.name, PolicyName="replicate", PolicyDocument=documented)
    here.create_bucket(Bucket="photos-copy", ObjectLockEnabledForBucket=True)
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
