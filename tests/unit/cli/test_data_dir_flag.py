"""A command whose --data-dir the configuration overrides must not use the configured store instead."""

from __future__ import annotations

import pytest

from bleepstore.cli import main

METADATA = "metadata: {sqlite: {path: real/metadata.db}}\n"
OBJECTS = "storage: {local: {root_dir: real/objects}}\n"


def run(folder, settings, command, directory):
    (folder / "bleepstore.yaml").write_text(settings)
    return main([*command, "--config", str(folder / "bleepstore.yaml"), "--data-dir", str(folder / directory)])


@pytest.mark.parametrize("command", [["fsck"], ["import", "--replace", "export.jsonl"], ["config", "check"]])
@pytest.mark.parametrize("storage", [OBJECTS, "storage: {backend: erasure, erasure: {disks: [disk1, disk2]}}"])
def test_data_directory_without_effect_is_refused(tmp_path, capsys, command, storage):
    assert run(tmp_path, METADATA + storage, command, "trial") == 2
    said = capsys.readouterr().err
    assert "would have no effect" in said
    assert f"metadata.sqlite.path puts the metadata in {tmp_path}/real/metadata.db" in said
    assert [each.name for each in tmp_path.iterdir()] == ["bleepstore.yaml"]


@pytest.mark.parametrize(
    ("settings", "directory"), [(METADATA, "trial"), (OBJECTS, "trial"), (METADATA + OBJECTS, "real")]
)
def test_data_directory_with_a_part_of_the_store_is_accepted(tmp_path, settings, directory):
    assert run(tmp_path, settings, ["config", "check", "--offline"], directory) == 0
