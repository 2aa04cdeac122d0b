"""Takes Raft snapshots, and tells their system calls from those of other steps."""

from __future__ import annotations

from contextlib import suppress

from bleepstore import managed_rqlite
from bleepstore.cluster.voters.rqlite_files import SNAPSHOTS
from bleepstore.metadata.base import MetadataUnavailable
from bleepstore.metadata.rqlite.admin import RqliteAdmin
from tests.support.waiting import PATIENCE_S
from tests.system.power.gate import Call
from tests.system.power.sites import Installation


def voters_of(site: Installation) -> list[RqliteAdmin]:
    settings = managed_rqlite.connected(site.servers[0].config()).metadata.raft
    return [RqliteAdmin(settings, url) for url in settings.urls]


def snapshot(voter: RqliteAdmin) -> bool:
    """Take a snapshot that leaves almost no log. Return whether there is a new one."""
    with suppress(MetadataUnavailable):
        before = voter.stats().last_snapshot_index
        voter._json("POST", "/snapshot?trailing_logs=1", b"", PATIENCE_S)
        return voter.stats().last_snapshot_index > before
    return False


def snapshot_all(site: Installation) -> None:
    s3 = site.servers[0].client()
    for voter in voters_of(site):
        site.wait(lambda: site.load.fill(s3, 1) or snapshot(voter), "a snapshot")  # noqa: B023


def apart_from_snapshots(call: Call) -> str:
    """Name the step of a call, unless it belongs to an upload or a snapshot."""
    return (
        "" if any(each in call.path for each in (f"/{SNAPSHOTS}", "/fragments/", "/tmp/", "/pending")) else call.shape
    )
