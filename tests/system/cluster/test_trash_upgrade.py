"""A cluster in which one node runs 0.40.0, which has a trash but lacks record format 11."""

from __future__ import annotations

from pathlib import Path

import pytest

from bleepstore.domain.admin_error import AdminError
from bleepstore.storage.peers.record_format import TRASH, TRASH_RULES, RecordFormat
from tests import ROOT
from tests.api.admin.callers import allow, text
from tests.support.bucket_jobs import BucketJobs
from tests.support.cluster import Cluster, RunningNode, free_address
from tests.support.releases import unpack_release
from tests.support.servers import GUARD
from tests.support.waiting import LONG_PATIENCE_S, wait_until
from tests.system.cluster.across_releases import RETRIES
from tests.system.cluster.storm import prepared

pytestmark = [pytest.mark.full, pytest.mark.timeout(900)]

BEFORE_EXPOSURE = "e7fb44af1eae822c9386e78154bd5c7ff90da9c0"


def test_new_rules_wait_for_the_last_node_and_entries_until_then_count_as_private(tmp_path: Path) -> None:
    cluster, tree = prepared(Cluster(tmp_path)), tmp_path / "old"
    app = unpack_release(BEFORE_EXPOSURE, tree, "tests")
    for node in cluster.nodes:
        node.environ = {**node.environ, "BLEEPSTORE_SERVER_ADMIN_BIND": free_address()}
    new, _, old = cluster.nodes
    upgraded = old.environ
    old.cwd, old.environ = tree, {**upgraded, "PYTHONPATH": f"{app}:{GUARD}"}
    with cluster.running():
        s3, jobs = new.client(**RETRIES), BucketJobs(new)
        wait_for_format(new, TRASH)
        s3.create_bucket(Bucket="site")
        jobs.call("PUT", "buckets", "site", "trash", keep="1d")
        lose(new, "first")
        old.client(**RETRIES).delete_bucket(Bucket="site")
        s3.create_bucket(Bucket="site")
        lose(new, "early")
        jobs.restore("site", prefix="early")
        s3.put_bucket_policy(Bucket="site", Policy=text(allow("s3:GetObject", "arn:aws:s3:::site/*", Principal="*")))
        lose(new, "mixed")
        assert len(BucketJobs(old).call("GET", "buckets", "site", "trash", "entries")["entries"]) == 3
        for fields in ({}, {"key": "mixed"}, {"publish": True}):
            with pytest.raises(AdminError, match="once all nodes of the cluster have been upgraded"):
                jobs.restore("site", **fields)
        assert len(BucketJobs(old).call("GET", "bucket-jobs")["jobs"]) == 1

        assert old.terminate() == 0
        old.cwd, old.environ = ROOT, upgraded
        cluster.start(old)
        for node in cluster.nodes:
            wait_for_format(node, TRASH_RULES)
        lose(new, "late")
        found = {each["key"]: each["outcome"] for each in jobs.restore("site")["examples"]}
        assert found == {"first": "earlier", "late": "undeleted", "mixed": "private"}


def lose(node: RunningNode, key: str) -> None:
    s3 = node.client(**RETRIES)
    s3.put_object(Bucket="site", Key=key, Body=b"x")
    s3.delete_object(Bucket="site", Key=key)


def wait_for_format(node: RunningNode, number: int) -> None:
    wait_until(RecordFormat(str(node.directory), number).is_shared, f"record format {number}", LONG_PATIENCE_S)
