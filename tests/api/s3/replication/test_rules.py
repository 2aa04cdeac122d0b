"""Put, Get and DeleteBucketReplication, and the remote targets that rules may name."""

from __future__ import annotations

import json
from typing import Any

import pytest
from botocore.exceptions import ClientError

from bleepstore.domain.config.replication import DESTINATIONS_MAX
from bleepstore.replication.config import CONSUMERS_MAX
from tests.api.admin.conftest import user_with
from tests.conftest import StartServer
from tests.support.nowhere import ADDRESS
from tests.support.replication import OFF, ON, Site, put_rules, rule, versioned
from tests.support.servers import boto_client

pytestmark = pytest.mark.ci

S3_ARN = "arn:aws:s3:::"
TAG = {"Key": "k", "Value": "v"}


@pytest.fixture(scope="module")
def buckets(here: Site) -> tuple[str, str]:
    return versioned(here.s3), S3_ARN + versioned(here.s3)


def old_rule(arn: str, prefix: str, **more: Any) -> dict[str, Any]:
    return {"ID": prefix, "Prefix": prefix, "Destination": {"Bucket": arn}, **ON, **more}


def test_every_element_is_read_back_and_deleted(here: Site) -> None:
    s3, bucket, arn = here.s3, versioned(here.s3), S3_ARN + versioned(here.s3)
    destination = {
        "Account": "000000000000",
        "StorageClass": "STANDARD_IA",
        "AccessControlTranslation": {"Owner": "Destination"},
        "EncryptionConfiguration": {"ReplicaKmsKeyID": "main"},
        "ReplicationTime": {**ON, "Time": {"Minutes": 15}},
        "Metrics": {**ON, "EventThreshold": {"Minutes": 15}},
    }
    criteria = {"SseKmsEncryptedObjects": ON, "ReplicaModifications": OFF}
    new = [
        rule(arn, destination, SourceSelectionCriteria=criteria, ExistingObjectReplication=ON),
        rule(arn, ID="and", Priority=2, Filter={"And": {"Prefix": "<ä>", "Tags": [TAG]}}, DeleteMarkerReplication=OFF),
        rule(arn, ID="tag", Priority=3, Filter={"Tag": TAG}, DeleteMarkerReplication=OFF, **OFF),
    ]
    for rules in (new, [old_rule(arn, "a/"), old_rule(arn, "b/")]):
        put_rules(s3, bucket, *rules)
        assert s3.get_bucket_replication(Bucket=bucket)["ReplicationConfiguration"] == {"Role": "", "Rules": rules}
    with pytest.raises(ClientError, match="InvalidBucketState"):
        s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Suspended"})
    s3.delete_bucket_replication(Bucket=bucket)
    with pytest.raises(ClientError, match="ReplicationConfigurationNotFoundError"):
        s3.get_bucket_replication(Bucket=bucket)
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Suspended"})
    with pytest.raises(ClientError, match="Versioning must be 'Enabled'"):
        put_rules(s3, bucket, rule(arn))


def test_wrong_rules_are_refused_with_the_cause(here: Site, buckets: tuple[str, str]) -> None:
    (bucket, arn), unversioned = buckets, "unversioned-destination"
    here.s3.create_bucket(Bucket=unversioned)
    no_markers = {name: value for name, value in rule(arn).items() if name != "DeleteMarkerReplication"}
    wrong = {
        "must be unique": [rule(arn), rule(arn, Priority=2)],
        "duplicate priority": [rule(arn), rule(arn, ID="other")],
        "DeleteMarkerReplication must be specified": [no_markers],
        "DeleteMarkerReplication cannot": [old_rule(arn, "a", DeleteMarkerReplication=ON)],
        "filters by tag. With mc, use --replicate": [rule(arn, Filter={"Tag": TAG})],
        "overlapping prefixes": [old_rule(arn, "a/b"), old_rule(arn, "a/")],
        "all rules have a Filter": [rule(arn), old_rule(arn, "a")],
        "SseKmsEncryptedObjects": [rule(arn, {"EncryptionConfiguration": {"ReplicaKmsKeyID": "main"}})],
        "visible ASCII": [rule(arn, {"StorageClass": "STANDARD\r\nx-amz-acl: public-read"})],
        "InvalidStorageClass": [rule(arn, {"StorageClass": "PAPER"})],
        "MalformedXML": [rule(arn, Filter={"Prefix": "a", "Tag": TAG})],
        "same as the source": [rule(S3_ARN + bucket)],
        "must have versioning enabled": [rule(S3_ARN + unversioned)],
        "neither a bucket of this server nor a remote target": [rule(S3_ARN + "missing")],
    }
    for cause, rules in wrong.items():
        with pytest.raises(ClientError, match=cause):
            put_rules(here.s3, bucket, *rules)
    with pytest.raises(ClientError, match="needs it too"):
        put_rules(here.s3, versioned(here.s3, locks=True), rule(arn))


def test_a_rule_names_only_a_target_of_its_own_bucket(here: Site, buckets: tuple[str, str]) -> None:
    """S-20: neither an address nor another bucket's target is a destination. A re-created bucket has no targets."""
    bucket = versioned(here.s3)
    arn = here.add_target(bucket, here, versioned(here.s3))
    put_rules(here.s3, bucket, rule(arn))
    here.s3.delete_bucket(Bucket=bucket)
    here.s3.create_bucket(Bucket=bucket)
    here.s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration=ON)
    for source, destination in ((buckets[0], arn), (bucket, arn), (bucket, f"{here.server.endpoint}/{bucket}")):
        with pytest.raises(ClientError, match="nor a remote target"):
            put_rules(here.s3, source, rule(destination))


def test_a_local_destination_needs_an_administrator(here: Site, buckets: tuple[str, str]) -> None:
    """A user whose policy hides some keys could otherwise read them in the destination."""
    bucket, arn = versioned(here.s3), buckets[1]
    statement = {"Effect": "Allow", "Action": "admin:SetBucketTarget"}
    assert (
        here.admin.ask("PUT", "/admin/policies/targets", {"Version": "2012-10-17", "Statement": [statement]}).status
        < 300
    )
    keys = user_with(here.admin, "writer", "readwrite")
    with pytest.raises(ClientError, match="AccessDenied"):
        put_rules(boto_client(here.server.endpoint, *keys), bucket, rule(arn))
    assert here.admin.ask("POST", f"/admin/buckets/{bucket}/targets", {}, keys=keys).status == 403
    put_rules(
        boto_client(here.server.endpoint, *user_with(here.admin, "chief", "readwrite", "targets")), bucket, rule(arn)
    )


def test_a_target_is_checked_when_it_is_registered(here: Site) -> None:
    bucket, remote, plain = versioned(here.s3, locks=True), versioned(here.s3, locks=True), "unversioned-target"
    here.s3.create_bucket(Bucket=plain)
    statement = {"Effect": "Allow", "Action": "s3:Get*", "Resource": "*"}
    assert (
        here.admin.ask("PUT", "/admin/policies/getter", {"Version": "2012-10-17", "Statement": [statement]}).status
        < 300
    )
    wrong = {
        "Connection refused": {"endpoint": f"http://{ADDRESS}"},
        "has the form": {"endpoint": f"{here.server.endpoint}/path"},
        "SignatureDoesNotMatch": {"secret_key": "wrong"},
        "NoSuchBucket": {"bucket": "missing"},
        "versioning enabled": {"bucket": plain},
        "ObjectLockConfigurationNotFoundError": {"bucket": versioned(here.s3)},
        "AccessDenied": user_with(here.admin, "getter", "getter")._asdict(),
    }
    for cause, fields in wrong.items():
        keys = {"access_key": here.server.access_key, "secret_key": here.server.secret_key}
        body = {"endpoint": here.server.endpoint, "bucket": remote, **keys, **fields}
        answer = here.admin.ask("POST", f"/admin/buckets/{bucket}/targets", body)
        assert (answer.status, cause in answer.body["message"]) == (400, True), answer.body
    assert here.admin.ask("GET", f"/admin/buckets/{bucket}/targets").body == {"targets": []}


def test_a_target_keeps_its_arn_hides_its_secret_and_stays_while_a_rule_uses_it(here: Site) -> None:
    bucket, remote = versioned(here.s3), versioned(here.s3)
    arn, path = here.add_target(bucket, here, remote), f"/admin/buckets/{bucket}/targets"
    assert here.add_target(bucket, here, remote) == arn
    assert not here.s3.list_multipart_uploads(Bucket=remote).get("Uploads")
    (listed,) = here.admin.ask("GET", path).body["targets"]
    assert listed["keeps_ids"]
    assert here.server.secret_key not in json.dumps(listed)
    put_rules(here.s3, bucket, rule(S3_ARN + remote))
    assert here.status(bucket)[0]["id"] == listed["id"]
    assert "Remove the rule first" in here.admin.ask("DELETE", f"{path}/{arn}").body["message"]
    here.s3.delete_bucket_replication(Bucket=bucket)
    assert [here.admin.ask("DELETE", f"{path}/{arn}").status for _ in range(2)] == [204, 404]


@pytest.mark.full
def test_the_destinations_of_a_bucket_and_of_the_store_are_limited(start_server: StartServer) -> None:
    s3 = start_server().client()
    rules = [rule(S3_ARN + versioned(s3), ID=str(number), Priority=number) for number in range(DESTINATIONS_MAX + 1)]
    with pytest.raises(ClientError, match=f"at most {DESTINATIONS_MAX} destinations"):
        put_rules(s3, versioned(s3), *rules)
    for _ in range(CONSUMERS_MAX // DESTINATIONS_MAX):
        put_rules(s3, last := versioned(s3), *rules[1:])
    with pytest.raises(ClientError, match=f"at most {CONSUMERS_MAX} destinations"):
        put_rules(s3, versioned(s3), rules[0])
    put_rules(s3, last, rules[1])
