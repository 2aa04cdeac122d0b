"""Objects that a repair recovers may be any tenant's, so they are root's alone."""

from __future__ import annotations

import json
import os
import re
from functools import partial

import boto3
import pytest
from botocore.exceptions import ClientError

from tests.support.commands import admin_request, administered, command
from tests.support.servers import boto_client
from tests.system.server.salvage.sample import overwrite, pages_by_kind

pytestmark = pytest.mark.ci

TENANT = {"name": "tenant", "access_key": "tenant-key", "secret_key": "the-tenants-secret"}
ENVIRON = {"BLEEPSTORE_AUTH_USERS": json.dumps([TENANT])}
EVERYTHING = json.dumps(
    {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "s3:*", "Resource": "*"}]}
)
BODY = b"the tenant's" * 10_000


def tenant_of(server):
    return boto_client(server.endpoint, TENANT["access_key"], TENANT["secret_key"])


def assert_roots_alone(server, bucket, key):
    """Neither a user who may do everything in root's buckets nor a restricted session of root gets in."""
    client = partial(boto3.Session(server.access_key, server.secret_key).client, endpoint_url=server.endpoint)
    iam = client("iam", "us-east-1")
    iam.create_user(UserName=bucket)
    iam.put_user_policy(UserName=bucket, PolicyName="everything", PolicyDocument=EVERYTHING)
    trust = {"Effect": "Allow", "Principal": {"AWS": "arn:aws:iam::000000000000:root"}, "Action": "sts:AssumeRole"}
    document = json.dumps({"Version": "2012-10-17", "Statement": [trust]})
    arn = iam.create_role(RoleName=bucket, AssumeRolePolicyDocument=document)["Role"]["Arn"]
    iam.put_role_policy(RoleName=bucket, PolicyName="everything", PolicyDocument=EVERYTHING)
    sts = client("sts", "us-east-1")
    for keys in (
        iam.create_access_key(UserName=bucket)["AccessKey"],
        sts.assume_role(RoleArn=arn, RoleSessionName="session")["Credentials"],
        sts.assume_role(RoleArn="arn:xxx:xxx:xxx:xxxx", RoleSessionName="root", Policy=EVERYTHING)["Credentials"],
    ):
        s3 = boto_client(server.endpoint, keys["AccessKeyId"], keys["SecretAccessKey"], token=keys.get("SessionToken"))
        for call in (s3.list_objects_v2, partial(s3.get_object, Key=key), s3.delete_bucket_policy):
            with pytest.raises(ClientError, match="AccessDenied"):
                call(Bucket=bucket)


def adopted(server):
    """Store a tenant's blob without a row, and return the bucket and key under which `fsck --adopt` puts it."""
    tenant = tenant_of(server)
    tenant.create_bucket(Bucket="tenants")
    tenant.put_object(Bucket="tenants", Key="k", Body=BODY)
    blob = next(each for each in (server.data_dir / "objects").rglob("*") if each.is_file() and is_body(each))
    copies = len(list(blob.parent.iterdir()))
    orphan = blob.with_name(f"{blob.name[:-8]}{copies:08x}")
    orphan.write_bytes(blob.read_bytes())
    os.utime(orphan, (0, 0))
    said, _ = command(server, "fsck", "--adopt")
    assert "salvaged 1" in said
    bucket = re.findall(r"in the bucket (\S+)", said)[0]
    keys = [each["Key"] for each in server.client().list_objects_v2(Bucket=bucket)["Contents"]]
    return bucket, keys[-1]


def is_body(path):
    return path.stat().st_size >= len(BODY)


def test_adopted_objects_are_roots_alone(start_server):
    server = start_server(environ=ENVIRON)
    bucket, key = adopted(server)
    assert bucket == "lost-and-found"
    assert server.client().get_object(Bucket=bucket, Key=key)["Body"].read().startswith(BODY)
    assert_roots_alone(server, bucket, key)


@pytest.mark.full
def test_a_state_file_that_omits_the_policy_does_not_prune_it(start_server):
    server = start_server(environ=administered(**ENVIRON))
    bucket, key = adopted(server)
    body = {"state": {"buckets": [{"name": bucket}, {"name": "tenants", "owner": "tenant"}]}, "prune": True}
    results = [admin_request(server, "POST", "state", body=body) for _ in range(2)]
    assert ([each["problems"] for each in results], results[1]["changes"]) == ([[], []], [])
    assert_roots_alone(server, bucket, key)


@pytest.mark.full
def test_only_a_bucket_that_still_has_the_protection_is_reused(start_server):
    server = start_server(environ=ENVIRON)
    server.client().create_bucket(Bucket="lost-and-found")
    assert adopted(server)[0] == adopted(server)[0] == "lost-and-found-2"
    server.client().delete_bucket_policy(Bucket="lost-and-found-2")
    assert adopted(server)[0] == "lost-and-found-3"


@pytest.mark.full
def test_a_salvaged_bucket_whose_owner_is_lost_is_roots_alone(start_server):
    server = start_server(environ=ENVIRON)
    tenant = tenant_of(server)
    tenant.create_bucket(Bucket="tenants")
    tenant.put_object(Bucket="tenants", Key="k", Body=BODY)
    server.terminate()
    database = server.data_dir / "metadata.db"
    pages = pages_by_kind(database)
    overwrite(database, *pages["buckets leaf"], *pages["buckets_by_owner leaf"])
    assert "only root can use it" in command(server, "salvage")[0]
    command(server, "salvage", "--accept")
    server.start()
    assert server.client().list_objects_v2(Bucket="tenants")["KeyCount"] == 1
    assert_roots_alone(server, "tenants", "k")
