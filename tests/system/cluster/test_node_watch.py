"""A process that stores blobs notices a silent node without a request having to wait for it."""

from __future__ import annotations

from contextlib import closing

import pytest

from bleepstore.storage.erasure import node_watch
from bleepstore.storage.erasure.backend import ErasureStorage
from tests.support.cluster import Cluster
from tests.support.waiting import eventually

pytestmark = pytest.mark.full


def test_a_frozen_node_counts_as_down_although_no_request_calls_it(
    formed: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Fails if `create` does not start the watch."""
    monkeypatch.setattr(node_watch, "ROUNDS_MAX", 1_000_000)
    first, _, third = formed.nodes
    with closing(ErasureStorage.from_config(first.config())) as storage:
        (member,) = (each for each in storage.pool.layout.disks if each.node == third.name)
        storage.create().discard()
        third.freeze()
        assert eventually(lambda: not storage.pool.is_up(member))
