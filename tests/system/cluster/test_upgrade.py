"""A cluster of an earlier release is upgraded to this checkout, node by node, as docs/operate/upgrading.md describes."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from bleepstore import __version__, build_store
from bleepstore.cli.admin.client import AdminError
from tests import ROOT
from tests.api.s3.notified import webhooks
from tests.support.bucket_jobs import BucketJobs
from tests.support.cluster import SAMPLE, Cluster, RunningNode
from tests.support.components import require_stock_rqlited
from tests.support.ports import free_port
from tests.support.releases import BEFORE_ARRIVALS, BEFORE_BLOCKS, RQLITED, unpack_release
from tests.support.servers import GUARD
from tests.support.waiting import LONG_PATIENCE_S, wait_until
from tests.support.webhooks import Receiver
from tests.system.cluster import ledger
from tests.system.cluster.across_releases import MASTER_KEY, RETRIES, Exchanges
from tests.system.cluster.load import Load
from tests.system.cluster.operating import healthy, succeeds
from tests.system.cluster.storm import Storm, prepared
from tests.system.cluster.storm_checks import CODES

pytestmark = [pytest.mark.full, pytest.mark.timeout(1_200)]

PREVIOUS_RELEASE = "a76e71e15fe5731909ae9f4f1a7594debeae9dab"  # see "Rules for releases" in specs/cluster.md
COMMITS = {
    "0.11.2": BEFORE_ARRIVALS,
    "0.20.7": PREVIOUS_RELEASE,
    "0.27.1": "7db3fde3c2b9b80c4a8623b47aaad9f6b6bac2e6",
    "0.28.1": BEFORE_BLOCKS,
}
NEW_RECORDS = {"arrivals", "origins", "forks", "findings"}
KNOWN_RECORDS = {
    "0.11.2": set(),
    "0.20.7": {"arrivals", "origins", "forks"},
    "0.27.1": {"arrivals", "origins", "forks", "findings"},
    "0.28.1": NEW_RECORDS,
}
CLIENTS, WRITES_EACH = 3, 2
RECENT_WRITES = 20  # that are read through each node after each step


@pytest.mark.parametrize(
    ("release", "code"),
    [
        ("0.20.7", "copies"),
        ("0.11.2", "2+1"),
        ("0.28.1", "2+1"),
        pytest.param("0.20.7", "2+1", marks=pytest.mark.nightly),
        pytest.param("0.11.2", "copies", marks=pytest.mark.nightly),
        pytest.param("0.27.1", "2+1", marks=pytest.mark.nightly),
    ],
)
def test_a_rolling_upgrade_loses_no_write(tmp_path: Path, release: str, code: str) -> None:
    """Each node also replaces its stock rqlited. tests/system/mutants/test_cluster_mutants.py shows that the checks can fail.

    While a node is down, the others take over the lead, the sweep and the healing. Stopping the only node of one
    release therefore gives these roles to the other release.
    """
    with Receiver() as receiver, ExitStack() as running, ExitStack() as writing:
        environ = {**CODES[code], **MASTER_KEY, **webhooks(primary=receiver)}
        cluster = running.enter_context(old_cluster(tmp_path, release, environ).running())
        storm, exchanges = Storm(cluster), Exchanges(receiver)
        storm.load = Load(cluster, clients=CLIENTS)
        cluster.nodes[0].store_sample()
        exchanges.run(*cluster.nodes[:2])
        first = next(each for each in cluster.nodes if each is not cluster.leader())
        others = [each for each in cluster.nodes if each is not first]
        if (release, code) == ("0.11.2", "2+1"):
            store_a_position_twice(*others)
            for node in cluster.nodes:
                succeeds(node, "scrub")
        writing.enter_context(storm.load).wait_for_writes(WRITES_EACH)

        with stopped(storm, cluster, first):
            upgrade(first)
        second, last = others if others[0] is cluster.leader() else reversed(others)
        exchanges.run(first, last)
        check_mixed(cluster, first, release)

        with stopped(storm, cluster, second):
            upgrade(second)
        with stopped(storm, cluster, last, is_killed=True):
            pass  # it starts with the old release again
        exchanges.run(last, second)
        check_mixed(cluster, second, release)

        with stopped(storm, cluster, last):
            upgrade(last)
        writing.close()
        check_status(cluster, last, release)
        succeeds(last, "disk", "status")
        wait_until(lambda: all(records_of(each) == NEW_RECORDS for each in cluster.nodes), "the new records")
        succeeds(last, "fsck")

        first.wipe()
        exchanges.assert_served_by(last)
        storm.check_writes([second, last])
        assert storm.complaints + storm.load.complaints() == []
        assert [each.name for each in cluster.nodes if "place.unsettled" in each.log()] == []


def old_cluster(folder: Path, release: str, environ: dict[str, str]) -> Cluster:
    """Return three nodes of a release, with its own version of hurried.py. They have not been started."""
    cluster, tree = prepared(Cluster(folder, environ=environ)), folder / release
    app = unpack_release(COMMITS[release], tree, "tests/__init__.py", "tests/system/cluster", "tests/support")
    for node in cluster.nodes:
        old = {"PYTHONPATH": f"{app}:{GUARD}", RQLITED: require_stock_rqlited()}
        node.cwd, node.environ = (
            tree,
            {**node.environ, **old, "BLEEPSTORE_SERVER_ADMIN_BIND": f"127.0.0.1:{free_port()}"},
        )
    return cluster


def upgrade(node: RunningNode) -> None:
    node.cwd = ROOT
    node.environ = {name: value for name, value in node.environ.items() if name not in ("PYTHONPATH", RQLITED)}


def store_a_position_twice(source: RunningNode, target: RunningNode) -> None:
    """Damage the sample as releases before 0.12 could. Until a scrub, it cannot be read without the third node."""
    ref = blob_of(source, "first")
    wait_until(lambda: files_of(source, ref) and files_of(target, ref), "the sample's fragments")
    shutil.copyfile(files_of(source, ref)[0], files_of(target, ref)[0])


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


def check_mixed(cluster: Cluster, new: RunningNode, release: str) -> None:
    """Check that the sweep deletes from the disks of both releases, and that new records wait for the old nodes."""
    s3 = new.client(**RETRIES)
    s3.put_object(Bucket="sample", Key=f"swept-{new.name}", Body=SAMPLE)
    ref = blob_of(new, f"swept-{new.name}")
    s3.delete_object(Bucket="sample", Key=f"swept-{new.name}")
    wait_until(lambda: not any(files_of(each, ref) for each in cluster.nodes), "the sweep", LONG_PATIENCE_S)
    check_status(cluster, new, release)
    assert records_of(new) <= KNOWN_RECORDS[release]


def check_status(cluster: Cluster, asked: RunningNode, release: str) -> None:
    """Assert that the nodes run the intended releases, and that the status warns of each stock rqlited."""
    status, old = healthy(asked), [each.name for each in cluster.nodes if each.cwd != ROOT]
    releases = [release if each.name in old else __version__ for each in cluster.nodes]
    assert [each.wait_for("serving").release for each in cluster.nodes] == releases
    warnings = [each.partition(" lacks ")[0] for each in status["warnings"] if " lacks " in each]
    assert warnings == ([f"The rqlited of {', '.join(old)}"] if old else [])


def records_of(node: RunningNode) -> set[str]:
    """Return the kinds of new record that an upgraded node would write."""
    with pytest.raises(AdminError, match="all nodes have been upgraded|does not exist") as refusal:
        BucketJobs(node).start("fork", "missing", target="trial")
    nodes = build_store(node.config()).all_nodes
    allowed = {
        "arrivals": nodes.know_arrivals(),
        "origins": nodes.check_guards(),
        "forks": "upgraded" not in str(refusal.value),
        "findings": nodes.observe_findings(),
    }
    return {name for name, is_allowed in allowed.items() if is_allowed}


def blob_of(node: RunningNode, key: str) -> str:
    """Return the reference of the only blob with this key."""
    ((ref,),) = wait_until(lambda: node.query(f"SELECT blob FROM versions WHERE key = '{key}'"), f"the row of {key}")
    return str(ref)


def files_of(node: RunningNode, ref: str) -> list[Path]:
    return list(node.disk.glob(f"fragments/*/*/*/{ref}"))
