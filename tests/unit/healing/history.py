"""Draws a history of faults and operator actions from a seed, and tests what the status promises after each of them.

The disks are real directories, and the backend, the healer, the sweep and the changes of the layout are the product's.
Only the network is left out: a node opens the directories of the others. tests/system/cluster/test_verdict.py has real nodes.
"""

from __future__ import annotations

import random
import shutil
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from itertools import combinations, count
from pathlib import Path
from typing import NamedTuple

from bleepstore.cluster.membership import changes as membership
from bleepstore.cluster.node.state import Refusal
from bleepstore.core.clock.store_clock import StoreClock
from bleepstore.core.gc.sweep import Sweeper
from bleepstore.domain.errors import S3Error, ServiceUnavailable, SlowDown
from bleepstore.domain.types import BlobRef, Content
from bleepstore.healing import disk_changes, layout_changes
from bleepstore.healing.scrub import Verifier
from bleepstore.healing.scrub_state import ScrubState
from bleepstore.healing.status import pool_status
from bleepstore.storage.erasure import placement
from bleepstore.storage.erasure.backend import ErasureStorage
from bleepstore.storage.erasure.calls import DiskCalls
from bleepstore.storage.erasure.code import Code
from bleepstore.storage.erasure.disk import PoolRefused
from bleepstore.storage.erasure.disks.local import LocalDisk
from bleepstore.storage.erasure.layout import Member, Node
from bleepstore.storage.erasure.pool import Pool
from bleepstore.storage.erasure.reader import BlobReader
from tests.support.damage import flip, stored_at
from tests.unit.core.world import World, md5
from tests.unit.healing.rig import Process, killed_at

KEYS = 12
STEPS = 20
CHANGES = 5
LOSSES_TRIED = 3  # combinations of nodes, and of disks, after each step; at the end, all are tried
ROUNDS_MAX = 6
FULL = "full.lock"  # the test's `statvfs` reports no free space for a directory with this file


class Shape(NamedTuple):
    code: Code
    nodes: int  # 0 for a single machine
    disks_each: int
    zones: str = ""  # one letter for each; new nodes take them in turn


class Directories:
    """Stands for the network."""

    def __init__(self):
        self._disks = {}

    def disk(self, layout, member):
        if member not in self._disks:
            self._disks[member] = LocalDisk(member.path, member.id, reserve_bytes=1, writes_directly=False)
        return self._disks[member]

    def close(self):
        for disk in self._disks.values():
            disk.close()


class SilentCalls(DiskCalls):
    """The checks must not tell the healer what they have seen."""

    def post(self, member, work, **_):
        pass


class History:
    def __init__(self, root: Path, shape: Shape, seed: int) -> None:
        self.log: list[str] = []
        self._root, self._shape, self._dice = root, shape, random.Random(seed)
        self._numbers = count()
        self._paths: dict[str, list[str]] = {}  # the setting `storage.erasure.disks` of each node
        self._down: set[str] = set()  # nodes
        self._dead: set[str] = set()  # those of them that do not return
        self._away: set[str] = set()  # paths
        self._pools: list[Pool] = []
        self._objects: dict[str, tuple[BlobRef, bytes]] = {}
        prepared = [self._new_node(f"node{n}" if shape.nodes else "") for n in range(shape.nodes or 1)]
        disks, nodes = [disk for _, own in prepared for disk in own], [node for node, _ in prepared if node.id]
        self.layout = placement.first_layout(f"{seed:032x}", shape.code, disks, nodes)
        pool = self.another_pool()
        pool.publish(self.layout)
        self.world = World(storage=ErasureStorage(pool))
        self.metadata = self.world.metadata

    def run(self) -> None:
        """Raises: AssertionError if a promise is false, or if the pool does not recover in the end."""
        weights = {
            self.overwrite: 3, self.heal: 4, self.heal_until_killed: 2, self.flip_bits: 1, self.fill_disk: 1,
            self.unmount: 1, self.come_back: 3, self.lose_disk: 1, self.replace_disk: 2, self.add_disk: 1,
            self.remove_disk: 2,
        }  # fmt: skip
        if self._shape.nodes:
            weights |= {self.stop_node: 2, self.lose_node: 1, self.join: 2, self.leave: 2, self.replace_node: 1}
        if self._shape.zones:
            weights |= {self.stop_zone: 1, self.rebalance: 3}
        self.begin()
        for action in self._dice.choices(list(weights), list(weights.values()), k=STEPS):
            self.step(action)
        self.end()

    def run_changes_of_members(self) -> None:
        """Like `run`, but only nodes come and go, and the healer finishes each time. `run` seldom draws that."""
        self.begin()
        for action in self._dice.choices([self.lose_node, self.join, self.leave], k=CHANGES):
            self.step(action)
            self.step(self.heal)
        self.end()

    def begin(self) -> None:
        self.overwrite(KEYS)
        self.step(self.heal)

    def step(self, action, *arguments) -> None:
        self._node = self._dice.choice(self._running())
        self.log.append(f"{action.__name__} on {self._node!r}")
        try:
            action(*arguments)
        except (Refusal, PoolRefused) as refusal:
            self.log[-1] += f": refused: {refusal}"
        self._check(LOSSES_TRIED)

    def end(self) -> None:
        """Repair everything as the manual says. A status that never promises anything fails here."""
        while self._away or self._down - self._dead or any(self._root.glob(f"*/{FULL}")):
            self.step(self.come_back)
        while self._dead:
            self.step(self.replace_node)
        for _ in self._lost_disks():
            self.step(self.replace_disk)
        for _ in range(ROUNDS_MAX):
            self.sweep()  # an outage may have left a blob half deleted
            self.step(self.heal)
            if self.status.is_healthy:
                break
            for disk in self.status.disks:
                if disk.state is None:
                    disk_changes.abandon(self.metadata, self.another_pool(), disk.member.id)
        assert self.status.is_healthy, self.status.to_json()
        assert self.status.tolerated_disks == self.layout.target.parity
        assert self.status.tolerated_zones or placement.zone_shortfall(self.layout)
        self._check(None)

    def close(self) -> None:
        while self._pools:
            self._pools.pop().close()

    def now(self):
        return StoreClock(self.world.store).read()

    def another_pool(self) -> Pool:
        """Return the pool of a new process on the current node."""
        pool = self._pool(self._node, Directories())
        pool.adopt(self.layout)
        pool.refresh()
        return pool

    # -- clients and background work -----------------------------------------------------------------------------

    def overwrite(self, keys: int = 4) -> None:
        """Replace some objects, and let the sweep delete their old blobs."""
        storage = ErasureStorage(self.another_pool())
        for key in map(str, self._dice.sample(range(KEYS), keys)):
            ref, body = BlobRef(self._dice.randbytes(16).hex()), self._dice.randbytes(self._dice.randrange(1, 3_000))
            with suppress(ServiceUnavailable, SlowDown), storage.restore(ref, len(body)) as writer:
                writer.write(memoryview(body))
                self.world.publish(key, Content(blob=writer.commit()), len(body), md5(body))
                self._objects[key] = ref, body
        self.sweep()

    def sweep(self) -> None:
        storage = ErasureStorage(self.another_pool())
        self.world.later(storage.garbage_grace_s + 1)
        sweeper = Sweeper(replace(self.world.store, storage=storage), "test", monotonic=lambda: 0.0)
        with suppress(ServiceUnavailable):
            next(each for each in sweeper.steps if each.name == "garbage").run(self.now())

    def heal(self) -> None:
        surveyor = Process(self)
        surveyor.finish(surveyor.watch, surveyor.survey)
        for name in self._running():
            self._node = name
            healer = Process(self)
            healer.finish(healer.pending)
        surveyor.finish(surveyor.watch)

    def heal_until_killed(self) -> None:
        with suppress(ServiceUnavailable):
            Process(self, killed_at(self._dice.randrange(1, 40))).finish()

    # -- faults. Those that destroy data stay within what the status has promised. ---------------------------------

    def flip_bits(self) -> None:
        """Damage one blob. The status cannot know that before a read or a scrub has met the damage."""
        ref, body = self._dice.choice(list(self._objects.values()))
        files = [(each, file) for each in self.layout.disks for file in Path(each.path).glob(f"fragments/*/*/*/{ref}")]
        chosen = self._dice.sample(files, self.status.tolerated_disks)
        if not chosen:
            return
        for _, file in chosen:
            flip(file, self._dice.randrange(stored_at(file)[2]))
        reader = BlobReader(DiskCalls(self.another_pool()), ref)
        assert b"".join(reader) == body
        if {each.member for each in reader.damaged}.isdisjoint(dict(chosen)):
            repairs = Process(self).repairs
            states = {member: ScrubState(0, after=ref[:2]) for member, _ in chosen}
            Verifier(repairs).run(repairs.disks(), states, 1 << 30, self.now())

    def fill_disk(self) -> None:
        for disk in self._some(self._mounted()):
            Path(disk.path, FULL).touch()

    def unmount(self) -> None:
        for disk in self._some(self._mounted()[1:]):
            self._take_away([disk.path])

    def lose_disk(self) -> None:
        for disk in self._some(self._mounted() if self.status.tolerated_disks else []):
            shutil.rmtree(disk.path)
            Path(disk.path).mkdir()

    def stop_node(self) -> None:
        if any(each.node != self._node for each in self._mounted()):
            self._down.add(self._node)
            self._take_away(self._paths[self._node])

    def stop_zone(self) -> None:
        for name in self._by_zone()[self.layout.zones[self._node]]:
            if any(each.node not in (name, *self._down) for each in self._mounted()):
                self._node = name
                self.stop_node()

    def lose_node(self) -> None:
        if self.status.tolerated:
            self.stop_node()
            self._dead.add(self._node)
            self._away -= {*self._paths[self._node]}

    def come_back(self) -> None:
        """End the outages of one node and its disks, and make room on all disks."""
        troubled = {name for name, paths in self._paths.items() if self._away & {*paths}}
        for name in self._some(sorted(troubled)):
            self._down.discard(name)
            self._put_back(self._paths[name])
        for marker in self._root.glob(f"*/{FULL}"):
            marker.unlink()

    # -- the operator ----------------------------------------------------------------------------------------------

    def add_disk(self) -> None:
        self._paths[self._node].append(path := self._new_path())
        disk_changes.add(self.metadata, self.another_pool(), path)

    def remove_disk(self) -> None:
        missing = [each for each in self.layout.disks if each not in self._mounted()]
        for disk in self._some([*self.layout.disks, *missing * 3]):
            disk_changes.remove(self.metadata, self.another_pool(), disk.id)

    def replace_disk(self) -> None:
        for disk in self._some(self._lost_disks()):
            self._node = disk.node
            disk_changes.replace(self.metadata, self.another_pool(), disk.path)

    def join(self) -> None:
        pool = self.another_pool()
        node, disks = self._new_node(f"node{len(self._paths)}")
        layout_changes.change(self.metadata, pool, lambda layout: membership.joined(layout, node, disks))

    def rebalance(self) -> None:
        """Deal the zones out anew. Unlike the command, this does not wait until all disks are there."""
        zones = self._dice.sample([*self.layout.zones.values()], len(self.layout.nodes))
        nodes = [replace(node, zone=zone) for node, zone in zip(self.layout.nodes, zones, strict=True)]
        disks = [replace(each, size_bytes=each.size_bytes * self._dice.choice((1, 1, 2))) for each in self.layout.disks]
        edited = placement.rebalanced(self.layout, disks, nodes, [each.id for each in self.layout.draining])
        layout_changes.change(self.metadata, self.another_pool(), lambda _: edited)

    def leave(self) -> None:
        (name,) = self._some(sorted(self._down) or self._running())
        membership.require_other_copies(self.status, name)
        layout_changes.change(
            self.metadata, self.another_pool(), lambda old: membership.draining(old, name, reduces_redundancy=False)
        )

    def replace_node(self) -> None:
        for old in self._some([each for each in self.layout.nodes if each.id in self._dead]):
            pool = self.another_pool()
            new, disks = self._new_node(old.id, len(self._paths[old.id]))
            self._dead.remove(old.id)
            self._down.remove(old.id)
            edited = membership.replaced(self.layout, old, new, disks)
            layout_changes.change(self.metadata, pool, lambda _, edited=edited: edited)

    # -- the check -------------------------------------------------------------------------------------------------

    def _check(self, losses_max: int | None) -> None:
        self._node = self._running()[0]
        self.layout = layout_changes.synchronise(self.metadata, pool := self.another_pool())
        status = self.status = pool_status(pool, self.metadata)
        self.close()
        self.log[-1] += f" -> v{self.layout.version}, {status.tolerated} {status.tolerated_unit}s may be lost"
        assert not status.lost
        promises = [(status.tolerated_disks, [[each.path] for each in self._mounted()])]
        if self._shape.nodes:
            promises.append((status.tolerated, [self._paths[name] for name in self._running()]))
            zones = [[path for name in names for path in self._paths[name]] for names in self._by_zone().values()]
            promises.append((status.tolerated_zones, zones))
        for number, units in promises:
            losses = list(combinations(units, number)) if number else []
            self._dice.shuffle(losses)
            for loss in losses[:losses_max]:
                with self._without([path for unit in loss for path in unit]):
                    assert self._unreadable() == [], f"the status promised that {loss} may be lost"

    def unreadable_without(self, zone: str) -> list[str]:
        """Return the blobs that need a zone, whatever the status says."""
        with self._without([path for name in self._by_zone()[zone] for path in self._paths[name]]):
            return self._unreadable()

    def _unreadable(self) -> list[str]:
        calls, intact = SilentCalls(self.another_pool()), set()
        for ref, body in self._objects.values():
            with suppress(S3Error):
                intact |= {ref} if b"".join(BlobReader(calls, ref)) == body else set()
        return [ref for ref, _ in self._objects.values() if ref not in intact]

    @contextmanager
    def _without(self, paths: list[str]) -> Iterator[None]:
        present = [each for each in paths if each not in self._away]
        self._take_away(present)
        yield
        self._put_back(present)

    # -- directories -----------------------------------------------------------------------------------------------

    def _take_away(self, paths: list[str]) -> None:
        for path in {*paths} - self._away:
            Path(path).rename(f"{path}.away")
            self._away.add(path)

    def _put_back(self, paths: list[str]) -> None:
        for path in {*paths} & self._away:
            Path(f"{path}.away").rename(path)
            self._away.remove(path)

    def _new_node(self, name: str, disks: int = 0) -> tuple[Node, list[Member]]:
        self._node = name
        self._paths[name] = [self._new_path() for _ in range(disks or self._shape.disks_each)]
        members = list(map(self._pool(name, None).prepare, self._paths[name]))
        zone = self._shape.zones and self._shape.zones[len(self._paths) % len(self._shape.zones)]
        return Node(name, f"{name}:9300", self._dice.randbytes(16).hex(), zone), members

    def _new_path(self) -> str:
        (path := self._root / f"disk{next(self._numbers)}").mkdir()
        return str(path)

    def _pool(self, node: str, remote: Directories | None) -> Pool:
        options = {"reserve_bytes": 1, "writes_directly": False, "monotonic": lambda: 0.0}
        self._pools.append(Pool(self._paths[node], node=node, remote=remote, **options))
        return self._pools[-1]

    def _running(self) -> list[str]:
        return [name for name in self._paths if name not in self._down]

    def _by_zone(self) -> dict[str, list[str]]:
        """Return the running nodes of each zone."""
        zones = self.layout.zones
        return {zone: [name for name in self._running() if zones.get(name) == zone] for zone in zones.values()}

    def _mounted(self) -> list[Member]:
        return [each.member for each in self.status.disks if each.state is not None]

    def _lost_disks(self) -> list[Member]:
        missing = [each.member for each in self.status.disks if each.condition == "missing"]
        return [each for each in missing if Path(each.path).exists()]

    def _some(self, choices: list) -> list:
        """Return one of the choices, or none if there are none."""
        chosen = self._dice.sample(choices, min(len(choices), 1))
        self.log[-1] += "".join(f" {getattr(each, 'path', each)}" for each in chosen)
        return chosen
