"""An automatic refill neither undoes the other site's deletions, nor passes for complete without that site's writes."""

from __future__ import annotations

from typing import Any

import pytest

from tests.s3.replication.links import link
from tests.support.replication import ON, Site, keys, put_rules, rule, versioned
from tests.support.waiting import wait_until

pytestmark = pytest.mark.full


def replicate_deletions(site: Site, bucket: str, arn: str) -> None:
    """boto3 does not know DeleteReplication."""

    def add_element(params: dict[str, Any], **_: Any) -> None:
        element = b"<DeleteReplication><Status>Enabled</Status></DeleteReplication>"
        params["body"] = params["body"].replace(b"</Rule>", element + b"</Rule>")

    s3 = site.server.client()
    s3.meta.events.register_first("before-call.s3.PutBucketReplication", add_element)
    put_rules(s3, bucket, rule(arn))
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
    here.resync(pair.source)
    pair.assert_alike()


def test_a_refill_reports_that_the_lost_sites_own_writes_need_a_resync(here: Site, there: Site) -> None:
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
    wait_until(lambda: pair.status()["scan"]["kind"] == "compare", "the comparison")
    here.settle(pair.source)
    assert pair.status()["scan"]["failed"] == 1
    assert "a resync sends them" in pair.status()["last_failure"]
    assert here.resync(pair.source)["failed"] == 0
    pair.assert_alike()
