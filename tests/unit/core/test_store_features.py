"""Features keep their own state in a store, and the former fields of `Store` still work."""

from __future__ import annotations

from dataclasses import FrozenInstanceError, replace

import pytest

from bleepstore import build_store
from bleepstore.config import load_config
from bleepstore.config.sections.client import NO_CERTIFICATE
from bleepstore.config.sections.select import Select
from bleepstore.core.store import Store
from bleepstore.events.notifications import targets
from bleepstore.replication.settings import ReplicationSettings
from bleepstore.select.processes import Queries

IN_MEMORY = {"metadata.engine": "memory", "storage.backend": "memory"}
# Each former field of `Store`, and how the server reads its value now.
FORMER_FIELDS = {
    "are_nodes_upgraded": lambda store: store.all_nodes.know_arrivals,
    "do_nodes_check_guards": lambda store: store.all_nodes.check_guards,
    "do_nodes_observe_findings": lambda store: store.all_nodes.observe_findings,
    "select": lambda store: store.features[Queries].limits,
    "running_queries": lambda store: store.features[Queries].running,
    "idle_query_processes": lambda store: store.features[Queries].idle_processes,
    "client_certificate": lambda store: store.features[ReplicationSettings].client_certificate,
    "refills_replicas": lambda store: store.features[ReplicationSettings].refills_replicas,
    "targets": targets.configured,
}


@pytest.fixture
def store() -> Store:
    return build_store(load_config(IN_MEMORY, {}))


def test_features_get_their_settings_from_the_configuration() -> None:
    config = load_config({**IN_MEMORY, "select.queries_max": "7", "feed.refill_replicas": "false"}, {})
    features = build_store(config).features
    assert features[Queries].limits.queries_max == 7
    assert features[ReplicationSettings] == ReplicationSettings(config.client, refills_replicas=False)


def test_a_store_without_a_configuration_has_the_default_settings(store: Store) -> None:
    bare = Store(store.metadata, store.storage, store.now_ms)
    assert bare.select == Select()
    assert bare.targets == ()
    assert bare.client_certificate == NO_CERTIFICATE
    assert bare.refills_replicas
    assert bare.are_nodes_upgraded()


def test_copies_share_state_that_is_first_used_after_the_copy(store: Store) -> None:
    assert replace(store, region="other").features[Queries] is store.features[Queries]


def test_separate_stores_share_no_state(store: Store) -> None:
    first, second = (Store(store.metadata, store.storage, store.now_ms) for _ in range(2))
    assert first.features[Queries].running is not second.features[Queries].running


@pytest.mark.parametrize("name", FORMER_FIELDS)
def test_replacing_a_former_field_changes_only_that_field_of_the_copy(store: Store, name: str) -> None:
    value = object()
    copy = replace(replace(store, **{name: value}), region="other")
    assert getattr(copy, name) is FORMER_FIELDS[name](copy) is value
    assert getattr(store, name) is FORMER_FIELDS[name](store) is not value
    for other in FORMER_FIELDS.keys() - {name}:
        assert getattr(copy, other) is getattr(store, other)


def test_the_constructor_accepts_all_former_fields_at_once(store: Store) -> None:
    values = {name: object() for name in FORMER_FIELDS}
    made = Store(store.metadata, store.storage, store.now_ms, **values)
    assert {name: read(made) for name, read in FORMER_FIELDS.items()} == values


def test_a_former_field_cannot_be_assigned(store: Store) -> None:
    with pytest.raises(FrozenInstanceError):
        store.targets = ()


def test_an_unknown_field_is_rejected(store: Store) -> None:
    with pytest.raises(TypeError, match="no_such_field"):
        replace(store, no_such_field=1)
