"""Servers that replicate to each other."""

from __future__ import annotations

import secrets
from dataclasses import dataclass
from functools import cached_property
from typing import Any, NamedTuple

from tests.api.admin.api import Admin
from tests.support.ports import free_port
from tests.support.servers import RunningServer
from tests.support.waiting import LONG_PATIENCE_S, wait_until

TOKEN = "token-of-the-operator-0123456789"
CUSTOMER = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}  # for keys that end in "customer"
ON = {"Status": "Enabled"}
OFF = {"Status": "Disabled"}


def settings(**more: str) -> dict[str, str]:
    """Return the variables of a server with an administration API and a master key of its own."""
    return {
        "BLEEPSTORE_AUTH_ADMIN_TOKEN": TOKEN,
        "BLEEPSTORE_SERVER_ADMIN_BIND": f"127.0.0.1:{free_port()}",
        "BLEEPSTORE_ENCRYPTION_KEYS": f"main:{secrets.token_hex(21)}A=",
        "BLEEPSTORE_ENCRYPTION_BY_DEFAULT": "false",
        **more,
    }


class Service(NamedTuple):
    endpoint: str
    access_key: str
    secret_key: str


@dataclass
class Site:
    """A server that was started with `settings`."""

    server: RunningServer

    @cached_property
    def s3(self) -> Any:
        return self.server.client()

    @cached_property
    def admin(self) -> Admin:
        return Admin(int(self.server.environ["BLEEPSTORE_SERVER_ADMIN_BIND"].rpartition(":")[2]), TOKEN)

    def add_target(self, bucket: str, other: Site, remote: str, **fields: str) -> str:
        """Register the bucket `remote` of `other` as a target, and return its ARN. `fields` override the request's."""
        answer = self.ask_for_target(bucket, other, remote, **fields)
        assert answer.status == 200, answer.body
        return str(answer.body["arn"])

    def ask_for_target(self, bucket: str, other: Site, remote: str, **fields: str) -> Any:
        keys = {"access_key": other.server.access_key, "secret_key": other.server.secret_key}
        body = {"endpoint": other.server.endpoint, "bucket": remote, **keys, **fields}
        return self.admin.ask("POST", f"/admin/buckets/{bucket}/targets", body)

    def pair(self, other: Site, *, locks: bool = False, **options: Any) -> tuple[str, str]:
        """Create a bucket here and one on `other`, replicate the first to the second, and return their names."""
        source, replica = versioned(self.s3, locks=locks), versioned(other.s3, locks=locks)
        put_rules(self.s3, source, rule(self.add_target(source, other, replica), **options))
        return source, replica

    def status(self, bucket: str) -> list[dict[str, Any]]:
        return list(self.admin.ask("GET", f"/admin/replication?bucket={bucket}").body["destinations"])

    def settle(self, bucket: str) -> None:
        """Wait until every destination has no lag, and has ended its scan."""

        def is_settled() -> bool:
            return all(
                not each["lag_objects"] and each["scan"] and each["scan"]["ended"] for each in self.status(bucket)
            )

        wait_until(is_settled, f"the replication of {bucket}", LONG_PATIENCE_S)

    def resync(self, bucket: str) -> dict[str, Any]:
        """Run a resync to its end, and return the first destination's scan."""
        assert self.admin.ask("POST", f"/admin/buckets/{bucket}/resync").status == 200
        self.settle(bucket)
        return dict(self.status(bucket)[0]["scan"])


def versioned(s3: Any, *, locks: bool = False) -> str:
    name = f"test-{secrets.token_hex(8)}"
    s3.create_bucket(Bucket=name, **({"ObjectLockEnabledForBucket": True} if locks else {}))
    s3.put_bucket_versioning(Bucket=name, VersioningConfiguration=ON)
    return name


def rule(arn: str, destination: Any = None, **options: Any) -> dict[str, Any]:
    """Return a rule for all objects and delete markers."""
    plain = {"ID": "all", "Priority": 1, "Filter": {}, "DeleteMarkerReplication": ON, **ON}
    return {**plain, "Destination": {"Bucket": arn, **(destination or {})}, **options}


def put_rules(s3: Any, bucket: str, *rules: dict[str, Any]) -> None:
    s3.put_bucket_replication(Bucket=bucket, ReplicationConfiguration={"Role": "", "Rules": list(rules)})


def replicate_deletions(site: Site, bucket: str, arn: str, **options: Any) -> None:
    """boto3 does not know DeleteReplication."""

    def add_element(params: dict[str, Any], **_: Any) -> None:
        element = b"<DeleteReplication><Status>Enabled</Status></DeleteReplication>"
        params["body"] = params["body"].replace(b"</Rule>", element + b"</Rule>")

    s3 = site.server.client()
    s3.meta.events.register_first("before-call.s3.PutBucketReplication", add_element)
    put_rules(s3, bucket, rule(arn, **options))
    s3.meta.events.unregister("before-call.s3.PutBucketReplication", add_element)


def status_of(s3: Any, bucket: str, key: str, **more: Any) -> str | None:
    found: str | None = s3.head_object(Bucket=bucket, Key=key, **more).get("ReplicationStatus")
    return found


def wait_for_status(s3: Any, bucket: str, key: str, status: str, **more: Any) -> None:
    wait_until(lambda: status_of(s3, bucket, key, **more) == status, f"the status {status} of {key}")


def listing(s3: Any, bucket: str) -> list[dict[str, Any]]:
    """Return all objects and then all delete markers in the order of the listing, without their owners."""
    pages = list(s3.get_paginator("list_object_versions").paginate(Bucket=bucket))
    listed = [each for kind in ("Versions", "DeleteMarkers") for page in pages for each in page.get(kind, ())]
    return [{name: value for name, value in each.items() if name != "Owner"} for each in listed]


def keys(s3: Any, bucket: str) -> list[str]:
    return [each["Key"] for each in listing(s3, bucket)]
