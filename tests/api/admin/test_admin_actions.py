"""Which policies allow and deny `admin:` actions, in both admin APIs (S-26)."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any

import pytest

from bleepstore.admin.minio.operations import OPERATIONS
from tests.api.admin.api import operation_of, operations
from tests.api.admin.callers import BUILT_IN, IAM_ARN, Caller, Statement, allow, deny, document, done, new_name
from tests.conftest import StartServer
from tests.support.metrics import scrape_token
from tests.support.ports import free_port
from tests.support.signing import Keys
from tests.system.server import wire

pytestmark = pytest.mark.ci

ALL_OF_S3 = "arn:aws:s3:::*"
PAST = {"DateGreaterThan": {"aws:CurrentTime": "2020-01-01T00:00:00Z"}}
HERE = {"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}}
PLAIN = {"Bool": {"aws:SecureTransport": "false"}}


def lists_groups(caller: Caller) -> bool:
    """Return whether the caller may list groups. Both admin APIs must agree."""
    statuses = {caller.admin("GET", "groups").status, caller.minio("GET", "groups").status}
    assert statuses in ({200}, {403})
    return statuses == {200}


@pytest.mark.parametrize(
    ("statements", "is_allowed"),
    [
        ([allow("*")], True),
        ([allow("admin:*", ALL_OF_S3)], True),
        ([{"Effect": "Allow", "Action": "admin:List*"}], True),
        ([allow("*"), deny("*", "arn:aws:s3:::secrets/*")], True),
        ([allow("*", ALL_OF_S3)], False),
        ([allow(["*", "admin:ServerInfo"], ALL_OF_S3)], False),
        ([allow(["admin:*", "s3:*"], "arn:aws:s3:::photos/*")], False),
        ([{"Effect": "Allow", "NotAction": "s3:DeleteBucket", "Resource": ALL_OF_S3}], False),
        ([{"Effect": "Allow", "NotAction": "iam:CreateUser", "Resource": "*"}], False),
        ([{"Effect": "Allow", "Action": "*", "NotResource": "arn:aws:s3:::secrets"}], False),
        ([allow("*"), deny("admin:*", "arn:aws:s3:::photos")], False),
        ([allow("*"), {"Effect": "Deny", "NotAction": ["s3:*", "iam:*"], "Resource": "*"}], False),
    ],
)
def test_admin_actions_need_an_explicit_or_unrestricted_allow(
    root: Caller, statements: list[Statement], is_allowed: bool
) -> None:
    """The statements are tested both as a user's policy and as the policy that limits an access key.

    Fails if `_covers` checks only the resources.
    """
    assert lists_groups(root.user(*statements)) == is_allowed
    assert lists_groups(root.key(root.user(allow("*")).name, *statements)) == is_allowed


@pytest.mark.parametrize("condition", [PAST, HERE, PLAIN])
def test_policy_conditions_apply_to_admin_actions(root: Caller, condition: dict[str, Any]) -> None:
    """Fails if `Permissions` does not supply the request's condition values."""
    assert lists_groups(root.user(allow("admin:*", Condition=condition)))
    assert not lists_groups(root.user(allow("*"), deny("admin:*", Condition=condition)))


@pytest.mark.full
def test_conditions_use_the_address_and_protocol_from_a_trusted_proxy(start_server: StartServer) -> None:
    """This also applies to tokens from `mc admin prometheus generate`. Fails if `current_request` ignores proxies."""
    port = free_port()
    server = start_server(
        "--server.admin_bind", f"127.0.0.1:{port}",
        environ={"BLEEPSTORE_SERVER_TRUSTED_PROXIES": "127.0.0.1", "BLEEPSTORE_OBSERVABILITY_METRICS_TOKEN": "t" * 32},
    )  # fmt: skip
    root = Caller(server.port, port, "root", Keys(server.access_key, server.secret_key))
    wanted = {"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}, "Bool": {"aws:SecureTransport": "true"}}
    user = root.user(allow("admin:*", Condition=wanted))
    bearer = f"Authorization: Bearer {scrape_token(user.keys.access_key, user.keys.secret_key)}"
    for address, protocol, is_allowed in (
        ("192.0.2.7", "https", True),
        ("192.0.2.7", "http", False),
        ("198.51.100.7", "https", False),
    ):
        headers = (("x-forwarded-for", address), ("x-forwarded-proto", protocol))
        assert lists_groups(replace(user, headers=headers)) == is_allowed
        scrape = wire.get("/metrics", bearer, *(f"{name}: {value}" for name, value in headers))
        assert wire.ask(server.port, scrape).status == (200 if is_allowed else 401)


# -- What IAM denies -----------------------------------------------------------------------------------------------

# Each row has a request and the IAM action whose denial must reject it. In the rows, "@" is a placeholder for the name
# shared by a user, a group and a policy, and "@-key" for the access key.
POLICY = document(allow("s3:GetObject"))
OURS = [
    ("ListUsers", "GET", "users", None),
    ("CreateUser", "POST", "users", {"name": "@2"}),
    ("AttachUserPolicy", "POST", "users", {"name": "@2", "policies": ["readonly"]}),
    ("AddUserToGroup", "POST", "users", {"name": "@2", "groups": ["@"]}),
    ("GetUser", "GET", "users/@", None),
    ("SimulatePrincipalPolicy", "GET", "users/@/access", None),
    ("UpdateUser", "PATCH", "users/@", {"enabled": True}),
    ("DeleteUser", "DELETE", "users/@", None),
    ("DeleteAccessKey", "DELETE", "users/@", None),
    ("DetachUserPolicy", "DELETE", "users/@", None),
    ("RemoveUserFromGroup", "DELETE", "users/@", None),
    ("UpdateAccessKey", "DELETE", "users/@/sessions", None),
    ("AttachUserPolicy", "PUT", "users/@/policies/readonly", None),
    ("DetachUserPolicy", "DELETE", "users/@/policies/@", None),
    ("ListGroups", "GET", "groups", None),
    ("CreateGroup", "POST", "groups", {"name": "@2"}),
    ("GetGroup", "GET", "groups/@", None),
    ("GetGroup", "GET", "groups/@/members", None),
    ("RemoveUserFromGroup", "PATCH", "groups/@", {"enabled": False}),
    ("DeleteGroup", "DELETE", "groups/@", None),
    ("AddUserToGroup", "PUT", "groups/@/members/@", None),
    ("RemoveUserFromGroup", "DELETE", "groups/@/members/@", None),
    ("AttachGroupPolicy", "PUT", "groups/@/policies/readonly", None),
    ("DetachGroupPolicy", "DELETE", "groups/@/policies/@", None),
    ("ListPolicies", "GET", "policies", None),
    ("GetPolicyVersion", "GET", "policies/@", None),
    ("ListEntitiesForPolicy", "GET", "policies/@/attachments", None),
    ("CreatePolicy", "PUT", "policies/@2", POLICY),
    ("CreatePolicyVersion", "PUT", "policies/@", POLICY),
    ("DeletePolicy", "DELETE", "policies/@", None),
    ("ListAccessKeys", "GET", "credentials", None),
    ("ListRoles", "GET", "roles", None),
    ("ListAccessKeys", "GET", "credentials/@-key", None),
    ("CreateAccessKey", "POST", "credentials", {"user": "@"}),
    ("UpdateAccessKey", "PATCH", "credentials/@-key", {"enabled": False}),
    ("CreateAccessKey", "PATCH", "credentials/@-key", {"secret_key": "another-secret"}),
    ("DeleteAccessKey", "DELETE", "credentials/@-key", None),
]
MINIOS = [
    ("ListUsers", "list-users", None),
    ("GetUser", "user-info?accessKey=@", None),
    ("DeleteUser", "remove-user?accessKey=@", None),
    ("UpdateUser", "set-user-status?accessKey=@&status=enabled", None),
    ("AddUserToGroup", "update-group-members", {"group": "@", "members": ["@"]}),
    ("CreateGroup", "update-group-members", {"group": "@2"}),
    ("RemoveUserFromGroup", "update-group-members", {"group": "@", "members": ["@"], "isRemove": True}),
    ("DeleteGroup", "update-group-members", {"group": "@", "isRemove": True}),
    ("ListGroups", "groups", None),
    ("GetGroup", "group?group=@", None),
    ("UpdateGroup", "set-group-status?group=@&status=disabled", None),
    ("CreatePolicy", "add-canned-policy?name=@2", POLICY),
    ("DeletePolicy", "remove-canned-policy?name=@", None),
    ("ListPolicies", "list-canned-policies", None),
    ("GetPolicy", "info-canned-policy?name=@", None),
    ("AttachUserPolicy", "set-user-or-group-policy?userOrGroup=@&policyName=@,readonly", None),
    ("DetachUserPolicy", "set-user-or-group-policy?userOrGroup=@&policyName=readonly", None),
    ("ListEntitiesForPolicy", "idp/builtin/policy-entities", None),
    ("DeleteAccessKey", "delete-service-account?accessKey=@-key", None),
    ("ListAccessKeys", "info-service-account?accessKey=@-key", None),
    ("ListAccessKeys", "info-access-key?accessKey=@-key", None),
    ("ListAccessKeys", "list-service-accounts?user=@", None),
    ("ListAccessKeys", "list-access-keys-bulk?all=true", None),
]
SEALED = [
    ("CreateUser", "add-user?accessKey=@2", {"secretKey": "another-secret"}),
    ("CreateAccessKey", "add-user?accessKey=@", {"secretKey": "another-secret"}),
    ("AttachGroupPolicy", "idp/builtin/policy/attach", {"group": "@", "policies": ["readonly"]}),
    ("DetachUserPolicy", "idp/builtin/policy/detach", {"user": "@", "policies": ["@"]}),
    ("CreateAccessKey", "add-service-account", {"targetUser": "@"}),
    ("CreateAccessKey", "update-service-account?accessKey=@-key", {"newSecretKey": "another-secret"}),
]


@pytest.fixture(scope="module")
def target(root: Caller) -> str:
    """Create a user, a group and a policy that all have the same name, and return the name."""
    name = new_name()
    done(root.admin("PUT", f"policies/{name}", POLICY))
    done(root.admin("POST", "groups", {"name": name}))
    done(root.admin("POST", "users", {"name": name, "policies": [name], "groups": [name]}))
    root.key(name, access_key=f"{name}-key")
    return name


def refuse(root: Caller, action: str, target: str, request: list[Any], *, is_minio: bool, **how: bool) -> None:
    caller = root.user(allow("*"), deny(f"iam:{action}"))
    answer = (caller.minio if is_minio else caller.admin)(*json.loads(json.dumps(request).replace("@", target)), **how)
    assert answer.status == 403
    assert f"iam:{action} on".encode() in answer.body


@pytest.mark.parametrize(("action", "method", "path", "fields"), OURS)
def test_denying_an_iam_action_blocks_the_equivalent_admin_operation(
    root: Caller, target: str, action: str, method: str, path: str, fields: Any
) -> None:
    """Fails if `Permissions.is_denied` returns False."""
    refuse(root, action, target, [method, path, fields], is_minio=False)


@pytest.mark.parametrize(
    ("action", "path", "fields"), [*MINIOS, *(pytest.param(*each, marks=pytest.mark.full) for each in SEALED)]
)
def test_denying_an_iam_action_blocks_the_equivalent_minio_admin_operation(
    root: Caller, target: str, action: str, path: str, fields: Any
) -> None:
    request = [OPERATIONS[path.partition("?")[0]].method, path, fields]
    refuse(root, action, target, request, is_minio=True, is_sealed=(action, path, fields) in SEALED)


def test_the_denial_tables_cover_every_identity_operation() -> None:
    """Every new operation needs a row in the tables above, unless IAM has no equivalent."""
    ours = {operation_of(method, f"/admin/{path}").name for _, method, path, _ in OURS}  # type: ignore[union-attr]
    kinds = ("/admin/users", "/admin/groups", "/admin/roles", "/admin/policies", "/admin/credentials")
    assert ours == {name for name, each in operations().items() if each.path.startswith(kinds) and "Quota" not in name}
    minios = {path.partition("?")[0] for _, path, _ in (*MINIOS, *SEALED)}
    assert set(OPERATIONS) - minios == {
        "datausageinfo",
        "trace",
        "del-config-kv",
        "get-config-kv",
        "set-config-kv",
        "info",
        "service",
        "set-bucket-quota",
        "get-bucket-quota",
        "set-remote-target",
        "list-remote-targets",
        "remove-remote-target",
        "temporary-account-info",
    }


def test_iam_denials_honour_resources_and_condition_keys(root: Caller) -> None:
    """A denial must not reject more requests in the admin API than it does in IAM."""
    boss = root.user(Path="/bosses/")
    tagged = root.user(**{"Tags.member.1.Key": "locked", "Tags.member.1.Value": "yes"})
    other = root.user()
    caller = root.user(
        allow("admin:*"),
        deny("iam:*", f"{IAM_ARN}user/bosses/*"),
        deny("iam:*", Condition={"StringEquals": {"iam:ResourceTag/locked": "yes"}}),
        deny("iam:Attach*", Condition={"ArnNotEquals": {"iam:PolicyARN": f"{BUILT_IN}readonly"}}),
    )
    for user, policy, status in (
        (boss, "readonly", 403),
        (tagged, "readonly", 403),
        (other, "readwrite", 403),
        (other, "readonly", 200),
    ):
        assert caller.admin("PUT", f"users/{user.name}/policies/{policy}").status == status
        assert (
            caller.minio("PUT", f"set-user-or-group-policy?userOrGroup={user.name}&policyName={policy}").status
            == status
        )
    listed = {each["user"] for each in caller.admin("GET", "credentials").json["credentials"]}
    assert listed & {boss.name, tagged.name, other.name} == {other.name}
