"""A new store cannot know that it is empty until it has read its cold tier, so it serves nothing before that."""

from __future__ import annotations

import json
from contextlib import suppress

import pytest
from botocore.exceptions import ClientError

from tests.support import tiered_cluster, tiers
from tests.support.fault_proxy import ALWAYS, Fault, answer, swallow_and_hang
from tests.support.jobs import client
from tests.support.plain_http import ask
from tests.support.servers import RunningServer
from tests.support.waiting import wait_until
from tests.system.tiering.conftest import BUCKET, ClusterSite, in_both_modes
from tests.system.tiering.kill_points import FIRST_RUN, KILL_POINTS

pytestmark = [pytest.mark.full, pytest.mark.timeout(600)]

DEFAULT_BUCKET = {"BLEEPSTORE_SERVER_DEFAULT_BUCKETS": BUCKET}


def start_new_during_outage(site, **more):
    """Start an empty machine or cluster on the site's cold tier, while the service refuses every request."""
    site.proxy.add(Fault(answer(403), times=ALWAYS))
    if isinstance(site, ClusterSite):
        site.cluster = site.new_cluster()
        site.servers = site.cluster.nodes
    else:
        site.servers = [RunningServer(site.folder / "new", environ=tiers.tiered(site.gateway), workers=2)]
    for server in site.servers:
        server.environ = {**server.environ, **DEFAULT_BUCKET, **more}
        site._stack.callback(server.kill9)
        server.start(wait=False)
    for server in site.servers:
        wait_until(lambda server=server: "Booting worker" in server.log(), "a worker")
    site.server, site.s3 = site.servers[0], site.servers[0].client()


def assert_serves_nothing(server, reason):
    s3 = server.client()
    for request in (
        s3.list_buckets,
        lambda: s3.list_objects_v2(Bucket=BUCKET),
        lambda: s3.get_object(Bucket=BUCKET, Key="state"),
        lambda: s3.put_object(Bucket=BUCKET, Key="state", Body=b"new", IfNoneMatch="*"),
        lambda: s3.create_bucket(Bucket="other"),
        lambda: client(server, "iam").get_user(UserName="ann"),
    ):
        with pytest.raises(ClientError, match=reason) as raised:
            request()
        assert raised.value.response["ResponseMetadata"]["HTTPStatusCode"] == 503


def wait_until_ready(site):
    for server in site.servers:
        wait_until(lambda server=server: ask(server.port, "/readyz")[0] == 200, "readiness")


def has_bucket(s3, name):
    with suppress(ClientError):
        return s3.head_bucket(Bucket=name)
    return None


@in_both_modes
def test_a_new_store_never_passes_for_the_lost_one(site):
    site.start()
    site.put("state", b"old")
    site.settle()
    for server in site.servers:
        server.kill9()
    start_new_during_outage(site)
    for server in site.servers:
        assert_serves_nothing(server, "has not yet read its cold tier")
        assert (ask(server.port, "/readyz")[0], ask(server.port, "/healthz")[0]) == (503, 200)
    assert "has not yet read its cold tier" in site.run("backup", str(site.folder / "backups"), code=1)

    site.proxy.clear()
    wait_until_ready(site)
    assert_serves_nothing(site.server, "tier rebuild")
    if isinstance(site, ClusterSite):
        tiered_cluster.rebuild(site.cluster)
    else:
        site.lose_machine()
    assert site.contents() == {"state": b"old"}


@in_both_modes
def test_a_first_store_opens_once_the_service_answers_and_then_outlasts_outages(site):
    (file := site.folder / "state.yaml").write_text("buckets: [{name: stated}]")
    start_new_during_outage(site, BLEEPSTORE_SERVER_STATE_FILE=str(file))
    assert_serves_nothing(site.server, "has not yet read its cold tier")
    site.proxy.clear()
    wait_until_ready(site)
    wait_until(lambda: has_bucket(site.s3, BUCKET) and has_bucket(site.s3, "stated"), "the configured buckets")

    site.proxy.add(Fault(answer(403), times=ALWAYS))
    site.server.restart()
    wait_until_ready(site)
    assert site.contents() == {}
    site.put("state", b"new")


def test_a_new_read_only_server_keeps_asking_although_it_ships_nothing(site):
    start_new_during_outage(site, BLEEPSTORE_SERVER_READ_ONLY="true")
    assert_serves_nothing(site.server, "has not yet read its cold tier")
    site.proxy.clear()
    wait_until_ready(site)
    assert site.s3.list_buckets()["Buckets"] == []


def test_a_new_store_opens_after_kills_during_its_first_requests(site):
    start_new_during_outage(site)
    for method, target in KILL_POINTS[:FIRST_RUN]:
        site.server.kill9()
        site.proxy.clear()
        fault = site.proxy.add(Fault(swallow_and_hang, method, (target,), ALWAYS))
        site.server.start(wait=False)
        wait_until(lambda fault=fault: fault.met, f"{method} {target}")
    site.server.kill9()
    site.proxy.clear()
    site.server.start()
    wait_until(lambda: has_bucket(site.s3, BUCKET), "the default bucket")
    site.put("state", b"new")
    site.assert_rebuilds_exactly()


def test_a_store_with_objects_becomes_tiered_during_an_outage(site):
    site.start(environ={})
    site.put("state", b"own")
    site.proxy.add(Fault(answer(403), times=ALWAYS))
    site.server.environ = tiers.tiered(site.gateway)
    site.server.restart()
    wait_until_ready(site)
    site.put("more", b"too")
    assert site.contents() == {"more": b"too", "state": b"own"}


def test_a_new_store_is_not_ready_even_if_new_buckets_go_to_another_backend(site):
    other = {"other": {"backend": "local", "default": True, "local": {"root_dir": str(site.folder / "other")}}}
    start_new_during_outage(site, BLEEPSTORE_STORAGE_BACKENDS=json.dumps(other))
    assert_serves_nothing(site.server, "has not yet read its cold tier")
    assert ask(site.server.port, "/readyz")[0] == 503
    site.proxy.clear()
    wait_until_ready(site)
