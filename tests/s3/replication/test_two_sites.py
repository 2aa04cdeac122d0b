"""A comparison undoes none of the other site's changes, and a refill brings back that site's own writes."""

from __future__ import annotations

from typing import Any

import pytest

from tests.admin.conftest import user_with
from tests.s3.replication.links import link
from tests.support.comparer import snapshot
from tests.support.replication import ON, Site, keys, listing, put_rules, rule, versioned
from tests.support.waiting import wait_until

pytestmark = pytest.mark.full


def replicate_deletions(site: Site, bucket: str, arn: str, **options: Any) -> None:
    """boto3 does not know DeleteReplication."""

    def add_element(params: dict[str, Any], **_: Any) -> None:
        element = b"<DeleteReplication><Status>Enabled</Status></DeleteReplication>"
        params["body"] = params["body"].replace(b"</Rule>", element + b"</Rule>")

    s3 = site.server.client()
    s3.meta.events.register_first("before-call.s3.PutBucketReplication", add_element)
    put_rules(s3, bucket, rule(arn, **options))
    s3.meta.events.unregister("before-call.s3.PutBucketReplication", add_element)


@pytest.mark.parametrize("is_local", [False, True])
def test_a_replica_whose_deletion_may_come_back_is_not_refilled(here: Site, there: Site, is_local: bool) -> None:
    other = here if is_local else there
    pair = link(here, other)
    # A third bucket stands in for a way back that is slow.
    replicate_deletions(other, pair.replica, f"arn:aws:s3:::{versioned(other.s3)}")
    pair.put("k", b"1")
    pair.assert_alike()
    pair.empty()
    here.add_target(pair.source, here, versioned(here.s3))  # brings the periodic check forward
    wait_until(lambda: pair.status()["last_failure"] or keys(pair.far, pair.replica), "the check")
    assert keys(pair.far, pair.replica) == []
    other.settle(pair.replica)
    here.resync(pair.source)
    pair.assert_alike()


def test_a_refill_brings_back_the_lost_sites_own_writes(here: Site, there: Site) -> None:
    pair = link(here, there)
    put_rules(pair.far, pair.replica, rule(there.add_target(pair.replica, here, pair.source)))
    pair.put("deleted", b"1")
    pair.assert_alike()
    pair.far.delete_object(Bucket=pair.replica, Key="deleted")
    pair.far.put_object(Bucket=pair.replica, Key="theirs")
    there.settle(pair.replica)
    pair.assert_alike()
    pair.empty()
    pair.far.delete_bucket(Bucket=pair.replica)
    pair.far.create_bucket(Bucket=pair.replica)
    pair.far.put_bucket_versioning(Bucket=pair.replica, VersioningConfiguration=ON)
    pair.put("after", b"2")
    wait_until(lambda: pair.status()["scan"]["kind"] != "waiting", "the comparison")
    pair.assert_alike()
    assert pair.status()["scan"]["failed"] == 0


def test_an_emptied_site_that_lacks_its_own_writes_is_reported(here: Site, there: Site) -> None:
    pair = link(here, there)
    put_rules(pair.far, pair.replica, rule(there.add_target(pair.replica, here, pair.source)))
    pair.put("ours", b"1")
    pair.far.put_object(Bucket=pair.replica, Key="theirs")
    there.settle(pair.replica)
    pair.assert_alike()
    pair.empty()
    here.add_target(pair.source, here, versioned(here.s3))  # brings the periodic check forward
    pair.wait_for("last_failure", "a resync sends them")
    assert here.resync(pair.source)["failed"] == 0
    pair.assert_alike()


def test_a_resync_undoes_no_change_that_is_on_its_way_back(here: Site, there: Site) -> None:
    pair, way_back = link(here, there), "way-back"
    policy = {"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "s3:*", "Resource": "*"}}
    here.admin.ask("PUT", f"/admin/policies/{way_back}", policy)
    access_key, secret_key = user_with(here.admin, way_back, way_back)
    arn = there.add_target(pair.replica, here, pair.source, access_key=access_key, secret_key=secret_key)
    replicate_deletions(there, pair.replica, arn, SourceSelectionCriteria={"ReplicaModifications": ON})
    for key in ("deleted", "tagged", "private", "untouched"):
        pair.put(key, b"1", ACL="public-read")
    pair.far.put_object(Bucket=pair.replica, Key="theirs")
    there.settle(pair.replica)
    pair.assert_alike()

    denial = {**policy, "Statement": {**policy["Statement"], "Effect": "Deny"}}
    here.admin.ask("PUT", f"/admin/policies/{way_back}", denial)
    pair.far.put_object(Bucket=pair.replica, Key="waiting")
    wait_until(lambda: there.status(pair.replica)[0]["outage"], "the outage")
    for each in listing(pair.far, pair.replica):
        if each["Key"] in ("deleted", "theirs"):
            pair.far.delete_object(Bucket=pair.replica, Key=each["Key"], VersionId=each["VersionId"])
    pair.far.put_object_tagging(Bucket=pair.replica, Key="tagged", Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    pair.far.put_object_acl(Bucket=pair.replica, Key="private", ACL="private")
    wanted = snapshot(pair.far, pair.replica)
    failed = here.resync(pair.source)["failed"]
    assert snapshot(pair.far, pair.replica) == wanted
    assert len(pair.far.get_object_acl(Bucket=pair.replica, Key="private")["Grants"]) == 1
    assert failed == 4

    here.admin.ask("PUT", f"/admin/policies/{way_back}", policy)
    there.settle(pair.replica)
    assert here.resync(pair.source)["failed"] == 0
    assert snapshot(pair.far, pair.replica) == wanted
    pair.assert_alike()


def test_a_resync_waits_for_the_backlog_of_a_local_destination(here: Site) -> None:
    pair, third = link(here, here), versioned(here.s3)
    replicate_deletions(here, pair.replica, f"arn:aws:s3:::{third}")
    pair.put("k", b"1")
    pair.assert_alike()
    here.s3.put_bucket_versioning(Bucket=third, VersioningConfiguration={"Status": "Suspended"})
    pair.empty()
    assert here.resync(pair.source)["failed"] == 1
    assert keys(pair.far, pair.replica) == []
