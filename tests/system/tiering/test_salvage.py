"""A salvaged database has lost its commit log, so it must not continue the cold tier's history unasked."""

from __future__ import annotations

import pytest

from tests.support import tiers
from tests.system.server.salvage.sample import overwrite, pages_by_kind
from tests.system.tiering.conftest import on_both_colds


@pytest.mark.full
@on_both_colds
def test_a_salvaged_store_reads_its_evicted_blobs_and_writes_once_it_is_accepted_and_has_adopted_the_tier(site):
    site.start()
    site.put("key", data := bytes(100_000))
    site.settle()
    site.server.terminate()
    for path in site.hot_files():
        path.unlink()
    database = site.server.data_dir / "metadata.db"
    overwrite(database, *pages_by_kind(database)["tier_blobs leaf"])
    assert "`bleepstore tier rebuild`" in site.run("salvage")
    site.server.start()
    assert site.get("key") == data
    assert "salvaged" in site.run("tier", "flush", code=1)
    site.server.terminate()
    site.run("salvage", "--accept")
    tiers.adopt(site.server, tiers.fence_of(site.server.start()))
    site.put("new", data)
    site.settle()
    site.lose_machine()
    assert site.contents() == {"key": data, "new": data}
