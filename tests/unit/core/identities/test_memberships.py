"""Sessions whose groups are too long for a token."""

from __future__ import annotations

import pytest

from bleepstore.core.identities import memberships, sealing_key, sessions
from bleepstore.domain.errors import InvalidToken, ServiceUnavailable
from bleepstore.metadata.engines.memory import MemoryStore
from tests.support.identities import ties_to

DAY_S = 86_400


def test_a_slot_is_shared_by_equal_groups_and_is_reused_only_after_their_last_session(monkeypatch) -> None:
    monkeypatch.setattr(sealing_key, "ROUNDS", 1)
    monkeypatch.setattr(memberships, "SLOTS", 2)
    metadata = MemoryStore()
    key = sealing_key.IdentityKey(metadata, "text")

    def names(team):
        return tuple(f"{team}-{number:0100}" for number in range(200))

    def issue(groups, day):
        session = sessions.Session(
            issued_s=day * DAY_S,
            until_s=(day + 1) * DAY_S,
            policies=groups,
            values={"jwt:groups": groups},
            ties=ties_to(None),
        )
        return sessions.issue(key, session, "key", metadata).token

    def read(token):
        _, session = sessions.read(key, metadata, "key", token)
        assert session.values == {"jwt:groups": session.policies}
        return session.policies

    red, green = issue(names("red"), 1), issue(names("green"), 1)
    red_again = issue(names("red")[::-1], 2)
    with pytest.raises(ServiceUnavailable, match="Too many users"):
        issue(names("blue"), 2)
    assert (read(red), read(green)) == (names("red"), names("green"))
    assert (read(issue(names("blue"), 3)), read(red_again)) == (names("blue"), names("red"))
    for token in (green, f"z{red[1:]}"):  # the second would have no groups on a server of release 0.13
        with pytest.raises(InvalidToken):
            read(token)
