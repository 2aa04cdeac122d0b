"""The choice of the log from which a cluster continues, and the wait for its nodes. tests/system/cluster has them at work."""

from __future__ import annotations

from dataclasses import asdict
from pathlib import Path

import pytest

from bleepstore.cluster.greetings import hello
from bleepstore.cluster.membership import arrival
from bleepstore.cluster.membership.moving import newest_log
from bleepstore.cluster.node.state import Refusal, raft_id
from bleepstore.cluster.voters.log_end import LogEnd
from bleepstore.storage.erasure.layout import Node
from bleepstore.storage.peers.errors import PeerUnavailable
from tests.support.peers import Listener

A, B, C, D = (Node(name, f"new-{name}:9300", name * 32) for name in "abcd")
VOTERS = {raft_id(each): f"old-{each.id}:9302" for each in (A, B, C)}


def test_a_later_term_beats_a_longer_log() -> None:
    assert newest_log({A: LogEnd(2, 90, VOTERS), B: LogEnd(3, 51, VOTERS), C: LogEnd(3, 50, VOTERS)}) == B


def test_only_the_voters_of_the_newest_log_make_a_majority() -> None:
    with pytest.raises(PeerUnavailable, match="Only 1 of the 3"):
        newest_log({A: LogEnd(2, 9, VOTERS), D: LogEnd(2, 9, VOTERS)})
    with pytest.raises(PeerUnavailable, match="Only 2 of the 4"):
        newest_log({A: LogEnd(2, 8, VOTERS), B: LogEnd(2, 9, VOTERS | {raft_id(D): "old-d:9302"})})


def test_no_log_is_chosen_while_the_old_addresses_may_have_a_quorum() -> None:
    end = LogEnd(2, 9, VOTERS | {raft_id(B): "new-b:9302"})
    assert newest_log({A: end, B: end, C: end}) == A
    with pytest.raises(Refusal, match="down or have kept their addresses"):
        newest_log({A: end, B: end})


def test_a_command_waits_for_as_long_as_a_node_gives_new_reasons(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(arrival, "START_WAIT_S", -1.0)
    monkeypatch.setattr(arrival, "POLL_S", 0.0)
    reasons, printed = iter(["1 MiB", "2 MiB", "failed", "1 MiB"]), list[str]()
    with Listener(tmp_path, tls=False) as listener:
        listener.server.route("node.hello", lambda _: asdict(hello.Hello("a", "", "", reason=next(reasons))))
        with pytest.raises(Refusal, match="still waiting: 1 MiB"):
            arrival.wait_until_serving(listener.config, Node("a", listener.address, ""), printed.append)
    assert printed == ["a is waiting: 1 MiB", "a is waiting: 2 MiB", "a is waiting: failed"]
