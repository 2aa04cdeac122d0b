"""Engines and backends that an installed package registers."""

from __future__ import annotations

import pytest

from bleepstore import registry
from bleepstore.config import Config, ConfigError, load_with_sources
from bleepstore.config.paths.description import origins

ENGINE = "bleepstore.metadata.engines.memory:MemoryStore"
BACKEND = "bleepstore.storage.memory.backend:MemoryStorage"


@pytest.fixture(autouse=True)
def installed(tmp_path, monkeypatch):
    info = tmp_path / "example-1.0.dist-info"
    info.mkdir()
    (info / "METADATA").write_text("Metadata-Version: 2.1\nName: example\nVersion: 1.0\n")
    (info / "entry_points.txt").write_text(
        f"[bleepstore.metadata]\nswapped = {BACKEND}\n[bleepstore.storage]\nswapped = {ENGINE}\nmine = {BACKEND}\n"
    )
    monkeypatch.syspath_prepend(tmp_path)


def test_a_class_in_the_wrong_group_is_refused_by_name():
    with pytest.raises(ConfigError, match=f"metadata.engine: {BACKEND} .* no subclass of MetadataStore"):
        registry.metadata_store("swapped", Config())
    with pytest.raises(ConfigError, match=f"storage.backend: {ENGINE} .* no subclass of ObjectStorage"):
        registry.object_storage("swapped", Config())


def test_the_source_of_a_backends_location_is_the_setting_that_chose_it(tmp_path):
    loaded = load_with_sources({"data_dir": str(tmp_path / "data"), "storage.backend": "mine"}, {})
    assert origins(*loaded)["storage"] == "--storage.backend"
