"""Tests that a released store keeps its policies' unique ids, its policies as MinIO's API sent them, and its slash rule.

`python -m tests.system.released.test_rights` writes the archive with the code of this checkout.
"""

from __future__ import annotations

import json
import tempfile
from pathlib import Path

import pytest
from botocore.exceptions import ClientError

from tests.api.iam.conftest import Account
from tests.support.components import require_python
from tests.system.migration.volume.lab import OnVolume
from tests.system.released.make import pack
from tests.system.released.stores import unpack

NAME = "rights-v0.30/schema8-local"
SECRET, OBJECTS, IAM = "secret-of-a-test", "arn:aws:s3:::wages/*", "arn:aws:iam::000000000000"


def document(*statements):
    return {"Version": "2012-10-17", "Statement": list(statements)}


def for_user(name, effect, action, **more):
    return {"Effect": effect, "Principal": {"AWS": f"{IAM}:user/{name}"}, "Action": action, **more}


SENT = document(
    {"Effect": "Allow", "Action": ["s3:*"], "Resource": [OBJECTS]},
    {"Effect": "Deny", "Action": ["s3:DeleteObject"], "Resource": [OBJECTS]},
)


def minio_admin(server):
    root = require_python("minio.credentials").StaticProvider(server.access_key, server.secret_key)
    return require_python("minio").MinioAdmin(endpoint=f"{server.host}:{server.port}", credentials=root, secure=False)


def make() -> Path:
    with tempfile.TemporaryDirectory() as name:
        server = OnVolume(Path(name, "data"))
        try:
            s3, admin = server.start().client(), minio_admin(server)
            iam = Account(server, None).client(server.access_key, server.secret_key)
            s3.create_bucket(Bucket="wages")
            s3.put_object(Bucket="wages", Key="/2026", Body=b"secret")
            admin.policy_add("sent", policy=SENT)
            for user in ("ann", "bob", "intern", "app"):
                admin.user_add(user, SECRET)
            for user in ("intern", "app"):
                admin.policy_set("sent", user=user)
            effects = {"ann": "Allow", "bob": "Allow", "intern": "Deny"}
            reading = [for_user(user, effect, "s3:GetObject", Resource=OBJECTS) for user, effect in effects.items()]
            s3.put_bucket_policy(Bucket="wages", Policy=json.dumps(document(*reading)))
            trust = document(*(for_user(user, "Allow", "sts:AssumeRole") for user in ("ann", "bob")))
            iam.create_role(RoleName="admin", AssumeRolePolicyDocument=json.dumps(trust))
            admin.user_remove("bob")
            admin.user_add("bob", SECRET)
            iam.update_user(UserName="intern", NewUserName="renamed")
        finally:
            server.kill9()
        return pack(NAME, Path(name))


def is_allowed(call, **arguments):
    try:
        call(**arguments)
    except ClientError as error:
        if error.response["ResponseMetadata"]["HTTPStatusCode"] != 403:
            raise
        return False
    return True


@pytest.mark.ci
def test_a_released_store_admits_whom_it_admitted(tmp_path: Path) -> None:
    with OnVolume(unpack(NAME, tmp_path).data_dir).running() as server:
        keys = ("ann", "bob", "intern", "app")
        s3, sts = ({key: Account(server, None).client(key, SECRET, each) for key in keys} for each in ("s3", "sts"))
        assert [key for key in keys if is_allowed(s3[key].head_object, Bucket="wages", Key="2026")] == ["ann", "app"]
        role = {"RoleArn": f"{IAM}:role/admin", "RoleSessionName": "session"}
        assert [key for key in keys if is_allowed(sts[key].assume_role, **role)] == ["ann"]
        assert not is_allowed(s3["app"].delete_object, Bucket="wages", Key="2026", VersionId="null")
        assert json.loads(minio_admin(server).policy_info("sent")) == SENT
        root = server.client()
        root.create_bucket(Bucket="newer")
        root.put_object(Bucket="newer", Key="/2026", Body=b"secret")
        for bucket in ("wages", "newer"):
            assert {root.get_object(Bucket=bucket, Key=key)["Body"].read() for key in ("2026", "/2026")} == {b"secret"}


if __name__ == "__main__":
    print(make())
