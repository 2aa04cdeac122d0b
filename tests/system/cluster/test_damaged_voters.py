"""A voter with damaged files is rebuilt from sound ones, and from no others."""

from __future__ import annotations

import json
import os
import signal
import socket
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from random import Random

import pytest

from bleepstore.cluster.voters.damage_check import FIRST_AFTER_S
from bleepstore.cluster.voters.damage_scan import DIFFERENT
from bleepstore.cluster.voters.repair import FAILURES_MAX
from bleepstore.config.kinds import host_and_port
from bleepstore.managed_rqlite import raft_address
from tests.support.advice import advised
from tests.support.cluster import have_ended
from tests.support.waiting import PATIENCE_S, wait_until
from tests.system.cluster.voters import SETUPS, Voters

pytestmark = pytest.mark.timeout(900)

BODY = Random(0).randbytes(1_000)
LIVE, SNAPSHOT = "db.sqlite", "rsnapshots/*.db"


@pytest.fixture(params=SETUPS)
def voters(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Voters]:
    """Provide voters that have the object `small` in their snapshots, and no longer in their logs."""
    with Voters(request.param, tmp_path).running() as running:
        running.succeed("put_object", Key="small", Body=BODY)
        running.succeed("put_object", Key="next", Body=b"next")
        for number in range(3):
            wait_until(lambda: running.holds(number, b"next"), "the follower")  # noqa: B023
            with running.api(number) as api:
                api.snapshot(1)
        yield running


def spoil(voters: Voters, number: int, *patterns: str, is_whole_page: bool = False) -> None:
    """Flip a bit of BODY, or destroy its page. Like a failing disk, this leaves the modification time alone."""
    for pattern in patterns:
        (path,) = voters.directory(number).glob(pattern)
        before, offset = path.stat(), path.read_bytes().index(BODY)
        with open(path, "r+b") as file:
            file.seek(offset & -4_096 if is_whole_page else offset)
            file.write(bytes(4_096) if is_whole_page else bytes([BODY[0] ^ 1]))
        os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))
    voters.succeed("create_multipart_upload", Key="any")  # a commit empties the page caches of SQLite's readers


def wait_until_sound(voters: Voters) -> None:
    def is_sound(number: int) -> bool:
        assert voters.get("small") in (None, BODY)
        with suppress(OSError, StopIteration):
            return BODY in next(voters.directory(number).glob(SNAPSHOT)).read_bytes() and voters.holds(number, BODY)
        return False

    for number in range(3):
        wait_until(lambda: is_sound(number), f"voter {number} to be sound")  # noqa: B023
    voters.leader()
    wait_until(lambda: voters.get("small") == BODY and not voters.problems(), "the end of the repair")


def test_damage_is_repaired_one_voter_at_a_time(voters: Voters) -> None:
    spoil(voters, voters.leader(), LIVE)
    wait_until_sound(voters)
    assert "remedy=rebuild" not in voters.log()

    spoil(voters, (voters.leader() + 1) % 3, SNAPSHOT)
    voters.servers[0].run("scrub")
    wait_until_sound(voters)

    leader = voters.leader()
    sound = voters.pid((leader + 2) % 3)
    spoil(voters, (leader + 1) % 3, LIVE, SNAPSHOT)
    spoil(voters, leader, LIVE, SNAPSHOT, is_whole_page=True)
    wait_until_sound(voters)
    assert not have_ended([sound])
    voters.kill9()
    voters.start()
    wait_until_sound(voters)


@pytest.mark.parametrize("is_listed", [False, True])
def test_a_voter_with_the_members_from_before_its_promotion_learns_of_its_vote(voters: Voters, is_listed: bool) -> None:
    """Raft leaves this state when it installs an old snapshot again. The voter would never stand for election."""
    voters.kill9()
    (path,) = voters.directory(2).glob("rsnapshots/*/meta.json")
    description = json.loads(path.read_text())
    members = description["Configuration"]["Servers"]
    own = next(each for each in members if each["Address"] == raft_address(voters.address(2)))
    if is_listed:
        own["Suffrage"] = 1  # no vote
    else:
        members.remove(own)
    path.write_text(json.dumps(description))

    def knows_its_vote() -> bool:
        with suppress(OSError), voters.api(2) as api:
            return any(each.id == own["ID"] and each.is_voter for each in api.members())
        return False

    voters.start()
    wait_until(knows_its_vote, "the current list of members", 2 * PATIENCE_S)
    for server in voters.servers:
        server.wait_until_ready()
    os.kill(voters.pid(1), signal.SIGSTOP)  # the majority now needs the repaired voter
    voters.succeed("put_object", Key="after", Body=b"after")
    wait_until(lambda: voters.holds(2, b"after"), "the commit")


@pytest.mark.parametrize("voters", ["nodes"], indirect=True)
def test_damage_that_all_voters_share_is_only_reported(voters: Voters) -> None:
    for number in range(3):
        spoil(voters, number, LIVE, SNAPSHOT)
    wait_until(lambda: not voters.get("small") and voters.log().count("rqlited.damaged") >= 9, "three rounds")
    assert voters.problems().count("is damaged (1 small object)") == 3
    assert "rqlited.repairing" not in voters.log()
    voters.succeed("delete_object", Key="small")
    voters.servers[0].run("scrub")
    wait_until(lambda: not voters.problems(), "a clean check")


@pytest.mark.parametrize("voters", ["machine"], indirect=True)
def test_the_periodic_check_finds_a_changed_value_that_has_no_checksum(voters: Voters) -> None:
    number = (voters.leader() + 1) % 3
    directory = voters.directory(number)
    with open(next(directory.glob(SNAPSHOT)), "r+b") as snapshot:
        snapshot.seek(snapshot.read().index(b"us-east-1"))
        snapshot.write(b"t")
    wait_until(lambda: DIFFERENT in voters.log(), "the first check", FIRST_AFTER_S + PATIENCE_S)
    wait_until(lambda: directory.name not in (directory.parent / "voters.json").read_text(), "a new voter")
    wait_until_sound(voters)


def test_a_corrupt_log_costs_a_voter_but_a_port_in_use_does_not(voters: Voters) -> None:
    server, directory, pid = voters.servers[-1], voters.directory(2), voters.pid(2)
    os.kill(server.pid, signal.SIGSTOP)  # only the supervisor
    os.kill(pid, signal.SIGKILL)
    wait_until(lambda: have_ended([pid]), "rqlited to end")
    with socket.create_server(host_and_port(raft_address(voters.address(2)))):
        os.kill(server.pid, signal.SIGCONT)
        wait_until(lambda: server.log().count("rqlited.exited") > FAILURES_MAX + 1, "repeated failures")
        assert "already in use" in voters.problems()
    wait_until_sound(voters)
    assert voters.directory(2) == directory
    assert "node.refused" not in server.log()

    server.kill9()
    with open(directory / "raft.db", "r+b") as log:
        log.write(bytes(16_384))
    server.start(wait=False)
    if voters.machine is None:
        server.wait_for("refused", "rqlited keeps failing")
        status = voters.servers[0].run("cluster", "status").stdout
        done = voters.servers[0].run(*advised(status, "cluster replace", "invalid database"))
        assert done.returncode == 0, done.stderr
    wait_until_sound(voters)


@pytest.mark.parametrize("voters", ["machine"], indirect=True)
def test_a_damaged_page_of_old_log_entries_costs_only_its_voter(voters: Voters) -> None:
    """A start reads the whole log to find its free pages, so entries that no voter needs any more can stop it."""
    for number in range(20):
        voters.succeed("put_object", Key=str(number), Body=Random(number + 1).randbytes(len(BODY)))
    wait_until(lambda: voters.holds(2, Random(20).randbytes(len(BODY))), "the follower")
    directory = voters.directory(2)
    voters.kill9()
    with open(directory / "raft.db", "r+b") as log:
        content = log.read()
        for page in range(0, len(content), 4_096):  # a leaf of bbolt starts with its number and the flag 2
            if content[page : page + 10] == (page // 4_096).to_bytes(8, "little") + b"\2\0" and content[page + 12]:
                log.seek(page)  # it overflows into further pages, so it holds large entries
                log.write(bytes(16))
    voters.start()
    wait_until(lambda: directory.name not in (directory.parent / "voters.json").read_text(), "a new voter")
    wait_until_sound(voters)
    assert voters.get("0") == Random(1).randbytes(len(BODY))


@pytest.mark.parametrize("voters", ["nodes"], indirect=True)
def test_a_snapshot_that_prevents_the_start_is_replaced(voters: Voters) -> None:
    voters.servers[2].kill9()
    with open(next(voters.directory(2).glob(SNAPSHOT)), "r+b") as snapshot:
        snapshot.write(bytes(4_096))
    voters.servers[2].start(wait=False)
    wait_until_sound(voters)


@pytest.mark.parametrize("voters", ["nodes"], indirect=True)
def test_a_follower_that_keeps_receiving_one_snapshot_gets_a_new_one(voters: Voters) -> None:
    """A race in Raft begins such a loop. Copies of the snapshot under later names stand for its rounds."""
    leader = voters.leader()
    (sent,), (received,) = (voters.directory(each).glob(SNAPSHOT) for each in (leader, (leader + 1) % 3))
    voters.succeed("put_object", Key="later", Body=b"later")
    copies = [received.with_stem(f"{received.stem}{number}") for number in range(2)]
    for copy in copies:
        copy.hardlink_to(received)
    wait_until(lambda: "rqlited.snapshot_repeated" in voters.log() and not sent.exists(), "a new snapshot")
    for copy in copies:
        copy.unlink(missing_ok=True)
    wait_until_sound(voters)
