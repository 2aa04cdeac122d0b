"""A cluster of 0.28.1 is upgraded to this checkout, node by node, as docs/operate/upgrading.md describes."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from random import Random

import pytest
from botocore.exceptions import ClientError

from bleepstore import __version__
from bleepstore.domain.admin_error import AdminError
from bleepstore.storage.peers.record_format import NEW, RecordFormat
from tests import ROOT
from tests.api.s3.notified import webhooks
from tests.support.bucket_jobs import BucketJobs
from tests.support.cluster import SAMPLE, Cluster, RunningNode, free_address
from tests.support.components import require_stock_rqlited
from tests.support.releases import BEFORE_BLOCKS, RQLITED, unpack_release
from tests.support.servers import GUARD
from tests.support.waiting import LONG_PATIENCE_S, wait_until
from tests.support.webhooks import Receiver
from tests.system.cluster import hurried, ledger
from tests.system.cluster.across_releases import MASTER_KEY, RETRIES, Exchanges
from tests.system.cluster.load import Load
from tests.system.cluster.operating import healthy, succeeds
from tests.system.cluster.storm import Storm, prepared
from tests.system.cluster.storm_checks import CODES

pytestmark = [pytest.mark.full, pytest.mark.timeout(1_200)]

RELEASE = "0.28.1"  # see "Rules for releases" in specs/cluster.md
CLIENTS, WRITES_EACH = 3, 2
LARGE = Random(1).randbytes((5 << 20) + 1)
RECENT_WRITES = 20  # that are read through each node after each step


@pytest.mark.parametrize("code", ["2+1", pytest.param("copies", marks=pytest.mark.nightly)])
def test_a_rolling_upgrade_loses_no_write(tmp_path: Path, code: str) -> None:
    """Each node also replaces its stock rqlited. tests/system/mutants/test_cluster_mutants.py shows that the checks can fail.

    While a node is down, the others take over the lead, the sweep and the healing. Stopping the only node of one
    release therefore gives these roles to the other release.
    """
    with Receiver() as receiver, ExitStack() as running, ExitStack() as writing:
        environ = {**CODES[code], **MASTER_KEY, **webhooks(primary=receiver), RQLITED: require_stock_rqlited()}
        cluster = running.enter_context(old_cluster(tmp_path, environ).running())
        storm, exchanges = Storm(cluster), Exchanges(receiver)
        storm.load = Load(cluster, clients=CLIENTS)
        cluster.nodes[0].store_sample()
        exchanges.run(*cluster.nodes[:2])
        first = next(each for each in cluster.nodes if each is not cluster.leader())
        others = [each for each in cluster.nodes if each is not first]
        writing.enter_context(storm.load).wait_for_writes(WRITES_EACH)

        with stopped(storm, cluster, first):
            upgrade(first)
        second, last = others if others[0] is cluster.leader() else reversed(others)
        exchanges.run(first, last)
        check_mixed(cluster, first)

        with stopped(storm, cluster, second):
            upgrade(second)
        with stopped(storm, cluster, last, is_killed=True):
            pass  # it starts with the old release again
        exchanges.run(last, second)
        check_mixed(cluster, second)

        with stopped(storm, cluster, last):
            upgrade(last)
        writing.close()
        check_status(cluster, last)
        succeeds(last, "disk", "status")
        wait_until(lambda: all(new_formats_of(each) == NEW for each in cluster.nodes), "the new formats")
        succeeds(last, "fsck")

        first.wipe()
        exchanges.assert_served_by(last)
        storm.check_writes([second, last])
        assert storm.complaints + storm.load.complaints() == []
        assert [each.name for each in cluster.nodes if "place.unsettled" in each.log()] == []


def test_the_trash_waits_for_the_last_upgrade(tmp_path: Path) -> None:
    """An old node would destroy versions without keeping them. The upgraded nodes must serve meanwhile."""
    with old_cluster(tmp_path, {}).running() as cluster:
        first, second, last = cluster.nodes
        first.store_sample()
        s3, jobs = first.client(**RETRIES), BucketJobs(first)
        turn_on = partial(jobs.call, "PUT", "buckets", "sample", "trash", keep="1d")
        for node in cluster.nodes:
            if node is last:
                with pytest.raises(AdminError, match="once all nodes of the cluster have been upgraded"):
                    turn_on()
                with pytest.raises(ClientError, match="once all nodes of the cluster have been upgraded"):
                    second.client().create_bucket(Bucket="early")
                assert [each["Name"] for each in s3.list_buckets()["Buckets"]] == ["sample"]
            assert node.terminate() == 0
            upgrade(node)
            node.environ = {
                **node.environ,
                "BLEEPSTORE_TRASH_KEEP": "1d",
                "BLEEPSTORE_SERVER_DEFAULT_BUCKETS": "default",
                "BLEEPSTORE_SERVER_ADMIN_BIND": free_address(),
            }
            cluster.start(node)
            node.assert_intact()

        wait_until(lambda: new_formats_of(first) == NEW, "the new formats")
        wait_until(lambda: len(s3.list_buckets()["Buckets"]) == 2, "the default bucket")
        assert turn_on()["enabled"]
        assert jobs.call("GET", "buckets", "default", "trash")["enabled"]


def old_cluster(folder: Path, environ: dict[str, str]) -> Cluster:
    """Return three nodes of RELEASE, with its own version of hurried.py. They have not been started."""
    cluster, tree = prepared(Cluster(folder, environ=environ), "tests.cluster.hurried"), folder / RELEASE
    app = unpack_release(BEFORE_BLOCKS, tree, "tests/__init__.py", "tests/cluster", "tests/support")
    for node in cluster.nodes:
        node.cwd = tree
        node.environ = {**node.environ, "PYTHONPATH": f"{app}:{GUARD}"}
    return cluster


def upgrade(node: RunningNode) -> None:
    node.cwd, node.module = ROOT, hurried.__name__
    node.environ = {name: value for name, value in node.environ.items() if name not in ("PYTHONPATH", RQLITED)}


@contextmanager
def stopped(storm: Storm, cluster: Cluster, node: RunningNode, *, is_killed: bool = False) -> Iterator[None]:
    """Stop a node when the status allows it, check that the others do all the work, and start it after the block."""
    others, load = [each for each in cluster.nodes if each is not node], storm.load
    healthy(node)
    if is_killed:
        node.kill9()
    else:
        assert node.terminate() == 0
    deleted = storm.deleted()
    load.wait_for_writes(WRITES_EACH, without=[node])
    s3, key = others[0].client(**RETRIES), f"missed-{load.writes}"
    s3.put_object(Bucket="sample", Key=key, Body=SAMPLE)
    s3.put_object(Bucket="sample", Key="garbage", Body=SAMPLE)
    s3.delete_object(Bucket="sample", Key="garbage")
    assert s3.get_object(Bucket="sample", Key="first")["Body"].read() == SAMPLE
    assert ledger.complaints_of_reading(others, load.ledger.blobs()[-RECENT_WRITES:]) == []
    wait_until(lambda: storm.deleted() > deleted, "the sweep to delete a blob", LONG_PATIENCE_S)
    yield
    cluster.start(node)
    load.wait_for_writes(WRITES_EACH)
    ref = blob_of(others[0], key)
    wait_until(lambda: files_of(node, ref), f"the healing of {node.name}", LONG_PATIENCE_S)
    recent = load.ledger.acknowledged[-RECENT_WRITES:]
    assert [ledger.complaints_of_reading([each], recent) for each in cluster.nodes] == [[], [], []]


def check_mixed(cluster: Cluster, new: RunningNode) -> None:
    """Check that both releases exchange large fragments and sweep each other's disks, and that new records wait."""
    s3 = new.client(**RETRIES)
    s3.put_object(Bucket="sample", Key="large", Body=LARGE)
    for node in cluster.nodes * 2:  # the second read finds the fragments in the page cache, and the connections open
        assert node.client(**RETRIES).get_object(Bucket="sample", Key="large")["Body"].read() == LARGE
    s3.put_object(Bucket="sample", Key=f"swept-{new.name}", Body=SAMPLE)
    ref = blob_of(new, f"swept-{new.name}")
    s3.delete_object(Bucket="sample", Key=f"swept-{new.name}")
    wait_until(lambda: not any(files_of(each, ref) for each in cluster.nodes), "the sweep", LONG_PATIENCE_S)
    check_status(cluster, new)
    assert not new_formats_of(new)


def check_status(cluster: Cluster, asked: RunningNode) -> None:
    """Assert that the nodes run the intended releases, and that the status warns of each stock rqlited."""
    status, old = healthy(asked), [each.name for each in cluster.nodes if each.cwd != ROOT]
    releases = [RELEASE if each.name in old else __version__ for each in cluster.nodes]
    assert [each.wait_for("serving").release for each in cluster.nodes] == releases
    warnings = [each.partition(" lacks ")[0] for each in status["warnings"] if " lacks " in each]
    assert warnings == ([f"The rqlited of {', '.join(old)}"] if old else [])


def new_formats_of(node: RunningNode) -> tuple[int, ...]:
    """Return the new record formats that an upgraded node would write."""
    return tuple(each for each in NEW if RecordFormat(str(node.directory), each).is_shared())


def blob_of(node: RunningNode, key: str) -> str:
    """Return the reference of the only blob with this key."""
    ((ref,),) = wait_until(lambda: node.query(f"SELECT blob FROM versions WHERE key = '{key}'"), f"the row of {key}")
    return str(ref)


def files_of(node: RunningNode, ref: str) -> list[Path]:
    return list(node.disk.glob(f"fragments/*/*/*/{ref}"))
