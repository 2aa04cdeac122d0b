"""Tests that the current server finishes the background work that a released version had accepted.

`python -m tests.system.released.test_unfinished_work` writes the archive with the code of this checkout.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.api.s3 import notified
from tests.api.s3.report_files import inventory, put_inventory
from tests.support import replication
from tests.support.comparer import assert_alike
from tests.support.guard.long_timeouts import real_timeouts
from tests.support.jobs import ACCOUNT, TAG, Jobs, outcome, rows
from tests.support.webhooks import Receiver
from tests.system.released.make import local_server, pack
from tests.system.released.stores import unpack

NAME = "work-v0.8/schema8-local"


def make() -> Path:
    """Kill a server that has undelivered events, replicas, an inventory, and a job that awaits confirmation."""
    with Receiver() as receiver, local_server(notified.webhooks(primary=receiver)) as server:
        s3 = server.start().client()
        for name in ("source", "replica", "reports"):
            s3.create_bucket(Bucket=name)
            s3.put_bucket_versioning(Bucket=name, VersioningConfiguration=replication.ON)
        notified.configure(s3, "source", notified.rule(prefix="ü/"))
        receiver.stop()
        replication.put_rules(s3, "source", replication.rule("arn:aws:s3:::replica"))
        for key in ("ü/old", "other"):
            s3.put_object(Bucket="source", Key=key, Body=b"old")
            replication.wait_for_status(s3, "source", key, "COMPLETED")
        put_inventory(s3, "source", "reports")
        jobs = Jobs(server)
        jobs.wait(jobs.create(TAG, rows("source", ["other"]), ConfirmationRequired=True), "Suspended")
        server.kill9()
        return pack(NAME, server.cwd)


@pytest.mark.full
def test_events_replication_and_jobs_of_a_released_store_continue(tmp_path: Path) -> None:
    server = unpack(NAME, tmp_path)
    with Receiver() as receiver:
        # The leases were held on another machine, so they have to expire.
        server.environ = {**server.environ, **notified.webhooks(primary=receiver), **real_timeouts("core.leases")}
        try:
            s3 = server.start().client()
            s3.put_object(Bucket="source", Key="ü/new", Body=b"new")
            assert notified.summary(notified.messages(receiver, "source", 2)) == [
                ("ObjectCreated:Put", "%C3%BC/old"),
                ("ObjectCreated:Put", "%C3%BC/new"),
            ]
            replication.wait_for_status(s3, "source", "ü/new", "COMPLETED")
            assert replication.status_of(s3, "source", "ü/old") == "COMPLETED"
            assert replication.status_of(s3, "replica", "ü/old") == "REPLICA"
            assert_alike(s3, "source", s3, "replica")
            stored = s3.get_bucket_inventory_configuration(Bucket="source", Id="all")["InventoryConfiguration"]
            assert stored == inventory("reports")
            jobs = Jobs(server)
            (job,) = jobs.control.list_jobs(AccountId=ACCOUNT)["Jobs"]
            jobs.ask(job["JobId"], "Ready")
            assert outcome(jobs.wait(job["JobId"])) == ("Complete", 1, 0)
        finally:
            server.kill9()


if __name__ == "__main__":
    print(make())
