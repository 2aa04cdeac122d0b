"""Sessions belong to a user, which determines when they end and whose quota they use (S-26)."""

from __future__ import annotations

import json
from dataclasses import replace

import pytest

from bleepstore.metadata.features.identities import IdentityEdit
from tests.api.admin.callers import Caller, allow, done, new_name, text
from tests.api.admin.conftest import CONFIGURED, Run
from tests.support.identities import identities_of
from tests.support.servers import RunningServer
from tests.support.signing import Keys


def sessions_of(user: Caller, role: str) -> list[Caller]:
    """Return a session of each kind."""
    return [
        user.session("GetSessionToken"),
        user.session("GetFederationToken", Name="app", Policy=text(allow("*"))),
        user.session("AssumeRole"),
        user.assume(role),
        user.session("GetSessionToken").assume(role).assume(role),
    ]


def are_valid(sessions: list[Caller]) -> set[bool]:
    return {each.is_valid for each in sessions}


@pytest.fixture(scope="module")
def role(root: Caller) -> str:
    return root.role(allow("*"))


@pytest.mark.ci
@pytest.mark.parametrize("kind", ["stored", "configured", "root"])
def test_one_command_revokes_all_sessions_of_a_user(root: Caller, role: str, run: Run, kind: str) -> None:
    """Fails if `Identities._origin` does not compare the revocation."""
    configured = replace(root, name="carl", keys=Keys(*CONFIGURED))
    user = {"stored": root.user(allow("*")), "configured": configured, "root": root}[kind]
    others = sessions_of(root.user(allow("*")), role)
    for _ in range(2):
        sessions = sessions_of(user, role)
        assert are_valid(sessions) == {True}
        assert run("users", "revoke-sessions", user.name).status == 0
        assert are_valid(sessions) == {False}
    assert are_valid([user, *others]) == {True}


def test_a_revoked_session_gets_no_cached_responses(root: Caller, name: str) -> None:
    done(root.s3("PUT", f"/{name}"))
    done(root.s3("PUT", f"/{name}/k", b"x"))
    session = root.user(allow("s3:*")).session("GetSessionToken")
    assert {session.s3("GET", f"/{name}/k").status for _ in range(8)} == {200}
    done(root.admin("DELETE", f"users/{session.name}/sessions"))
    assert {session.s3("GET", f"/{name}/k").status for _ in range(8)} == {403}


def test_revoking_again_after_a_restore_invalidates_every_session(root: Caller, administered: RunningServer) -> None:
    """Fails if revocations are identified by a counter."""
    user = root.user()
    path, user_id = f"users/{user.name}/sessions", root.admin("GET", f"users/{user.name}").json["id"]
    before = user.session("GetSessionToken")
    done(root.admin("DELETE", path))
    after = user.session("GetSessionToken")
    with identities_of(administered) as identities:  # simulate restoring a backup from before the revocation
        record = identities.metadata.identity("sessions", user_id)
        assert identities.metadata.change_identities([IdentityEdit("sessions", user_id, record, None)])
    assert before.is_valid
    done(root.admin("DELETE", path))
    assert are_valid([before, after]) == {False}


def test_the_error_for_a_revoked_session_mentions_the_revocation(root: Caller) -> None:
    session = root.user().session("GetSessionToken")
    done(root.admin("DELETE", f"users/{session.name}/sessions"))
    assert session.s3("GET", "/").code == "InvalidAccessKeyId"
    for answer in (session.s3("GET", "/"), session.s3("GET", "/bucket/key"), session.sts("GetCallerIdentity")):
        assert b"This session was revoked" in answer.body


def test_only_root_revokes_roots_sessions(root: Caller) -> None:
    administrator = root.user(allow("*"))
    assert administrator.admin("DELETE", "users/root/sessions").status == 403
    assert administrator.admin("DELETE", "users/nobody/sessions").status == 404


def test_sessions_are_tied_to_the_user_id_rather_than_the_name(root: Caller, role: str) -> None:
    """Fails if `Identities._origin` does not compare the user ids."""
    older, user, renamed = root.user(allow("*")), root.user(allow("*")), new_name()
    sessions = sessions_of(user, role)
    done(root.iam("UpdateUser", UserName=user.name, NewUserName=renamed))
    done(root.iam("UpdateUser", UserName=older.name, NewUserName=user.name))
    assert are_valid(sessions) == {True}
    assert f"user/{renamed}<".encode() in sessions[0].sts("GetCallerIdentity").body
    done(root.admin("PATCH", f"users/{renamed}", {"enabled": False}))
    assert are_valid(sessions) == {False}
    done(root.admin("DELETE", f"users/{renamed}"))
    root.user(allow("*"), name=renamed)
    assert are_valid(sessions) == {False}


def test_a_session_is_invalid_after_its_role_is_recreated(root: Caller, name: str) -> None:
    session = root.assume(root.role(name=name))
    done(root.iam("DeleteRole", RoleName=name))
    root.role(name=name)
    assert not session.is_valid


def test_every_kind_of_session_counts_towards_its_users_quota(root: Caller, role: str, name: str) -> None:
    """Fails if `Principal.writer_id` ignores the session's origin."""
    user = root.user(allow("*"))
    sessions = sessions_of(user, role)
    done(root.s3("PUT", f"/{name}"))
    done(root.admin("PUT", f"users/{user.name}/quota", {"max_objects": len(sessions)}))
    for number, session in enumerate(sessions):
        done(session.s3("PUT", f"/{name}/{number}", b"x"))
    assert {session.s3("PUT", f"/{name}/more", b"x").code for session in sessions} == {"QuotaExceeded"}


def test_a_token_that_is_not_tied_to_a_user_id_is_rejected(root: Caller, administered: RunningServer) -> None:
    """Release 0.2 issued such tokens."""
    keys = Keys("ASIA" + "A" * 16, "secret-of-a-session")
    fields = {"until_s": 2**33, "issued_s": 2**32, "user": root.user(allow("*")).name}
    with identities_of(administered) as identities:
        token = identities.key.seal(json.dumps([keys.access_key, keys.secret_key, fields]), "session")
    assert replace(root, keys=keys, headers=(("x-amz-security-token", token),)).s3("GET", "/").code == "InvalidToken"
