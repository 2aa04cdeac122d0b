"""Features keep their own state in a store."""

from __future__ import annotations

from dataclasses import replace

import pytest

from bleepstore import build_store
from bleepstore.config import load_config
from bleepstore.config.sections.client import NO_CERTIFICATE
from bleepstore.config.sections.select import Select
from bleepstore.core.store import Store
from bleepstore.events.notifications import targets
from bleepstore.replication.settings import ReplicationSettings
from bleepstore.select.processes import Queries
from tests.support.stores import store_of

IN_MEMORY = {"metadata.engine": "memory", "storage.backend": "memory"}


@pytest.fixture
def store() -> Store:
    return build_store(load_config(IN_MEMORY, {}))


def test_features_get_their_settings_from_the_configuration() -> None:
    config = load_config({**IN_MEMORY, "select.queries_max": "7", "feed.refill_replicas": "false"}, {})
    features = build_store(config).features
    assert features[Queries].limits.queries_max == 7
    assert features[ReplicationSettings] == ReplicationSettings(config.client, refills_replicas=False)


def test_a_store_without_a_configuration_has_the_default_settings(store: Store) -> None:
    bare = store_of(store.metadata, store.storage, store.now_ms)
    assert bare.features[Queries].limits == Select()
    assert targets.configured(bare) == ()
    assert bare.features[ReplicationSettings] == ReplicationSettings(NO_CERTIFICATE, refills_replicas=True)


def test_copies_share_state_that_is_first_used_after_the_copy(store: Store) -> None:
    assert replace(store, region="other").features[Queries] is store.features[Queries]


def test_separate_stores_share_no_state(store: Store) -> None:
    first, second = (store_of(store.metadata, store.storage, store.now_ms) for _ in range(2))
    assert first.features[Queries].running is not second.features[Queries].running
