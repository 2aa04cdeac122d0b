"""T-08: a fenced or read-only copy of a store serves its objects, and changes nothing outside itself (I13)."""

from __future__ import annotations

import json
import shutil
from contextlib import suppress
from dataclasses import replace
from urllib.error import HTTPError
from urllib.request import urlopen

import pytest
from botocore.exceptions import ClientError

from bleepstore.core.feed.supervisor import CHECK_EVERY_S
from tests.support import replication, tiers
from tests.support.comparer import assert_holds, snapshot
from tests.support.fault_proxy import ALWAYS, Fault, answer
from tests.support.jobs import client
from tests.support.waiting import let_pass
from tests.support.webhooks import Receiver
from tests.system.tiering.conftest import BUCKET

pytestmark = pytest.mark.full

READ_ONLY = {"BLEEPSTORE_SERVER_READ_ONLY": "true"}


@pytest.fixture
def hook():
    with Receiver() as receiver:
        yield receiver


def subscribe(s3, arn):
    rules = {"QueueConfigurations": [{"QueueArn": arn, "Events": ["s3:ObjectCreated:*"]}]}
    s3.put_bucket_notification_configuration(Bucket=BUCKET, NotificationConfiguration=rules)


def leave_work_undone(site, service, hook, environ):
    """Run a store with two further backends, and kill it while events and replicas wait. Return its snapshot."""
    aws = {name.partition("_AWS_")[2].lower(): value for name, value in site.gateway.items() if "_AWS_" in name}
    backends = {
        "far": {"backend": "aws", "storage_class": "GLACIER_IR", "aws": aws | {"prefix": f"far-{site.prefix}"}},
        "near": {"backend": "local", "storage_class": "STANDARD_IA", "local": {"root_dir": str(site.folder / "near")}},
    }
    more = replication.settings(
        BLEEPSTORE_STORAGE_BACKENDS=json.dumps(backends),
        BLEEPSTORE_NOTIFICATIONS_TARGETS=json.dumps([{"name": "hook", "type": "webhook", "url": hook.url}]),
    )
    site.start(environ=environ | more)
    site.s3.put_bucket_versioning(Bucket=BUCKET, VersioningConfiguration=replication.ON)
    subscribe(site.s3, "arn:minio:sqs::hook:webhook")
    remote = replication.versioned(site.cold)
    arn = replication.Site(site.server).add_target(BUCKET, replication.Site(service), remote, endpoint=site.proxy.url)
    replication.put_rules(site.s3, BUCKET, replication.rule(arn))
    hook.answer = 503
    site.proxy.add(Fault(answer(503), "PUT", (remote,), ALWAYS))
    for kind in ("STANDARD", "GLACIER_IR", "STANDARD_IA"):
        site.s3.put_object(Bucket=BUCKET, Key=kind, Body=kind.encode() * 10_000, StorageClass=kind)
    before = snapshot(site.s3, BUCKET)
    site.server.kill9()
    return before


@pytest.mark.parametrize("kind", ["rebuilt", "replaced", "copied", "restored gateway"])
def test_a_read_only_copy_changes_nothing_outside_itself(site, service, hook, kind):
    is_tiered, backups = kind != "restored gateway", str(site.folder / "backups")
    before = leave_work_undone(site, service, hook, tiers.tiered(site.gateway) if is_tiered else site.gateway)
    site.run("backup", backups, "--metadata-only")
    live = site.server
    copy = replace(live, data_dir=site.folder / "copy", environ=live.environ | READ_ONLY, scanned_bytes=0)
    if is_tiered:
        site.run("tier", "flush")
    if kind == "rebuilt":
        copy = tiers.rebuilt(live, copy.data_dir, "--read-only")
    elif kind == "replaced":
        tiers.command(tiers.rebuilt(live, copy.data_dir), "tier", "flush")
        copy = live
    elif kind == "copied":
        assert "is in use" in tiers.command(copy, "restore", backups, code=1)
        shutil.copytree(live.data_dir, copy.data_dir, dirs_exist_ok=True)
    else:
        tiers.command(copy, "restore", backups, "--metadata-only")
    marker = (site.folder / "near/identity.json").read_bytes()
    site.proxy.clear()
    hook.requests.clear()

    site.use(copy)
    assert_holds(site.s3, BUCKET, before)
    for write in (
        lambda: site.s3.put_object(Bucket=BUCKET, Key="new", Body=bytes(100_000), StorageClass="GLACIER_IR"),
        lambda: subscribe(site.s3, "arn:aws:sqs:us-east-1:000000000000:hook"),  # this would send a test event
        lambda: client(copy, "iam").create_user(UserName="ann"),
    ):
        with pytest.raises(ClientError, match="read-only"):
            write()
    assert client(copy, "iam").list_users()["Users"] == []
    target = BUCKET, replication.Site(service), replication.versioned(site.cold)
    assert replication.Site(copy).ask_for_target(*target, endpoint=site.proxy.url).status == 503
    with suppress(HTTPError):
        urlopen(f"{copy.endpoint}/health").close()
    for words in (["sweep"], ["move-bucket", BUCKET, "far"], ["backup", backups]):
        assert "read-only" in site.run(*words, code=1)
    site.run("tier", "flush", code=1 if is_tiered else 2)
    let_pass(2 * CHECK_EVERY_S)
    assert [site.proxy.count(method, "/") for method in ("PUT", "POST", "DELETE")] == [0, 0, 0]
    assert (hook.requests, (site.folder / "near/identity.json").read_bytes()) == ([], marker)
