"""Who may use the administration API, and on which listener it is served."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.api.admin.api import Admin, Keys, Operation, operations, signed
from tests.api.admin.conftest import CONFIGURED, ROOT, TOKEN, user_with
from tests.api.s3 import raw
from tests.conftest import StartServer
from tests.support.ports import free_port
from tests.support.servers import RunningServer
from tests.system.server.clocked import Clock


def target_of(operation: Operation) -> str:
    """Return a path for the operation that would do harm if an unauthorised request succeeded."""
    return re.sub(r"{\w+}", "readwrite" if "/policies/" in operation.path else "carl", operation.path)


def ask_all(admin: Admin, keys: Keys | None) -> dict[str, int]:
    """Call every operation with an empty JSON object, and return the statuses. The bodies name no existing resource."""
    headers = {} if keys is None else None
    return {
        each.name: admin.ask(each.method, target_of(each), b"" if each.method == "GET" else b"{}", keys=keys, headers=headers).status
        for each in operations().values()
    }  # fmt: skip


def test_every_operation_rejects_an_unsigned_request(admin: Admin) -> None:
    """S-26. Paths that do not exist return the same error."""
    assert set(ask_all(admin, None).values()) == {401}
    for path in ("/admin/", "/admin/nothing", "/admin/users/x/y/z"):
        answer = admin.ask("GET", path, headers={})
        assert (answer.status, answer.headers["WWW-Authenticate"]) == (401, 'Bearer realm="administration"')


def test_s3_users_are_denied_every_admin_operation(admin: Admin, name: str) -> None:
    """S-26. This covers users defined in the configuration and users with full access to S3."""
    for keys in (CONFIGURED, user_with(admin, name, "readwrite", "AmazonS3FullAccess")):
        assert set(ask_all(admin, keys).values()) == {403}


def test_a_policy_allows_its_actions_and_no_others(admin: Admin, name: str) -> None:
    statuses = ask_all(admin, user_with(admin, name, "diagnostics"))
    allowed = {operation for operation, status in statuses.items() if status != 403}
    of_cluster = {"GetClusterStatus", "ListClusterNodes", "GetRaftStats"}
    assert allowed == {"GetStatus", "GetMetrics", "GetStorageStatus", "GetStorageStats", "GetFeedStatus", *of_cluster}


@pytest.mark.ci
@pytest.mark.parametrize("policy", ["consoleAdmin", "AdministratorAccess"])
def test_an_administrator_may_do_everything_but_what_is_reserved_for_root(admin: Admin, name: str, policy: str) -> None:
    keys = user_with(admin, name, policy)
    denied = {operation for operation, status in ask_all(admin, keys).items() if status == 403}
    assert denied == {"GetState", "FindMissingSeeds", "PutSeed"}  # they would give away secrets, or bypass policies
    assert admin.ask("POST", "/admin/credentials", {"user": "root"}, keys=keys).code == "AccessDenied"
    made = admin.ask("POST", "/admin/credentials", {"user": "root"}, keys=ROOT).body["access_key"]
    for method in ("PATCH", "DELETE"):
        assert admin.ask(method, f"/admin/credentials/{made}", keys=keys).status == 403
    assert admin.ask("DELETE", f"/admin/credentials/{made}").status == 204


def test_creating_a_user_with_policies_or_groups_needs_extra_permissions(admin: Admin, name: str) -> None:
    policy = {"Statement": {"Effect": "Allow", "Action": "admin:CreateUser"}, "Version": "2012-10-17"}
    assert admin.ask("PUT", f"/admin/policies/{name}", policy).status == 200
    keys = user_with(admin, name, name)
    for more in ({"policies": ["consoleAdmin"]}, {"groups": ["any"]}):
        assert admin.ask("POST", "/admin/users", {"name": f"{name}2", **more}, keys=keys).status == 403
    assert admin.ask("POST", "/admin/users", {"name": f"{name}2"}, keys=keys).status == 201


def test_a_root_key_with_a_policy_is_limited_to_that_policy(admin: Admin) -> None:
    policy = {"Statement": {"Effect": "Allow", "Action": "admin:ListUsers"}, "Version": "2012-10-17"}
    made = admin.ask("POST", "/admin/credentials", {"user": "root", "policy": policy}).body
    keys = Keys(made["access_key"], made["secret_key"])
    assert admin.ask("GET", "/admin/users", keys=keys).status == 200
    assert admin.ask("GET", "/admin/groups", keys=keys).status == 403
    assert admin.ask("POST", "/admin/credentials", {"user": "root"}, keys=keys).status == 403


@pytest.mark.parametrize(
    "authorization", ["Bearer", "Bearer ", f"Bearer {TOKEN[:-1]}", f"Bearer {TOKEN}x", "bearer wrong", "Bearer \xff"]
)
def test_a_wrong_token_is_refused(admin: Admin, authorization: str) -> None:
    assert admin.ask("GET", "/admin/status", headers={"Authorization": authorization}).status == 401


def test_wrong_tokens_are_rate_limited_but_the_correct_token_is_not(start_server: StartServer, tmp_path: Path) -> None:
    port = free_port()
    limit = ("--server.limits.address_failures_per_min", "2", "--auth.admin_token", TOKEN)
    start_server("--server.admin_bind", f"127.0.0.1:{port}", *limit, **Clock(tmp_path).fields)
    guesser = Admin(port, "a-guess")
    answers = [guesser.ask("GET", "/admin/users") for _ in range(3)]
    assert [each.status for each in answers] == [401, 401, 503]
    assert int(answers[-1].headers["Retry-After"]) > 0
    assert Admin(port, TOKEN).ask("GET", "/admin/users").status == 200


def test_a_signature_covers_the_body(admin: Admin, name: str) -> None:
    url = f"http://127.0.0.1:{admin.port}/admin/groups"
    headers = signed("POST", url, b'{"name": "other"}', ROOT)
    assert admin.ask("POST", "/admin/groups", {"name": name}, headers=headers).code == "XAmzContentSHA256Mismatch"
    assert admin.ask("POST", "/admin/groups", {"name": name}, keys=Keys(ROOT.access_key, "wrong")).status == 403
    assert admin.ask("GET", f"/admin/groups/{name}").status == 404


def test_without_a_token_only_signed_requests_work(start_server: StartServer) -> None:
    """An empty bearer token must not match the unset token."""
    port = free_port()
    start_server("--server.admin_bind", f":{port}", "--metadata.engine", "sqlite")
    other = Admin(port, "")
    for authorization in ("Bearer", "Bearer ", "Bearer x"):
        assert other.ask("GET", "/admin/status", headers={"Authorization": authorization}).status == 401
    assert other.ask("GET", "/admin/status", keys=ROOT).body["status"] == "ok"


def test_admin_is_an_ordinary_bucket_name_on_the_s3_port(administered: RunningServer, admin: Admin) -> None:
    answer = raw.request(administered, "GET", "/admin/users")
    assert (answer.status, b"NoSuchBucket" in answer.body) == (404, True)
    administered.client().create_bucket(Bucket="admin")
    administered.client().put_object(Bucket="admin", Key="users", Body=b"an object")
    assert raw.request(administered, "GET", "/admin/users").body == b"an object"
    assert admin.ask("GET", "/admin/users").body["users"]
    assert admin.ask("GET", "/docs/admin.json", headers={}).status == 200


@pytest.mark.parametrize("path", ["/", "/photos", "/photos/k", "//admin/users", "/%61dmin/users", "/metrics", "/admin"])
def test_the_admin_listener_does_not_serve_s3_paths(admin: Admin, path: str) -> None:
    for method in ("GET", "PUT", "POST", "DELETE"):
        assert admin.ask(method, path).status == (302 if (method, path) == ("GET", "/") else 404)
