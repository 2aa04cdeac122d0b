"""Real servers whose cold tier is a directory. The tests marked `on_both_colds` or `on_every_site` run on one too."""

from __future__ import annotations

import shutil
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime
from math import inf

import pytest
from botocore.exceptions import ClientError

from tests.support import tiered_cluster, tiers
from tests.support.cluster import Cluster
from tests.support.commands import command
from tests.support.comparer import assert_holds, snapshot
from tests.support.disks import mount_tmpfs, unmount
from tests.support.servers import STORAGE_PREFIX, RunningServer, ServerDied
from tests.support.waiting import LONG_PATIENCE_S, NEVER_S, let_pass, wait_until
from tests.system.tiering.conftest import BUCKET, on_a_directory
from tests.system.tiering.kill_points import MIB, body

pytestmark = [pytest.mark.full, on_a_directory]

DIRECTORY = f"{STORAGE_PREFIX}TIERED_DIRECTORY"


@pytest.fixture
def mount(site):
    def mount(path, size):
        path.mkdir(exist_ok=True)
        mount_tmpfs(path, size)
        site._stack.callback(unmount, path)

    return mount


def fill(site, *sizes):
    for number, size_bytes in enumerate(sizes or (10, 200_000, 9 * MIB)):
        site.put(str(number), body(number, size_bytes))
    return snapshot(site.s3, BUCKET)


def problem(site, kind):
    return wait_until(lambda: tiers.status(site.server)["problems"].get(kind), kind)


def test_a_lost_first_disk_comes_back_whole_and_both_disks_have_everything_again(site):
    site.start(hot_max_bytes="unlimited", ack="cold", ack_timeout_s=NEVER_S)
    site.s3.put_bucket_versioning(Bucket=BUCKET, VersioningConfiguration={"Status": "Enabled"})
    fill(site, 100_000)
    site.s3.delete_object(Bucket=BUCKET, Key="0")
    before, blobs = fill(site), {each.name for each in site.hot_files()}
    site.server.kill9()
    shutil.rmtree(site.server.data_dir)
    site.run("tier", "rebuild", "--confirm")
    site.server.start()
    wait_until(lambda: {each.name for each in site.hot_files()} == blobs, "the refill")
    site.proxy.go_away()
    assert_holds(site.s3, BUCKET, before)


def test_a_deleted_bucket_returns_with_the_state_of_an_earlier_time(site):
    site.start(hot_max_bytes="unlimited")
    site.settle()
    before, moment = fill(site), datetime.now(UTC).isoformat()
    let_pass(0.01)
    for key in before:
        site.s3.delete_object(Bucket=BUCKET, Key=key)
    site.s3.delete_bucket(Bucket=BUCKET)
    site.run("sweep", "--storage.garbage_grace_s", "0")
    site.settle()
    site.server.kill9()
    copy = tiers.rebuilt(site.server, site.folder / "rebuilt", "--time", moment)
    assert "the hot tier lacks blobs" in tiers.command(copy, "tier", "flush", code=1)
    site.use(copy)
    site.run("tier", "flush")
    site.proxy.go_away()
    assert_holds(site.s3, BUCKET, before)


def test_an_unmounted_disk_is_away_even_across_a_restart(site):
    site.start(hot_max_bytes="unlimited")
    site.settle()
    site.proxy.go_away()
    fill(site, 100_000)
    assert "Is its disk mounted" in problem(site, "shipping fails")
    waiting, _ = site.run("tier", "flush", "--timeout", "1", code=1).splitlines()
    assert waiting.startswith("… waiting, because shipping fails")
    assert "Is its disk mounted" in waiting
    site.server.restart()
    site.put("more", body("more"))
    before = snapshot(site.s3, BUCKET)
    assert "Is its disk mounted" in site.run("config", "check", "--server.port", "1", code=None)
    empty = replace(site.server, data_dir=site.folder / "empty")
    assert "Is its disk mounted" in tiers.command(empty, "tier", "rebuild", code=1)
    site.proxy.come_back()
    site.settle()
    site.lose_machine()
    assert_holds(site.s3, BUCKET, before)


def test_a_new_store_waits_for_tier_init_where_a_disk_may_be_missing(site):
    shutil.rmtree(site.cold / "log")
    site.server = RunningServer(site.folder / "data", environ=tiers.tiered(site.gateway))
    site._stack.callback(site.server.kill9)
    site.server.start(wait=False)
    wait_until(lambda: "run `bleepstore tier init`" in site.server.log(), "the advice")
    assert "one failed disk would lose both tiers" in site.server.log()
    assert not list(site.cold.iterdir())
    assert "one failed disk would lose both tiers" in site.run("tier", "init")
    site.server.wait_until_ready()
    site.run("tier", "flush")
    (site.cold / "notes.txt").touch()
    assert "already holds a store's cold tier" in site.run("tier", "init")


def init(site, path, code=0):
    environ = tiers.tiered(site.gateway | {DIRECTORY: str(path)})
    return tiers.command(RunningServer(site.folder / "data", environ=environ), "tier", "init", code=code)


@pytest.mark.parametrize("name", ["photo.jpg", "log/syslog", "log", "identity.json"])
def test_tier_init_refuses_a_directory_with_other_files(site, name):
    (file := site.folder / "used" / name).parent.mkdir(parents=True)
    file.touch()
    before = set(site.folder.glob("used/**"))
    assert f"has other files, such as {name}." in init(site, site.folder / "used", code=1)
    server = RunningServer(
        site.folder / "data", environ=tiers.tiered(site.gateway | {DIRECTORY: str(site.folder / "used")})
    )
    with pytest.raises(ServerDied, match=f"has other files, such as {name}"):
        server.start()
    assert set(site.folder.glob("used/**")) == before


def test_config_check_names_the_other_files_before_the_first_start(site):
    (used := site.folder / "used").mkdir()
    server = RunningServer(site.folder / "new", environ=tiers.tiered(site.gateway | {DIRECTORY: str(used)}))
    assert "the configuration is valid" in command(server, "config", "check")[0]
    (used / "photo.jpg").touch()
    assert "has other files" in command(server, "config", "check", status=2)[1]


def test_tier_init_ignores_the_files_of_the_disk_and_can_be_repeated(site):
    for name in ("lost+found", ".snapshot", "@eaDir", "#recycle"):
        (site.folder / "nas" / name).mkdir(parents=True)
    for _ in range(2):
        assert "is ready" in init(site, site.folder / "nas")


def test_tier_init_prints_only_the_cause_of_a_failure(site):
    (file := site.folder / "file").touch()
    assert init(site, file, code=1) == f"bleepstore: {file}: Not a directory\n"
    away = site.folder / "away"
    assert init(site, away / "cold", code=1) == f"bleepstore: {away} does not exist. Is its disk mounted?\n"


def test_a_new_store_starts_on_a_mounted_disk_but_never_on_its_replacement(site, mount):
    mount(site.cold, "32m")
    site.start(hot_max_bytes="unlimited", auto_rebuild=True)
    assert "same file system" not in site.server.log()
    before = fill(site)
    site.settle()
    site.server.kill9()
    mount(site.cold, "32m")
    site.server.start()
    assert "run `bleepstore tier init`" in problem(site, "shipping fails")
    assert not list(site.cold.iterdir())

    site.run("tier", "init")
    fence = tiers.fence_of(site.server)
    assert "If that tier replaces a lost one, start once with --storage.adopt" in fence
    assert "tier rebuild" not in fence
    tiers.adopt(site.server, fence)
    site.run("tier", "flush")
    site.lose_machine()
    assert_holds(site.s3, BUCKET, before)


def test_an_unlimited_hot_tier_evicts_nothing_when_its_disk_runs_short(site, mount):
    """With a limit, the same disk causes evictions (test_hot_tier.py)."""
    mount(hot := site.folder / "hot", "16m")
    site.gateway[f"{STORAGE_PREFIX}LOCAL_ROOT_DIR"] = str(hot)
    site.start(hot_max_bytes="unlimited", ack="cold", ack_timeout_s=NEVER_S)
    before = fill(site, *[MIB] * 11)
    for _ in range(3):
        with pytest.raises(ClientError, match="SlowDown"):
            site.put("large", bytes(6 * MIB))
        site.run("tier", "flush")
    assert (site.metrics()["hot_max_bytes"], tiers.status(site.server)["hot_max_bytes"]) == (inf, None)
    site.server.kill9()
    site.proxy.go_away()
    site.server.start()
    assert_holds(site.s3, BUCKET, before)


def test_a_full_disk_loses_nothing_and_expired_history_frees_it(site, mount):
    mount(site.cold, "8m")
    site.start(hot_max_bytes="unlimited")
    site.put("deleted", body("deleted", 5 * MIB))
    site.s3.delete_object(Bucket=BUCKET, Key="deleted")
    site.run("sweep", "--storage.garbage_grace_s", "0")
    site.run("tier", "flush", "--checkpoint")
    before = fill(site, 5 * MIB)
    assert "No space left on device" in problem(site, "shipping fails")
    site.server.environ |= {f"{STORAGE_PREFIX}TIERED_KEEP_HOURS": "0"}
    site.server.restart()
    site.settle()
    site.lose_machine()
    assert_holds(site.s3, BUCKET, before)


def test_a_backup_is_restored_into_a_new_directory_and_an_export_finds_its_blobs_there(site, mount):
    site.start(environ={})
    before = fill(site)
    site.run("backup", str(site.folder / "backup"))
    site.server.kill9()
    mount(site.cold, "32m")
    copy = RunningServer(site.folder / "restored", environ=tiers.tiered(site.gateway))
    tiers.command(copy, "restore", str(site.folder / "backup"), "--confirm")
    site.use(copy)
    site.run("tier", "flush")
    site.run("export", "--with-secrets", str(site.folder / "export"))
    assert_holds(site.s3, BUCKET, before)
    site.server.kill9()
    tiers.command(replace(copy, data_dir=site.folder / "imported"), "import", str(site.folder / "export"))


def test_a_backup_may_not_overlap_the_cold_tier(site):
    site.start()
    for place in (site.cold / "backup", site.cold, site.folder):
        assert "overlaps the store's cold tier" in site.run("backup", str(place), code=2)
    assert not (site.cold / "backup").exists()
    site.run("backup", f"{site.cold}-backup")


def test_no_library_of_a_storage_service_is_needed(site):
    (hidden := site.folder / "hidden").mkdir()
    for name in ("boto3", "botocore", "google", "azure"):
        (hidden / f"{name}.py").write_text("raise ImportError")
    server = RunningServer(site.folder / "data", environ=tiers.tiered(site.gateway))
    server.environ |= {"PYTHONPATH": f"{hidden}:{server.environment()['PYTHONPATH']}"}
    site.use(server)
    site.s3.create_bucket(Bucket=BUCKET)
    before = fill(site)
    site.settle()
    site.lose_machine()
    assert_holds(site.s3, BUCKET, before)


@pytest.mark.timeout(600)
def test_a_cluster_uses_a_directory_only_once_all_nodes_share_it(site):
    """The path leads into each node's own working directory, as it would lead to each machine's own disk."""
    (site.folder / "nodes").mkdir()
    environ = tiers.tiered(site.gateway | {DIRECTORY: "/proc/self/cwd/cold"}, hot_max_bytes="unlimited")
    cluster = Cluster(site.folder / "nodes", environ=environ)
    for node in cluster.nodes:
        node.cwd = site.folder / f"home-{node.name}"
        node.cwd.mkdir()
        (node.cwd / "cold").symlink_to(site.cold)
    first, _, last = cluster.nodes
    (last.cwd / "cold").unlink()
    tiers.directory(last.cwd / "cold")
    for node in cluster.nodes:
        site._stack.callback(node.kill9)
        node.start(wait=False)
    wait_until(lambda: len([*site.cold.glob("nodes/*"), *last.cwd.glob("cold/nodes/*")]) == 3, "every node's file")
    for node in cluster.nodes:
        wait_until(lambda node=node: "one shared directory" in node.log(), "the refusal", LONG_PATIENCE_S)
    assert not list(site.cold.glob("identity.json"))

    shutil.rmtree(last.cwd / "cold")
    (last.cwd / "cold").symlink_to(site.cold)
    site.s3 = first.client()

    def create_bucket():
        with suppress(ClientError):
            return site.s3.create_bucket(Bucket=BUCKET)
        return None

    wait_until(create_bucket, "the cluster", LONG_PATIENCE_S)
    before = fill(site)
    tiered_cluster.lease_holder(cluster.nodes)
    wait_until(lambda: (now := tiered_cluster.status(first))["hwm"] == now["lwm"], "the shipper", LONG_PATIENCE_S)
    cluster.kill9()
    site.use(tiers.rebuilt(RunningServer(site.folder, environ=tiers.tiered(site.gateway)), site.folder / "machine"))
    assert_holds(site.s3, BUCKET, before)
