"""Events and replication of a migrated bucket, set up as the manual says."""

from __future__ import annotations

import json

import pytest

from tests.support.commands import command
from tests.support.comparer import differences
from tests.support.waiting import wait_until
from tests.support.webhooks import Receiver
from tests.system.migration.sides import MIB, migrate, noted, put_parts

pytestmark = pytest.mark.full


@pytest.fixture
def webhook():
    with Receiver() as receiver:
        yield receiver


@pytest.fixture
def variables(webhook):
    return {"MINIO_NOTIFY_WEBHOOK_ENABLE_PRIMARY": "on", "MINIO_NOTIFY_WEBHOOK_ENDPOINT_PRIMARY": webhook.url}


def test_minios_rules_announce_new_objects_but_not_the_copies(minio, old, mc, here, webhook):
    old.put_object(Bucket="plain", Key="in/old.jpg")
    mc("event add old/plain arn:minio:sqs::PRIMARY:webhook --prefix in/ --suffix .jpg")
    migrate(here, minio, "--skip=lifecycle,notifications")
    old.put_object(Bucket="plain", Key="in/late.jpg")
    migrate(here, minio, "--delete")
    assert migrate(here, minio)["changes"] == []
    for key in ("out/new.jpg", "in/new.txt", "in/new.jpg"):
        here.client().put_object(Bucket="plain", Key=key)

    def created():
        events = [each.json() for each in list(webhook.accepted) if each.body]
        return sorted(each["Key"] for each in events if "Created" in each.get("EventName", ""))

    wait_until(lambda: {"plain/in/late.jpg", "plain/in/new.jpg"} <= set(created()), "an event from each server")
    assert created() == ["plain/in/late.jpg", "plain/in/new.jpg"]


def test_replication_sends_the_copies_on(minio, old, here, tmp_path):
    for body in (b"1", b"2"):
        old.put_object(Bucket="locked", Key="k", Body=body, Tagging="a=b")
    old.delete_object(Bucket="locked", Key="k")
    migrate(here, minio)
    enabled = {"Status": "Enabled"}
    rule = {**enabled, "Priority": 1, "Filter": {}, "Destination": {"Bucket": "arn:aws:s3:::spare"}}
    rule |= {"DeleteMarkerReplication": enabled, "ExistingObjectReplication": enabled}
    buckets = [{"name": "spare", "object_lock": True}, {"name": "locked", "replication": {"Role": "", "Rules": [rule]}}]
    (tmp_path / "state.json").write_text(json.dumps({"buckets": buckets}))
    command(here, "admin", "apply", "state.json")
    s3 = here.client()
    wait_until(lambda: not differences(old, "locked", s3, "spare"), "the existing objects")
    old.put_object(Bucket="locked", Key="late")
    old.put_object(Bucket="locked", Key="k", Body=b"3")
    old.delete_object(Bucket="locked", Key="late")
    put_parts(old, "locked", "parts", 5 * MIB, 1)
    assert noted(migrate(here, minio), "resync") == []
    wait_until(lambda: not differences(old, "locked", s3, "spare"), "the copies of a later run")
    old.put_object_tagging(Bucket="locked", Key="k", Tagging={"TagSet": [{"Key": "a", "Value": "c"}]})
    assert [noted(migrate(here, minio), "resync") for _ in range(2)] == [["bucket locked"], []]
