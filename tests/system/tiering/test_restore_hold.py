"""`tier rebuild` starts the hold of a restored store, and `auto_rebuild` does not."""

import shutil

import pytest

from tests.support import tiers
from tests.system.tiering.conftest import on_both_colds


@pytest.mark.full
@on_both_colds
def test_only_the_command_starts_the_hold_and_the_cold_tier_learns_of_its_end(site):
    def was_held(server):
        return "released" in tiers.command(server, "confirm-restore")

    def lose_data():
        site.settle()
        site.server.kill9()
        shutil.rmtree(site.server.data_dir)

    site.start(auto_rebuild=True)
    site.put("k", b"data")
    site.settle()
    assert was_held(tiers.rebuilt(site.server, site.folder / "never-started"))
    assert not was_held(tiers.rebuilt(site.server, site.folder / "confirmed", "--confirm"))

    lose_data()
    assert "`bleepstore confirm-restore" in site.run("tier", "rebuild")
    site.server.start()
    site.settle()
    assert was_held(site.server)

    lose_data()
    site.server.start()
    assert not was_held(site.server)
