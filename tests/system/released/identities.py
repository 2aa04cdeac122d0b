"""Creates, dumps and exercises the identities and the quota of a released store, using the server's APIs."""

from __future__ import annotations

import json
from typing import Any

from botocore.exceptions import ClientError

from tests.api.iam.conftest import Account, policy
from tests.support.components import require_python
from tests.support.servers import RunningServer, boto_client
from tests.system.released.dump import Dump

BUCKET = "limited"
QUOTA_BYTES = 1_000
ROLE = "arn:aws:iam::000000000000:role/writer"


def fill_identities(server: RunningServer) -> dict[str, tuple[str, str]]:
    """Create the user bob, who can read BUCKET through a group and write to it through a role.

    Return bob's access keys by status.
    """
    iam, s3, objects = _iam(server), server.client(), f"arn:aws:s3:::{BUCKET}/*"
    s3.create_bucket(Bucket=BUCKET)
    s3.put_object(Bucket=BUCKET, Key="there", Body=bytes(QUOTA_BYTES - 1))
    root = require_python("minio.credentials").StaticProvider(server.access_key, server.secret_key)
    admin = require_python("minio").MinioAdmin(endpoint=f"{server.host}:{server.port}", credentials=root, secure=False)
    admin.bucket_quota_set(BUCKET, QUOTA_BYTES)

    bob = iam.create_user(UserName="bob", Path="/staff/", Tags=[{"Key": "team", "Value": "größe"}])["User"]
    reading = iam.create_policy(PolicyName="reading", PolicyDocument=policy("s3:PutObject", resource=objects))["Policy"]
    iam.create_policy_version(
        PolicyArn=reading["Arn"], PolicyDocument=policy("s3:GetObject", resource=objects), SetAsDefault=True
    )
    iam.create_group(GroupName="readers")
    iam.attach_group_policy(GroupName="readers", PolicyArn=reading["Arn"])
    iam.add_user_to_group(GroupName="readers", UserName="bob")
    trusted = {"Effect": "Allow", "Principal": {"AWS": bob["Arn"]}, "Action": "sts:AssumeRole"}
    trust = json.dumps({"Version": "2012-10-17", "Statement": [trusted]})
    iam.create_role(RoleName="writer", AssumeRolePolicyDocument=trust)
    iam.put_role_policy(RoleName="writer", PolicyName="own", PolicyDocument=policy("s3:PutObject", resource=objects))

    keys = {}
    for status in ("Active", "Inactive"):
        key = iam.create_access_key(UserName="bob")["AccessKey"]
        iam.update_access_key(UserName="bob", AccessKeyId=key["AccessKeyId"], Status=status)
        keys[status] = key["AccessKeyId"], key["SecretAccessKey"]
    return keys


def dump_identities(server: RunningServer) -> Dump:
    """Return all of the store's users, groups, roles and policies, and bob's keys, as JSON-compatible data."""
    iam = _iam(server)
    details = iam.get_paginator("get_account_authorization_details")
    found = details.paginate(Filter=["User", "Group", "Role", "LocalManagedPolicy"]).build_full_result()
    for role in found["RoleDetailList"]:
        role.pop("RoleLastUsed", None)  # the tests themselves change it
    found["keys"] = iam.list_access_keys(UserName="bob")["AccessKeyMetadata"]
    return dict(json.loads(json.dumps(found, default=str)))


def outcomes(server: RunningServer, keys: dict[str, tuple[str, str]]) -> dict[str, str]:
    """Try bob's keys, and return the error code of each attempt, or "ok"."""
    active, inactive = (boto_client(server.endpoint, *keys[status]) for status in ("Active", "Inactive"))
    account = Account(server, None)
    session = account.client(*keys["Active"], "sts").assume_role(RoleArn=ROLE, RoleSessionName="bob")["Credentials"]
    writer = boto_client(
        server.endpoint, session["AccessKeyId"], session["SecretAccessKey"], token=session["SessionToken"]
    )
    return {
        "reads": _code(active.get_object, Key="there"),
        "reads with the inactive key": _code(inactive.get_object, Key="there"),
        "writes": _code(active.put_object, Key="new", Body=b"1"),
        "passes the quota in the role": _code(writer.put_object, Key="new", Body=b"12"),
        "writes in the role": _code(writer.put_object, Key="new", Body=b"1"),
    }


def _iam(server: RunningServer) -> Any:
    return Account(server, None).client(server.access_key, server.secret_key)


def _code(call: Any, **arguments: Any) -> str:
    try:
        answer = call(Bucket=BUCKET, **arguments)
    except ClientError as error:
        return str(error.response["Error"]["Code"])
    if "Body" in answer:
        answer["Body"].read()
    return "ok"
