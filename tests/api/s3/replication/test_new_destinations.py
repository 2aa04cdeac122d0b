"""Rules that change their destination while versions wait for the old one."""

from __future__ import annotations

from typing import Any

import pytest

from tests.support.comparer import assert_holds, snapshot
from tests.support.replication import (
    OFF,
    ON,
    Site,
    keys,
    listing,
    put_rules,
    rule,
    versioned,
    wait_for_status,
)
from tests.support.waiting import eventually, wait_until

pytestmark = pytest.mark.full


def unavailable_target(site: Site, source: str) -> str:
    """Return the ARN of a target whose bucket no longer exists."""
    bucket = versioned(site.s3)
    arn = site.add_target(source, site, bucket)
    site.s3.delete_bucket(Bucket=bucket)
    return arn


@pytest.mark.parametrize("where", ["remote", "local"])
def test_new_destinations_get_what_waited_for_the_former_one_and_the_rest_by_a_resync(here: Site, where: str) -> None:
    s3 = here.s3
    source, former, *successors = (versioned(s3) for _ in range(4))

    def arn(bucket: str) -> str:
        return here.add_target(source, here, bucket) if where == "remote" else f"arn:aws:s3:::{bucket}"

    s3.put_object(Bucket=source, Key="unselected")
    put_rules(s3, source, rule(arn(former)))
    s3.put_object(Bucket=source, Key="sent")
    s3.delete_object(Bucket=source, Key="sent")
    here.settle(source)
    for each in listing(s3, former):
        s3.delete_object(Bucket=former, Key=each["Key"], VersionId=each["VersionId"])
    s3.delete_bucket(Bucket=former)
    s3.put_object(Bucket=source, Key="waiting")
    s3.delete_object(Bucket=source, Key="waiting-marker")

    rules = [rule(arn(name), ID=name, Priority=number) for number, name in enumerate(successors)]
    put_rules(s3, source, *rules)
    here.settle(source)
    for name in successors:
        assert keys(s3, name) == ["waiting", "waiting-marker"]
    wait_for_status(s3, source, "waiting", "COMPLETED")

    here.resync(source)
    for name in successors:
        assert_holds(s3, name, snapshot(s3, source) | {"unselected": []})


@pytest.mark.parametrize("old_rule", [OFF, {"Filter": {"Prefix": "b"}}, None], ids=["disabled", "narrowed", "removed"])
def test_a_running_destination_takes_over_what_another_rule_stops_selecting(here: Site, old_rule: Any) -> None:
    s3, source, successor = here.s3, versioned(here.s3), versioned(here.s3)
    old, new = rule(unavailable_target(here, source)), rule(f"arn:aws:s3:::{successor}", ID="new", Priority=2)
    put_rules(s3, source, old)
    s3.put_object(Bucket=source, Key="a")
    put_rules(s3, source, new, old)
    wait_until(lambda: (here.status(source)[0]["scan"] or {}).get("ended"), "the new destination's first scan")
    assert keys(s3, successor) == []

    put_rules(s3, source, new, *([old | old_rule] if old_rule else []))
    assert eventually(lambda: keys(s3, successor) == ["a"])
    if old_rule != OFF:
        wait_for_status(s3, source, "a", "COMPLETED")


def test_a_disabled_rule_keeps_its_backlog_although_a_successor_got_it(here: Site) -> None:
    s3, source, successor = here.s3, versioned(here.s3), versioned(here.s3)
    arn = unavailable_target(here, source)
    put_rules(s3, source, rule(arn))
    s3.put_object(Bucket=source, Key="a")
    put_rules(s3, source, rule(arn, **OFF), rule(f"arn:aws:s3:::{successor}", ID="new", Priority=2))
    here.settle(source)
    assert keys(s3, successor) == ["a"]

    former = arn.rpartition(":")[2]
    s3.create_bucket(Bucket=former, ObjectLockEnabledForBucket=True)
    put_rules(s3, source, rule(arn))
    assert eventually(lambda: keys(s3, former) == ["a"])


def test_a_waiting_version_that_fails_the_new_tag_filter_is_neither_sent_nor_expired(here: Site) -> None:
    s3, source, successor = here.s3, versioned(here.s3), versioned(here.s3)
    tag = {"Key": "state", "Value": "new"}
    by_tag = {"Filter": {"Tag": tag}, "DeleteMarkerReplication": OFF}
    put_rules(s3, source, rule(unavailable_target(here, source), **by_tag))
    waiting = s3.put_object(Bucket=source, Key="a", Tagging="state=new")["VersionId"]
    s3.delete_object_tagging(Bucket=source, Key="a")
    for key in "azz":
        s3.put_object(Bucket=source, Key=key)
    put_rules(s3, source, rule(f"arn:aws:s3:::{successor}", **by_tag))
    here.settle(source)
    rules = [{"Filter": {}, "NoncurrentVersionExpiration": {"NoncurrentDays": 1}, **ON}]
    s3.put_bucket_lifecycle_configuration(Bucket=source, LifecycleConfiguration={"Rules": rules})
    wait_until(lambda: keys(s3, source).count("z") == 1, "the expiry of a version that became noncurrent later")
    assert (keys(s3, source), keys(s3, successor)) == (["a", "a", "z"], [])

    s3.put_object_tagging(Bucket=source, Key="a", VersionId=waiting, Tagging={"TagSet": [tag]})
    assert eventually(lambda: (keys(s3, source), keys(s3, successor)) == (["a", "z"], ["a"]))


def test_an_inherited_backlog_that_cannot_be_sent_shows_as_lag(here: Site) -> None:
    source = versioned(here.s3)
    old, new = unavailable_target(here, source), unavailable_target(here, source)
    put_rules(here.s3, source, rule(old))
    here.s3.put_object(Bucket=source, Key="a")
    put_rules(here.s3, source, rule(new))
    assert eventually(lambda: here.status(source)[0]["lag_s"] > 0)
