"""Which buckets an export includes. tests/contract/metadata/exchange.py tests the exported lines for every engine."""

from __future__ import annotations

import json

from bleepstore.core.iterate import PAGE_ROWS
from bleepstore.metadata.engines.memory import MemoryStore
from tests.contract.metadata.exchange import export
from tests.contract.metadata.scene import OTHER, OWNER, Scene


def test_an_export_includes_the_buckets_of_all_owners_in_name_order() -> None:
    store = MemoryStore()
    store.migrate()
    store.open()
    scene = Scene(store)
    names = [
        scene.bucket(name=f"bucket-{number}", owner=OWNER if number % 2 else OTHER) for number in range(PAGE_ROWS + 1)
    ]
    scene.put(names[-1], "key")
    lines = [json.loads(each) for each in export(store)]
    assert [each["name"] for each in lines if each["kind"] == "bucket"] == sorted(names)
    assert [each["key"] for each in lines if each["kind"] == "version"] == ["key"]
