"""Policies get their ids without a moment in which they grant more, whatever interrupts that."""

from __future__ import annotations

import itertools
import json
from collections.abc import Iterator
from contextlib import suppress

import pytest

from bleepstore.admin.state_file import plan
from bleepstore.admin.state_file.workspace import Workspace
from bleepstore.auth.authz.resource import POLICY_DOCUMENT, POLICY_IDS_DOCUMENT, permits
from bleepstore.config.state_file.schema import conformed
from bleepstore.core.buckets.policy import delete_policy, put_policy
from bleepstore.core.hooks import NodeUpgrades
from bleepstore.core.identities import bindings, roles, users
from bleepstore.domain.errors import MalformedPolicy, ServiceUnavailable
from bleepstore.domain.identities import Kind, Role
from bleepstore.domain.names import new_op_id
from bleepstore.domain.policy.model import ALLOWED
from bleepstore.domain.policy.patterns import no_values
from bleepstore.metadata import properties
from tests.api.iam.stores import FOREIGN, SHOP_NUMBER, TENANTS, arn, assuming
from tests.support.faulty import Countdown, Crash, faulty
from tests.support.iam_users import policy
from tests.support.workspaces import declare_bucket, in_memory


def listing(effect: str, who: str | list[str], sid: str = "") -> dict[str, object]:
    return {"Sid": sid, "Effect": effect, "Principal": {"AWS": who}, "Action": "s3:ListBucket", "Resource": "*"}


FOR_ANN = listing("Allow", arn("user/ann"))


@pytest.fixture
def space() -> Iterator[Workspace]:
    with in_memory(TENANTS) as found:
        users.create_user(found.identities, found.by, "ann", 0)
        declare_bucket(found, "wages")
        yield found


def put(space: Workspace, *statements: dict[str, object]) -> None:
    put_policy(space.store, space.store.metadata.bucket("wages"), policy(*statements).encode())


def put_as_old_release(space: Workspace, *statements: dict[str, object]) -> None:
    space.store.metadata.put_document("wages", POLICY_DOCUMENT, policy(*statements), new_op_id())
    properties.POLICIES_BOUND.offer(space.store.metadata, "")


def replace_ann(space: Workspace) -> None:
    users.delete_user(space.identities, space.by, "ann")
    users.create_user(space.identities, space.by, "ann", 0)


def lists(space: Workspace, name: str = "ann") -> bool:
    return permits(space.identities.principal_of_user(name), "s3:ListBucket", space.store.metadata.bucket("wages"))


def test_a_crash_never_leaves_a_policy_without_its_ids(space):
    new = policy(listing("Allow", arn("user/ann"), "new"))
    for call in itertools.count(1):
        put(space, FOR_ANN)
        replace_ann(space)
        countdown, ids = Countdown(call), {"ann": space.identities.id_of("ann")}
        with suppress(Crash):
            bindings.store_bucket_policy(faulty(space.store.metadata, countdown, ["put_document"]), "wages", new, ids)
        assert lists(space) == (space.store.metadata.bucket("wages").documents[POLICY_DOCUMENT] == new)
        replace_ann(space)
        assert not lists(space)
        if not countdown.has_failed:
            break
    assert call > 2
    assert len(json.loads(space.store.metadata.bucket("wages").documents[POLICY_IDS_DOCUMENT])) == 1


def test_an_old_policy_is_bound_before_a_name_changes_hands(space):
    put_as_old_release(space, FOR_ANN)
    assert lists(space)
    replace_ann(space)
    assert not lists(space)


def test_no_name_changes_hands_while_old_policies_cannot_be_bound(space):
    put_as_old_release(space, FOR_ANN)
    failing = faulty(space.store.metadata, Countdown(1, error=ServiceUnavailable), ["put_document"])
    with pytest.raises(ServiceUnavailable):
        users.delete_user(space.identities.over(failing, space.identities.log), space.by, "ann")
    assert lists(space)
    replace_ann(space)
    assert not lists(space)


def test_ids_are_deleted_with_their_policy_or_role(space):
    put(space, FOR_ANN)
    delete_policy(space.store, space.store.metadata.bucket("wages"))
    assert not space.store.metadata.bucket("wages").documents
    roles.create_role(space.identities, space.by, "admin", policy(assuming("Allow", arn("user/ann"))), 0)
    assert space.store.metadata.identities(Kind.TRUST_IDS, "", 1)
    roles.delete_role(space.identities, space.by, "admin")
    assert not space.store.metadata.identities(Kind.TRUST_IDS, "", 1)


def test_a_state_file_binds_again(space):
    users.create_user(space.identities, space.by, "intern", 0)
    statements = FOR_ANN, listing("Deny", arn("user/intern")), listing("Allow", FOREIGN)
    put_as_old_release(space, *statements)
    trust = json.loads(policy(assuming("Allow", arn("user/ann"))))
    state = conformed(
        {
            "users": [{"name": "ann"}],
            "roles": [{"name": "admin", "trust": trust}],
            "buckets": [{"name": "wages", "policy": json.loads(policy(*statements))}],
        }
    )
    assert not plan.apply(space, state).problems
    users.delete_user(space.identities, space.by, "ann")
    users.update_user(space.identities, space.by, "intern", new_name="trainee")
    denied = bindings.of_bucket(space.store.metadata.bucket("wages")).ids["intern"]

    result = plan.apply(space, state)
    assert not result.problems
    assert [each.name for each in result.changes if "the same names mean other" in each.change] == ["admin", "wages"]
    assert lists(space)
    trusted, ann = space.identities.trust_of(space.identities.need(Role, "admin")), space.identities.principal_of_user
    assert trusted.verdict(ann("ann"), "sts:AssumeRole", "", no_values) is ALLOWED
    assert bindings.of_bucket(space.store.metadata.bucket("wages")).ids["intern"] == denied
    assert plan.apply(space, state).changes == []


def test_a_tenants_number_is_refused_while_a_node_would_take_it_for_root():
    with in_memory(TENANTS) as space:
        space.store.features.provide(NodeUpgrades(know_accounts=lambda: False))
        declare_bucket(space, "wages")
        with pytest.raises(MalformedPolicy, match="every node"):
            put(space, listing("Allow", SHOP_NUMBER))
        put(space, listing("Allow", arn("user/shop", SHOP_NUMBER)))
        assert lists(space, "shop")
