"""MinIO and moto as destinations. They get ordinary requests, and choose their own version ids."""

from __future__ import annotations

import random
import re
from datetime import UTC, datetime
from typing import Any

import pytest

from tests.api.s3 import raw
from tests.support.comparer import IDS_AND_TIMES, assert_alike
from tests.support.fault_proxy import Exchange, Fault, FaultProxy
from tests.support.replication import (
    CUSTOMER,
    ON,
    Service,
    Site,
    listing,
    put_rules,
    rule,
    status_of,
    versioned,
)
from tests.support.servers import boto_client

pytestmark = pytest.mark.full
NOT_KEPT = (*IDS_AND_TIMES, "ETag")  # ETags differ for appended and encrypted objects


@pytest.fixture(scope="module", params=["minio", "moto"])
def service(request: pytest.FixtureRequest) -> Service:
    found = request.getfixturevalue(request.param)
    return Service(found, "any", "any-secret") if request.param == "moto" else Service(*found)


def register(here: Site, service: Service) -> tuple[Any, str, str, str]:
    """Return a client of the service, the source bucket, the remote bucket and the target's ARN."""
    remote = boto_client(*service)
    source, replica = versioned(here.s3, locks=True), versioned(remote, locks=True)
    return remote, source, replica, here.add_target(source, here, replica, **service._asdict())


def test_objects_and_their_changes_arrive_in_order(here: Site, service: Service) -> None:
    s3, (remote, source, replica, arn) = here.s3, register(here, service)
    data = random.Random(1).randbytes(9 << 20)
    s3.put_object(Bucket=source, Key="k ü+", Body=b"existing")
    put_rules(s3, source, rule(arn, ExistingObjectReplication=ON))
    old = s3.put_object(Bucket=source, Key="k ü+", Body=b"old", Metadata={"a": "b"}, Tagging="a=b")["VersionId"]
    s3.put_object(Bucket=source, Key="k ü+", Body=b"new", ContentType="text/plain", ServerSideEncryption="AES256")
    for offset, body in ((0, b"x"), (1, data), (1 + len(data), data)):  # the first part is too small for S3
        s3.put_object(Bucket=source, Key="appended", Body=body, WriteOffsetBytes=offset)
    s3.put_object(Bucket=source, Key="deleted")
    s3.delete_object(Bucket=source, Key="deleted")
    here.settle(source)
    at = {"Bucket": source, "Key": "k ü+", "VersionId": old}
    s3.put_object_tagging(**at, Tagging={"TagSet": [{"Key": "c", "Value": "d e"}]})
    here.settle(source)
    assert_alike(s3, source, remote, replica, NOT_KEPT)
    scan = here.resync(source)
    assert (scan["replicated"], scan["failed"]) == (0, 0), here.status(source)

    oldest = [each for each in listing(remote, replica) if each["Key"] == "k ü+"][-1]
    remote.delete_object(Bucket=replica, Key="k ü+", VersionId=oldest["VersionId"])
    assert here.resync(source)["replicated"] == 1
    assert remote.get_object(Bucket=replica, Key="k ü+")["Body"].read() == b"new"


def test_locks_arrive_and_an_sse_c_object_fails(here: Site, service: Service) -> None:
    s3, (remote, source, replica, arn) = here.s3, register(here, service)
    put_rules(s3, source, rule(arn))
    until = [datetime(year, 1, 1, tzinfo=UTC) for year in (2120, 2121)]
    s3.put_object(Bucket=source, Key="k", ObjectLockMode="GOVERNANCE", ObjectLockRetainUntilDate=until[0])
    here.settle(source)
    assert remote.head_object(Bucket=replica, Key="k")["ObjectLockRetainUntilDate"] == until[0]
    s3.put_object_retention(Bucket=source, Key="k", Retention={"Mode": "GOVERNANCE", "RetainUntilDate": until[1]})
    s3.put_object_legal_hold(Bucket=source, Key="k", LegalHold={"Status": "ON"})
    here.settle(source)
    assert_alike(s3, source, remote, replica, NOT_KEPT)
    s3.put_object(Bucket=source, Key="customer", Body=b"secret", **CUSTOMER)
    here.settle(source)
    assert status_of(s3, source, "customer", **CUSTOMER) == "FAILED"
    assert len(listing(remote, replica)) == 1


def test_a_copy_that_a_service_did_not_encrypt_is_deleted(here: Site, moto: str) -> None:
    def forget_encryption(exchange: Exchange) -> None:
        with exchange.forward(exchange.body()) as upstream:
            head, rest = exchange.answer_head(upstream)
            exchange.client.sendall(re.sub(rb"(?i)x-amz-server-side-encryption:.*\n", b"", head) + rest)

    with FaultProxy(moto) as proxy:
        remote, source, replica, arn = register(here, Service(proxy.url, "any", "any-secret"))
        put_rules(here.s3, source, rule(arn))
        proxy.add(Fault(forget_encryption, "PUT|HEAD", times=100))
        here.s3.put_object(Bucket=source, Key="k", Body=b"secret", ServerSideEncryption="AES256")
        here.settle(source)
        assert status_of(here.s3, source, "k") == "FAILED"
        assert listing(remote, replica) == []


def test_returning_to_a_service_stores_nothing_twice(here: Site, service: Service) -> None:
    s3, (remote, source, replica, arn) = here.s3, register(here, service)
    s3.put_object(Bucket=source, Key="k")
    for destination in (arn, f"arn:aws:s3:::{versioned(s3, locks=True)}", arn):
        put_rules(s3, source, rule(destination, ExistingObjectReplication=ON))
        here.resync(source)
    assert len(listing(remote, replica)) == 1


def test_a_target_cannot_move_to_a_service_that_its_rule_cannot_use(here: Site, there: Site, service: Service) -> None:
    source, replica = versioned(here.s3), versioned(boto_client(*service))
    there.s3.create_bucket(Bucket=replica, ObjectLockEnabledForBucket=True)
    arn = here.add_target(source, there, replica)
    enabled = "<Status>Enabled</Status>"
    document = (
        f"<ReplicationConfiguration><Rule>{enabled}<Prefix/><DeleteReplication>{enabled}</DeleteReplication>"
        f"<Destination><Bucket>{arn}</Bucket></Destination></Rule></ReplicationConfiguration>"
    )
    assert raw.request(here.server, "PUT", f"/{source}?replication", body=document.encode()).status == 200
    refused = here.ask_for_target(source, there, replica, replaces=arn, **service._asdict())
    assert "DeleteReplication needs" in str(refused.body)
