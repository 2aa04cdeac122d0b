"""Destinations that are down or refuse an object, lost events, and stores that are exported or get a new key."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from bleepstore.core.replication_progress import Counts, Depth, Scan, Watch
from bleepstore.replication.watcher import next_retry_ms
from tests.api.admin.callers import Caller
from tests.conftest import StartServer
from tests.support.comparer import assert_alike
from tests.support.data_files import blob_files
from tests.support.fault_proxy import ALWAYS, Exchange, Fault, FaultProxy, answer, passing, swallow
from tests.support.replication import (
    ON,
    Site,
    listing,
    put_rules,
    rule,
    settings,
    status_of,
    versioned,
    wait_for_status,
)
from tests.support.servers import ServerDied
from tests.support.signing import Keys
from tests.support.waiting import eventually, wait_until
from tests.system.reliability.aftermath import run

pytestmark = pytest.mark.full


@pytest.fixture
def proxy(there: Site) -> Iterator[FaultProxy]:
    with FaultProxy(there.server.endpoint) as running:
        yield running


def pair_through(proxy: FaultProxy, here: Site, there: Site, *more: dict[str, Any]) -> tuple[str, str]:
    source, replica = versioned(here.s3), versioned(there.s3)
    put_rules(here.s3, source, rule(here.add_target(source, there, replica, endpoint=proxy.url)), *more)
    here.settle(source)
    return source, replica


def is_online(here: Site, bucket: str) -> bool:
    """Return what `mc` is told about a bucket's only remote target."""
    root = Caller(here.server.port, 0, "root", Keys(here.server.access_key, here.server.secret_key))
    (target,) = json.loads(root.minio("GET", f"list-remote-targets?bucket={bucket}&type=").body)
    return target["isOnline"]


def test_an_outage_shows_as_lag_and_delays_no_other_destination(here: Site, there: Site, proxy: FaultProxy) -> None:
    local = versioned(here.s3)
    source, replica = pair_through(proxy, here, there, rule(f"arn:aws:s3:::{local}", ID="local", Priority=0))
    proxy.go_away()
    for key in "abc":
        here.s3.put_object(Bucket=source, Key=key, Body=b"12345")
    assert eventually(lambda: len(listing(here.s3, local)) == 3)
    down = wait_until(lambda: (found := here.status(source)[0])["outage"] and found, "the outage")
    assert (down["lag_objects"], down["lag_bytes"], down["failed"]) == (3, 15, 0)
    assert down["lag_s"] > 0
    assert not is_online(here, source)
    assert status_of(here.s3, source, "a") == "PENDING"
    headers = {"Authorization": f"Bearer {here.admin.token}", "Accept": "text/plain"}
    series = f'bleepstore_replication_lag_bytes{{bucket="{source}",destination="{down["id"]}"}} 15.0'
    # The other worker reports these metrics only once it has noticed that the feed is on.
    assert eventually(lambda: series in here.admin.ask("GET", "/admin/metrics", headers=headers).body)
    proxy.come_back()
    here.settle(source)
    assert status_of(here.s3, source, "a") == "COMPLETED"
    assert eventually(lambda: is_online(here, source))
    assert_alike(here.s3, source, there.s3, replica)


def test_a_target_keeps_its_backlog_when_it_moves_to_another_address(
    here: Site, there: Site, proxy: FaultProxy
) -> None:
    source, replica = pair_through(proxy, here, there)
    here.s3.put_object(Bucket=source, Key="before")
    wait_for_status(here.s3, source, "before", "COMPLETED")
    proxy.go_away()
    here.s3.put_object(Bucket=source, Key="during")
    here.s3.put_object_tagging(Bucket=source, Key="before", Tagging={"TagSet": [{"Key": "case", "Value": "7"}]})
    arn = here.status(source)[0]["arn"]
    assert here.ask_for_target(source, there, replica, replaces="unknown").status == 404
    assert here.ask_for_target(source, there, versioned(there.s3), replaces=arn).status == 400
    twin = here.add_target(source, there, replica)
    assert "already has this address" in str(here.ask_for_target(source, there, replica, replaces=arn).body)
    assert here.admin.ask("DELETE", f"/admin/buckets/{source}/targets/{twin}").status == 204
    assert here.add_target(source, there, replica, replaces=f"arn:aws:s3:::{replica}") == arn
    here.settle(source)
    assert_alike(here.s3, source, there.s3, replica)


def test_lost_responses_and_passing_errors_are_retried(here: Site, there: Site, proxy: FaultProxy) -> None:
    source, replica = pair_through(proxy, here, there)
    faults = [proxy.add(Fault(action, "PUT", ("/k?",))) for action in (answer(503), answer(500), swallow)]
    here.s3.put_object(Bucket=source, Key="k", Body=b"data")
    wait_for_status(here.s3, source, "k", "COMPLETED")
    assert [fault.met for fault in faults] == [1, 1, 1]
    assert_alike(here.s3, source, there.s3, replica)


@pytest.mark.parametrize("status", [403, 500])
def test_a_refused_object_fails_alone_until_a_resync(here: Site, there: Site, proxy: FaultProxy, status: int) -> None:
    source, replica = pair_through(proxy, here, there)
    proxy.add(Fault(answer(status, b"<Error><Code>Never</Code></Error>"), "PUT", ("/bad?",), times=100))
    for key in ("bad", "good"):
        here.s3.put_object(Bucket=source, Key=key)
    here.settle(source)
    assert [status_of(here.s3, source, key) for key in ("bad", "good")] == ["FAILED", "COMPLETED"]
    assert eventually(lambda: f"{status} Never" in (here.status(source)[0]["last_failure"] or ""))
    proxy.clear()
    here.resync(source)
    assert status_of(here.s3, source, "bad") == "COMPLETED"
    assert_alike(here.s3, source, there.s3, replica)


@pytest.mark.parametrize("refuses", [False, True], ids=["silent", "417"])
def test_a_body_arrives_without_100_continue(here: Site, there: Site, proxy: FaultProxy, refuses: bool) -> None:
    def old_proxy(exchange: Exchange) -> None:
        if refuses and exchange.header("expect"):
            answer(417)(exchange)
        else:
            exchange.head = exchange.head.replace(b"expect: 100-continue\r\n", b"")
            passing(exchange)

    source, replica = pair_through(proxy, here, there)
    proxy.add(Fault(old_proxy, times=ALWAYS))
    here.s3.put_object(Bucket=source, Key="k", Body=bytes(300_000))
    wait_for_status(here.s3, source, "k", "COMPLETED")
    assert_alike(here.s3, source, there.s3, replica)


def test_a_failed_version_is_retried_without_a_resync(here: Site, there: Site, proxy: FaultProxy) -> None:
    source, replica = pair_through(proxy, here, there)
    proxy.add(Fault(answer(403), "PUT", ("/bad?",), times=ALWAYS))
    proxy.add(Fault(answer(200), "PUT", ("/unconfirmed?",)))
    for key in ("bad", "unconfirmed"):
        here.s3.put_object(Bucket=source, Key=key)
        wait_for_status(here.s3, source, key, "FAILED")
    proxy.clear()
    here.add_target(source, there, replica, endpoint=proxy.url)  # brings the periodic check forward
    for key in ("bad", "unconfirmed"):
        wait_for_status(here.s3, source, key, "COMPLETED")
    assert_alike(here.s3, source, there.s3, replica)


def test_retries_pause_for_longer_while_they_fail_or_cost_much() -> None:
    def pause_s(failed_retries: int, **cost: Any) -> float:
        retry = Scan("", 0, Depth.WAITING, ended_ms=0, **cost)
        return next_retry_ms(Watch(retry=retry, failed_retries=failed_retries)) / 1_000

    assert [pause_s(each) for each in (0, 1, 2, 1_000)] == [30, 60, 120, 6 * 3_600]
    assert pause_s(1, checked=10_000_000) == 100_000
    assert pause_s(1, counts=Counts(failed_bytes=1 << 30)) == 1_024


def test_an_address_that_comes_to_mean_the_source_is_an_outage(here: Site, start_server: StartServer) -> None:
    name, twin = versioned(here.s3), Site(start_server())  # with the same keys
    twin.s3.create_bucket(Bucket=name, ObjectLockEnabledForBucket=True)
    with FaultProxy(twin.server.endpoint) as proxy:
        put_rules(here.s3, name, rule(here.add_target(name, twin, name, endpoint=proxy.url)))
        here.settle(name)
        proxy.upstream = "127.0.0.1", here.server.port
        here.s3.put_object(Bucket=name, Key="k")
        assert eventually(lambda: "the source bucket itself" in (here.status(name)[0]["outage"] or ""))
        assert status_of(here.s3, name, "k") == "PENDING"


def test_a_lifecycle_rule_spares_what_a_new_address_has_yet_to_get(here: Site, there: Site, proxy: FaultProxy) -> None:
    s3, (source, replica) = here.s3, here.pair(here, Filter={"Prefix": "a"})
    for key in "aazz":
        s3.put_object(Bucket=source, Key=key)
    here.settle(source)
    there.s3.create_bucket(Bucket=replica, ObjectLockEnabledForBucket=True)
    proxy.add(Fault(answer(503), "HEAD", times=ALWAYS))
    here.add_target(source, there, replica, endpoint=proxy.url, replaces=here.status(source)[0]["arn"])
    rules = [{"Filter": {}, "NoncurrentVersionExpiration": {"NoncurrentDays": 1}, **ON}]
    s3.put_bucket_lifecycle_configuration(Bucket=source, LifecycleConfiguration={"Rules": rules})
    wait_until(lambda: len(listing(s3, source)) < 4, "the expiry of the version that no rule selects")
    proxy.clear()
    here.settle(source)
    assert_alike(s3, replica, there.s3, replica)


def test_a_missing_remote_bucket_is_an_outage_and_fails_nothing(here: Site, there: Site) -> None:
    source, replica = here.pair(there)
    there.s3.delete_bucket(Bucket=replica)
    here.s3.put_object(Bucket=source, Key="k", Body=bytes(1 << 20))
    assert eventually(lambda: "NoSuchBucket" in (here.status(source)[0]["outage"] or ""))
    assert status_of(here.s3, source, "k") == "PENDING"
    there.s3.create_bucket(Bucket=replica, ObjectLockEnabledForBucket=True)
    wait_for_status(here.s3, source, "k", "COMPLETED")


def test_an_encrypted_object_fails_at_a_server_without_keys(here: Site, start_server: StartServer) -> None:
    keyless = Site(start_server())
    source, replica = here.pair(keyless)
    here.s3.put_object(Bucket=source, Key="k", Body=b"secret", ServerSideEncryption="AES256")
    wait_for_status(here.s3, source, "k", "FAILED")
    assert listing(keyless.s3, replica) == []


@pytest.mark.parametrize("where", ["local", "remote"])
def test_a_damaged_object_fails_instead_of_getting_a_new_checksum(start_server: StartServer, where: str) -> None:
    """The destination encrypts, so even a local replica cannot share the blob."""
    here = Site(start_server(environ=settings()))
    s3, source, replica = here.s3, versioned(here.s3), versioned(here.s3)
    default = {"Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}]}
    s3.put_bucket_encryption(Bucket=replica, ServerSideEncryptionConfiguration=default)
    s3.put_object(Bucket=source, Key="k", Body=b"x" * 300_000)
    (blob,) = blob_files(here.server.data_dir)
    blob.write_bytes(blob.read_bytes().replace(b"xxxx", b"xxyx", 1))
    arn = f"arn:aws:s3:::{replica}" if where == "local" else here.add_target(source, here, replica)
    put_rules(s3, source, rule(arn, ExistingObjectReplication=ON))
    here.settle(source)
    assert status_of(s3, source, "k") == "FAILED"
    assert listing(s3, replica) == []


@pytest.mark.parametrize("end", ["delivered", "rule deleted"])
def test_a_lifecycle_rule_spares_what_waits(here: Site, there: Site, proxy: FaultProxy, end: str) -> None:
    s3, (source, replica) = here.s3, pair_through(proxy, here, there)
    s3.put_object(Bucket=source, Key="z-sent")
    here.settle(source)
    proxy.go_away()
    for key in ("a-waits", "a-waits", "z-sent"):
        s3.put_object(Bucket=source, Key=key)
    rules = [{"Filter": {}, "NoncurrentVersionExpiration": {"NoncurrentDays": 1}, **ON}]
    s3.put_bucket_lifecycle_configuration(Bucket=source, LifecycleConfiguration={"Rules": rules})

    def keys() -> list[str]:
        return [each["Key"] for each in listing(s3, source)]

    wait_until(lambda: keys().count("z-sent") == 1, "the expiry of a version that became noncurrent later")
    assert keys() == ["a-waits", "a-waits", "z-sent"]
    if end == "delivered":
        proxy.come_back()
    else:
        s3.delete_bucket_replication(Bucket=source)
    assert eventually(lambda: keys() == ["a-waits", "z-sent"])
    if end == "delivered":
        assert eventually(lambda: len(listing(there.s3, replica)) == 4)


def test_a_lifecycle_rule_spares_what_waited_for_a_former_destination(
    here: Site, there: Site, proxy: FaultProxy
) -> None:
    s3, (source, _) = here.s3, pair_through(proxy, here, there)
    successor = here.add_target(source, there, versioned(there.s3), endpoint=proxy.url)
    s3.put_object(Bucket=source, Key="z-sent")
    here.settle(source)
    proxy.go_away()
    for key in ("a-waits", "a-waits", "z-sent"):
        s3.put_object(Bucket=source, Key=key)
    put_rules(s3, source, rule(successor))
    rules = [{"Filter": {}, "NoncurrentVersionExpiration": {"NoncurrentDays": 1}, **ON}]
    s3.put_bucket_lifecycle_configuration(Bucket=source, LifecycleConfiguration={"Rules": rules})
    wait_until(lambda: len(listing(s3, source)) < 4, "the expiry of the version that was sent")
    assert [each["Key"] for each in listing(s3, source)] == ["a-waits", "a-waits", "z-sent"]


def test_a_scan_finds_what_the_backlog_limit_dropped(there: Site, proxy: FaultProxy, start_server: StartServer) -> None:
    here = Site(start_server(environ=settings(BLEEPSTORE_FEED_BACKLOG_MAX="1000")))
    source, replica = pair_through(proxy, here, there)
    here.s3.put_object(Bucket=source, Key="tagged")
    here.settle(source)
    proxy.go_away()
    here.s3.put_object(Bucket=source, Key="new")
    here.s3.put_object_tagging(Bucket=source, Key="tagged", Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    here.s3.delete_object(Bucket=source, Key="tagged")
    other = versioned(here.s3)
    for _ in range(2):
        here.s3.delete_objects(Bucket=other, Delete={"Objects": [{"Key": str(each)} for each in range(1000)]})
    wait_until(lambda: "feed.dropped" in here.server.log(), "the limit")
    here.server.restart()
    proxy.come_back()
    here.settle(source)
    assert_alike(here.s3, source, there.s3, replica)


def test_a_target_survives_a_new_root_key_and_an_export(there: Site, start_server: StartServer, tmp_path: Path) -> None:
    here = Site(start_server(environ=settings()))
    source, replica = here.pair(there)
    server, former = here.server, here.server.secret_key
    server.kill9()
    assert there.server.secret_key not in run(server, "export", "--with-secrets", "-")
    assert '\\"sealed\\":\\"\\"' in run(server, "export", "-")
    run(server, "export", "--with-secrets", str(tmp_path / "export"))
    server.data_dir = tmp_path / "imported"
    run(server, "import", "--confirm", str(tmp_path / "export"))
    server.secret_key = "a-new-secret-key-0123456789"
    with pytest.raises(ServerDied, match="former_identity_key"):
        server.start()
    server.environ = {**server.environ, "BLEEPSTORE_AUTH_FORMER_IDENTITY_KEY": former}
    s3 = server.start().client()
    s3.put_object(Bucket=source, Key="k")
    wait_for_status(s3, source, "k", "COMPLETED")
    assert_alike(s3, source, there.s3, replica)
