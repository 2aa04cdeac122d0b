"""The ways into and out of a tiered cluster, and the mistakes in docs/operate/tiered-cluster.md."""

from __future__ import annotations

import random
import re
from contextlib import ExitStack

import pytest
from botocore.exceptions import ClientError

from bleepstore.config import load_config
from bleepstore.config.kinds import ConfigError
from tests.support import gateways, tiers
from tests.support.cluster import SECRET, Cluster
from tests.support.comparer import assert_holds, snapshot
from tests.support.damage import download
from tests.support.servers import STORAGE_PREFIX, RunningServer
from tests.support.tiered_cluster import command, evicted, rebuild, status
from tests.support.waiting import LONG_PATIENCE_S, wait_until
from tests.system.cluster.operating import healthy
from tests.system.tiering.conftest import BUCKET

pytestmark = pytest.mark.timeout(1_200)

PREFIX = f"{STORAGE_PREFIX}AWS_PREFIX"
BLOBS, BLOB_BYTES = 12, 150_000  # more than the hot tier holds


@pytest.fixture
def settings(site):
    return tiers.tiered(site.gateway, hot_max_bytes="1MiB")


@pytest.fixture
def start(tmp_path_factory):
    with ExitStack() as stack:
        yield lambda environ, count=3: stack.enter_context(
            Cluster(tmp_path_factory.mktemp("cluster"), count, environ=environ).running()
        )


def patiently(call, **arguments):
    """Repeat a request while the server answers 503, as it does during an election or while it makes room."""

    def attempt():
        try:
            return call(**arguments)
        except ClientError as error:
            if error.response["ResponseMetadata"]["HTTPStatusCode"] != 503:
                raise
            return None

    return wait_until(attempt, "the request to succeed", LONG_PATIENCE_S)


def fill(server, prefix=""):
    s3, dice = server.client(), random.Random(prefix)
    patiently(s3.create_bucket, Bucket=BUCKET)
    patiently(s3.put_object, Bucket=BUCKET, Key=f"{prefix}inline", Body=b"\0small")
    for number in range(BLOBS):
        patiently(s3.put_object, Bucket=BUCKET, Key=f"{prefix}{number}", Body=dice.randbytes(BLOB_BYTES))
    return snapshot(s3, BUCKET)


def restart(cluster, environ, *nodes):
    for node in nodes or cluster.nodes:
        assert node.terminate() == 0
        node.environ = dict(environ)
        cluster.start(node)


def cold_names(site):
    return [
        each["Key"]
        for each in site.cold.list_objects_v2(Bucket=gateways.BUCKET, Prefix=site.prefix).get("Contents", ())
    ]


def assert_read_only(node):
    fence = wait_until(lambda: status(node)["problems"].get("fenced"), "the fence", LONG_PATIENCE_S)

    def is_refused():  # a worker notices the fence a moment later, so this request must change nothing
        with pytest.raises(ClientError) as refusal:
            node.client().create_bucket(Bucket="x" * 3, CreateBucketConfiguration={"LocationConstraint": "!"})
        return "read-only" in str(refusal.value)

    wait_until(is_refused, "the refusal")
    assert "does not own its cold tier" in command(node, "cluster", "status", code=None)
    return fence


@pytest.mark.parametrize(
    ("setting", "message"),
    [
        ({"METADATA_ENGINE": "postgres", "METADATA_POSTGRES_URL": "postgresql://db/x"}, "needs metadata.engine: raft"),
        ({"STORAGE_TIERED_AUTO_REBUILD": "true"}, "Only an operator rebuilds a cluster"),
    ],
)
def test_impossible_settings_are_refused(tmp_path, setting, message):
    given = {"CLUSTER_PEERS": "a:9300", "CLUSTER_NODE_ID": "a", "CLUSTER_SECRET": SECRET, "STORAGE_BACKEND": "tiered"}
    environ = {f"BLEEPSTORE_{name}": value for name, value in (given | setting).items()}
    with pytest.raises(ConfigError, match=message):
        load_config({"data_dir": str(tmp_path)}, environ=environ)


@pytest.mark.full
def test_a_store_moves_from_one_machine_into_a_cluster_and_back(site, settings, start):
    site.start(environ=settings)
    filled = fill(site.server)
    site.run("tier", "flush")
    site.server.kill9()
    cluster = start(settings, 1)
    (node,) = cluster.nodes
    rebuild(cluster)
    assert_holds(node.client(), BUCKET, filled)
    assert "it has loaded everything" in command(node, "tier", "rebuild", code=1)
    filled = fill(node, "later/")
    command(node, "tier", "flush")
    cluster.kill9()
    site.lose_machine()
    assert_holds(site.s3, BUCKET, filled)


@pytest.mark.full
def test_a_cluster_turns_tiering_on_and_off(site, settings, start):
    cluster = start({})
    first, second, last = cluster.nodes
    filled = fill(first)
    restart(cluster, settings, first, second)
    assert "when all nodes" in command(first, "tier", "flush", code=1)
    assert "storage.backend" in command(first, "cluster", "status", code=None)
    assert_holds(first.client(), BUCKET, filled)
    assert not cold_names(site)

    restart(cluster, settings, last)
    wait_until(lambda: status(first)["hwm"], "the first upload", LONG_PATIENCE_S)
    wait_until(lambda: len(list(first.disk.glob("fragments/**/" + "?" * 32))) < BLOBS, "eviction", LONG_PATIENCE_S)
    filled = fill(second, "later/")

    assert last.terminate() == 0
    last.environ = {}
    last.start(wait=False)
    wait_until(lambda: "belongs to a tiered store" in last.log(), "the refusal", LONG_PATIENCE_S)
    assert not last.is_ready()
    last.kill9()
    last.environ = dict(settings)
    cluster.start(last)

    assert evicted(first)
    command(first, "tier", "detach")
    assert "was detached" in command(first, "tier", "detach", code=1)
    site.proxy.go_away()
    restart(cluster, {})
    healthy(first)
    first.wipe()
    assert patiently(snapshot, s3=second.client(), bucket=BUCKET) == filled


@pytest.mark.full
def test_one_node_with_a_wrong_prefix_does_no_harm(site, settings, start):
    cluster = start(settings)
    right, _, wrong = cluster.nodes
    filled = fill(right)
    restart(cluster, settings | {PREFIX: f"{site.prefix}typo/"}, wrong)
    assert "Give all nodes the same settings" in command(wrong, "tier", "status", code=1)
    with pytest.raises(ClientError, match="This cold tier lacks the object"):
        snapshot(wrong.client(), BUCKET)
    assert_holds(right.client(), BUCKET, filled)
    fill(right, "later/")
    command(right, "tier", "flush")
    assert not [name for name in cold_names(site) if "typo" in name]
    assert "errors 0" in command(right, "fsck")


@pytest.mark.full
def test_a_second_cluster_on_one_prefix_is_read_only_until_it_has_its_own(site, settings, start):
    (owner,) = start(settings, 1).nodes
    filled = fill(owner)
    second = start({}, 1)
    (rival,) = second.nodes
    theirs = fill(rival, "theirs/")
    restart(second, settings)
    assert "the cluster of node1" in assert_read_only(rival)
    assert_holds(rival.client(), BUCKET, theirs)

    command(owner, "tier", "flush")
    site.use(tiers.rebuilt(RunningServer(site.folder / "none", environ=settings), site.folder / "copy", "--read-only"))
    assert_holds(site.s3, BUCKET, filled)
    restart(second, settings | {PREFIX: f"own-{site.prefix}"})
    assert fill(rival, "later/").items() >= theirs.items()
    command(rival, "tier", "flush")


@pytest.mark.full
def test_a_cluster_takes_its_tier_back_from_a_rebuilt_machine(site, settings, start):
    cluster = start(settings, 1)
    (node,) = cluster.nodes
    filled = fill(node)
    command(node, "tier", "flush")
    node.kill9()
    site.use(tiers.rebuilt(RunningServer(site.folder / "none", environ=settings), site.folder / "rival"))
    site.put("of the rival", b"x")
    site.run("tier", "flush")
    site.server.kill9()

    cluster.start()
    token = re.findall(r"--storage.adopt (\w+)", assert_read_only(node))[0]
    for _ in range(2):
        restart(cluster, settings | {f"{STORAGE_PREFIX}ADOPT": token})
        command(node, "tier", "flush")
    node.kill9()
    site.lose_machine()
    assert_holds(site.s3, BUCKET, filled)


@pytest.mark.full
def test_a_backup_has_the_evicted_blobs_and_is_restored_into_a_tiered_cluster(site, settings, start):
    (old,) = start(settings, 1).nodes
    filled, place = fill(old), str(site.folder / "backup")
    command(old, "backup", place)
    old.wipe()
    cluster = start(settings, 1)
    (node,) = cluster.nodes
    assert "give the nodes an unused prefix" in command(node, "restore", place, code=1)
    settings |= {PREFIX: f"new-{site.prefix}"}
    restart(cluster, settings)
    command(node, "tier", "flush")
    assert "check the bucket and the prefix" in command(node, "tier", "rebuild", code=1)
    command(node, "restore", place)
    node.wait_until_ready(LONG_PATIENCE_S)
    assert_holds(node.client(), BUCKET, filled)
    command(node, "tier", "flush")
    node.wipe()
    site.use(tiers.rebuilt(RunningServer(site.folder / "none", environ=settings), site.folder / "copy"))
    assert_holds(site.s3, BUCKET, filled)


@pytest.mark.full
def test_a_rebuild_while_the_service_is_away_names_it_and_can_be_repeated(site, settings, tmp_path_factory, request):
    site.start(environ=settings)
    filled = fill(site.server)
    site.run("tier", "flush")
    site.server.kill9()
    site.proxy.go_away()
    cluster = Cluster(tmp_path_factory.mktemp("cluster"), 1, environ=settings)
    request.addfinalizer(cluster.kill9)
    cluster.nodes[0].start(wait=False)
    wait_until(lambda: cluster.nodes[0].probe("/") == 403, "the S3 server, which is not ready", LONG_PATIENCE_S)
    assert "storage service" in command(cluster.nodes[0], "tier", "rebuild", code=1)
    site.proxy.come_back()
    rebuild(cluster, "--read-only")
    assert_holds(cluster.nodes[0].client(), BUCKET, filled)
    assert "--read-only" in assert_read_only(cluster.nodes[0])


@pytest.mark.full
def test_a_rebuild_works_before_the_first_start_has_marked_the_disks(site, settings, start):
    site.start(environ=settings)
    filled = fill(site.server)
    site.run("tier", "flush")
    site.server.kill9()
    cluster = start(settings, 1)
    (node,) = cluster.nodes
    (node.disk / "documents/marker").unlink()
    assert "cannot be used" not in command(node, "tier", "rebuild")
    node.wait_until_ready()
    assert_holds(node.client(), BUCKET, filled)
    patiently(node.client().put_object, Bucket=BUCKET, Key="later", Body=bytes(100_000))


@pytest.mark.full
def test_a_range_from_the_cold_tier_is_verified(site, settings, start):
    """The pool's own checksums do not cover an evicted blob that is too large for a refill."""
    node = start(settings).nodes[0]
    s3, data = node.client(), random.Random(0).randbytes(5 << 20)
    patiently(s3.create_bucket, Bucket=BUCKET)
    patiently(s3.put_object, Bucket=BUCKET, Key="key", Body=data)
    assert download(s3, BUCKET, "key", "1-9") == data[1:10]
    (ref,) = wait_until(lambda: evicted(node), "the eviction", LONG_PATIENCE_S)
    (name,) = [each for each in cold_names(site) if each.endswith(ref)]
    site.cold.put_object(Bucket=gateways.BUCKET, Key=name, Body=data[:-1] + bytes([data[-1] ^ 1]))
    assert [download(s3, BUCKET, "key", each) for each in ("1-9", "-1")] == [data[1:10], None]
