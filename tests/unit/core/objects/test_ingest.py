"""Receiving a request body: it is either stored complete and verified, or leaves nothing behind."""

from __future__ import annotations

import hashlib
import random
from collections.abc import Callable
from pathlib import Path

import pytest

from bleepstore import runtime
from bleepstore.core.helper_threads import HELPERS_MAX, Helper, Helpers
from bleepstore.core.objects.ingest import YIELD_AFTER_BYTES, ReceivedBody, receive_body
from bleepstore.domain.digests import checksum_of
from bleepstore.domain.errors import BadDigest, EntityTooLarge, IncompleteBody, SlowDown
from bleepstore.domain.payload import BytesPayload
from bleepstore.domain.types import Checksum
from bleepstore.storage.base import BlobWriter
from bleepstore.storage.local.backend import LocalStorage
from bleepstore.storage.memory.backend import MemoryStorage
from tests.contract.storage_contract import read_all
from tests.support.faulty import Countdown, faulty
from tests.unit.core.objects.payloads import Arriving, arriving, blobs
from tests.unit.core.world import World
from tests.unit.gevent_child import in_gevent

MIB = 1 << 20
DATA = random.Random(8).randbytes(YIELD_AFTER_BYTES + 3 * MIB + 7)


@pytest.fixture(params=["memory", "local"])
def world(request: pytest.FixtureRequest, tmp_path: Path) -> World:
    if request.param == "memory":
        return World()
    return World(storage=LocalStorage(str(tmp_path / "objects"), reserve_bytes=0))


def take(world: World, payload: Arriving | BytesPayload, **limits: int) -> ReceivedBody:
    limits = {"max_bytes": 1 << 40, "inline_max_bytes": 1_000} | limits
    return receive_body(world.store, world.store.storage, payload, algorithm=None, **limits)


PIECES: dict[str, Callable[[int], list[int]]] = {
    "at once": lambda size: [size],
    "by bytes, then the rest": lambda size: [1] * 50 + [size],
    "oddly": lambda size: [99_991] * (size // 99_991 + 1),
}


@pytest.mark.parametrize("declares", [True, False])
@pytest.mark.parametrize("pieces", PIECES)
@pytest.mark.parametrize("size", [1_001, MIB, pytest.param(len(DATA), marks=pytest.mark.ci)])
def test_a_body_is_stored_intact_regardless_of_chunk_sizes(
    world: World, size: int, pieces: str, declares: bool
) -> None:
    data = DATA[:size]
    value = checksum_of("CRC32C", data)
    payload = arriving(
        data, PIECES[pieces](size), declares=declares, crc32c=value, sha256=hashlib.sha256(data).hexdigest()
    )
    taken = take(world, payload)
    assert (taken.size_bytes, taken.md5_hex) == (size, hashlib.md5(data).hexdigest())
    assert taken.declared == taken.checksum == Checksum("CRC32C", value)
    assert taken.content.blob is not None
    assert read_all(world.storage.read(taken.content.blob)) == data


@pytest.mark.parametrize("size", [5_000, len(DATA)])
def test_a_rejected_body_leaves_no_blob(world: World, size: int) -> None:
    data = DATA[:size]
    value = checksum_of("CRC32C", data)
    with pytest.raises(IncompleteBody):
        take(world, arriving(data, [1_000, size - 1_001], crc32c=value))
    with pytest.raises(BadDigest):
        take(world, arriving(data, [size], crc32c=checksum_of("CRC32C", b"other")))
    for declares in (True, False):
        with pytest.raises(EntityTooLarge):
            take(world, arriving(data, [size], declares=declares, crc32c=value), max_bytes=size - 1)
    assert blobs(world) == []


def test_a_full_backend_rejects_an_expect_continue_request_before_its_body() -> None:
    world = World(storage=MemoryStorage(size_max_bytes=MIB))
    payload = arriving(DATA, [len(DATA)])
    payload.is_held_back = True
    with pytest.raises(SlowDown):
        take(world, payload)
    assert payload.waits == 0


@pytest.mark.parametrize("fail_at", range(1, 4))
def test_a_failing_writer_leaves_no_blob_or_temporary_file(world: World, fail_at: int, tmp_path: Path) -> None:
    """The blob is created, written and committed in a thread. A failure in any step must reach the client."""
    countdown = Countdown(fail_at, error=SlowDown)
    create = world.storage.create

    def create_faulty(size_hint: int | None) -> BlobWriter:
        return faulty(countdown.run(create, size_hint), countdown, ("wrote", "commit"))

    storage = faulty(world.storage, countdown, ())
    storage.create = create_faulty  # type: ignore[method-assign,assignment]
    store = World(storage=storage).store
    with pytest.raises(SlowDown):
        receive_body(
            store, store.storage, BytesPayload(DATA[:5_000]), max_bytes=MIB, inline_max_bytes=0, algorithm=None
        )
    assert countdown.has_failed
    assert blobs(world) == []
    assert [each for each in tmp_path.glob("objects/tmp/*/*") if each.name != "lock"] == []


@pytest.mark.ci
def test_the_body_of_a_request_killed_while_waiting_for_a_thread_is_not_read() -> None:
    """By then the client's socket is closed, and its file descriptor may belong to another client."""
    printed = in_gevent("""
from bleepstore.core.objects.ingest import receive_body
from tests.unit.core.objects.payloads import arriving, blobs
from tests.unit.core.world import World
MIB = 1 << 20
world = World()
payload = arriving(bytes(MIB), [MIB])
gate = _thread.allocate_lock()
gate.acquire()
def pass_gate():
    with gate:
        pass
others = [gevent.spawn(runtime.offload, pass_gate) for _ in range(runtime.DISK_THREADS)]
late = gevent.spawn(receive_body, world.store, world.store.storage, payload, max_bytes=MIB, inline_max_bytes=0, algorithm=None)
run_hub_until(lambda: payload.waits)
waits = payload.waits
late.kill(block=False)
gevent.sleep(0)  # the hub runs its callbacks in order, so the kill comes first
gate.release()
gevent.joinall([*others, late])
runtime.offload(pass_gate)
print(waits, payload.receive(MIB) == bytes(MIB), blobs(world))
""")
    assert printed == "1 True []"


def test_a_helper_thread_runs_its_jobs_in_order() -> None:
    helper = Helper()
    done: list[object] = []
    for number in range(100):
        helper.begin(done.append, bytes([number]))
    helper.join()
    assert done == [bytes([number]) for number in range(100)]
    helper.join()


def test_an_exception_in_a_helper_thread_is_raised_by_join() -> None:
    helper = Helper()
    done: list[object] = []
    for job in (done.append, lambda _: 1 / 0, done.append):
        helper.begin(job, b"x")
    with pytest.raises(ZeroDivisionError):
        helper.join()
    assert done == [b"x", b"x"]
    helper.begin(done.append, b"y")
    helper.join()
    assert done[-1] == b"y"


def test_a_body_is_still_hashed_when_no_helper_thread_can_start(monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(function: Callable[[], object]) -> None:
        raise RuntimeError("can't start new thread")

    world = World()
    with monkeypatch.context() as patch:
        patch.setattr(runtime, "start_thread", refuse)
        taken = take(world, arriving(DATA, [len(DATA)], crc32c=checksum_of("CRC32C", DATA)))
    assert taken.md5_hex == hashlib.md5(DATA).hexdigest()
    assert world.store.helpers.borrow() is not None


def test_the_number_of_helper_threads_is_bounded() -> None:
    helpers = Helpers()
    borrowed = [helpers.borrow() for _ in range(HELPERS_MAX)]
    assert None not in borrowed
    assert helpers.borrow() is None
    helpers.give_back(borrowed[0])  # type: ignore[arg-type]
    assert helpers.borrow() is borrowed[0]
