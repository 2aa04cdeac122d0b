"""A server with the tenants `shop` and `bank`, and short ways to say what its callers do."""

from __future__ import annotations

import json
from collections.abc import Callable
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError

from bleepstore.domain.names import account_id_of, canonical_id
from tests.support.iam_users import policy
from tests.support.releases import BEFORE_BLOCKS, unpack_release
from tests.support.servers import GUARD, RunningServer, boto_client

OURS, FOREIGN = "000000000000", "111122223333"


class Keys(NamedTuple):
    access_key: str
    secret_key: str
    token: str | None = None


SHOP, BANK = Keys("key-of-the-shop-1", "secret-of-the-shop"), Keys("key-of-the-bank-1", "secret-of-the-bank")
SHOP_NUMBER = account_id_of(canonical_id("shop"))
TENANTS = {
    "BLEEPSTORE_AUTH_USERS": json.dumps(
        [
            {"name": name, "access_key": keys[0], "secret_key": keys[1]}
            for name, keys in (("shop", SHOP), ("bank", BANK))
        ]
    )
}


def old_release(folder: Path) -> dict[str, Any]:
    """Return the fields of a `RunningServer` of 0.28.1, whose policies match by name and ignore account numbers."""
    release = unpack_release(BEFORE_BLOCKS, folder / "release")
    return {"environ": {"PYTHONPATH": f"{release}:{GUARD}", **TENANTS}, "cwd": release}


def arn(resource: str, account: str = OURS) -> str:
    return f"arn:aws:iam::{account}:{resource}"


def reading(effect: str, who: str | list[str] = "*", key: str = "Principal", **more: Any) -> dict[str, Any]:
    return {"Effect": effect, key: {"AWS": who}, "Action": "s3:GetObject", "Resource": "*", **more}


def assuming(effect: str, who: str | list[str], **more: Any) -> dict[str, Any]:
    return {"Effect": effect, "Principal": {"AWS": who}, "Action": "sts:AssumeRole", **more}


def is_allowed(call: Callable[..., object], **parameters: Any) -> bool:
    try:
        call(**parameters)
    except ClientError as error:
        if error.response["Error"]["Code"] not in ("AccessDenied", "403"):
            raise
        return False
    return True


class IamServer:
    def __init__(self, server: RunningServer) -> None:
        self.server, self.root = server, Keys(server.access_key, server.secret_key)
        self.client = cache(self._client)
        self.iam = self.client("iam", self.root)

    def _client(self, service: str, keys: Keys) -> Any:
        if service == "s3":
            return boto_client(self.server.endpoint, keys.access_key, keys.secret_key, token=keys.token)
        return boto3.client(
            service, endpoint_url=self.server.endpoint, region_name="us-east-1", aws_access_key_id=keys.access_key,
            aws_secret_access_key=keys.secret_key, aws_session_token=keys.token,
            config=Config(retries={"total_max_attempts": 1}),
        )  # fmt: skip

    def user(self, name: str, *, reads_all: bool = False) -> Keys:
        self.iam.create_user(UserName=name)
        if reads_all:
            self.iam.attach_user_policy(UserName=name, PolicyArn="arn:aws:iam::aws:policy/readonly")
        key = self.iam.create_access_key(UserName=name)["AccessKey"]
        return Keys(key["AccessKeyId"], key["SecretAccessKey"])

    def delete_user(self, name: str) -> None:
        for each in self.iam.list_access_keys(UserName=name)["AccessKeyMetadata"]:
            self.iam.delete_access_key(UserName=name, AccessKeyId=each["AccessKeyId"])
        for each in self.iam.list_attached_user_policies(UserName=name)["AttachedPolicies"]:
            self.iam.detach_user_policy(UserName=name, PolicyArn=each["PolicyArn"])
        self.iam.delete_user(UserName=name)

    def replace_user(self, name: str, *, reads_all: bool = False) -> Keys:
        self.delete_user(name)
        return self.user(name, reads_all=reads_all)

    def role(self, name: str, *statements: dict[str, Any]) -> None:
        self.iam.create_role(RoleName=name, AssumeRolePolicyDocument=policy(*statements))

    def bucket(self, name: str, *statements: dict[str, Any], owner: Keys | None = None) -> None:
        s3 = self.client("s3", owner or self.root)
        s3.create_bucket(Bucket=name)
        s3.put_object(Bucket=name, Key="k", Body=b"secret")
        if statements:
            self.put_policy(name, *statements, owner=owner)

    def put_policy(self, bucket: str, *statements: dict[str, Any], owner: Keys | None = None) -> None:
        self.client("s3", owner or self.root).put_bucket_policy(Bucket=bucket, Policy=policy(*statements))

    def reads(self, keys: Keys, bucket: str, key: str = "k") -> bool:
        return is_allowed(self.client("s3", keys).head_object, Bucket=bucket, Key=key)

    def assumes(self, keys: Keys, role: str) -> bool:
        return is_allowed(self.session, keys=keys, role=role)

    def session(self, keys: Keys, role: str) -> Keys:
        found = self.client("sts", keys).assume_role(RoleArn=arn(f"role/{role}"), RoleSessionName="work")["Credentials"]
        return Keys(found["AccessKeyId"], found["SecretAccessKey"], found["SessionToken"])
