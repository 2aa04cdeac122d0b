"""Tests that only administrators can use MinIO's admin API, and that its requests are bounded (S-26)."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterator
from typing import Any, NamedTuple

import boto3
import pytest
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from botocore.httpsession import URLLib3Session

from bleepstore.admin.minio.call import BODY_MAX_BYTES
from bleepstore.admin.minio.operations import OPERATIONS
from bleepstore.admin.minio.targets import LINE_MAX_CHARS
from bleepstore.auth import minio_messages as minio_sealing
from bleepstore.domain.identities import new_secret
from tests.support.servers import RunningServer

POLICY = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": ["s3:*"], "Resource": ["*"]}]}
QUERY = "?accessKey=ann&user=ann&group=g&status=enabled&name=p&policyName=consoleAdmin&userOrGroup=ann&action=stop"


class Key(NamedTuple):
    access: str
    secret: str


def ask(server: RunningServer, key: Key, method: str, path: str, body: bytes = b"") -> tuple[int, dict[str, Any]]:
    """Send a request as `mc` does, signed with an empty region."""
    url = f"{server.endpoint}/minio/admin/v3/{path}"
    headers = {"x-amz-content-sha256": hashlib.sha256(body).hexdigest()}
    request = AWSRequest(method, url, data=body, headers=headers)
    SigV4Auth(Credentials(*key), "s3", "").add_auth(request)
    answer = URLLib3Session().send(request.prepare())
    is_json = answer.headers.get("content-type") == "application/json"
    return answer.status_code, json.loads(answer.content) if is_json else {}


@pytest.fixture(scope="module")
def root(server: RunningServer) -> Key:
    return Key(server.access_key, server.secret_key)


@pytest.fixture(scope="module")
def ann(server: RunningServer, root: Key) -> Iterator[Key]:
    """A user who may do everything in all buckets, and nothing else."""
    iam = boto3.client(
        "iam", endpoint_url=server.endpoint, region_name="us-east-1", aws_access_key_id=root.access,
        aws_secret_access_key=root.secret,
    )  # fmt: skip
    iam.create_user(UserName="ann")
    iam.put_user_policy(UserName="ann", PolicyName="s3", PolicyDocument=json.dumps(POLICY))
    made = iam.create_access_key(UserName="ann")["AccessKey"]
    yield Key(made["AccessKeyId"], made["SecretAccessKey"])
    ask(server, root, "DELETE", "remove-user?accessKey=ann")


@pytest.fixture(scope="module")
def promotion(ann: Key) -> bytes:
    """A body that would make ann an administrator. Encrypting it is slow on purpose."""
    return minio_sealing.seal(b'{"user":"ann","policies":["consoleAdmin"]}', ann.secret)


@pytest.mark.parametrize("path", [*OPERATIONS, "help-config-kv", "no-such-operation", ""])
def test_user_with_only_s3_permissions_is_denied_every_admin_operation(
    server: RunningServer, ann: Key, promotion: bytes, path: str
) -> None:
    operation = OPERATIONS.get(path)
    methods = ("GET", "PUT", "POST", "DELETE") if operation is None else (operation.method,)
    for method in methods:
        body = promotion if method != "GET" else b""
        status, error = ask(server, ann, method, path + QUERY, body)
        assert (status, error["Code"]) == (403, "AccessDenied")


def test_invalid_credentials_get_the_same_403_for_known_and_unknown_operations(
    server: RunningServer, root: Key
) -> None:
    for key, code in (
        (Key(root.access, "wrong"), "SignatureDoesNotMatch"), (Key("nobody", "wrong"), "InvalidAccessKeyId"),
    ):  # fmt: skip
        for path in ("info", "no-such-operation"):
            status, error = ask(server, key, "GET", path)
            assert (status, error["Code"]) == (403, code)


@pytest.mark.ci
@pytest.mark.parametrize(
    ("body", "said"),
    [
        (b"", "not encrypted"),
        (b"{}", "not encrypted"),
        pytest.param(
            minio_sealing.seal(b'{"secretKey":"long-enough"}', "another secret"),
            "not encrypted",
            id="of another secret",
        ),
        (None, "not JSON"),
        (b"[]", "not a JSON object"),
        (b'{"secretKey":7}', "secretKey is not a string"),
        (b'{"secretKey":"short"}', "8 to 128"),
        (b'{"secretKey":"long-enough","status":"maybe"}', "enabled or disabled"),
        (b"[" * 100_000, "not JSON"),
    ],
)
def test_invalid_body_is_rejected_with_the_reason(
    server: RunningServer, root: Key, body: bytes | None, said: str
) -> None:
    is_plain = said == "not encrypted"
    sent = (body or b"") if is_plain else minio_sealing.seal(body or b"\xff{", root.secret)
    status, error = ask(server, root, "PUT", "add-user?accessKey=odd", sent)
    assert status == 400
    assert said in error["Message"] or (body is None and "cannot be read" in error["Message"])


REMOTE = {"type": "replication", "credentials": {}}


@pytest.mark.full
@pytest.mark.parametrize(
    ("path", "fields", "said"),
    [
        ("add-user?accessKey=odd", {"secretKey": "long-enough", "policy": "readonly"}, "policy"),
        ("update-group-members", {"group": "odd", "groupStatus": "disabled"}, "groupStatus"),
        ("set-remote-target?bucket=b&proxy=true&update=true", REMOTE, "proxy"),
        ("set-remote-target?bucket=b", REMOTE | {"insecureTLS": True}, "insecureTLS"),
        ("set-remote-target?bucket=b", REMOTE | {"credentials": {"sessionToken": "t"}}, "sessionToken"),
    ],
)
def test_a_field_that_cannot_be_honoured_is_refused(
    server: RunningServer, root: Key, path: str, fields: dict[str, Any], said: str
) -> None:
    body = json.dumps(fields).encode()
    status, error = ask(server, root, "PUT", path, body if "group" in path else minio_sealing.seal(body, root.secret))
    assert status == 501
    assert said in error["Message"]


def test_oversized_body_is_rejected(server: RunningServer, root: Key) -> None:
    status, error = ask(server, root, "PUT", "add-user?accessKey=odd", b"x" * (BODY_MAX_BYTES + 1))
    assert (status, error["Code"]) == (400, "MaxMessageLengthExceeded")


@pytest.mark.full
def test_a_setting_is_one_line_of_limited_length(server: RunningServer, root: Key) -> None:
    line = "notify_webhook:long comment="
    for text, said in (
        (line.ljust(LINE_MAX_CHARS, "x"), "endpoint is missing"),
        (line.ljust(LINE_MAX_CHARS + 1, "x"), "one line of at most"),
        (f"{line}\n{line}", "one line of at most"),
    ):
        status, error = ask(server, root, "PUT", "set-config-kv", minio_sealing.seal(text.encode(), root.secret))
        assert (status, said in error["Message"]) == (400, True), error


@pytest.mark.full
def test_a_restart_needs_its_own_permission(server: RunningServer, root: Key) -> None:
    operator = Key("operator", new_secret())
    body = minio_sealing.seal(json.dumps({"secretKey": operator.secret}).encode(), root.secret)
    assert ask(server, root, "PUT", "add-user?accessKey=operator", body)[0] == 200
    for action, status in (("admin:ServiceStop", 403), ("admin:ServiceRestart", 200)):
        policy = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": [action]}]}
        assert ask(server, root, "PUT", "add-canned-policy?name=service", json.dumps(policy).encode())[0] == 200
        assert ask(server, root, "PUT", "set-user-or-group-policy?userOrGroup=operator&policyName=service")[0] == 200
        assert ask(server, operator, "POST", "service?action=restart")[0] == status
    assert ask(server, root, "DELETE", "remove-user?accessKey=operator")[0] == 200
    assert ask(server, root, "DELETE", "remove-canned-policy?name=service")[0] == 200


def test_missing_parameter_and_wrong_method_are_rejected(server: RunningServer, root: Key) -> None:
    assert ask(server, root, "GET", "user-info")[1]["Message"] == "The parameter accessKey is missing."
    assert ask(server, root, "POST", "user-info?accessKey=x")[0] == 405


def test_permission_to_disable_users_does_not_allow_enabling_them(server: RunningServer, root: Key) -> None:
    """If a route can perform either of two actions, the caller needs permission for the one that is requested."""
    secret = new_secret()
    policy = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": ["admin:DisableUser"]}]}
    assert ask(server, root, "PUT", "add-canned-policy?name=disables", json.dumps(policy).encode())[0] == 200
    body = minio_sealing.seal(json.dumps({"secretKey": secret}).encode(), root.secret)
    for user in ("guard", "guarded"):
        assert ask(server, root, "PUT", f"add-user?accessKey={user}", body)[0] == 200
    assert ask(server, root, "PUT", "set-user-or-group-policy?userOrGroup=guard&policyName=disables")[0] == 200
    guard = Key("guard", secret)
    assert ask(server, guard, "PUT", "set-user-status?accessKey=guarded&status=disabled")[0] == 200
    assert ask(server, guard, "PUT", "set-user-status?accessKey=guarded&status=enabled")[0] == 403
    for user in ("guard", "guarded"):
        assert ask(server, root, "DELETE", f"remove-user?accessKey={user}")[0] == 200
    assert ask(server, root, "DELETE", "remove-canned-policy?name=disables")[0] == 200
