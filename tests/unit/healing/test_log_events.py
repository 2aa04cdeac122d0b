"""What the log says about disks that are added or moved."""

from __future__ import annotations

import logging
from dataclasses import replace

import pytest

from bleepstore.healing import disk_changes
from tests.support.waiting import eventually


@pytest.mark.parametrize("is_mounted", [True, False])
def test_a_new_disk_is_reported_as_missing_only_if_it_is(new_rig, caplog, is_mounted) -> None:
    rig = new_rig(1, 1)
    server = rig.another_pool()
    server.open()
    new = disk_changes.add(rig.metadata, rig.pool, rig.new_path())
    if not is_mounted:
        rig.paths[-1].rename(rig.root / "aside")
    caplog.clear()
    with caplog.at_level(logging.WARNING, "bleepstore.erasure"):
        server.refresh()
        assert eventually(lambda: not server._second_look.is_running)
    assert any(new.id in getattr(each, "reason", "") for each in caplog.records) != is_mounted


def test_damage_is_logged_with_the_path_at_which_the_disk_is_mounted(new_rig, caplog) -> None:
    rig = new_rig(1, 1)
    ref, layout = rig.put(), rig.pool.layout
    first = rig.holders(ref)[0]
    rig.corrupt(first, ref)
    elsewhere = tuple(replace(each, path=f"{each.path}.former") for each in layout.disks)
    rig.pool.adopt(replace(layout, version=layout.version + 1, disks=elsewhere))
    with caplog.at_level(logging.WARNING, "bleepstore.storage"):
        assert rig.reads_everything()
    assert [each.disk for each in caplog.records if each.message == "fragment.damaged"] == [first.path]
