"""The settings of a cold tier in a directory, and the places where it may not be."""

from __future__ import annotations

from pathlib import Path

import pytest

from bleepstore import registry
from bleepstore.config import Config, load_config
from bleepstore.config.kinds import ConfigError
from bleepstore.config.paths.description import describe_locations, origins
from bleepstore.config.sections.tiered import NO_LIMIT, Tiered
from tests.support.origins import with_origins


def loaded(folder: Path, environ: dict[str, str] | None = None, **tiered: object) -> Config:
    settings = {"cold": "directory", "directory": folder / "cold", **tiered}
    flags = {f"storage.tiered.{name.replace('hot_', 'hot.')}": str(value) for name, value in settings.items()}
    config = load_config({"data_dir": str(folder / "data"), "storage.backend": "tiered", **flags}, environ or {})
    registry.cold_storage(config)
    return config


def test_mistakes_are_named(tmp_path: Path) -> None:
    (tmp_path / "data").mkdir()
    (tmp_path / "link").symlink_to(tmp_path / "data")
    for settings, message in (
        ({"directory": ""}, "is needed with storage.tiered.cold: directory"),
        ({"directory": "cold"}, "expected an absolute path"),
        ({"cold": "aws"}, "needs storage.tiered.cold: directory"),
        ({"hot_max_bytes": "endless"}, "expected unlimited, or bytes"),
        ({"directory": tmp_path / "data/cold"}, "overlaps the store's data directory"),
        ({"directory": tmp_path / "link/cold"}, "overlaps the store's data directory"),
        ({"directory": tmp_path}, "overlaps the store's data directory"),
        ({"environ": {"BLEEPSTORE_STORAGE_LOCAL_ROOT_DIR": f"{tmp_path}/cold"}}, "overlaps the store's backend"),
        ({"environ": {"BLEEPSTORE_BACKUP_REPOSITORY": f"{tmp_path}/cold"}}, "overlaps the backup repository"),
        ({"environ": with_origins(nas=tmp_path / "cold/nas")}, "overlaps the store's cold tier"),
        ({"environ": with_origins(nas=tmp_path / "nas"), "directory": tmp_path / "nas/cold"}, "overlaps the store's"),
    ):
        with pytest.raises(ConfigError, match=message):
            loaded(tmp_path, **settings)


def test_the_directory_is_described_with_its_source(tmp_path: Path) -> None:
    config = loaded(tmp_path, directory=f"{tmp_path}/cold/")
    assert describe_locations(config)["cold_tier"] == f"{tmp_path}/cold"
    assert origins(config, config.sources)["cold_tier"] == "--storage.tiered.directory"


def test_an_unlimited_hot_tier_has_no_limit_on_its_lag_unless_one_is_set(tmp_path: Path) -> None:
    assert loaded(tmp_path, hot_max_bytes="unlimited").storage.tiered.lag_limit_bytes == NO_LIMIT
    assert loaded(tmp_path, hot_max_bytes="unlimited", lag_max_bytes="1GiB").storage.tiered.lag_limit_bytes == 1 << 30


def test_nodes_still_compare_the_same_text_as_release_0_38() -> None:
    """Otherwise a cluster would report different settings during an upgrade, and admit no node."""
    assert repr(Tiered()) == (
        "Tiered(cold='aws', ack='hot', ack_timeout_s=45, lag_max_bytes='auto', keep_hours=168, read_back=True, "
        "auto_rebuild=False, hot=Hot(max_bytes=10737418240))"
    )
