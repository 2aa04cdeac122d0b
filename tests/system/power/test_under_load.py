"""Every set-up returns by itself after power cuts at seeded moments, with all that it has acknowledged."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support import tiers
from tests.support.origins import Attached, files_in
from tests.support.servers import RunningServer
from tests.system.power.cuts import cut_under_load
from tests.system.power.disks import FILE_SYSTEMS, Kept
from tests.system.power.load import BUCKET
from tests.system.power.sites import FOUR_DISKS, ONE_PROCESS, THREE_NODES, Installation

pytestmark = pytest.mark.timeout(1_800)

CUTS = {**dict.fromkeys(ONE_PROCESS, 6), FOUR_DISKS: 8, THREE_NODES: 8, "tiered-cluster": 5}  # on each file system


def assert_serves_its_files(site: Installation) -> None:
    """A scan also removes what the cuts have left in `.bleepstore`."""
    bucket = Attached(site.servers[0], BUCKET)
    bucket.run("scan")
    bucket.assert_serves(files_in(site.folder / "root" / BUCKET))
    assert site.load.complaints(site.servers) == []


@pytest.mark.parametrize("file_system", FILE_SYSTEMS)
@pytest.mark.parametrize("setup", CUTS)
def test_cuts_under_load_lose_nothing(tmp_path: Path, setup: str, file_system: str) -> None:
    with Installation.built(setup, tmp_path, file_system) as site:
        site.start()
        for _ in range(CUTS[setup]):
            cut_under_load(site)
            site.assert_returns_whole()
        if setup == "gateway":
            assert_serves_its_files(site)
        if "tier" in setup:
            site.succeed("tier", "flush")
            site.kill()
            for service in site.cold:
                site.gate.submit(service.start).result()
            environ = {name: value for name, value in site.servers[0].environ.items() if "TEST" not in name}
            copy = tiers.rebuilt(RunningServer(tmp_path, environ=environ), tmp_path / "rebuilt", "--read-only")
            site.cold.append(copy)
            assert site.load.complaints([copy.start()]) == [], "the cold tier alone lacks something"
        else:
            if setup in ONE_PROCESS:
                site.stop()  # some engines admit only one process
            site.assert_sound()


@pytest.mark.parametrize("file_system", FILE_SYSTEMS)
def test_with_ack_cold_a_directory_alone_has_every_write_after_a_cut(tmp_path: Path, file_system: str) -> None:
    """No server runs after the cut, so nothing can be shipped again. This fails if the directory's files are not synced."""
    with Installation.built("directory-tier", tmp_path, file_system) as site:
        site.servers[0].environ |= {"BLEEPSTORE_STORAGE_TIERED_ACK": "cold"}
        environ = {name: value for name, value in site.servers[0].environ.items() if "TEST" not in name}
        site.start()
        for number in range(CUTS["directory-tier"]):
            cut_under_load(site)
            copy = tiers.rebuilt(RunningServer(tmp_path, environ=environ), tmp_path / f"copy{number}", "--read-only")
            try:
                assert site.load.complaints([copy.start()]) == []
            finally:
                copy.kill9()
            site.switch_on()
            site.wait_until_serving()


def test_a_server_that_does_not_sync_its_commits_is_found(tmp_path: Path) -> None:
    with Installation.built("one-disk", tmp_path) as site:
        site.servers[0].environ |= {"BLEEPSTORE_METADATA_SQLITE_SYNCHRONOUS": "normal"}
        site.servers[0].environ |= {"BLEEPSTORE_STORAGE_GARBAGE_GRACE_S": "3600"}  # the sweep would sync
        site.start()
        site.cut(Kept.NOTHING)
        with pytest.raises(AssertionError, match="lost: "):
            site.assert_returns_whole()
