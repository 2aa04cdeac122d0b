"""A voter whose database lacks a commit is rebuilt."""

from __future__ import annotations

import os
import resource
import signal

import pytest

from tests.support.cluster import Cluster
from tests.support.waiting import wait_until

pytestmark = pytest.mark.timeout(900)


@pytest.mark.parametrize("is_in_snapshot", [False, True])
def test_a_voter_that_has_skipped_commits(formed: Cluster, is_in_snapshot: bool) -> None:
    """rqlite skips a commit that SQLite cannot write. A limit on the size of files stands in for a failing disk."""
    leader = formed.leader()
    victim = next(node for node in formed.nodes if node is not leader)
    client, (rqlited,) = leader.client(), victim.rqlited_pids()
    for number in range(20):  # the write-ahead log must be longer than the Raft log, which the limit also affects
        client.put_object(Bucket="sample", Key=f"before{number}", Body=b"x")

    def has(key: str) -> bool:
        return bool(victim.query(f"SELECT 1 FROM versions WHERE key = '{key}'"))

    wait_until(lambda: has("before19"), "the follower to catch up")
    os.kill(victim.pid, signal.SIGSTOP)  # only the supervisor
    size_bytes = (victim.directory / "raft/db.sqlite-wal").stat().st_size
    resource.prlimit(rqlited, resource.RLIMIT_FSIZE, (size_bytes, resource.RLIM_INFINITY))
    client.put_object(Bucket="sample", Key="skipped", Body=b"x")
    committed = leader.applied_index()
    wait_until(lambda: victim.applied_index() >= committed, "the follower to skip the commit")
    resource.prlimit(rqlited, resource.RLIMIT_FSIZE, (resource.RLIM_INFINITY, resource.RLIM_INFINITY))
    client.put_object(Bucket="sample", Key="after", Body=b"x")
    wait_until(lambda: has("after"), "the next commit")
    assert not has("skipped")
    if is_in_snapshot:
        victim.take_raft_snapshot()
    os.kill(victim.pid, signal.SIGCONT)

    wait_until(lambda: "rqlited.killed" in victim.log(), "the supervisor to notice")
    client.put_object(Bucket="sample", Key="further", Body=b"x")
    wait_until(lambda: has("skipped"), "the database to be rebuilt")
    victim.assert_intact()
