"""Extends the simulation to a cluster, whose disks fail and whose lease holder is paused while others take over (T9).

`machine` is the node that holds the lease. After a rebuild, it may be a single machine for a while.
"""

from __future__ import annotations

from functools import partial

from bleepstore.tiering.shipper import Shipper
from tests.system.tiering.nodes import COPIES, ENCODED, NODES, Cluster, Node, before_each
from tests.system.tiering.simulation import Killed, Simulation, name_of
from tests.unit.core.world import START_MS

PAUSE_STEPS_MAX = 4


class ClusterSimulation(Simulation):
    def __init__(self, directory, seed, rqlite, clock):
        self.rqlite, self.cluster, self.former, self.running = rqlite, None, None, []
        self.away = []  # the numbers of the unplugged disks
        self.paused = []
        self.planned = []  # the next steps, which make sure that a rare fault meets the tasks that it concerns
        self.dies_after = 0  # interruptions
        self.late_deletes = 0  # of what may be a damaged upload, since the last repair of the cold tier
        clock.ms = START_MS
        super().__init__(directory, seed, clock)
        self.actions |= {self.hand_over: 2, self.heal: 1, self.recount: 0.3}
        self.rare |= {self.move_disks: 2, self.lose_disk: 0.5, self.ruin_blob: 1, self.lose_machine: 0.6}
        if self.ship_twice not in self.actions:
            self.rare[self.damage_upload] = 1.5
        before_each(self.service, "put", partial(self._pause, 0.03))
        before_each(self.service, "replace", partial(self._pause, 0.3))
        before_each(self.service, "delete", self._pause_at_delete)

    def check(self):
        if self.late_deletes:
            self.check_copies("T9")
            if self.paused:
                return
            self.late_deletes = 0
            self._perform(self.repair_cold_tier)
        super().check()
        if self.cluster:
            view = self.machine.log.view(0)
            assert not view.state.fence, "T9: the cluster has fenced itself"
            assert not self.machine.count_lost(), "T4: a blob counts as lost"
            assert view.hot_bytes == sum(self.machine.listed().values()), "Pool: the size is wrong"

    def settle(self):
        self._plug_all()
        super().settle()

    def repair_cold_tier(self):
        """Do what the next holder does: replace missing blobs, and cover a gap with a checkpoint."""
        self.settle()
        self.machine.compactor.step()

    def begin_put(self):
        self._on_any_node(super().begin_put)

    def finish_put(self):
        self._on_any_node(super().finish_put)

    def sweep(self):
        if not self.late_deletes:  # a hold does not protect the history of a deleted object
            self._on_any_node(super().sweep)

    def hand_over(self):
        if self.cluster and len(self.running) == 1:
            self._choose_holder()
            self.planned.append(self.ship)

    def restart(self):
        if not self.cluster:
            return super().restart()
        self.machine.prepare()
        return self.machine.restart_tasks()

    def heal(self):
        if self.cluster:
            self._any_node().heal(surveys=False)

    def recount(self):
        if self.cluster:
            self.machine.recount()

    def move_disks(self):
        if self.away:
            self._plug_all()
            if self._remnants():
                self._heal_all()
                self.machine.take_over()
                self.machine.recount()
                assert not self._remnants(), "Pool: a recount has left remnants"
        elif self.cluster:
            self._ship_new_blob()
            self.put()
            self.planned += [self.ship, self.evict, *self.dice.choice(([], [self.move_disks]))]
            self.away = self.dice.sample(range(len(self.cluster.paths)), self.dice.choice((1, 1, 2, 3)))
            for number in self.away:
                self.cluster.unplug(number)

    def lose_disk(self):
        if self.cluster:
            self._heal_all()
            self.put()
            self.cluster.replace_disk(self.dice.randrange(len(self.cluster.paths)))
            self._heal_all()

    def ruin_blob(self):
        if self.cluster and not self.away:
            self.cluster.ruin(self._ship_new_blob())
            self.planned.append(self.heal)

    def damage_upload(self):
        """Leave a wrong cold copy of a new blob, as a shipper does that is killed before it has checked its upload."""
        if self.cluster and not self.away:
            self.settle()
            self.spoiled.add(self.service.objects.setdefault(name_of(self._put_new_blob()), b"damaged"))
            self.planned.append(self.ship)

    def _put_new_blob(self):
        self.begin_put()
        _, ref = self.in_flight[-1]
        self.finish_put()
        return ref

    def _ship_new_blob(self):
        ref = self._put_new_blob()
        self.settle()
        return ref

    def _heal_all(self):
        self._plug_all()
        listed, before = self.machine.listed(), self._fragments()
        self._any_node().heal()
        for ref, count in self._fragments().items():
            if ref not in listed:
                assert count <= before[ref], "Pool: an evicted blob was healed"
            elif not self.service.blob(ref):
                assert count == self.cluster.pool.layout.code.width, "Pool: an unshipped blob was not healed"

    def _fragments(self):
        return {ref: len(self.cluster.fragments(ref)) for _, ref in self.objects.values() if ref}

    def _remnants(self):
        return {ref for ref, count in self._fragments().items() if count} - self.machine.listed().keys()

    def _plug_all(self):
        while self.away:
            self.cluster.plug(self.away.pop())

    def _start(self, directory):
        self._plug_all()
        if self.cluster and self.dice.random() < 0.3:
            self.cluster = None
            return super()._start(directory)
        if isinstance(self.former, Node):  # the new cluster needs its rqlite
            self.former.close()
            self.former = None
        self.cluster = Cluster(directory, self.service, self.clock, self.rqlite, self.dice.choice((COPIES, ENCODED)))
        for node in self.cluster.nodes:
            before_each(node.log, "read", partial(self._pause, 0.005))
            before_each(node.metadata, "write", partial(self._pause, 0.05))
            before_each(node.tier.hot.storage, "delete", partial(self._pause, 0.05))
        return self.cluster.nodes[0]

    def _any_node(self):
        return self.dice.choice([node for node in self.cluster.nodes if node not in self.paused])

    def _on_any_node(self, action):
        holder, self.machine = self.machine, self._any_node() if self.cluster else self.machine
        try:
            action()
        finally:
            self.machine = holder

    def _choose_holder(self):
        self.machine = self._any_node()
        self.machine.restart_tasks()
        self.second = Shipper(self.machine.tier)

    def _choose(self, weights):
        return self.planned.pop(0) if self.planned and not (self.running or self.paused) else super()._choose(weights)

    def _interrupt(self):
        self.dies_after -= 1
        if self.has_faults and self.dies_after == 0:
            raise Killed
        super()._interrupt()

    def _perform(self, action):
        if not self.running:
            self.acting = self.machine
        print("  " * len(self.running + 3 * self.paused), action.__name__)  # pytest shows it after a failure
        super()._perform(action)

    def _pause_at_delete(self, name):
        if self.service.objects.get(name) not in self.spoiled:
            self._pause(0.05)
        elif self._may_pause():
            self.late_deletes += 1
            self._pause(0.7)

    def _may_pause(self):
        is_task = self.running and {*self.running} <= {self.ship, self.evict, self.compact, self.recount}
        is_holder = is_task and self.acting is self.machine
        return self.cluster and is_holder and len(self.paused) < NODES - 1

    def _pause(self, chance, *_):
        """Let other nodes take over and work, before the holder makes its next call."""
        if not (self._may_pause() and self.dice.random() < chance / (1 + 3 * len(self.paused))):
            return
        self.counts["pauses"] += 1
        self.paused.append(self.machine)
        running, self.running, self.has_faults = self.running, [], False
        try:
            for _ in range(self.dice.choice((1, 2, 3))):
                self._choose_holder()
                weights = self.actions | {self.pass_time: 3, self.compact: 4}
                others = [self._choose(weights) for _ in range(self.dice.randrange(PAUSE_STEPS_MAX))]
                for action in (self.ship, *others, self.evict):
                    self._perform(action)
                self.check()
        finally:
            self.acting, self.running, self.has_faults = self.paused.pop(), running, True
        self.dies_after = self.dice.choice((0, 2))  # a request is interrupted before and after it takes effect
