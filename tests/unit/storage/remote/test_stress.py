"""Many writers with little memory and a flaky service: acknowledged blobs are correct, and no resources leak.

The tests use small parts, so that there are many of them.
"""

from __future__ import annotations

import random
import threading

import pytest

from bleepstore.domain.errors import S3Error
from bleepstore.domain.types import BlobRef
from bleepstore.storage.remote import part_memory, spill, upload as remote_sender, writer as remote_writer
from bleepstore.storage.remote.part_memory import PartMemory
from bleepstore.storage.remote.retry import ATTEMPTS_MAX, Kind
from tests.contract.storage_contract import read_all
from tests.support.process_tree import open_files
from tests.support.waiting import PATIENCE_S
from tests.unit.storage.remote import service as service_module
from tests.unit.storage.remote.service import Service, TestedStorage

PART_BYTES = 40_000
CAPACITY_BYTES = 45_000
WRITERS = 8
PATTERN = random.Random(0).randbytes(1_000_003)


@pytest.fixture(autouse=True)
def small_parts(monkeypatch: pytest.MonkeyPatch) -> None:
    for module in (part_memory, remote_sender, spill, remote_writer, service_module):
        for name, value in (("PART_BYTES", PART_BYTES), ("CAPACITY_BYTES", CAPACITY_BYTES), ("ROOM_BYTES", 5_000)):
            if hasattr(module, name):
                monkeypatch.setattr(module, name, value)


class FlakyService(Service):
    """A service that fails at random: usually once, and sometimes often enough to exhaust the retries."""

    def __init__(self, flights_max: int) -> None:
        super().__init__()
        self.flights_max = flights_max
        self._dice = random.Random(flights_max)
        self._lock = threading.Lock()
        self.is_flaky = True

    def step(self, op: str) -> None:
        if not self.is_flaky:
            return
        with self._lock:
            if not self.faults[op] and self._dice.random() < 0.02:
                self.faults[op] = [Kind.AWAY] * (1 if self._dice.random() < 0.8 else 3 * ATTEMPTS_MAX)
            super().step(op)


@pytest.mark.ci
@pytest.mark.parametrize("blobs", [30, pytest.param(150, marks=pytest.mark.full)])  # blobs per writer
@pytest.mark.parametrize("flights_max", [1, 2])
def test_acknowledged_blobs_are_intact_and_no_resources_leak(flights_max: int, blobs: int) -> None:
    service, memory = FlakyService(flights_max), PartMemory(3 * CAPACITY_BYTES, wait_max_s=PATIENCE_S)
    storage = TestedStorage(service, memory)
    open_before = open_files()
    acknowledged: list[tuple[BlobRef, int, int]] = []
    wrong: list[BaseException] = []

    def write_on(number: int) -> None:
        dice = random.Random(number)
        for _ in range(blobs):
            size_bytes = dice.choice((dice.randint(0, 2 * CAPACITY_BYTES), dice.randint(0, 12 * PART_BYTES)))
            start = dice.randrange(len(PATTERN) - size_bytes)
            hint = dice.choice((None, size_bytes, 0, 2 * size_bytes))
            try:
                acknowledged.append((write(storage, start, size_bytes, hint, dice), start, size_bytes))
            except S3Error:
                pass  # the failure was reported to the writer
            except BaseException as error:
                wrong.append(error)

    threads = [threading.Thread(target=write_on, args=(number,)) for number in range(WRITERS)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert wrong == []
    assert memory.used_bytes == 0
    assert memory._idle == {}
    assert open_files() - open_before == set()
    assert len(acknowledged) > WRITERS * blobs / 2
    service.is_flaky = False
    for ref, start, size_bytes in acknowledged:
        assert read_all(storage.read(ref)) == PATTERN[start : start + size_bytes]


def write(storage: TestedStorage, start: int, size_bytes: int, hint: int | None, dice: random.Random) -> BlobRef:
    with storage.create(hint) as writer:
        at, end = start, start + size_bytes
        while at < end:
            room = writer.room()
            count = min(len(room), end - at, dice.choice((7, 4_000, 100_000)))
            room[:count] = PATTERN[at : at + count]
            writer.wrote(count)
            at += count
            if dice.random() < 0.3:
                writer.pause()
        return writer.commit()
