"""A state with a `manager` removes the access keys that this manager has created, and no others."""

from __future__ import annotations

import itertools

import pytest

from bleepstore.admin.state_file import managed_keys
from bleepstore.config.state_file.schema import conformed
from bleepstore.core.identities import users
from bleepstore.domain.identities import AccessKey
from tests.support.workspaces import in_memory


@pytest.fixture
def space():
    with in_memory({}, now_ms=itertools.count(1_800_000_000_000).__next__) as space:
        yield space


def apply(space, *names, manager="chart", user="ann", **options):
    entries = [{"access_key": name, "user": user, "secret_key": "a-secret-text"} for name in names]
    return managed_keys.apply(space, conformed({"users": [{"name": "ann"}], "keys": entries}), manager, **options)


def present(space):
    return {each.name for each in space.identities.all(AccessKey)}


def test_only_the_managers_own_keys_are_removed(space):
    apply(space, "own", "again")
    apply(space, "other", manager="another")
    users.delete_key(space.identities, space.by, "again")
    apply(space, "by-hand", "again", manager="")
    (remark,) = apply(space, "own", "by-hand").changes
    assert (remark.name, remark.change) == ("by-hand", "not created by chart, so it stays if the file omits it")
    assert [each[:3] for each in apply(space).changes] == [("key", "own", "removed")]
    assert present(space) == {"again", "by-hand", "other"}


def test_the_first_state_that_is_applied_adopts_its_keys(space):
    apply(space, "old", "tried", "wrong", manager="")
    apply(space, "tried", is_dry=True)
    assert apply(space, "wrong", user="nobody").problems
    apply(space, "old")
    apply(space)
    assert present(space) == {"tried", "wrong"}


def test_a_wrong_state_or_a_dry_run_removes_and_claims_nothing(space):
    apply(space, "own")
    assert apply(space, "later", user="nobody").problems
    assert [each.change for each in apply(space, is_dry=True).changes] == ["removed"]
    assert present(space) == {"own"}
    apply(space, "later", manager="")
    apply(space)
    assert present(space) == {"later"}


def test_a_key_is_remembered_even_if_the_server_dies_right_after_creating_it(space, monkeypatch):
    def create_and_die(identities, *arguments, **options):
        create_key(identities, *arguments, **options)
        if identities is space.identities:  # not in the rehearsal
            patch.setattr(space.store.metadata, "put_note", lambda *_: 1 / 0)

    create_key = users.create_key
    apply(space)
    with monkeypatch.context() as patch:
        patch.setattr(users, "create_key", create_and_die)
        with pytest.raises(ZeroDivisionError):
            apply(space, "own")
    assert present(space) == {"own"}
    apply(space)
    assert present(space) == set()


def test_pruning_removes_an_omitted_key_once(space):
    apply(space, "own")
    assert not apply(space, prunes=True).problems
    assert present(space) == set()


def test_a_key_is_removed_although_a_configured_user_has_taken_its_owners_name(space, monkeypatch):
    apply(space, "own")
    monkeypatch.setattr(space.identities, "fixed", {"ann": space.identities.root})
    assert not managed_keys.apply(space, conformed({}), "chart").problems
    assert present(space) == set()
