"""A credential cannot create or change another one so that it has more permissions or a later expiry (S-26)."""

from __future__ import annotations

import json
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from bleepstore.core.identities.inheritance import LIMITS_MAX
from tests.api.admin.callers import Caller, allow, deny, document, done, element, new_name, text
from tests.api.admin.conftest import CONFIGURED, Run
from tests.support.identities import identities_of
from tests.support.servers import RunningServer
from tests.support.signing import Keys
from tests.support.waiting import wait_until

pytestmark = pytest.mark.ci

NO_PUT = (allow("*"), deny("s3:PutObject"))
NO_GET = (allow("*"), deny("s3:GetObject"))
END = "2099-01-01T00:00:00.000Z"
TAGS = {"Tags.member.1.Key": "team", "Tags.member.1.Value": "b"}


@pytest.fixture(scope="module")
def bucket(root: Caller) -> str:
    name = new_name()
    done(root.s3("PUT", f"/{name}"))
    done(root.s3("PUT", f"/{name}/k", b"x"))
    return name


def may(caller: Caller, bucket: str) -> set[str]:
    return {method for method in ("GET", "PUT") if caller.s3(method, f"/{bucket}/k").status == 200}


def stored(root: Caller, key: Caller) -> Any:
    return done(root.admin("GET", f"credentials/{key.keys.access_key}")).json | {"last_use": None}


def test_a_key_inherits_the_policy_and_expiry_of_its_creator(root: Caller, bucket: str) -> None:
    """Fails if `inheritance.limited` returns the key unchanged."""
    owner, other = root.user(allow("*")).name, root.user(allow("*")).name
    maker, of_root = root.key(owner, *NO_PUT, expires=END), root.key("root", *NO_PUT, expires=END)
    for made in (
        maker.with_credentials(maker.iam("CreateAccessKey")),
        of_root.with_credentials(of_root.iam("CreateAccessKey")),
        maker.key(other),
        maker.key(owner, allow("*"), expires="2100-01-01T00:00:00Z"),
        maker.assume(root.role(allow("*"))).key(other),
        maker.session("GetSessionToken").assume(root.role(allow("*"))).key(other),
    ):
        assert (may(made, bucket), stored(root, made)["expires"]) == ({"GET"}, END)
        done(root.admin("DELETE", f"credentials/{made.keys.access_key}"))
    done(root.admin("DELETE", f"credentials/{of_root.keys.access_key}"))


@pytest.mark.full
def test_keys_created_through_the_minio_api_inherit_policy_and_expiry(root: Caller, bucket: str) -> None:
    other, secret = root.user(allow("*")).name, "chosen-by-the-caller"
    maker = root.key(root.user(allow("*")).name, *NO_PUT, expires=END)
    done(maker.minio("PUT", f"add-user?accessKey={other}", {"secretKey": secret}, is_sealed=True))
    fields = {"targetUser": other, "accessKey": f"{other}-key", "secretKey": secret}
    done(maker.minio("PUT", "add-service-account", fields, is_sealed=True))
    for name in (other, f"{other}-key"):
        made = replace(maker, keys=Keys(name, secret))
        assert (may(made, bucket), stored(root, made)["expires"]) == ({"GET"}, END)
    done(root.admin("PATCH", f"credentials/{other}", {"policy": None}))
    assert maker.minio("PUT", f"add-user?accessKey={other}", {"secretKey": secret}, is_sealed=True).status == 403


def test_inherited_policies_apply_until_the_keys_policy_is_replaced(root: Caller, bucket: str) -> None:
    owner = root.user(allow("*")).name
    made = root.key(owner, *NO_PUT).key(owner, *NO_GET)
    assert may(made, bucket) == may(made.session("GetSessionToken"), bucket) == set()
    assert stored(root, made)["inherited_policies"] == [[document(*NO_PUT)]]
    done(root.admin("PATCH", f"credentials/{made.keys.access_key}", {"policy": None}))
    assert may(made, bucket) == {"GET", "PUT"}


def test_the_number_of_policies_on_a_key_is_limited(root: Caller) -> None:
    key = root.user(allow("*"))
    for number in range(LIMITS_MAX):
        key = key.key(key.name, allow("*", Sid=f"s{number}"))
    assert key.admin("POST", "credentials", {"user": key.name, "policy": document(allow("*"))}).status == 409
    assert key.key(key.name).is_valid


@pytest.mark.parametrize("limit", [{"policy": document(*NO_PUT)}, {"expires": END}])
def test_a_limited_key_cannot_lift_its_limits_or_take_over_a_less_limited_key(
    root: Caller, limit: dict[str, Any]
) -> None:
    """Fails if `inheritance.changed` returns the modified key without limiting it."""
    wide = root.user(allow("*"))
    key = root.key(wide.name, **limit)
    before = stored(root, key)
    done(key.admin("PATCH", f"credentials/{key.keys.access_key}", {"policy": None, "expires": None}))
    assert stored(root, key) == before
    path = f"credentials/{wide.keys.access_key}"
    assert key.admin("PATCH", path, {"secret_key": "known-to-the-caller"}).status == 403
    done(key.admin("PATCH", path, {"enabled": False, "label": "leaked"}))
    assert key.admin("PATCH", path, {"enabled": True}).status == 403
    assert key.iam("UpdateAccessKey", AccessKeyId=wide.keys.access_key, Status="Active").status == 403


@pytest.mark.parametrize("limit", [{"policy": document(*NO_PUT)}, {"expires": END}])
def test_a_limited_key_cannot_enable_a_user_who_has_a_less_limited_key(root: Caller, limit: dict[str, Any]) -> None:
    """Fails if `inheritance.switched` does not check the user's keys."""
    key, wide = root.key(root.user(allow("*")).name, **limit), root.user()
    narrow, path = key.key(wide.name), f"users/{wide.name}"
    done(key.admin("PATCH", path, {"enabled": False}))
    assert key.admin("PATCH", path, {"enabled": True}).status == 403
    assert key.minio("PUT", f"set-user-status?accessKey={wide.name}&status=enabled").status == 403
    assert key.minio("PUT", f"add-user?accessKey={wide.name}", {"secretKey": "x" * 8}, is_sealed=True).status == 403
    done(key.admin("PATCH", f"credentials/{wide.keys.access_key}", {"enabled": False}))
    done(key.admin("PATCH", path, {"enabled": True}))
    assert (narrow.is_valid, wide.is_valid) == (True, False)


def test_an_operator_sees_inherited_limits_and_removes_them(
    root: Caller, administered: RunningServer, run: Run, bucket: str
) -> None:
    maker, user = root.key(root.user(allow("*")).name, allow("admin:*"), expires=END), root.user(allow("*")).name
    made = maker.key(user)
    name, created = made.keys.access_key, stored(root, made)["created"]

    def rows() -> set[tuple[str, ...]]:
        lines = (run("users", "show", user).out + run("keys", "list", "--user", user).out).splitlines()
        cells = (line.split() for line in lines if line.startswith(name))
        return {(*each[:6], each[-1]) for each in cells}  # without the last use

    assert (may(made, bucket), rows()) == (set(), {(name, user, "yes", END, "store", created, "yes")})
    assert "NARROWED" in run("users", "show", user).out
    logged = f"access_key.limits_inherited target={name} access_key={maker.keys.access_key}"
    wait_until(lambda: logged in administered.log(), "the line in the log")
    assert run("keys", "change", name, "--no-policy", "--expires", "never").status == 0
    assert (may(made, bucket), rows()) == ({"GET", "PUT"}, {(name, user, "yes", "-", "store", created, "no")})


def test_apply_reports_inherited_limits(root: Caller, run: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    maker = root.key(root.user(allow("*")).name, *NO_PUT, expires=END)
    entry = {"access_key": new_name(), "user": maker.name, "secret_key": "x" * 8}
    Path("keys.json").write_text(json.dumps({"keys": [entry]}))
    with monkeypatch.context() as patch:
        patch.delenv("BLEEPSTORE_AUTH_ADMIN_TOKEN")
        patch.setenv("BLEEPSTORE_AUTH_ACCESS_KEY", maker.keys.access_key)
        patch.setenv("BLEEPSTORE_AUTH_SECRET_KEY", maker.keys.secret_key)
        assert f"inherits the policy of the key that applies the file; expires {END}" in run("apply", "keys.json").out
    assert f"set; expires {END}" in run("apply", "keys.json").out


def test_a_keys_policies_are_stored_as_a_list_that_no_client_can_send(
    root: Caller, administered: RunningServer
) -> None:
    owner = root.user(allow("*")).name
    made = root.key(owner, *NO_PUT).key(owner, *NO_GET)
    with identities_of(administered) as identities:
        record = json.loads(identities.metadata.identity("key", made.keys.access_key) or "")
    assert isinstance(json.loads(record["policy"]), list)
    assert root.admin("POST", "credentials", {"user": owner, "policy": record["policy"]}).status == 400


def test_a_key_with_very_long_policies_can_create_sessions(root: Caller, bucket: str) -> None:
    """Fails if `sessions.packed` always copies the policies, or if `unpacked` ignores the key's creation time."""
    owner, role, long = root.user(allow("*")).name, root.role(allow("*")), allow("*", Sid="x" * 5_900)
    key = root.key(owner, long, *NO_PUT).key(owner, long)
    own = key.session("AssumeRole", Policy=text(*NO_GET))
    sessions = [key.session("GetSessionToken"), key.assume(role), key.assume(role).assume(role)]
    assert [may(each, bucket) for each in (*sessions, sessions[-1].key(owner))] == [{"GET"}] * 4
    assert (
        may(own, bucket)
        == may(own.assume(role), bucket)
        == may(key.assume(role, Policy=text(*NO_GET)), bucket)
        == set()
    )
    done(root.admin("DELETE", f"credentials/{key.keys.access_key}"))
    assert not any(each.is_valid for each in sessions)
    root.key(owner, access_key=key.keys.access_key)
    assert not any(each.is_valid for each in sessions)


def test_a_role_session_left_without_permissions_by_its_key_is_logged(
    root: Caller, administered: RunningServer
) -> None:
    owner, role = root.user().name, root.role(allow("*"))
    useful, useless = root.key(owner, allow(["sts:*", "s3:GetObject"])), root.key(owner, allow("sts:AssumeRole"))
    useful.assume(role)
    useless.assume(role)
    warning = f"session.without_rights target={role} access_key="
    wait_until(lambda: warning + useless.keys.access_key in administered.log(), "the line in the log")
    assert warning + useful.keys.access_key not in administered.log()


def test_chained_role_sessions_keep_the_limits_of_the_original_key(root: Caller, bucket: str) -> None:
    """Fails if `sts_sessions._session` omits the limits of the session's origin."""
    end = (datetime.now(UTC) + timedelta(minutes=30)).strftime("%Y-%m-%dT%H:%M:%S.000Z")
    key, role = root.key(root.user().name, *NO_PUT, expires=end), root.role(allow("*"))
    first = key.assume(role, Policy=text(*NO_GET))
    answer = first.sts("AssumeRole", RoleArn=role, RoleSessionName="next")
    assert may(first, bucket) == set()
    # The next session does not inherit the session policy, as on AWS.
    assert may(first.with_credentials(answer), bucket) == {"GET"}
    assert element(answer, "Expiration") == end


def test_keys_inherit_the_expiry_of_a_user_session_but_not_of_a_role_session(root: Caller, bucket: str) -> None:
    """Terraform creates access keys while using a role. Both kinds of session pass their session policy to the key."""
    user = root.user(allow("*"))
    made = user.session("GetSessionToken").assume(root.role(allow("*")), Policy=text(*NO_PUT)).key(user.name)
    assert (may(made, bucket), stored(root, made)["expires"]) == ({"GET"}, None)
    answer = user.sts("AssumeRole", Policy=text(*NO_PUT))
    made = user.with_credentials(answer).key(user.name)
    assert (may(made, bucket), stored(root, made)["expires"]) == ({"GET"}, element(answer, "Expiration"))


def test_session_and_federation_tokens_cannot_manage_identities(root: Caller, bucket: str) -> None:
    """Fails if `Wanted.may_call_iam` is always true."""
    role = root.role()
    for user in (root, root.user(allow("*"))):
        federated = user.session("GetFederationToken", Name="app", Policy=text(allow("*")))
        for session in (user.session("GetSessionToken"), federated):
            assert session.iam("CreateAccessKey", UserName=user.name).status == 403
            assert session.iam("ListUsers").status == 403
            assert session.admin("POST", "credentials", {"user": user.name}).status == 403
            assert session.minio("GET", "groups").status == 403
            assert session.admin("GET", f"buckets/{bucket}/quota").status == 200
            assert session.is_valid
        assert federated.sts("AssumeRole", RoleArn=role, RoleSessionName="job").status == 403
        assert federated.sts("GetAccessKeyInfo", AccessKeyId="A" * 20).status == 403


def test_tagging_a_federated_session_needs_the_tag_session_permission(root: Caller) -> None:
    """Fails if sts:TagSession is not checked."""
    federates = allow("sts:GetFederationToken")
    for caller, status in (
        (root, 200),
        (replace(root, keys=Keys(*CONFIGURED)), 403),
        (root.user(federates), 403),
        (root.user(federates, allow("sts:TagSession", Condition={"StringEquals": {"aws:RequestTag/team": "a"}})), 403),
        (root.user(federates, allow("sts:TagSession", Condition={"StringEquals": {"aws:RequestTag/team": "b"}})), 200),
    ):
        assert caller.sts("GetFederationToken", Name="app", **TAGS).status == status
        assert caller.sts("GetFederationToken", Name="app").status == 200
