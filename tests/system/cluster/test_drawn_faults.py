"""C-17: after each drawn fault or repair, a real node is killed as soon as the status allows it."""

from __future__ import annotations

import random
import shutil
from contextlib import suppress
from pathlib import Path

import pytest
from botocore.exceptions import BotoCoreError, ClientError

from bleepstore.cluster.greetings import hello
from tests.support.cluster import Cluster, RunningNode
from tests.support.damage import flip, stored_at
from tests.support.waiting import PATIENCE_S, eventually, wait_until
from tests.system.cluster.faults import operate
from tests.system.cluster.operating import assert_serves, fill, healthy, status, wait_for_storage
from tests.system.cluster.storm import prepared

pytestmark = pytest.mark.timeout(1_800)

CODES = ((2, 1, 1), (1, 2, 1), (4, 2, 2))  # data, parity, and the disks of each node
ACTIONS = 4
NODES_MAX = 4
SEEDS = [pytest.param(seed, marks=pytest.mark.nightly if seed else ()) for seed in range(10)]


class Operator:
    """Causes faults and repairs them. Each action returns while the healer may still be at work."""

    def __init__(self, folder: Path, seed: int) -> None:
        data, parity, self._disks_each = CODES[seed % len(CODES)]
        environ = {"BLEEPSTORE_STORAGE_ERASURE_DATA": str(data), "BLEEPSTORE_STORAGE_ERASURE_PARITY": str(parity)}
        self.cluster, self.dice = Cluster(folder, environ=environ), random.Random(seed)
        self.members = list(map(self._equipped, self.cluster.nodes))
        self.objects: dict[str, bytes] = {}

    def outage(self, node: RunningNode, other: RunningNode) -> None:
        node.kill9()
        self._overwrite(other)
        self.cluster.start(node)

    def restart_all(self, node: RunningNode, other: RunningNode) -> None:
        self._overwrite(other)
        self.cluster.kill9()
        self.cluster.start(*self.members)

    def join_or_leave(self, node: RunningNode, other: RunningNode) -> None:
        if len(self.members) < NODES_MAX:
            self._join(other)
        else:
            self._leave(node, other)

    def join_then_leave_dead(self, node: RunningNode, other: RunningNode) -> None:
        node.wipe()
        self._overwrite(other)
        self._join(other)
        wait_for_storage(other, lambda storage: storage["survey_sets_left"] == 0, "the survey")
        self._leave(node, other)

    def replace_node(self, node: RunningNode, other: RunningNode) -> None:
        node.wipe()
        self._overwrite(other)
        node.start(wait=False).wait_for(hello.WAITING, "cluster replace")
        operate(other, "cluster", "replace", node.name, done="nothing to replace")

    def replace_disk(self, node: RunningNode, other: RunningNode) -> None:
        disk = self._lose_disk(node, other)
        operate(node, "disk", "replace", str(disk), done="is a working disk")

    def add_then_remove_dead_disk(self, node: RunningNode, other: RunningNode) -> None:
        old, new = self._lose_disk(node, other), node.data_dir / f"disk{self.dice.randrange(10, 10**9)}"
        new.mkdir()
        self._set_disks(node, [*self._disks(node), new])
        operate(node, "disk", "add", str(new), done="is already a disk")
        node.run("scrub")
        operate(node, "disk", "remove", str(old))
        self._set_disks(node, [each for each in self._disks(node) if each != old])

    def flip_bits(self, node: RunningNode, other: RunningNode) -> None:
        node.kill9()
        for path in self._disks(node)[0].glob("fragments/*/*/*/*"):
            flip(path, random.Random(path.name).randrange(stored_at(path)[2]))
        self.cluster.start(node)
        operate(node, "scrub")

    def full_disk(self, node: RunningNode, other: RunningNode) -> None:
        node.environ["BLEEPSTORE_STORAGE_RESERVE_BYTES"] = str(shutil.disk_usage(node.data_dir).total)
        node.kill9()
        node.start(wait=False).wait_for(hello.SERVING)
        self._overwrite(other)
        del node.environ["BLEEPSTORE_STORAGE_RESERVE_BYTES"]
        node.restart()

    def take_away_what_is_promised(self) -> None:
        """Kill a node as soon as the status allows it, and read every object."""
        node, other = self.dice.sample(self.members, 2)
        wait_until(lambda: status(other)["storage"]["spare_nodes"], "a node to spare", 5 * PATIENCE_S)
        node.kill9()
        self._until_served(lambda: assert_serves(other, self.objects))
        self.cluster.start(node)
        # If the next fault came while a lost disk is still listed, both would be awaited until the operator decides.
        wait_until(lambda: healthy(other)["storage"]["healthy"], "the lost disks to leave", 3 * PATIENCE_S)

    def _overwrite(self, node: RunningNode) -> None:
        s3 = node.client()
        for name in self.dice.sample(sorted(self.objects), 6):
            self.objects[name] = body = self.dice.randbytes(len(self.objects[name]))
            self._until_served(lambda name=name, body=body: s3.put_object(Bucket="data", Key=name[5:], Body=body))

    def _until_served(self, requests) -> None:
        """Repeat requests while they fail, because the other nodes may first have to elect a leader."""

        def are_served() -> bool:
            with suppress(ClientError, BotoCoreError):
                requests()
                return True
            return False

        if not eventually(are_served):
            requests()

    def _join(self, member: RunningNode) -> None:
        new = self._equipped(self.cluster.add_node())
        new.peers = [each.address for each in self.members]
        new.start(wait=False).wait_for(hello.WAITING, "cluster join")
        operate(member, "cluster", "join", new.address)
        self.members.append(new)

    def _leave(self, node: RunningNode, member: RunningNode) -> None:
        operate(member, "cluster", "leave", node.name, done="is not a member")
        self.members.remove(node)
        node.kill9()

    def _lose_disk(self, node: RunningNode, other: RunningNode) -> Path:
        disk = self.dice.choice(self._disks(node))
        disk.rename(disk.with_suffix(f".lost{self.dice.randrange(10**9)}"))
        disk.mkdir()
        self._overwrite(other)
        return disk

    def _equipped(self, node: RunningNode) -> RunningNode:
        prepared(self.cluster)
        self._set_disks(node, [node.data_dir / f"disk{number}" for number in range(self._disks_each)])
        return node

    def _disks(self, node: RunningNode) -> list[Path]:
        return list(map(Path, node.environ["BLEEPSTORE_STORAGE_ERASURE_DISKS"].split(",")))

    def _set_disks(self, node: RunningNode, disks: list[Path]) -> None:
        node.environ["BLEEPSTORE_STORAGE_ERASURE_DISKS"] = ",".join(map(str, disks))


@pytest.mark.parametrize("seed", SEEDS)
def test_every_promise_holds_on_real_nodes(tmp_path: Path, seed: int) -> None:
    """tests/unit/healing/history.py draws longer histories, in which the faults overlap."""
    operator = Operator(tmp_path, seed)
    actions = (
        operator.outage, operator.restart_all, operator.join_or_leave, operator.replace_node, operator.replace_disk,
        operator.add_then_remove_dead_disk, operator.join_then_leave_dead, operator.flip_bits, operator.full_disk,
    )  # fmt: skip
    with operator.cluster.running():
        operator.objects = fill(operator.members[0], "data", 45)
        healthy(operator.members[0])
        for action in operator.dice.sample(actions, ACTIONS):
            node, other = operator.dice.sample(operator.members, 2)
            print(action.__name__, node.name, other.name)
            action(node, other)
            operator.take_away_what_is_promised()
