"""Users, groups, policies and access keys that are changed through the admin API and then used with S3."""

from __future__ import annotations

import pytest
from botocore.exceptions import ClientError

from tests.api.admin.api import Admin, Keys
from tests.api.admin.conftest import CONFIGURED, client_of, user_with
from tests.support.servers import RunningServer


def may_list(server: RunningServer, keys: Keys, bucket: str) -> bool:
    try:
        client_of(server, keys).list_objects_v2(Bucket=bucket)
    except ClientError as error:
        if error.response["Error"]["Code"] not in ("AccessDenied", "InvalidAccessKeyId"):
            raise
        return False
    return True


def test_policy_and_status_changes_apply_to_a_users_next_request(
    admin: Admin, administered: RunningServer, name: str
) -> None:
    """Each change applies to the next request, whichever worker handles it."""
    administered.client().create_bucket(Bucket=name)
    keys = user_with(admin, name)
    assert not may_list(administered, keys, name)
    admin.ask("PUT", f"/admin/users/{name}/policies/readwrite")
    assert all(may_list(administered, keys, name) for _ in range(4))
    admin.ask("PATCH", f"/admin/users/{name}", {"enabled": False})
    assert not any(may_list(administered, keys, name) for _ in range(4))
    admin.ask("PATCH", f"/admin/users/{name}", {"enabled": True})
    admin.ask("PATCH", f"/admin/credentials/{keys.access_key}", {"enabled": False})
    assert not may_list(administered, keys, name)
    assert admin.ask("DELETE", f"/admin/users/{name}").status == 204
    assert admin.ask("GET", f"/admin/credentials/{keys.access_key}").status == 404


def test_group_members_inherit_the_groups_policies(admin: Admin, administered: RunningServer, name: str) -> None:
    administered.client().create_bucket(Bucket=name)
    admin.ask("POST", "/admin/groups", {"name": name})
    admin.ask("PUT", f"/admin/groups/{name}/policies/readwrite")
    admin.ask("POST", "/admin/users", {"name": name, "groups": [name]})
    made = admin.ask("POST", "/admin/credentials", {"user": name}).body
    keys = Keys(made["access_key"], made["secret_key"])
    assert may_list(administered, keys, name)
    assert admin.ask("DELETE", f"/admin/groups/{name}").code == "DeleteConflict"
    admin.ask("DELETE", f"/admin/groups/{name}/members/{name}")
    assert not may_list(administered, keys, name)


def test_an_access_key_is_limited_by_its_policy_and_its_secret_is_shown_once(
    admin: Admin, administered: RunningServer, name: str
) -> None:
    s3 = administered.client()
    s3.create_bucket(Bucket=name)
    s3.put_object(Bucket=name, Key="k", Body=b"x")
    admin.ask("POST", "/admin/users", {"name": name, "policies": ["readwrite"]})
    policy = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*"}]}
    given = {"user": name, "access_key": f"{name}-key", "secret_key": "chosen-by-the-caller", "policy": policy}
    made = admin.ask("POST", "/admin/credentials", given).body
    assert (made["access_key"], made["secret_key"]) == (f"{name}-key", "chosen-by-the-caller")
    keys = Keys(made["access_key"], made["secret_key"])
    assert client_of(administered, keys).get_object(Bucket=name, Key="k")["Body"].read() == b"x"
    assert not may_list(administered, keys, name)
    found = admin.ask("GET", f"/admin/credentials/{keys.access_key}").body
    assert found.pop("last_use")
    assert found == {field: value for field, value in made.items() if field != "secret_key"}
    admin.ask("PATCH", f"/admin/credentials/{keys.access_key}", {"policy": None})
    assert may_list(administered, keys, name)
    admin.ask("PATCH", f"/admin/credentials/{keys.access_key}", {"secret_key": "another-secret"})
    assert may_list(administered, Keys(keys.access_key, "another-secret"), name)
    assert keys.secret_key not in administered.log()


def test_key_expiry_can_be_set_and_cleared(admin: Admin, name: str) -> None:
    keys = user_with(admin, name)
    path = f"/admin/credentials/{keys.access_key}"
    assert admin.ask("PATCH", path, {"expires": "2099-12-31T23:59:59Z"}).body["expires"] == "2099-12-31T23:59:59.000Z"
    assert admin.ask("PATCH", path, {"label": "nightly"}).body["expires"] == "2099-12-31T23:59:59.000Z"
    assert admin.ask("PATCH", path, {"expires": None}).body["expires"] is None
    for wrong in ("2001-01-01T00:00:00Z", "tomorrow", 5, ""):
        assert admin.ask("PATCH", path, {"expires": wrong}).code == "ValidationError"


def test_user_listings_are_paginated_in_name_order(admin: Admin, name: str) -> None:
    names = [f"{name}-{number}" for number in range(5)]
    for each in names:
        admin.ask("POST", "/admin/users", {"name": each})
    seen, after = list[str](), f"{name}-"
    while after:
        page = admin.ask("GET", f"/admin/users?limit=2&after={after}").body
        seen += [each["name"] for each in page["users"]]
        after = page["next"] if page["next"] and page["next"].startswith(name) else ""
    assert [each for each in seen if each.startswith(name)] == names
    everybody = [each["name"] for each in admin.ask("GET", "/admin/users").body["users"]]
    assert everybody == sorted(everybody)
    assert {"carl", "root", *names} <= set(everybody)


def test_a_user_with_many_access_keys_can_be_deleted(admin: Admin, name: str) -> None:
    """The user and their keys together are more records than one commit can change."""
    admin.ask("POST", "/admin/users", {"name": name, "policies": ["readonly", "readwrite"]})
    made = [admin.ask("POST", "/admin/credentials", {"user": name}).body["access_key"] for _ in range(40)]
    assert admin.ask("POST", "/admin/credentials", {"user": name}).code == "LimitExceeded"
    assert admin.ask("DELETE", f"/admin/users/{name}").status == 204
    assert {admin.ask("GET", f"/admin/credentials/{key}").status for key in made} == {404}


def test_configured_identities_and_built_in_policies_cannot_be_modified(admin: Admin) -> None:
    for method, path in (
        ("PATCH", "/admin/users/carl"),
        ("DELETE", "/admin/users/carl"),
        ("DELETE", "/admin/users/root"),
        ("PUT", "/admin/users/carl/policies/readonly"),
        ("DELETE", f"/admin/credentials/{CONFIGURED.access_key}"),
        ("DELETE", "/admin/policies/readonly"),
    ):
        answer = admin.ask(method, path, {"enabled": False} if method == "PATCH" else None)
        assert answer.code == "UnmodifiableEntity", (method, path)


@pytest.mark.parametrize(
    ("body", "message"),
    [
        (b'{"name": "x"', "The body is not JSON"),
        (b"[]", "The body is not a JSON object."),
        (b'{"nmae": "x"}', "did you mean name?"),
        (b'{"name": 5}', "name has to be a string."),
        (b"{}", "The field name is missing."),
        (b'{"name": "a b"}', "letters, digits and characters of"),
        (b'{"name": "x", "policies": "readonly"}', "policies has to be a list of strings."),
        (b'{"name": "x", "policies": ["no-such"]}', "no-such does not exist"),
        (b'{"name": "x\xff"}', "is not UTF-8 text"),
        (b"[" * 100_000, "The body is not JSON"),
    ],
)
def test_an_invalid_body_is_rejected_with_the_reason(admin: Admin, body: bytes, message: str) -> None:
    answer = admin.ask("POST", "/admin/users", body)
    assert answer.status in (400, 404)
    assert message in answer.body["message"]


def test_a_body_may_be_utf8_with_a_bom_or_utf16(admin: Admin, name: str) -> None:
    text = '{"Version": "2012-10-17",\r\n "Statement": [{"Effect": "Allow", "Action": "s3:*", "Resource": "*"}]}\r\n'
    for encoding in ("utf-8-sig", "utf-16"):
        assert admin.ask("PUT", f"/admin/policies/{name}", text.encode(encoding)).status == 200


def test_oversized_bodies_wrong_methods_and_invalid_parameters_are_rejected(admin: Admin) -> None:
    assert admin.ask("POST", "/admin/users", bytes(300_000)).status == 413
    answer = admin.ask("PUT", "/admin/users")
    assert (answer.status, answer.headers["Allow"]) == (405, "GET, HEAD, POST")
    assert admin.ask("GET", "/admin/users?limt=1").body["message"].endswith("did you mean limit?")
    for limit in ("0", "1001", "x", "-1", "%C2%B2"):
        assert admin.ask("GET", f"/admin/users?limit={limit}").status == 400
