"""Fixtures that put a fault proxy between the raft engine and one real rqlite node."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from typing import Any, NamedTuple

import pytest

from bleepstore.metadata.features.consistency import NEEDS_CURRENT
from bleepstore.metadata.rqlite import client as rqlite_client
from bleepstore.metadata.rqlite.client import RqliteClient
from bleepstore.metadata.rqlite.store import RqliteStore
from tests.contract.metadata.scene import Scene
from tests.contract.patience import lift, lift_common_timeouts, set_default
from tests.support.databases import Rqlite, drop_tables
from tests.support.fault_proxy import ALWAYS, Fault, FaultProxy, answer
from tests.support.waiting import NEVER_S

EXECUTE, QUERY = "/db/execute", "/db/query"


class Rig(NamedTuple):
    scene: Scene  # its store is behind the proxy
    store: RqliteStore
    proxy: FaultProxy
    client: RqliteClient  # bypasses the proxy, as does every store from `another`
    another: Callable[..., RqliteStore]


@pytest.fixture
def as_a_get() -> Iterator[None]:
    """Let the test's own thread read stale data, as an S3 client's GET may."""
    token = NEEDS_CURRENT.set(False)
    yield
    NEEDS_CURRENT.reset(token)


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rqlite]:
    with Rqlite.running(tmp_path_factory.mktemp("rqlite")) as server:
        yield server


@pytest.fixture
def rig(node: Rqlite, monkeypatch: pytest.MonkeyPatch) -> Iterator[Rig]:
    lift_common_timeouts(monkeypatch)
    lift(monkeypatch, rqlite_client, "CHECK_MAX_S", "CONNECT_MAX_S", "DEADLINE_S", "NEARBY_MAX_S")
    set_default(monkeypatch, RqliteClient._send, "wait_max_s", NEVER_S)
    with ExitStack() as stack:

        def another(*args: Any, url: str = node.url, **named: Any) -> RqliteStore:
            return stack.enter_context(closing(RqliteStore(RqliteClient([url]), *args, **named)))

        client = stack.enter_context(closing(RqliteClient([node.url])))
        drop_tables(client)
        another().migrate()
        proxy = stack.enter_context(FaultProxy(node.url))
        proxy.add(Fault(answer(503), contains=("/nodes",), times=ALWAYS))  # or the client would bypass the proxy
        store = another(url=proxy.url)
        yield Rig(Scene(store), store, proxy, client, another)
