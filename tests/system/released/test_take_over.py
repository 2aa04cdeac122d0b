"""Tests that the current code serves a MinIO volume that a released version has taken over, and does not copy it again.

`python -m tests.system.released.test_take_over` writes the archive with the code of this checkout. Its `data` is the volume.
"""

from __future__ import annotations

import json
import tempfile
from pathlib import Path

import pytest

from tests.support.commands import command
from tests.system.migration.volume import sample
from tests.system.migration.volume.lab import OnVolume, view
from tests.system.released.make import pack
from tests.system.released.ranges import assert_ranges, fill_ranges
from tests.system.released.stores import recorded, unpack

NAME = "take-over-v0.28/schema8-local"


def make() -> Path:
    with tempfile.TemporaryDirectory() as name:
        server = OnVolume(sample.unpack((folder := Path(name)) / "data"))
        try:
            s3 = server.start().client()
            assert view(server) == sample.served()
            s3.delete_object(Bucket="objects", Key="empty")  # a second copy would undo these two changes
            s3.put_object(Bucket="objects", Key="photo", Body=b"new")
            fill_ranges(s3)
            (folder / "dump.json").write_text(json.dumps(view(server), sort_keys=True))
        finally:
            server.kill9()
        return pack(NAME, folder)


@pytest.mark.ci
def test_a_released_take_over_is_served_with_its_later_changes(tmp_path: Path) -> None:
    with OnVolume(unpack(NAME, tmp_path).data_dir).running() as server:
        assert_ranges(server.client())
        assert view(server) == recorded(tmp_path)
        command(server, "fsck")
    assert "take_over.started" not in server.log()


if __name__ == "__main__":
    print(make())
