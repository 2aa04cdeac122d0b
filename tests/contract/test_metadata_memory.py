"""Runs the metadata contract on the memory engine."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from bleepstore.domain.quotas import Quota
from bleepstore.domain.types import Versioning
from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.engines.memory import MemoryKeyspace
from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.keyspace import Batch
from bleepstore.metadata.kv.store import KeyValueStore
from tests.contract.conftest import Engine
from tests.contract.metadata.quotas import KEPT, quota_of, write
from tests.contract.metadata.scene import Scene
from tests.contract.metadata_contract import MetadataContract
from tests.contract.suites import PROPERTIES, is_cheap, is_first_order


class TestMemory(MetadataContract):
    @staticmethod
    def suite_of(case: pytest.Function) -> str | None:
        if is_cheap(case) or is_first_order(case):
            return None
        return "full" if case.originalname in PROPERTIES else "ci"

    @pytest.fixture
    def engine(self, tmp_path: Path) -> Iterator[Engine]:
        engine = Engine("memory", tmp_path)
        yield engine
        engine.close()

    @pytest.fixture
    def store(self, engine: Engine) -> MetadataStore:
        return engine.open()


def test_migration_rebuilds_missing_usage_counters() -> None:
    keyspace = MemoryKeyspace()
    store = KeyValueStore(keyspace, inline_max_bytes=1_000)
    store.open()
    scene = Scene(store)
    bucket = scene.bucket(Versioning.ENABLED)
    for key in ("a", "b", "a"):
        write(scene, bucket, key, 10, KEPT)
    before = [quota_of(scene, bucket), store.user_quota(KEPT)]
    assert before == [Quota(None, None, 30, 2)] * 2
    _delete_all(keyspace, layout.bucket_scope(1), layout.USED)
    _delete_all(keyspace, layout.QUOTAS, layout.WRITES)
    assert len(store.verify()) > 0
    store.migrate()
    assert [quota_of(scene, bucket), store.user_quota(KEPT)] == before
    assert list(store.verify()) == []


def test_usage_is_reported_without_reading_versions() -> None:
    keyspace = MemoryKeyspace()
    scene = Scene(KeyValueStore(keyspace, inline_max_bytes=1_000))
    bucket = scene.bucket(Versioning.ENABLED)
    for key in ("a", "b", "a"):
        write(scene, bucket, key, 10, KEPT)
    for tag in (layout.VERSION, layout.CURRENT):
        _delete_all(keyspace, layout.bucket_scope(1), tag)
    usage = scene.store.usage(0)
    assert (usage.objects, usage.versions, usage.size_bytes) == (2, 3, 30)


def _delete_all(keyspace: MemoryKeyspace, scope: bytes, tag: bytes) -> None:
    rows = keyspace.scan(scope, tag, layout.prefix_end(tag), 100)
    keyspace.commit(scope, Batch(writes=dict.fromkeys(key for key, _ in rows)))
