"""An operator's mistakes and pauses, and replicas in the commands that check or move a store."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from tests.conftest import StartServer
from tests.support.comparer import assert_alike, differences
from tests.support.replication import (
    CUSTOMER,
    OFF,
    ON,
    Site,
    listing,
    put_rules,
    rule,
    settings,
    versioned,
    wait_for_status,
)
from tests.support.waiting import wait_until
from tests.system.reliability.aftermath import completed, run

pytestmark = pytest.mark.full


def put_rule_with_deletes(site: Site, bucket: str, arn: str) -> None:
    """Store a rule with MinIO's element DeleteReplication, which boto3 does not know."""

    def add_element(request: Any, **_: object) -> None:
        element = b"<DeleteReplication><Status>Enabled</Status></DeleteReplication>"
        request.data = request.data.replace(b"</Rule>", element + b"</Rule>")
        del request.headers["x-amz-checksum-crc32"], request.headers["x-amz-sdk-checksum-algorithm"]

    s3 = site.server.client()
    s3.meta.events.register("before-sign.s3.PutBucketReplication", add_element)
    put_rules(s3, bucket, rule(arn, ExistingObjectReplication=ON))


def with_null_versions(s3: Any, name: str, **bodies: bytes) -> str:
    s3.create_bucket(Bucket=name)
    for key, body in bodies.items():
        s3.put_object(Bucket=name, Key=key, Body=body)
    s3.put_bucket_versioning(Bucket=name, VersioningConfiguration=ON)
    return name


@pytest.mark.parametrize("where", ["remote", "local"])
def test_a_deletion_spares_the_destinations_own_null_version(here: Site, where: str) -> None:
    s3 = here.s3
    source = with_null_versions(s3, f"null-source-{where}", both=b"ours", copied=b"ours")
    replica = with_null_versions(s3, f"null-replica-{where}", both=b"theirs")
    arn = here.add_target(source, here, replica) if where == "remote" else f"arn:aws:s3:::{replica}"
    put_rule_with_deletes(here, source, arn)
    wait_for_status(s3, source, "copied", "COMPLETED")
    for key in ("both", "copied"):
        s3.delete_object(Bucket=source, Key=key, VersionId="null")
    here.settle(source)
    assert [each["Key"] for each in listing(s3, replica)] == ["both"]
    assert s3.get_object(Bucket=replica, Key="both")["Body"].read() == b"theirs"


def test_a_resync_does_not_take_another_sse_c_null_version_for_the_replica(here: Site, there: Site) -> None:
    name = "null-customer"
    for site, body in ((here, b"ours"), (there, b"theirs")):
        site.s3.create_bucket(Bucket=name)
        site.s3.put_object(Bucket=name, Key="k", Body=body, **CUSTOMER)
        site.s3.put_bucket_versioning(Bucket=name, VersioningConfiguration=ON)
    put_rules(here.s3, name, rule(here.add_target(name, there, name), ExistingObjectReplication=ON))
    wait_for_status(here.s3, name, "k", "FAILED", **CUSTOMER)
    assert here.resync(name)["failed"] == 1
    there.s3.delete_object(Bucket=name, Key="k", VersionId="null")
    here.resync(name)
    assert there.s3.get_object(Bucket=name, Key="k", **CUSTOMER)["Body"].read() == b"ours"


def test_a_bucket_cannot_be_its_own_target(here: Site, there: Site) -> None:
    name = versioned(here.s3)
    answer = here.ask_for_target(name, here, name)
    assert answer.status == 400
    assert "the source bucket itself" in str(answer.body)
    assert "Uploads" not in here.s3.list_multipart_uploads(Bucket=name)
    here.add_target(name, there, with_null_versions(there.s3, name))


def test_changes_during_a_pause_arrive_when_the_rule_is_enabled_again(here: Site, there: Site) -> None:
    s3 = here.s3
    source, replica = versioned(s3, locks=True), versioned(there.s3, locks=True)
    arn = here.add_target(source, there, replica)
    put_rules(s3, source, rule(arn))
    s3.put_object(Bucket=source, Key="k")
    wait_for_status(s3, source, "k", "COMPLETED")
    consumer = f"replicate:{source}:{here.status(source)[0]['id']}"
    put_rules(s3, source, rule(arn, **OFF))
    s3.put_object_tagging(Bucket=source, Key="k", Tagging={"TagSet": [{"Key": "case", "Value": "7"}]})
    s3.put_object_legal_hold(Bucket=source, Key="k", LegalHold={"Status": "ON"})

    def has_passed_the_changes() -> bool:
        consumers = here.admin.ask("GET", "/admin/feed").body["consumers"]
        return not any(each["backlog"] for each in consumers if each["name"] == consumer)

    wait_until(has_passed_the_changes, "the consumer of the disabled rule")
    put_rules(s3, source, rule(arn))
    wait_until(lambda: not differences(s3, source, there.s3, replica), "the tags and the legal hold")


@pytest.mark.parametrize("paused", [OFF, {"Filter": {"Prefix": "ax"}}, None], ids=["disabled", "narrowed", "removed"])
def test_changes_during_a_pause_arrive_although_another_rule_stayed_enabled(here: Site, paused: Any) -> None:
    s3, source, replica = here.s3, versioned(here.s3, locks=True), versioned(here.s3, locks=True)
    a, b = (
        rule(f"arn:aws:s3:::{replica}", ID=name, Priority=n, Filter={"Prefix": name}) for n, name in enumerate("ab")
    )

    def apply(key: str, *rules: Any) -> None:
        """Store the rules, and wait until the consumer has passed all earlier changes and ended its scan."""
        put_rules(s3, source, *rules)
        s3.put_object(Bucket=source, Key=key)
        wait_for_status(s3, source, key, "COMPLETED")
        wait_until(lambda: here.status(source)[0]["scan"]["ended"], "the scan")

    apply("a", a, b)
    others, at = [a | paused] if paused else [], {"Bucket": source, "Key": "a"}
    apply("b1", *others, b)
    s3.put_object_tagging(**at, Tagging={"TagSet": [{"Key": "case", "Value": "7"}]})
    s3.put_object_legal_hold(**at, LegalHold={"Status": "ON"})
    s3.put_object_retention(**at, Retention={"Mode": "GOVERNANCE", "RetainUntilDate": "2099-01-01T00:00:00Z"})
    apply("b2", *others, b)
    apply("b3", *others, b | {"Priority": 5})  # a change of the rules that does not end the pause
    assert differences(s3, source, s3, replica)
    put_rules(s3, source, a, b)
    wait_until(lambda: not differences(s3, source, s3, replica), "the tags, the legal hold and the retention")


def test_an_imported_store_sends_what_waits_without_a_write(
    there: Site, start_server: StartServer, tmp_path: Path
) -> None:
    here = Site(start_server(environ=settings()))
    source, replica = here.pair(there)
    there.s3.delete_bucket(Bucket=replica)
    here.s3.put_object(Bucket=source, Key="k")
    server = here.server
    server.kill9()
    said = completed(server, "export", "--with-secrets", str(tmp_path / "export")).stderr
    assert f"omits the events that wait for replicate:{source}:" in said
    server.data_dir = tmp_path / "imported"
    run(server, "import", "--confirm", str(tmp_path / "export"))
    with_null_versions(there.s3, replica)
    s3 = server.start().client()
    wait_for_status(s3, source, "k", "COMPLETED")
    assert_alike(s3, source, there.s3, replica)


def test_fsck_accepts_encrypted_replicas_with_parts_and_their_copies(here: Site, start_server: StartServer) -> None:
    there = Site(start_server(environ=settings()))
    source, replica = here.pair(there, SourceSelectionCriteria={"SseKmsEncryptedObjects": ON})
    for key, encryption in (("kms", {"ServerSideEncryption": "aws:kms"}), ("customer", CUSTOMER)):
        where = {"Bucket": source, "Key": key}
        customer = CUSTOMER if key == "customer" else {}
        here.s3.put_object(**where, Body=b"a", **encryption)
        here.s3.put_object(**where, Body=b"b", WriteOffsetBytes=1, **customer)
        wait_for_status(here.s3, source, key, "COMPLETED", **customer)
    there.s3.rename_object(Bucket=replica, Key="renamed", RenameSource="kms")
    assert "errors 0" in run(there.server, "fsck")
