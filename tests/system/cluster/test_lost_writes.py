"""R-34: `cluster recover` reports the evidence of lost writes, and their blobs are kept until the operator adopts them.

The tests fail if the first server after the recovery does not suspend deletes.
"""

from __future__ import annotations

import re
import shutil
from dataclasses import replace
from pathlib import Path

import pytest
from botocore.exceptions import ClientError

from bleepstore.cluster.recovery import flag as recovery_flag
from tests.support.advice import advised
from tests.support.cluster import Cluster, RunningNode
from tests.support.guard import no_safety_net
from tests.support.waiting import LONG_PATIENCE_S, attempts, wait_until
from tests.system.cluster.operating import Objects, assert_serves, copies_on, fails, fill, samples, succeeds
from tests.system.cluster.voters import Voters

pytestmark = pytest.mark.timeout(900)

RECOVER = ("cluster", "recover", "--accept-data-loss")
SUSPENDED = 'bleepstore_deletes_suspended{backend="main"}'


def test_a_node_that_was_behind_recovers_the_cluster(formed: Cluster) -> None:
    """The third node is lost, so the second has the only copies. They look like the remnants of deleted blobs."""
    behind, second, third = formed.nodes
    kept = fill(behind, "kept", 3)
    wait_until(lambda: len(behind.query("SELECT 1 FROM versions")) == 4, "the node to have the rows")
    wait_until(lambda: len(copies_on(behind)) == 3, "the node to have the blobs")
    surveyed = """SELECT 1 FROM notes WHERE name = 'survey' AND instr(body, '"is_known":true')"""
    wait_until(lambda: behind.query(surveyed), "the first survey, without which the lost disk would stay in the layout")
    behind.kill9()
    second.assert_intact()
    lost = fill(second, "lost", 6) | {"sample/later": _body(second, "sample", "later")}
    formed.kill9()
    third.wipe()
    said = succeeds(behind, *RECOVER)
    assert "does not know 0 of the 3 blobs" in said
    assert "The other nodes' disks were not examined" in said

    blobs = copies_on(second)
    for node in formed.nodes:
        node.start(wait=False)
    succeeds(behind, "cluster", "replace", "node3")
    second.wait_until_ready()
    assert_serves(second, kept)
    _assert_kept_until_adopted(second, said, lost)
    assert copies_on(second) >= blobs


def test_a_voter_that_has_lost_commits_recovers_one_machine(tmp_path: Path) -> None:
    """The command has another data directory than the server, as it does in a temporary container."""
    with Voters("machine", tmp_path).running() as voters:
        (machine,) = voters.servers
        kept = fill(machine, "kept", 4)
        wait_until(lambda: voters.holds(0, kept["kept/3"]), "the voter to have the rows")
        machine.terminate()
        survivor, *others = map(voters.directory, range(3))
        earlier = shutil.copytree(survivor, tmp_path / "earlier", symlinks=True)
        lost = fill(machine.start(), "lost", 6)
        machine.kill9()
        shutil.copy(survivor / "stamp", earlier)  # the voter passes for a current one, as it would after a power cut
        shutil.rmtree(survivor)
        earlier.rename(survivor)
        for voter in others:
            (voter / "incomplete").touch()
        machine.wipe()
        said = succeeds(machine, *RECOVER)
        assert "does not know 4 of the 7 blobs" in said
        assert all(f"The log in {voter} was written until" in said for voter in others)

        machine.wipe()
        assert_serves(machine.start(), kept)
        _assert_kept_until_adopted(machine, said, lost)
        machine.restart()
        assert recovery_flag.REASON not in succeeds(machine, "fsck")


def test_deletes_stay_suspended_while_a_missing_disk_may_have_further_blobs(tmp_path: Path) -> None:
    with Voters("machine", tmp_path).running() as voters:
        (machine,) = voters.servers
        machine.terminate()
        for voter in map(voters.directory, (1, 2)):
            (voter / "incomplete").touch()
        succeeds(machine, *RECOVER)
        away = machine.disks[3].rename(tmp_path / "away")
        machine.start()
        wait_until(lambda: "deletes stay suspended" in fails(machine, "fsck", "--adopt"), "a verdict", LONG_PATIENCE_S)
        assert recovery_flag.REASON in machine.run("fsck").stdout
        away.rename(machine.disks[3])
        wait_until(lambda: machine.run("fsck", "--adopt").returncode == 0, "the adoption", LONG_PATIENCE_S)
        assert recovery_flag.REASON not in succeeds(machine, "fsck")


def test_deletes_stay_suspended_until_the_replaced_disks_are_given_up(tmp_path: Path) -> None:
    with Voters("machine", tmp_path).running() as voters:
        (machine,) = voters.servers
        machine.terminate()
        lost = [disk for disk in machine.disks if any(voters.directory(each).is_relative_to(disk) for each in (1, 2))]
        for disk in lost:
            shutil.rmtree(disk)
            disk.mkdir()
        succeeds(machine, *RECOVER)
        machine.start(wait=False)
        for disk in map(str, lost):
            wait_until(lambda disk=disk: not machine.run("disk", "replace", disk).returncode, disk, LONG_PATIENCE_S)
        wait_until(lambda: "deletes stay suspended" in fails(machine, "fsck", "--adopt"), "a verdict", LONG_PATIENCE_S)
        for _ in attempts(LONG_PATIENCE_S, pause_s=1):
            if found := re.search(r"disk remove --force (\w+)", machine.run("disk", "status").stdout):
                succeeds(machine, "disk", "remove", "--force", found[1])
            elif machine.run("fsck", "--adopt").returncode == 0:
                break
        assert recovery_flag.REASON not in succeeds(machine, "fsck")


def _assert_kept_until_adopted(node: RunningNode, said: str, lost: Objects) -> None:
    """`said` is the output of the recovery. Of the `lost` objects, the small ones had no blobs."""
    assert re.search(r"The surviving metadata ends at 2\d\d\d-.*Small objects", said, re.DOTALL)
    with pytest.raises(ClientError, match="NoSuchBucket"):
        node.client().list_objects_v2(Bucket="lost")
    bodies = {body for body in lost.values() if len(body) > 4_096}
    found = fails(node, *advised(said, "fsck"), "--quick")
    assert found.count("its object may have been lost with the metadata") >= len(bodies)
    assert recovery_flag.REASON in found
    assert f"No blobs are deleted, because {recovery_flag.REASON}" in node.run("disk", "status").stdout
    assert samples(node)[SUSPENDED] == 1
    unguarded = replace(node, environ={**node.environ, **no_safety_net.ENVIRON})
    assert recovery_flag.REASON in fails(unguarded, "sweep", "--confirm-orphans", *no_safety_net.FLAGS)

    adopt = advised(said, "fsck --adopt", "No blob is deleted until you have run")
    wait_until(lambda: node.run(*adopt).returncode == 0, "a server to renew the ownership marker", LONG_PATIENCE_S)
    listed = node.client().list_objects_v2(Bucket="lost-and-found")["Contents"]
    assert {_body(node, "lost-and-found", each["Key"]) for each in listed} == bodies
    assert recovery_flag.REASON not in succeeds(node, "fsck") + node.run("disk", "status").stdout
    assert samples(node)[SUSPENDED] == 0


def _body(node: RunningNode, bucket: str, key: str) -> bytes:
    return bytes(node.client().get_object(Bucket=bucket, Key=key)["Body"].read())
