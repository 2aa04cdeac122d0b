"""A seeded simulation of a tiered store: the real code, database and files, against an unreliable service in memory.

Before and after each request to the service, the simulation may fail the request, kill the process, or let another
task run. After each step it checks the invariants T1 to T8 of app/bleepstore/tiering/DESIGN.md.
"""

from __future__ import annotations

import copy
import itertools
import os
import random
from collections import Counter
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

from bleepstore.config import Config
from bleepstore.config.kinds import fill
from bleepstore.core.clock.store_clock import StoreClock
from bleepstore.core.hooks import ColdCopies, Confirmation
from bleepstore.domain.errors import S3Error
from bleepstore.domain.types import Content, NewBucket, NewVersion, Removal
from bleepstore.metadata.sqlite.store import SqliteStore
from bleepstore.storage.directory.upstream import Directory
from bleepstore.storage.remote.retry import Kind
from bleepstore.storage.remote.upstream import Entry, Page
from bleepstore.tiering import startup
from bleepstore.tiering.backend import TieredStorage
from bleepstore.tiering.cold import ColdTier
from bleepstore.tiering.compactor import Compactor
from bleepstore.tiering.evictor import Evictor
from bleepstore.tiering.history import Gap, route
from bleepstore.tiering.log import CommitLog
from bleepstore.tiering.rebuild import rebuild
from bleepstore.tiering.shipper import Shipper
from bleepstore.tiering.tier import Tier
from bleepstore.tiering.two_tiers import TwoTiers
from tests.contract.storage_contract import FAR_FUTURE_MS, put, read_all
from tests.support.stores import store_of
from tests.support.waiting import NEVER_S
from tests.unit.core.world import BUCKET, OWNER, START_MS, md5
from tests.unit.storage.remote.service import Service, Stream, TestedStorage, VendorError

ADDRESS = "the service"
KEYS = "abcdef"
BLOB_BYTES = 100
HOT_MAX_BYTES = 1 << 20
KEEP_MS = 3_600_000


class Killed(BaseException):
    pass


class Clock:
    def __init__(self):
        self.ms = START_MS
        self.jump_ms = 0  # affects only the wall clock

    def __call__(self):
        self.ms += 1
        return self.ms + self.jump_ms


class UnreliableService(Service):
    """Calls `interrupt` around each request. Like two of the three real services, it does not replace an object."""

    def __init__(self):
        super().__init__()
        self.interrupt = lambda: None
        self.spoil = lambda content: content

    def put(self, name, content):
        with self._request():
            self.objects.setdefault(name, self.spoil(bytes(content)))

    def replace(self, name, content):
        with self._request():
            self.objects[name] = bytes(content)

    def delete(self, name):
        with self._request():
            self.objects.pop(name, None)

    def get(self, name, start, end):
        with self._request():
            if name not in self.objects:
                raise VendorError(Kind.MISSING)
            return Stream(len(self.objects[name]), self.spoil(self.objects[name])[start:end], None)

    def size(self, name):
        return self.get(name, 0, None).size_bytes

    def page(self, prefix, cursor):
        with self._request():
            found = sorted(name for name in self.objects if name.startswith(prefix))
            return Page([Entry(name, len(self.objects[name]), 0) for name in found], None)

    def blob(self, ref):
        return self.objects.get(name_of(ref))

    @contextmanager
    def _request(self):
        self.interrupt()
        yield
        self.interrupt()


class UnreliableDirectory(Directory):
    """A real directory with the faults of `UnreliableService`."""

    def __init__(self, path):
        (path / "log").mkdir(parents=True)
        super().__init__(str(path), NEVER_S)
        self.path, self.interrupt, self.spoil = path, lambda: None, lambda content: content

    def call(self, function, *arguments):
        self.interrupt()
        result = super().call(function, *arguments)
        self.interrupt()
        return result

    def classify(self, error):
        return Service().classify(error) or super().classify(error)

    def put(self, name, content):
        super().put(name, self.spoil(bytes(content)))

    def blob(self, ref):
        path = self.path / name_of(ref)
        return path.read_bytes() if path.exists() else None


class ServiceStorage(TestedStorage):
    keeps_mark = True


def name_of(ref):
    return f"p/blobs/{ref[:2]}/{ref}"


class SerialTier(Tier):
    """Transfers without threads, so that a seed decides the order of all faults."""

    def concurrently(self, transfer, items):
        return list(map(transfer, items))


class Machine:
    """An open tiered store without a server. Its tasks run when the test calls them."""

    def __init__(self, directory: Path, service, clock, adopt=""):
        self.directory, self.service, self.clock = directory, service, clock
        settings = {
            "metadata.sqlite.path": f"{directory}/metadata.db", "storage.local.root_dir": f"{directory}/objects",
            "storage.backend": "tiered", "storage.tiered.hot.max_bytes": HOT_MAX_BYTES, "storage.tiered.keep_hours": 1,
            "storage.local.direct_writes": False, "storage.adopt": adopt,
        }  # fmt: skip
        self._open(settings)
        self.log, self.storage.cold.address = self.storage.log, ADDRESS
        self.storage.seen_as = directory.name  # a path or a port would decide which byte of the marker is spoiled
        self.storage.open()
        of_tasks, self.storage.refills = copy.copy(self.storage), True  # only workers refill
        store = store_of(self.metadata, of_tasks, clock, monotonic=lambda: clock.ms / 1_000)
        store.features.provide(self.storage, TwoTiers, ColdCopies, Confirmation)
        self.tier = SerialTier.of(store)
        self.restart_tasks()

    @classmethod
    def new(cls, directory, service, clock):
        return cls(directory, service, clock).with_bucket()

    def _open(self, settings):
        config = fill(Config(), settings)
        self.metadata = SqliteStore(config.metadata.sqlite.path, now_ms=self.clock, synchronous="normal")
        self.metadata.prepare = partial(startup.prepare, config, now_ms=self.clock)
        self.metadata.migrate()
        self.metadata.open()
        self.storage = TieredStorage(config, ServiceStorage(self.service))
        self.storage.log = CommitLog(self.metadata)

    def with_bucket(self):
        self.metadata.create_bucket(NewBucket(BUCKET, OWNER, "us-east-1", self.clock()), "create")
        self.later(0)
        return self

    def has_hot(self, ref):
        return self.tier.hot.has(ref)

    def restart_tasks(self):
        self.shipper, self.compactor = Shipper(self.tier), Compactor(self.tier, self.flush)

    def close(self):
        self.storage.close()
        self.metadata.close()

    def later(self, duration_ms):
        for _ in range(2):  # the store counts at most an hour between two readings of its clock
            self.clock.ms += duration_ms // 2
            StoreClock(self.tier.store).read()

    def flush(self, position=None):
        self.shipper.step()
        while (state := self.log.state()).hwm < (position or state.lwm):
            self.shipper.step()

    def write(self, data):
        ref = put(self.storage, data)
        os.utime(self.storage.hot.files.path(ref), (0, self.clock() - START_MS))
        return ref

    def publish(self, key, data, ref=None):
        content, name = Content(blob=ref) if ref else Content(is_inline=True, inline=data), str(self.clock())
        self.metadata.publish(
            NewVersion(BUCKET, key, name, OWNER, self.clock(), len(data), md5(data), content), None, name
        )
        return ref

    def put(self, key, data):
        return self.publish(key, data, self.write(data))

    def ship(self, key, data):
        ref = self.put(key, data)
        self.flush()
        return ref

    def delete(self, key):
        self.metadata.remove(Removal(BUCKET, key, None, "marker", OWNER, self.clock()), None, str(self.clock()))

    def sweep(self):
        for row in self.metadata.garbage(FAR_FUTURE_MS, 100):
            refs = self.metadata.condemn(row.id, self.clock())
            for ref in refs:
                self.storage.delete(ref)
            self.metadata.forget(row.id, refs)

    def evict(self, max_bytes=0):
        hot = copy.copy(self.tier.hot)  # concurrent writes keep the real limit
        hot.max_bytes = max_bytes
        Evictor(replace(self.tier, hot=hot)).step()

    def get(self, key):
        version = self.metadata.look_up(BUCKET, key, inline=True).version
        if version is None or version.content.is_inline:
            return version and version.content.inline
        return read_all(self.storage.read(version.content.blob, 0, version.size_bytes))

    def contents(self):
        return {key: data for key in KEYS if (data := self.get(key))}


def rebuild_in(directory, service, time_ms=None, **options):
    cold = ColdTier(ServiceStorage(service), ADDRESS)
    return rebuild(cold, f"{directory}/metadata.db", time_ms, lambda _: None, **options)


class Simulation:
    def __init__(self, directory: Path, seed: int, clock=None, service=None):
        self.dice = random.Random(seed)
        self.counts = Counter()
        self._directories = (directory / str(number) for number in itertools.count())
        self.service, self.clock = service or UnreliableService(), clock or Clock()
        self.machine = self._start(next(self._directories)).with_bucket()
        self.machine.flush()
        self.former = None  # a machine that was taken for lost, but still runs
        self.second = Shipper(self.machine.tier)
        self.objects = {}  # key: (data, reference)
        self.by_position, self.by_time = {0: {}}, {}  # earlier values of `objects`
        self.in_flight = []
        self.hwm = 0
        self.running = []
        self.has_faults = False
        self.spoiled = set()
        self.service.interrupt = self._interrupt
        self.actions = {
            self.put: 6, self.put_inline: 2, self.begin_put: 2, self.finish_put: 2, self.copy: 1, self.delete: 2,
            self.sweep: 3, self.evict: 3, self.read: 2, self.ship: 10, self.compact: 2, self.run_former: 2,
        }  # fmt: skip
        self.rare = {self.pass_time: 1.5, self.restart: 0.3, self.lose_machine: 0.4, self.look_back: 0.4}  # no faults
        # The design tolerates a second shipper, or a service that stores wrong bytes, but not both at one moment.
        if seed % 2:
            self.service.spoil = self._spoil
        else:
            self.actions[self.ship_twice] = 3

    def run(self, steps):
        try:
            for _ in range(steps):
                self._perform(self._choose(self.actions | self.rare))
                self.check()
            self.settle()
            self.check()
            assert self.machine.contents() == self._data(self.objects), "T6"
            self.lose_machine()
        finally:
            for machine in filter(None, (self.machine, self.former)):
                machine.close()

    def settle(self):
        self.machine.restart_tasks()
        self.machine.flush()

    def check(self):
        machine, state = self.machine, self.machine.log.state()
        assert state.hwm >= self.hwm, "T1"
        self.hwm = state.hwm
        assert state.hwm <= state.lwm, "T2"
        try:
            route(machine.tier.cold.files(), state.timeline, state.hwm)
        except Gap as gap:
            raise AssertionError("T3") from gap
        for data, ref in self._at(state.hwm).values():
            assert not ref or self.service.blob(ref) == data, "T4"
        self.check_copies("T5")
        kept = [position for (position,) in machine.metadata.rows("SELECT position FROM tier_log", {})]
        assert kept == list(range(state.hwm, state.lwm + 1)), "T8"

    def check_copies(self, invariant):
        for data, ref in (*self.objects.values(), *self.in_flight):
            assert not ref or self.service.blob(ref) == data or self.machine.has_hot(ref), invariant

    def put(self):
        self.begin_put()
        self.finish_put()

    def begin_put(self):
        data = self.dice.randbytes(BLOB_BYTES)
        self.in_flight.append((data, self.machine.write(data)))

    def finish_put(self):
        if self.in_flight:
            self._publish(*self.in_flight.pop())

    def put_inline(self):
        self._publish(self.dice.randbytes(10), None)

    def copy(self):
        if self.objects:
            self._publish(*self.dice.choice(list(self.objects.values())))

    def delete(self):
        self.machine.delete(key := self.dice.choice(KEYS))
        self._remember({name: each for name, each in self.objects.items() if name != key})

    def sweep(self):
        self.machine.sweep()

    def evict(self):
        self.machine.evict(self.dice.choice((0, 3 * BLOB_BYTES)))

    def read(self):
        expected = self._data(self.objects).get(key := self.dice.choice(KEYS))
        assert self.machine.get(key) == expected, "T6"

    def ship(self):
        self.machine.shipper.batch_bytes = self.dice.choice((1, 1_000, 100_000))
        self.machine.shipper.step()

    def ship_twice(self):
        self.second.step()

    def compact(self):
        if self.ship not in self.running:  # it may wait for the shipper
            self.running.append(self.ship)
            try:
                self.machine.compactor.step(forces_checkpoint=self.dice.random() < 0.5)
            finally:
                self.running.pop()

    def run_former(self):
        if self.former is not None:
            hwm = self.former.log.state().hwm
            with suppress(S3Error):
                self.former.delete(self.dice.choice(KEYS))
                self.former.sweep()
                self.former.shipper.step()
            assert self.former.log.state().hwm == hwm, "T1"
            self.former.compactor.step(forces_checkpoint=True)

    def pass_time(self):
        self.machine.later(self.dice.choice((KEEP_MS // 3, KEEP_MS)))

    def restart(self):
        self.machine.close()
        self._use(Machine(self.machine.directory, self.service, self.clock))

    def lose_machine(self):
        directory = next(self._directories)
        try:
            point = rebuild_in(directory, self.service)
        except Gap:  # a shipper was killed before it had removed a damaged upload
            point = rebuild_in(directory, self.service, self.machine.log.committed_ms(self.hwm))
        assert point.position >= self.hwm, "T7"
        if self.former is not None:
            self.former.close()
        self.former = self.machine
        self._use(self._start(directory))
        self.objects = self._at(point.position)
        self.by_position = {0: self.objects}
        self.by_time = {ms: each for ms, each in self.by_time.items() if each[0] <= point.position}
        assert self.machine.contents() == self._data(self.objects), "T7"
        self.machine.flush()

    def look_back(self):
        kept = [
            ms for ms, (position, _) in self.by_time.items() if position <= self.hwm and ms > self.clock.ms - KEEP_MS
        ]
        if kept:
            time_ms, directory = self.dice.choice(kept), next(self._directories)
            rebuild_in(directory, self.service, time_ms, is_read_only=True)
            copy = Machine(directory, self.service, self.clock)
            try:
                assert copy.contents() == self._data(self.by_time[time_ms][1]), "T7"
            finally:
                copy.close()

    def _start(self, directory):
        return Machine(directory, self.service, self.clock)

    def _use(self, machine):
        self.machine, self.second, self.in_flight = machine, Shipper(machine.tier), []

    def _publish(self, data, ref):
        self.machine.publish(key := self.dice.choice(KEYS), data, ref)
        self._remember(self.objects | {key: (data, ref)})

    def _remember(self, objects):
        position = self.machine.log.state().lwm
        self.objects = self.by_position[position] = objects
        self.by_time[self.clock()] = position, objects

    def _at(self, position):
        return self.by_position[max(each for each in self.by_position if each <= position)]

    def _data(self, objects):
        return {key: data for key, (data, _) in objects.items()}

    def _choose(self, weights):
        return self.dice.choices(list(weights), list(weights.values()))[0]

    def _perform(self, action):
        had_faults, self.has_faults = self.has_faults, action in self.actions
        self.running.append(action)
        try:
            action()
            self.counts[action.__name__] += 1
        except Killed:
            self.counts["kills"] += 1
            self.machine.restart_tasks()
        except S3Error as error:
            assert self.has_faults, f"T7: {error}"  # noqa: PT017 - expected only while the service fails
        finally:
            self.running.pop()
            self.has_faults = had_faults

    def _interrupt(self):
        roll = self.dice.random() if self.has_faults else 1
        if roll < 0.01:
            raise Killed
        if roll < 0.08:
            raise VendorError(Kind.AWAY if roll < 0.07 else Kind.REFUSED)
        if roll < 0.2 and len(self.running) < 3:
            self._perform(self._choose({each: n for each, n in self.actions.items() if each not in self.running}))

    def _spoil(self, content):
        if not (content and self.has_faults and self.dice.random() < 0.1):
            return content
        if content in self.spoiled:  # a second change of the same byte can make a compressed stream valid again
            return content
        self.counts["spoiled"] += 1
        at = len(content) // 2
        content = content[:at] + bytes([(content[at] + 1) % 256]) + content[at + 1 :]
        self.spoiled.add(content)
        return content
