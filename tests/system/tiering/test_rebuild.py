"""T-06: a store comes back from its cold tier alone. Also the ways into and out of the tiered backend."""

from __future__ import annotations

import shutil
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest
from botocore.exceptions import ClientError

from bleepstore.tiering.ownership import READ_ONLY
from tests.support import storages, tiers
from tests.support.comparer import assert_holds, snapshot
from tests.support.servers import STORAGE_PREFIX, ServerDied
from tests.support.waiting import let_pass, wait_until
from tests.system.released.identities import dump_identities, fill_identities, outcomes
from tests.system.tiering.conftest import BUCKET, on_both_colds

OBJECTS = {"inline": b"small", "blob": b"large" * 40_000, "empty": b""}


def fill(site):
    for key, data in OBJECTS.items():
        site.put(key, data)
    site.filled = snapshot(site.s3, BUCKET)


@pytest.mark.ci
@on_both_colds
def test_a_stopped_server_has_shipped_everything(site):
    site.gateway["BLEEPSTORE_SERVER_SHUTDOWN_TIMEOUT_S"] = "3600"
    site.start()
    fill(site)
    assert "tier.not_redundant" in site.server.log()
    assert site.server.terminate() == 0
    site.lose_machine()
    assert_holds(site.s3, BUCKET, site.filled)


@pytest.mark.full
@on_both_colds
def test_two_rebuilds_give_the_state_at_the_high_water_mark_with_its_users(site):
    site.start(workers=2)
    site.settle()
    fill(site)
    keys = fill_identities(site.server)
    before = outcomes(site.server, keys), dump_identities(site.server)
    site.run("tier", "flush")
    export = site.run("export", "--with-secrets", "-").splitlines()[1:]
    site.proxy.go_away()
    site.put("unshipped", OBJECTS["blob"])
    site.server.kill9()
    site.proxy.come_back()
    copies = [tiers.rebuilt(site.server, site.folder / name) for name in ("first", "second")]
    assert [tiers.command(each, "export", "--with-secrets", "-").splitlines()[1:] for each in copies] == [export] * 2
    site.use(copies[0])
    assert_holds(site.s3, BUCKET, site.filled)
    assert (outcomes(site.server, keys), dump_identities(site.server)) == before
    assert "errors 0" in site.run("fsck")


@pytest.mark.full
@pytest.mark.parametrize("cold", ["aws-moto", "gcp", "azure"])
def test_with_ack_cold_a_lost_machine_loses_nothing_on_any_service(site, cold):
    objects = OBJECTS | {"in parts": bytes(range(256)) * 40_000}
    with storages.running(cold, site.folder) as service:
        site.start(environ=tiers.tiered(service, ack="cold", ack_timeout_s=3_600, keep_hours=0))
        site.run("tier", "flush", "--checkpoint")
        for key, data in objects.items():
            site.put(key, data)
        before = snapshot(site.s3, BUCKET)
        site.lose_machine()
        assert_holds(site.s3, BUCKET, before)


@pytest.mark.full
@on_both_colds
def test_an_earlier_state_can_be_read_beside_the_running_server(site):
    site.start()
    site.settle()
    fill(site)
    moment, owner = datetime.now(UTC).isoformat(), site.server
    let_pass(0.01)
    site.s3.delete_object(Bucket=BUCKET, Key="blob")
    site.run("sweep", "--storage.garbage_grace_s", "0")
    site.run("tier", "flush", "--checkpoint")
    site.use(tiers.rebuilt(owner, site.folder / "copy", "--read-only", "--time", moment))
    assert_holds(site.s3, BUCKET, site.filled)
    with pytest.raises(ClientError, match="read-only"):
        site.put("new", b"")
    assert tiers.fence_of(site.server) == READ_ONLY
    owner.client().put_object(Bucket=BUCKET, Key="new", Body=b"")
    tiers.command(owner, "tier", "flush")


@pytest.mark.full
@on_both_colds
def test_with_auto_rebuild_an_empty_machine_never_starts_empty(site):
    site.start(auto_rebuild=True)
    fill(site)
    site.settle()
    site.server.kill9()
    shutil.rmtree(site.server.data_dir)
    site.proxy.go_away()
    with pytest.raises(ServerDied, match="auto_rebuild: The storage service is not responding"):
        site.server.start()
    site.proxy.come_back()
    site.server.start()
    assert_holds(site.s3, BUCKET, site.filled)
    site.settle()


@pytest.mark.full
def test_mistakes_of_a_rebuild_are_named(site):
    site.start()
    site.settle()
    empty = replace(site.server, data_dir=site.folder / "empty")
    assert "take precedence over --data-dir" in site.run("tier", "rebuild", code=1)
    for flags, code, message in (
        (("--time", "2026-03-01T14:30"), 2, "with its zone"),
        (("--time", "2001-03-01T14:30Z"), 1, "The oldest state"),
        (("--time", "2001-W09-4T14:30Z"), 1, "The oldest state"),
        (("--time", "1d12h"), 1, "The oldest state"),
        (("--time", "2999-03-01T14:30Z"), 2, "is in the future"),
        (("--storage.aws.prefix", "mistyped/"), 1, "Check the bucket and the prefix"),
        (("--storage.aws.bucket", "mistyped"), 1, "NoSuchBucket"),
        (("--read-only", "--storage.local.root_dir", f"{site.server.data_dir}/objects"), 1, "is in use"),
        (("--metadata.engine", "redis"), 2, "needs metadata.engine: sqlite"),
    ):
        assert message in tiers.command(empty, "tier", "rebuild", *flags, code=code)
        assert not (empty.data_dir / "metadata.db").exists()
    oldest = tiers.command(empty, "tier", "rebuild", "--time", "2001-03-01T14:30Z", code=1).split()[-1].rstrip(".")
    assert oldest in tiers.command(empty, "tier", "rebuild", "--time", oldest)


@pytest.mark.full
def test_a_rebuild_takes_an_age_or_the_time_of_a_fast_clock_and_ends_with_its_result(site):
    site.start()
    site.settle()
    for name, time in (("age", "0s"), ("ahead", (datetime.now(UTC) + timedelta(minutes=1)).isoformat())):
        said = tiers.command(replace(site.server, data_dir=site.folder / name), "tier", "rebuild", "--time", time)
        assert said.endswith("tier rebuild: the cold tier has every blob\n")


@pytest.mark.full
@on_both_colds
def test_a_flush_repairs_a_history_that_could_not_be_rebuilt(site):
    site.start()
    site.settle()
    fill(site)
    site.settle()
    site.server.kill9()
    site.take_from_cold(".checkpoint")
    assert "Taking a checkpoint" in site.run("tier", "flush")
    site.lose_machine()
    assert_holds(site.s3, BUCKET, site.filled)


@pytest.mark.full
@on_both_colds
def test_a_blob_that_has_left_the_cold_tier_fails_a_rebuild_until_a_flush_uploads_it(site):
    site.start()
    fill(site)
    site.settle()
    site.server.kill9()
    site.take_from_cold("/blobs/")
    empty = replace(site.server, data_dir=site.folder / "empty")
    assert "lacks at least 1 blobs" in tiers.command(empty, "tier", "rebuild", code=1)
    site.run("tier", "flush")
    site.lose_machine()
    assert_holds(site.s3, BUCKET, site.filled)


@pytest.mark.full
@on_both_colds
def test_a_detach_needs_every_blob_even_if_it_was_taken_for_lost(site):
    site.start()
    fill(site)
    site.settle()
    site.server.kill9()
    site.hot_files()[0].unlink()
    put_back = site.take_from_cold("/blobs/")
    assert "1 blobs are lost" in site.run("tier", "flush", "--checkpoint", code=1)
    assert "still tiered" in site.run("tier", "detach", code=1)
    put_back()
    site.run("tier", "detach")
    assert [path.read_bytes() for path in site.hot_files()] == [OBJECTS["blob"]]
    assert "set storage.backend to local" in site.run("tier", "detach", code=2)


@pytest.mark.full
@on_both_colds
def test_a_detach_replaces_a_damaged_hot_copy_but_only_with_a_good_one(site):
    site.start()
    fill(site)
    site.settle()
    site.server.kill9()
    (path,), damaged = site.hot_files(), OBJECTS["blob"].upper()
    path.write_bytes(damaged)
    put_back = site.take_from_cold("/blobs/")
    assert "still tiered" in site.run("tier", "detach", code=1)
    assert path.read_bytes() == damaged
    put_back()
    site.run("tier", "detach")
    assert path.read_bytes() == OBJECTS["blob"]
    copy = tiers.rebuilt(site.server, site.folder / "rebuilt")
    assert "start the server once" in tiers.command(copy, "tier", "detach", code=1)


@pytest.mark.full
@on_both_colds
def test_a_restore_refuses_the_cold_tier_of_another_store(site, server):
    site.start()
    site.settle()
    tiers.command(server, "backup", "--metadata-only", str(site.folder / "backup"))
    empty = replace(site.server, data_dir=site.folder / "empty")
    assert "belongs to another store" in tiers.command(empty, "restore", str(site.folder / "backup"), code=1)


@pytest.mark.full
@on_both_colds
def test_the_cold_tier_replaces_a_lost_hot_disk(site):
    site.start(ack="cold", ack_timeout_s=3_600)
    fill(site)
    site.server.kill9()
    shutil.rmtree(site.server.data_dir / "objects")
    assert "hot tier fails" in site.run("tier", "status", code=1)
    tiers.adopt(site.server.start(), site.server.log())
    assert_holds(site.s3, BUCKET, site.filled)
    site.put("new", OBJECTS["blob"])


@pytest.mark.full
@on_both_colds
def test_a_local_store_becomes_tiered_and_local_again(site):
    site.start(environ={})
    fill(site)
    settings = site.server.environ = tiers.tiered(site.gateway)
    site.server.restart()
    site.settle()
    site.lose_machine()
    site.server.environ = {}
    with pytest.raises(ServerDied, match="tier detach"):
        site.server.restart()
    assert "tier detach" in site.run("sweep", code=2)
    tiers.command(replace(site.server, environ=settings), "tier", "detach")
    site.proxy.go_away()
    site.server.start()
    assert_holds(site.s3, BUCKET, site.filled)


@pytest.mark.full
def test_a_gateway_becomes_tiered_in_its_own_bucket(site):
    site.start(environ=site.gateway)
    fill(site)
    site.server.environ = tiers.tiered(site.gateway)
    site.server.restart()
    tiers.adopt(site.server, wait_until(lambda: site.server.log().partition("start empty")[2][:100], "the advice"))
    tiers.adopt(site.server, tiers.fence_of(site.server))
    site.run("tier", "flush")
    site.lose_machine()
    assert_holds(site.s3, BUCKET, site.filled)


@pytest.mark.full
def test_a_gateway_refuses_a_cold_tier(site):
    site.start()
    site.settle()
    site.server.kill9()
    environ = site.gateway | {f"{STORAGE_PREFIX}INLINE_MAX_BYTES": "0"}
    other = replace(site.server, data_dir=site.folder / "other", environ=environ, scanned_bytes=0).start(wait=False)
    try:
        wait_until(lambda: "is the cold tier" in other.log(), "the refusal")
    finally:
        other.kill9()
