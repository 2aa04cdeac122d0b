"""Engines backed by a network service, when some replies are lost and some requests never arrive."""

from __future__ import annotations

import json
import random
from contextlib import closing
from pathlib import Path

import pytest

from bleepstore.domain.errors import SlowDown
from bleepstore.metadata.base import MetadataUnavailable, OutcomeUnknown
from bleepstore.metadata.kv.keyspace import Batch, Conflict, Keyspace
from bleepstore.metadata.rqlite.client import RqliteClient
from bleepstore.metadata.rqlite.store import RqliteStore
from tests.contract.metadata.scene import Scene
from tests.support.databases import Rqlite
from tests.support.fault_proxy import ALWAYS, Action, Exchange, Fault, FaultProxy, answer, hang, sometimes, swallow
from tests.support.ports import free_port
from tests.unit.metadata.engines.services import S, behind, dynamodb, firestore, service

__all__ = ["behind", "service"]  # fixtures

COMMITS = 60
JSON = "application/json"


THROTTLED = {
    "dynamodb": answer(400, b'{"__type": "ThrottlingException"}', JSON),
    "firestore": answer(429, b'{"error": {"status": "RESOURCE_EXHAUSTED"}}', JSON),
    "cosmos": answer(429, b"{}", JSON),
}
UNLISTED = {
    "dynamodb": (400, b'{"__type": "TransactionInProgressException"}'),
    "firestore": (499, b'{"error": {"code": 499, "status": "CANCELLED"}}'),
    "cosmos": (408, b"{}"),
}


def done_but(status: int, body: bytes) -> Action:
    """Return a proxy action that forwards the request to the service but replaces its response with this one."""

    def act(exchange: Exchange) -> None:
        exchange.rest = exchange.body()
        with exchange.forward(exchange.rest) as upstream:
            exchange.answer_head(upstream)
        answer(status, body, JSON)(exchange)

    return act


def test_each_commit_is_applied_exactly_once_despite_lost_replies(behind: tuple[Keyspace, FaultProxy]) -> None:
    keyspace, proxy = behind
    fault = Fault(sometimes(0.2, (swallow, answer(500)), random.Random(1)), method="POST", times=ALWAYS)
    proxy.add(fault)
    done = 0
    while done < COMMITS:
        try:
            entry = keyspace.get(S, b"n")
            assert int(entry.value if entry else 0) == done
            keyspace.commit(S, Batch({b"n": entry.token if entry else None}, {b"n": b"%d" % (done + 1)}))
        except Conflict, MetadataUnavailable:
            continue  # the commit was not applied
        done += 1
    assert fault.met > COMMITS


def test_an_unresponsive_service_fails_the_health_check(behind: tuple[Keyspace, FaultProxy]) -> None:
    keyspace, proxy = behind
    proxy.add(Fault(hang, times=ALWAYS))
    assert not keyspace.check().ok


def test_a_commit_succeeds_when_its_reply_is_lost_and_its_retries_are_throttled(
    behind: tuple[Keyspace, FaultProxy],
) -> None:
    """I9: the blob of a rejected write is deleted, but this write was applied."""
    keyspace, proxy = behind
    proxy.add(Fault(swallow, method="POST"))
    throttled = proxy.add(Fault(THROTTLED[keyspace.name], method="POST", times=5))
    keyspace.commit(S, Batch({b"once": None}, {b"once": b"1"}))
    assert throttled.met == 5
    assert keyspace.get(S, b"once") is not None


def test_an_unlisted_error_is_not_treated_as_a_rejection(behind: tuple[Keyspace, FaultProxy]) -> None:
    """I9. Fails on DynamoDB and Firestore if every status below 500 counts as a rejection."""
    keyspace, proxy = behind
    proxy.add(Fault(done_but(*UNLISTED[keyspace.name]), method="POST"))
    keyspace.commit(S, Batch({b"unlisted": None}, {b"unlisted": b"1"}))
    assert keyspace.get(S, b"unlisted") is not None


def test_an_applied_commit_succeeds_even_if_the_drivers_own_retry_is_rejected(
    behind: tuple[Keyspace, FaultProxy],
) -> None:
    """I9: the Cosmos DB SDK resends a write after a 503. Fails on Cosmos DB if `_Attempts` is not consulted."""
    keyspace, proxy = behind
    proxy.add(Fault(done_but(503, b"{}"), method="POST"))
    proxy.add(Fault(answer(403, b"{}", JSON), method="POST"))
    keyspace.commit(S, Batch({b"retried": None}, {b"retried": b"1"}))
    assert keyspace.get(S, b"retried") is not None


@pytest.mark.full
@pytest.mark.parametrize(("token", "raised"), [("token", Conflict), (None, OutcomeUnknown)])
def test_only_a_changed_token_proves_that_dynamodb_will_not_apply_a_lost_commit(
    token: str | None, raised: type[Exception]
) -> None:
    """A conflicting key may be deleted before the first attempt arrives.

    Fails if any failed check counts as proof.
    """
    failed = {"__type": "TransactionCanceledException", "CancellationReasons": [{"Code": "ConditionalCheckFailed"}]}
    with FaultProxy(f"http://127.0.0.1:{free_port()}") as proxy, closing(dynamodb(proxy.url)) as keyspace:
        proxy.add(Fault(answer(504)))
        proxy.add(Fault(answer(400, json.dumps(failed).encode(), JSON), times=ALWAYS))
        with pytest.raises(raised):
            keyspace.commit(S, Batch({b"key": token}, {b"key": b"1"}))


def test_a_throttled_commit_asks_the_client_to_slow_down(behind: tuple[Keyspace, FaultProxy]) -> None:
    keyspace, proxy = behind
    proxy.add(Fault(THROTTLED[keyspace.name], method="POST", times=ALWAYS))
    with pytest.raises(SlowDown):
        keyspace.commit(S, Batch({}, {b"never": b"1"}))


@pytest.mark.full
def test_a_firestore_stream_that_ends_with_an_error_is_not_treated_as_complete() -> None:
    broken = b'[{"readTime": "2026-01-01T00:00:00Z"}, {"error": {"code": 503, "status": "UNAVAILABLE"}}]'
    with FaultProxy(f"http://127.0.0.1:{free_port()}") as proxy, closing(firestore(proxy.url)) as keyspace:
        proxy.add(Fault(answer(200, broken, JSON), times=ALWAYS))
        with pytest.raises(MetadataUnavailable) as refused:
            keyspace.scan(S, b"a", b"z", 10)
        assert "UNAVAILABLE" in refused.value.advice
        with pytest.raises(MetadataUnavailable):
            keyspace.get(S, b"a")


@pytest.mark.parametrize("refused", ["/db/execute", "/db/query"])
@pytest.mark.ci
def test_rqlite_reports_an_unknown_outcome_when_a_rejection_follows_a_lost_reply(tmp_path: Path, refused: str) -> None:
    with Rqlite.running(tmp_path) as node, FaultProxy(node.url) as proxy:
        scene = Scene(RqliteStore(RqliteClient([proxy.url])))
        scene.store.migrate()
        bucket = scene.bucket()
        # Node discovery would let the client bypass the proxy.
        proxy.add(Fault(answer(503), contains=("/nodes",), times=ALWAYS))
        proxy.add(Fault(swallow, contains=("/db/execute",)))
        proxy.add(Fault(answer(401), contains=(refused,)))
        with pytest.raises(OutcomeUnknown):
            scene.put(bucket, "k")
        assert scene.current(bucket, "k") is not None
        scene.store.close()
