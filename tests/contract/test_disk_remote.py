"""The contract of `Disk`, for a disk that a real peer server provides."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from bleepstore.storage.erasure.disk import Disk
from bleepstore.storage.erasure.disks.remote import RemoteDisk
from tests.contract.disk_contract import DiskContract
from tests.support.peers import Listener, lift_peer_timeouts
from tests.support.pools import Disks


@pytest.mark.ci
class TestRemoteDisk(DiskContract):
    @pytest.fixture(params=[False, True], ids=["plain", "tls"])
    def disk(
        self,
        request: pytest.FixtureRequest,
        disks: Disks,
        tmp_path_factory: pytest.TempPathFactory,
        monkeypatch: pytest.MonkeyPatch,
    ) -> Iterator[Disk]:
        lift_peer_timeouts(monkeypatch)
        with Listener(tmp_path_factory.getbasetemp() / "remote-disk-node", tls=request.param) as listener:
            listener.serve_disks(disks.pool)
            yield RemoteDisk(listener.peer(), disks.member(0).id)
