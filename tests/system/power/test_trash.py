"""R-36: after power cuts, every acknowledged version is in its bucket or in the trash."""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import pytest

from bleepstore.domain.trash import trash_name
from tests.support.servers import RunningServer
from tests.system.cluster import hurried
from tests.system.cluster.across_releases import RETRIES
from tests.system.mutants import serve_late_entries
from tests.system.power.cuts import cut_under_load
from tests.system.power.disks import Kept
from tests.system.power.load import BUCKET, Load
from tests.system.power.sites import FOUR_DISKS, THREE_NODES, Installation

pytestmark = pytest.mark.timeout(1_800)

CUTS = {"one-disk": 8, "rocksdb": 6, "tiered": 4, FOUR_DISKS: 4, THREE_NODES: 4}


class KeptLoad(Load):
    """Also remembers the acknowledged versions that later changes may have destroyed."""

    def __init__(self, seed: str) -> None:
        super().__init__(seed)
        self._doomed: set[tuple[str, str | None]] = set()

    def complaints(self, servers: Sequence[RunningServer]) -> list[str]:
        wrong, s3, found = super().complaints(servers), servers[-1].client(**RETRIES), set()
        for bucket in (BUCKET, trash_name(BUCKET)):
            for each in filter(
                None, s3.get_paginator("list_object_versions").paginate(Bucket=bucket).search("Versions")
            ):
                body = s3.get_object(Bucket=bucket, Key=each["Key"], VersionId=each["VersionId"])["Body"].read()
                found.add((each["Key"], hashlib.md5(body).hexdigest()))
        assert self._doomed, "nothing has been destroyed"
        return wrong + [f"not kept: {key} had {digest}" for key, digest in self._doomed - found]

    def _change(self, key: str, digest: str | None, request: Callable[[], object]) -> None:
        self._doomed |= {(key, old) for old in self.possible.get(key, ())}
        super()._change(key, digest, request)


@contextmanager
def with_trash(setup: str, folder: Path) -> Iterator[Installation]:
    with Installation.built(setup, folder) as site:
        site.load = KeptLoad(setup)
        for server in site.servers:
            server.environ = {**server.environ, "BLEEPSTORE_TRASH_KEEP": "1d"}
        site.start()
        yield site


@pytest.mark.parametrize("setup", CUTS)
def test_cuts_under_load_lose_no_destroyed_version(tmp_path: Path, setup: str) -> None:
    with with_trash(setup, tmp_path) as site:
        for _ in range(CUTS[setup]):
            cut_under_load(site)
            site.assert_returns_whole()
        if setup == "rocksdb":
            site.stop()  # it admits only one process
        site.assert_sound()


def test_a_server_that_commits_before_it_fills_the_trash_is_found(tmp_path: Path) -> None:
    with with_trash("one-disk", tmp_path) as site:
        (server,) = site.servers
        site.stop()
        server.module = serve_late_entries.__name__
        site.switch_on()
        with site.load.running(site.servers):
            try:
                site.wait(serve_late_entries.stall_marker(server.data_dir).exists, "a version to be destroyed")
            finally:
                site.kill()
        site.cut(Kept.NOTHING)
        server.module = hurried.__name__
        with pytest.raises(AssertionError, match="not kept: "):
            site.assert_returns_whole()
