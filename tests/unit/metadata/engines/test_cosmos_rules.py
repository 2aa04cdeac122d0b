"""Cosmos DB's rules: a procedure conflicts only on documents that it writes, and requests are throttled and limited."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial

import pytest

from bleepstore.domain.errors import MetadataTooLarge, SlowDown
from bleepstore.metadata.kv.keyspace import Batch, Conflict, Keyspace
from bleepstore.metadata.kv.store import KeyValueStore
from tests.contract.metadata.scene import Scene, inline
from tests.contract.patience import lift
from tests.support import emulators
from tests.support.waiting import wait_until
from tests.unit.metadata.engines.services import S, cosmos

pytestmark = pytest.mark.full

Control = Callable[[str], bool]


@pytest.fixture
def service(monkeypatch: pytest.MonkeyPatch) -> Iterator[tuple[Keyspace, Control]]:
    """Yield the engine, and a function that sends a command to the test double."""
    with emulators.cosmos() as place:
        url = place.partition("/;")[0].removeprefix("AccountEndpoint=")
        with closing(cosmos(url)) as keyspace:
            lift(
                monkeypatch,
                pytest.importorskip("bleepstore.metadata.engines.cosmos"),
                "REPLY_MAX_S",
                "THROTTLED_MAX_S",
            )
            keyspace.prepare()
            yield keyspace, partial(emulators.control, url)


@pytest.mark.parametrize(
    ("before", "own_writes", "meanwhile"),
    [(b"old", {}, b"new"), (b"old", {}, None), (None, {}, b"new"), (None, {b"checked": None}, b"new")],
    ids=["changed", "deleted", "created", "created while the commit deletes it"],
)
def test_a_key_that_changes_during_a_commit_fails_its_check(
    service: tuple[Keyspace, Control], before: bytes | None, own_writes: dict[bytes, None], meanwhile: bytes | None
) -> None:
    """I3: otherwise a PUT succeeds in a bucket that is being deleted. Fails without `CosmosKeyspace._rewrites`."""
    keyspace, control = service
    keyspace.commit(S, Batch({}, {b"checked": before}))
    seen = keyspace.get(S, b"checked")
    control("hold")
    with ThreadPoolExecutor(1) as pool:
        batch = Batch({b"checked": seen.token if seen else None}, {b"written": b"1", **own_writes})
        held = pool.submit(keyspace.commit, S, batch)
        wait_until(lambda: control("held"), "the procedure to reach its commit")
        keyspace.commit(S, Batch({}, {b"checked": meanwhile}))
        control("release")
        assert isinstance(held.exception(), Conflict)
    assert keyspace.get(S, b"written") is None


def test_keys_that_are_only_checked_stay_as_they_are(service: tuple[Keyspace, Control]) -> None:
    keyspace, _ = service
    keyspace.commit(S, Batch({}, {b"there": b"value"}))
    there = keyspace.get(S, b"there")
    assert there is not None
    keyspace.commit(S, Batch({b"there": there.token, b"absent": None}, {b"written": b"1"}))
    assert keyspace.get(S, b"there") == there
    assert keyspace.get(S, b"absent") is None


@pytest.mark.parametrize("fault", ["throw/3/409", "throw/3/412", "throw/3/449", "throw/3/429", "decline/3"])
def test_a_transient_procedure_failure_is_retried(service: tuple[Keyspace, Control], fault: str) -> None:
    keyspace, control = service
    scene = Scene(KeyValueStore(keyspace, inline_max_bytes=1))
    bucket = scene.bucket()
    control(fault)
    scene.put(bucket, "k", inline(b""))
    assert scene.current(bucket, "k") is not None


def test_a_throttled_request_is_retried_after_the_requested_delay(service: tuple[Keyspace, Control]) -> None:
    keyspace, control = service
    for call in (
        partial(keyspace.commit, S, Batch({}, {b"key": b"1"})),
        partial(keyspace.get, S, b"key"),
        partial(keyspace.scan, S, b"a", b"z", 1),
    ):
        control("throttle/4/150")
        call()
        assert not control("hasty")


@pytest.mark.parametrize("fault", ["throttle/1000/1", "throw/1000/429", "decline/1000"])
def test_persistent_throttling_raises_slow_down(service: tuple[Keyspace, Control], fault: str) -> None:
    keyspace, control = service
    control(fault)
    with pytest.raises(SlowDown):
        keyspace.commit(S, Batch({}, {b"never": b"1"}))


def test_a_commit_above_the_request_size_limit_raises_metadata_too_large(service: tuple[Keyspace, Control]) -> None:
    with pytest.raises(MetadataTooLarge):
        service[0].commit(S, Batch({}, {b"large": bytes(1_600_000)}))
