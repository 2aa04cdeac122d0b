"""A store whose voters have full disks refuses to grow, but restarts, reads, and deletes its way out."""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import pytest

from bleepstore.cluster.voters.rqlite_files import DATABASE
from tests.support.cluster import SAMPLE
from tests.support.waiting import LONG_PATIENCE_S, wait_until
from tests.system.cluster import hurried
from tests.system.cluster.voters import SETUPS, Voters

pytestmark = pytest.mark.timeout(900)

MIB = 1 << 20
RESERVE_BYTES = 40 * MIB


@pytest.fixture(params=SETUPS)
def voters(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Voters]:
    voters = Voters(request.param, tmp_path)
    for server in voters.servers:
        server.module = hurried.__name__  # after a kill, the sweep would wait for minutes
    with voters.running("160m"):
        yield voters


def fill(disk: Path, free_bytes: int = 0) -> None:
    """Take the space in one call, because a gradual writer would also take the room of the ballast.

    The call fails if a voter writes meanwhile. The ballast may be gone by then, so the size never grows.
    """
    size_bytes = shutil.disk_usage(disk).total
    with open(disk / "filler", "ab") as filler:
        while (size_bytes := min(size_bytes, shutil.disk_usage(disk).free - free_bytes)) > 0:
            with suppress(OSError):
                os.posix_fallocate(filler.fileno(), filler.tell(), size_bytes)
                break


@pytest.mark.parametrize("voters", [pytest.param("nodes", marks=pytest.mark.nightly), "machine"], indirect=True)
def test_a_store_that_is_full_of_small_objects(voters: Voters) -> None:
    for disk in voters.disks:
        fill(disk, RESERVE_BYTES + 20 * MIB)
    keys: list[str] = []
    with ThreadPoolExecutor(8) as threads:
        results = {"ok"}
        while "ok" in results:
            keys += (batch := [f"small{len(keys) + number}" for number in range(200)])
            results = set(threads.map(lambda key: voters.call("put_object", Key=key, Body=os.urandom(4_000)), batch))
    assert results == {"SlowDown"}
    assert "rqlited.killed" not in voters.log()

    voters.kill9()
    voters.start()
    wait_until(lambda: voters.get("first") == SAMPLE and voters.get("small0"), "reads")
    for first in range(0, len(keys), 200):
        voters.succeed("delete_objects", Delete={"Objects": [{"Key": key} for key in keys[first : first + 200]]})
    voters.succeed("put_object", Key="small", Body=b"small")
    voters.succeed("put_object", Key="large", Body=bytes(6 * MIB))


@pytest.mark.parametrize("setup", SETUPS)
def test_voters_with_room_shrink_a_database_that_is_mostly_empty(setup: str, tmp_path: Path) -> None:
    voters, keys = Voters(setup, tmp_path), [f"small{number}" for number in range(6_000)]

    def sizes() -> list[int]:
        return [path.stat().st_size for disk in voters.disks for path in disk.rglob(DATABASE)]

    with voters.running("3g"), ThreadPoolExecutor(8) as threads:
        list(threads.map(lambda key: voters.succeed("put_object", Key=key, Body=os.urandom(4_000)), keys))
        wait_until(lambda: min(sizes()) > 20 * MIB, "the snapshots")
        for first in range(0, len(keys), 1_000):
            voters.succeed("delete_objects", Delete={"Objects": [{"Key": key} for key in keys[first : first + 1_000]]})
        wait_until(lambda: max(sizes()) < 8 * MIB, "smaller databases", LONG_PATIENCE_S)
        assert voters.get("first") == SAMPLE


@pytest.mark.parametrize(
    ("voters", "is_running"),
    [
        ("nodes", False),
        ("machine", True),
        *(pytest.param(*each, marks=pytest.mark.nightly) for each in [("nodes", True), ("machine", False)]),
    ],
    indirect=["voters"],
)
def test_another_program_takes_the_last_byte(voters: Voters, is_running: bool) -> None:
    # Each of a machine's disks gets half of the object. Its deletion must free clearly more than the reserve.
    voters.succeed("put_object", Key="large", Body=bytes(2 * RESERVE_BYTES + 14 * MIB))
    if not is_running:
        voters.kill9()
    for disk in voters.disks:
        fill(disk)
    if not is_running:
        voters.start()
    wait_until(lambda: voters.problems().count("no space for more metadata") == 3, "the voters to run again")
    wait_until(lambda: voters.get("first") == SAMPLE, "a read")
    wait_until(lambda: voters.call("put_object", Key="small", Body=b"small") == "SlowDown", "a refusal")
    wait_until(lambda: voters.call("create_multipart_upload", Key="parts") == "SlowDown", "a refusal")
    voters.succeed("delete_object", Key="large")
    voters.succeed("put_object", Key="small", Body=b"small")
    voters.succeed("put_object", Key="large", Body=SAMPLE)


def test_one_full_voter_stops_nothing_but_two_stop_uploads_through_the_third(voters: Voters) -> None:
    def is_stopped() -> bool:
        fill(voters.disks[2])
        return "is full: rqlited needs" in voters.problems()

    wait_until(is_stopped, "the voter to stop")
    voters.succeed("put_object", Key="small", Body=b"missed")
    fill(voters.disks[1], RESERVE_BYTES // 2)
    wait_until(lambda: voters.call("put_object", Key="other", Body=b"other") == "SlowDown", "a refusal")
    (voters.disks[2] / "filler").unlink()
    wait_until(lambda: voters.holds(2, b"missed"), "the voter to catch up")
    voters.succeed("put_object", Key="other", Body=b"other")
