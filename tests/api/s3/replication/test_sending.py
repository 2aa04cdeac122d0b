"""What reaches a BleepStore or a bucket of the same store, and what does not."""

from __future__ import annotations

import json
import random
import re
from datetime import UTC, datetime
from typing import Any

import pytest

from tests import ROOT
from tests.api.admin.conftest import user_with
from tests.api.s3 import kinds
from tests.support.comparer import assert_alike, assert_holds, snapshot
from tests.support.replication import (
    CUSTOMER,
    OFF,
    ON,
    Site,
    keys,
    listing,
    put_rules,
    rule,
    status_of,
    versioned,
    wait_for_status,
)
from tests.support.waiting import eventually, wait_until

full = pytest.mark.full
S3_ARN = "arn:aws:s3:::"
ALL_KINDS = {"ExistingObjectReplication": ON, "SourceSelectionCriteria": {"SseKmsEncryptedObjects": ON}}
DELETES = b"<DeleteReplication><Status>Enabled</Status></DeleteReplication>"
BOTH_WAYS = {"SourceSelectionCriteria": {"ReplicaModifications": ON}}


def tags(**values: str) -> dict[str, Any]:
    return {"TagSet": [{"Key": name, "Value": value} for name, value in values.items()]}


@pytest.mark.each_engine
@pytest.mark.each_backend
def test_versions_arrive_with_their_ids_and_times(here: Site) -> None:
    s3, (source, replica) = here.s3, here.pair(here)
    key = "a dir/../ü?+%.txt"
    for body in (b"", b"small", random.Random(1).randbytes(300_000)):
        s3.put_object(Bucket=source, Key=key, Body=body, Metadata={"a": "b  c"}, Tagging="k=v%20w", CacheControl="x")
    wait_for_status(s3, source, key, "COMPLETED")
    assert status_of(s3, replica, key) == "REPLICA"
    s3.delete_object(Bucket=source, Key=key)
    assert eventually(lambda: len(listing(s3, replica)) == 4)
    assert_alike(s3, source, s3, replica)


@full
@pytest.mark.parametrize(
    ("where", "when"),
    [
        pytest.param(
            "remote", "existing", marks=[pytest.mark.each_backend, pytest.mark.each_engine, pytest.mark.each_path]
        ),
        ("remote", "new"),
        ("local", "existing"),
        ("local", "new"),
    ],
)
def test_every_kind_of_object_arrives_unchanged(here: Site, there: Site, where: str, when: str) -> None:
    other = there if where == "remote" else here
    source, replica = versioned(here.s3, locks=True), versioned(other.s3, locks=True)
    arn = here.add_target(source, other, replica) if where == "remote" else S3_ARN + replica
    if when == "new":
        put_rules(here.s3, source, rule(arn, **ALL_KINDS))
    for kind in (kinds.inline, kinds.blob, kinds.multipart, kinds.copied, kinds.encrypted, kinds.renamed):
        kind(kinds.Writer(here.s3, source, kind.__name__, ""))
    more = kinds.Writer(here.s3, source, "more", "")
    more.put("locked", ObjectLockMode="GOVERNANCE", ObjectLockRetainUntilDate=datetime(2120, 1, 1, tzinfo=UTC))
    more.put("kms", 3 << 20, ServerSideEncryption="aws:kms")
    more.put("sha", ChecksumAlgorithm="SHA256", StorageClass="STANDARD_IA")
    more.put("small-customer", 10, **CUSTOMER)
    more.put("grown-customer", 400_000, **CUSTOMER)
    more.put("grown-customer", 10, WriteOffsetBytes=400_000, **CUSTOMER)
    if when == "existing":
        put_rules(here.s3, source, rule(arn, **ALL_KINDS))
    here.settle(source)
    assert_alike(here.s3, source, other.s3, replica)
    assert listing(other.s3, replica) == listing(here.s3, source), "storage classes and exact times"
    scan = here.resync(source)
    assert (scan["replicated"], scan["failed"]) == (0, 0), here.status(source)


@pytest.mark.each_engine
@full
def test_a_null_version_goes_below_the_newer_ones(here: Site, there: Site) -> None:
    source, replica = "had-no-versions", versioned(there.s3)
    here.s3.create_bucket(Bucket=source)
    here.s3.put_object(Bucket=source, Key="k", Body=b"old")
    here.s3.put_bucket_versioning(Bucket=source, VersioningConfiguration=ON)
    arn = here.add_target(source, there, replica)
    put_rules(here.s3, source, rule(arn))
    here.s3.put_object(Bucket=source, Key="k", Body=b"new")
    here.settle(source)
    assert keys(there.s3, replica) == ["k"]
    assert status_of(here.s3, source, "k", VersionId="null") is None
    put_rules(here.s3, source, rule(arn, ExistingObjectReplication=ON))
    wait_for_status(here.s3, source, "k", "COMPLETED", VersionId="null")
    assert_alike(here.s3, source, there.s3, replica)


@full
def test_filters_priorities_and_several_destinations(here: Site) -> None:
    s3, (source, first, second) = here.s3, (versioned(here.s3) for _ in range(3))
    tagged = {"Filter": {"Tag": {"Key": "to", "Value": "second"}}, "DeleteMarkerReplication": OFF}
    put_rules(
        s3,
        source,
        rule(S3_ARN + first, Filter={"Prefix": "a"}),
        rule(S3_ARN + first, {"StorageClass": "STANDARD_IA"}, ID="b", Priority=5, Filter={"Prefix": "ab"}),
        rule(S3_ARN + first, ID="c", Priority=6, Filter={"Prefix": "z"}, **OFF),
        rule(S3_ARN + second, ID="d", Priority=2, **tagged),
    )
    s3.put_object(Bucket=source, Key="a", Tagging="to=second")
    s3.put_object(Bucket=source, Key="ab")
    s3.put_object(Bucket=source, Key="a-kms", ServerSideEncryption="aws:kms")
    s3.copy_object(Bucket=source, Key="z", CopySource=f"{source}/ab")
    here.settle(source)
    assert [status_of(s3, source, key) for key in ("a", "ab", "a-kms", "z")] == ["COMPLETED", "COMPLETED", None, None]
    s3.delete_object(Bucket=source, Key="a")
    here.settle(source)
    classes = [(each["Key"], each.get("StorageClass")) for each in listing(s3, first)]
    assert classes == [("a", "STANDARD"), ("ab", "STANDARD_IA"), ("a", None)]
    assert keys(s3, second) == ["a"]


@full
@pytest.mark.parametrize("where", ["remote", "local"])
def test_later_changes_travel_both_ways_without_a_loop(here: Site, there: Site, where: str) -> None:
    other = there if where == "remote" else here
    ends = [(here, versioned(here.s3, locks=True)), (other, versioned(other.s3, locks=True))]
    for (site, bucket), (far, remote) in (ends, reversed(ends)):
        arn = site.add_target(bucket, far, remote) if where == "remote" else S3_ARN + remote
        put_rules(site.s3, bucket, rule(arn, **BOTH_WAYS))

    def settle() -> None:
        for site, bucket in ends * 2:
            site.settle(bucket)
        assert_alike(other.s3, ends[1][1], here.s3, ends[0][1])

    for number in range(6):
        site, bucket = ends[number % 2]
        site.s3.put_object(Bucket=bucket, Key=f"k{number % 3}", Body=b"%d" % number)
    settle()
    for number, (site, bucket) in enumerate(ends):
        at = {"Bucket": bucket, "Key": "k0"}
        site.s3.put_object_tagging(**at, Tagging=tags(by=str(number)))
        site.s3.put_object_legal_hold(**at, LegalHold={"Status": "OFF" if number else "ON"})
        until = datetime(2120 + number, 1, 1, tzinfo=UTC)
        site.s3.put_object_retention(**at, Retention={"Mode": "GOVERNANCE", "RetainUntilDate": until})
        site.s3.delete_object(Bucket=bucket, Key=f"k{number + 1}")
        settle()
    assert snapshot(here.s3, ends[0][1])["k0"][0]["Tags"] == {"by": "1"}
    assert eventually(lambda: [site.status(bucket)[0]["replicated"] for site, bucket in ends] == [4, 4])


@full
def test_an_acl_and_its_changes_arrive(here: Site, there: Site) -> None:
    source, replica = here.pair(there)
    for site, bucket in ((here, source), (there, replica)):
        site.s3.delete_bucket_ownership_controls(Bucket=bucket)
        site.s3.delete_public_access_block(Bucket=bucket)
    here.s3.put_object(Bucket=source, Key="k", ACL="public-read")
    for grants in (2, 1):
        here.settle(source)
        assert len(there.s3.get_object_acl(Bucket=replica, Key="k")["Grants"]) == grants
        here.s3.put_object_acl(Bucket=source, Key="k", ACL="private")


@full
@pytest.mark.parametrize("where", ["remote", "local"])
def test_only_delete_replication_deletes_a_version_and_a_lifecycle_rule_never(here: Site, where: str) -> None:
    s3, source, replica = here.s3, versioned(here.s3), versioned(here.s3)
    arn = here.add_target(source, here, replica) if where == "remote" else S3_ARN + replica
    put_rules(s3, source, rule(arn))
    ids = {key: s3.put_object(Bucket=source, Key=key)["VersionId"] for key in ("deleted", "expired", "kept")}
    here.settle(source)
    s3.delete_object(Bucket=source, Key="kept", VersionId=ids["kept"])
    s3.put_object(Bucket=source, Key="later")
    here.settle(source)

    def add_delete_replication(request: Any, **_: object) -> None:
        request.data = request.data.replace(b"</Rule>", DELETES + b"</Rule>")
        del request.headers["x-amz-checksum-crc32"], request.headers["x-amz-sdk-checksum-algorithm"]

    minio_like = here.server.client()
    minio_like.meta.events.register("before-sign.s3.PutBucketReplication", add_delete_replication)
    put_rules(minio_like, source, rule(arn, ExistingObjectReplication=ON))
    s3.delete_object(Bucket=source, Key="deleted", VersionId=ids["deleted"])
    expiry = {"Expiration": {"Days": 1}, "NoncurrentVersionExpiration": {"NoncurrentDays": 1}}
    rules = [{"Filter": {"Prefix": "expired"}, **ON, **expiry}]
    s3.put_bucket_lifecycle_configuration(Bucket=source, LifecycleConfiguration={"Rules": rules})
    wait_until(lambda: ids["expired"] not in [each["VersionId"] for each in listing(s3, source)], "the expiry")
    rules = [{"Filter": {"Prefix": "later"}, **ON, "Expiration": {"Days": 1}}]
    s3.put_bucket_lifecycle_configuration(Bucket=source, LifecycleConfiguration={"Rules": rules})
    wait_until(lambda: keys(s3, source).count("later") == 2, "the delete marker")
    s3.put_object(Bucket=source, Key="last")
    here.resync(source)
    assert keys(s3, replica) == ["expired", "kept", "last", "later"]


@full
def test_a_local_replica_gets_the_default_encryption_of_its_bucket(here: Site) -> None:
    s3, source, replica = here.s3, versioned(here.s3), versioned(here.s3)
    default = {"Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}]}
    s3.put_bucket_encryption(Bucket=replica, ServerSideEncryptionConfiguration=default)
    put_rules(s3, source, rule(S3_ARN + replica))
    s3.put_object(Bucket=source, Key="k", Body=b"x" * 100_000)
    wait_for_status(s3, source, "k", "COMPLETED")
    assert_alike(s3, source, s3, replica, ["ServerSideEncryption"])
    assert s3.head_object(Bucket=replica, Key="k")["ServerSideEncryption"] == "AES256"


@full
@pytest.mark.timeout(900)
def test_a_resync_repairs_the_replica_and_refills_the_source(here: Site, there: Site) -> None:
    source, replica = here.pair(there)
    for number in range(210):  # more than a page of the scan, which ends inside a key
        here.s3.put_object(Bucket=source, Key=f"k{number % 7}", Body=b"%d" % number, Tagging="a=b")
    here.s3.delete_object(Bucket=source, Key="k0")
    here.settle(source)
    listed, expected = listing(here.s3, source), snapshot(here.s3, source)
    for lost in (listed[3], listed[-2], listed[-1]):
        there.s3.delete_object(Bucket=replica, Key=lost["Key"], VersionId=lost["VersionId"])
    there.s3.put_object_tagging(Bucket=replica, Key="k1", Tagging=tags(a="changed"))
    assert here.resync(source)["replicated"] == 3
    assert_holds(there.s3, replica, expected)

    new = versioned(here.s3)
    put_rules(there.s3, replica, rule(there.add_target(replica, here, new), ExistingObjectReplication=ON))
    there.settle(replica)
    assert keys(here.s3, new) == [], "replicas are not passed on"
    there.resync(replica)
    assert_holds(here.s3, new, expected)


@full
def test_the_policy_in_the_manual_suffices(here: Site, there: Site) -> None:
    source, replica = versioned(here.s3, locks=True), versioned(there.s3, locks=True)
    (policy,) = re.findall(r"```json\n(.*?)```", (ROOT / "docs/tasks/replication.md").read_text(), re.DOTALL)
    there.admin.ask("PUT", "/admin/policies/replicator", json.loads(policy.replace("photos-copy", replica)))
    user = user_with(there.admin, "replicator", "replicator")
    put_rules(here.s3, source, rule(here.add_target(source, there, replica, **user._asdict()), **ALL_KINDS))
    for kind in (kinds.inline, kinds.blob, kinds.encrypted):
        kind(kinds.Writer(here.s3, source, kind.__name__, ""))
    here.s3.put_object(Bucket=source, Key="k", ObjectLockLegalHoldStatus="ON")
    here.settle(source)
    here.s3.put_object_tagging(Bucket=source, Key="k", Tagging=tags(a="b"))
    lost = listing(there.s3, replica)[0]
    there.s3.delete_object(Bucket=replica, Key=lost["Key"], VersionId=lost["VersionId"])
    assert here.resync(source)["replicated"] == 1
    assert_alike(here.s3, source, there.s3, replica)
    assert here.status(source)[0]["last_failure"] is None


@full
def test_the_change_of_a_replica_does_not_fail_at_a_third_bucket(here: Site) -> None:
    (source, replica), third = here.pair(here), versioned(here.s3)
    put_rules(here.s3, replica, rule(here.add_target(replica, here, third), **BOTH_WAYS))
    here.s3.put_object(Bucket=source, Key="k")
    here.settle(source)
    here.s3.put_object_tagging(Bucket=replica, Key="k", Tagging=tags(a="b"))
    here.s3.put_object(Bucket=replica, Key="k")
    assert wait_until(lambda: (found := here.status(replica)[0])["replicated"] and found, "the counters")["failed"] == 0
    assert keys(here.s3, third) == ["k"]
