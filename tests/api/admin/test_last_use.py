"""The last use of access keys and roles, in IAM, the admin API, the command and the console."""

from __future__ import annotations

import json
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import requests

from tests.api.admin.api import Admin, Keys
from tests.api.admin.callers import Caller, allow, deny, done, element
from tests.api.console.site import ConsoleServer, settings
from tests.conftest import StartServer
from tests.support import grpc_client, signing
from tests.support.commands import administered as with_admin, command
from tests.support.metrics import scrape_token
from tests.support.ports import free_port
from tests.support.servers import RunningServer, boto_client
from tests.support.waiting import PATIENCE_S, wait_until
from tests.support.watchers import root_of
from tests.system.server import wire

pytestmark = pytest.mark.full


def use_of(root: Caller, caller: Caller) -> Any:
    return done(root.admin("GET", f"credentials/{caller.keys.access_key}")).json["last_use"]


def tracking(server: RunningServer) -> Caller:
    root = root_of(server)
    wait_until(lambda: use_of(root, root)["tracked_since"], "tracking to begin")
    return root


def test_every_interface_counts_and_a_clean_restart_keeps_the_uses(start_server: StartServer, tmp_path: Path) -> None:
    grpc_port = free_port()
    environ = settings(tmp_path) | {"BLEEPSTORE_OBSERVABILITY_METRICS_TOKEN": "t" * 32}
    server = start_server("--server.grpc_bind", f"127.0.0.1:{grpc_port}", workers=2, environ=environ)
    root = tracking(server)
    done(root.s3("PUT", "/bucket"))

    def pair(user: Caller) -> Keys:
        return Keys(user.keys.access_key, user.keys.secret_key)

    def form(user: Caller) -> None:
        post = boto_client(server.endpoint, *pair(user)).generate_presigned_post("bucket", "key")
        requests.post(post["url"], post["fields"], files={"file": b"data"}, timeout=PATIENCE_S)

    def grpc(user: Caller) -> None:
        with grpc_client.connect(grpc_port, *pair(user)) as client:
            client.put("bucket", "key")

    def scrape(user: Caller) -> None:
        wire.ask(user.port, wire.get("/metrics", f"Authorization: Bearer {scrape_token(*pair(user))}"))

    ways: list[tuple[str, Callable[[Caller], object]]] = [
        ("s3", lambda user: user.s3("DELETE", "/bucket")),  # which is denied, but authenticated
        ("s3", lambda user: wire.ask(user.port, signing.presign(signing.Draft("GET", "/bucket/a"), user.keys).wire())),
        ("s3", form),
        ("s3", grpc),
        ("iam", lambda user: user.iam("ListUsers")),
        ("sts", lambda user: user.sts("GetCallerIdentity")),
        ("admin", lambda user: user.admin("GET", "users")),
        ("admin", lambda user: user.minio("GET", "groups")),
        ("metrics", scrape),
        ("console", lambda user: ConsoleServer(server).client(pair(user))),
    ]
    users = [root.user(allow("s3:PutObject")) for _ in ways]
    for user, (_, use) in zip(users, ways, strict=True):
        assert use_of(root, user)["state"] == "never"
        use(user)
    unused = root.user()
    assert not replace(unused, keys=signing.Keys(unused.keys.access_key, "a-wrong-secret")).is_valid

    assert server.terminate() == 0
    server.start()
    assert [use_of(root, user)["service"] for user in users] == [service for service, _ in ways]
    assert use_of(root, unused)["state"] == "never"
    page = ConsoleServer(server).client().get("/keys").text
    assert "(metrics)" in page
    assert "(console)" in page
    owner = root.user(allow("iam:*"))
    root.key(owner.name)
    assert "No use recorded" in ConsoleServer(server).client(pair(owner)).get("/connect").text


def test_iam_and_the_command_show_keys_and_roles(administered: RunningServer, admin: Admin, root: Caller) -> None:
    tracking(administered)
    user, used, idle = root.user(allow("sts:*")), root.role(), root.role()
    key, (used_name, idle_name) = user.keys.access_key, (each.rpartition("/")[2] for each in (used, idle))
    assert element(root.iam("GetAccessKeyLastUsed", AccessKeyId=key), "ServiceName") == "N/A"
    assert "never" in command(administered, "admin", "keys", "list", "--user", user.name)[0]
    user.assume(used)

    wait_until(lambda: element(root.iam("GetAccessKeyLastUsed", AccessKeyId=key), "LastUsedDate"), "the key's use")
    wait_until(lambda: element(root.iam("GetRole", RoleName=used_name), "LastUsedDate"), "the role's use")
    wait_until(
        lambda: element(root.iam("GetAccountAuthorizationDetails", **{"Filter.member.1": "Role"}), "Region"), "it"
    )
    assert b"<RoleLastUsed></RoleLastUsed>" in root.iam("GetRole", RoleName=idle_name).body

    def states() -> dict[str, str]:
        return {each["name"]: each["last_use"]["state"] for each in admin.ask("GET", "/admin/roles").body["roles"]}

    wait_until(lambda: (states()[used_name], states()[idle_name]) == ("used", "never"), "the roles' states")
    assert idle_name in command(administered, "admin", "roles", "list")[0]
    wait_until(
        lambda: element(root.iam("GetAccessKeyLastUsed", AccessKeyId=root.keys.access_key), "LastUsedDate"), "root"
    )
    assert element(root.iam("GetAccessKeyLastUsed", AccessKeyId="carl-key"), "UserName") == "carl"
    assert use_of(root.user(allow("*"), deny("iam:GetAccessKeyLastUsed")), user) is None


def test_a_new_key_or_role_does_not_inherit_but_a_changed_key_keeps_its_use(start_server: StartServer) -> None:
    root = tracking(start_server(environ=with_admin()))
    key = root.key(root.user().name, access_key="the-key")
    assert key.is_valid
    assert root.user(allow("sts:*")).assume(root.role(name="the-role")).is_valid
    done(root.admin("PATCH", "credentials/the-key", {"enabled": False, "secret_key": "another-secret"}))
    assert use_of(root, key)["state"] == "used"
    done(root.admin("DELETE", "credentials/the-key"))
    done(root.iam("DeleteRole", RoleName="the-role"))
    root.role(name="the-role")
    assert use_of(root, root.key(key.name, access_key="the-key"))["state"] == "never"
    assert root.admin("GET", "roles").json["roles"][0]["last_use"]["state"] == "never"


def test_a_read_only_server_records_nothing_and_sessions_count_for_their_key_or_role(
    start_server: StartServer, tmp_path: Path
) -> None:
    """The sessions are made while the store is read-only, so only their own requests can be recorded."""
    users = json.dumps([{"name": "carl", "access_key": "carl-key", "secret_key": "carl-secret-0123456789"}])
    server = start_server(environ=settings(tmp_path) | {"BLEEPSTORE_AUTH_USERS": users})
    root = tracking(server)
    owner, assumer, role = root.user(), root.user(allow("sts:*")), root.role(name="the-role")

    def restart(*flags: str) -> None:
        assert server.terminate() == 0
        server.args = flags
        server.start()

    restart("--server.read_only", "true")
    assert use_of(root, owner) == {"state": "unknown", "time": None, "service": None, "tracked_since": None}
    sessions = owner.session("GetSessionToken"), assumer.assume(role)
    restart()
    assert use_of(root, owner)["time"] is None
    for each in sessions:
        each.s3("GET", "/")
    assert (use_of(root, owner)["service"], use_of(root, assumer)["service"]) == ("s3", None)
    assert "(s3)" in ConsoleServer(server).client().get("/roles").text
    assert "not since 20" in command(server, "admin", "keys", "show", "carl-key")[0]
