"""A comparison undoes none of the other site's changes, and a refill brings back that site's own writes."""

from __future__ import annotations

import threading

import pytest

from tests.api.admin.conftest import user_with
from tests.api.s3.replication.links import link
from tests.support.comparer import snapshot
from tests.support.fault_proxy import Exchange, Fault, FaultProxy, passing
from tests.support.replication import ON, Site, keys, listing, put_rules, replicate_deletions, rule, versioned
from tests.support.waiting import PATIENCE_S, wait_until

pytestmark = pytest.mark.full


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


@pytest.mark.parametrize("subject", ["tags", "acl"])
def test_changes_that_cross_leave_both_sites_alike(here: Site, there: Site, subject: str) -> None:
    near, far = sites = [(site, versioned(site.s3)) for site in (here, there)]
    both_on_their_way = threading.Barrier(2)

    def cross(exchange: Exchange) -> None:
        both_on_their_way.wait(PATIENCE_S)
        passing(exchange)

    def change(site: Site, bucket: str, value: str) -> None:
        if subject == "acl":
            site.s3.put_object_acl(Bucket=bucket, Key="k", ACL=value)
        else:
            site.s3.put_object_tagging(Bucket=bucket, Key="k", Tagging={"TagSet": [{"Key": "a", "Value": value}]})

    def values() -> list[object]:
        for site, bucket in sites:
            site.settle(bucket)
        if subject == "acl":
            return [len(site.s3.get_object_acl(Bucket=bucket, Key="k")["Grants"]) for site, bucket in sites]
        return [site.s3.get_object_tagging(Bucket=bucket, Key="k")["TagSet"] for site, bucket in sites]

    with FaultProxy(here.server.endpoint) as to_here, FaultProxy(there.server.endpoint) as to_there:
        for (site, bucket), other, proxy in ((near, far, to_there), (far, near, to_here)):
            arn = site.add_target(bucket, *other, endpoint=proxy.url)
            put_rules(site.s3, bucket, rule(arn, SourceSelectionCriteria={"ReplicaModifications": ON}))
        here.s3.put_object(Bucket=near[1], Key="k")
        values()
        faults = [proxy.add(Fault(cross, "PUT", ("/k?",))) for proxy in (to_here, to_there)]
        change(*near, "private")
        change(*far, "public-read")
        ours, theirs = values()
        assert [each.met for each in faults] == [1, 1]
        assert ours == theirs
