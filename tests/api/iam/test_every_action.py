"""Every IAM action requires the permission of the same name, and no input causes a server error."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any
from urllib.parse import urlencode

import botocore.session
import pytest
from hypothesis import HealthCheck, given, settings, strategies as st

from bleepstore.iam.actions import ACTIONS
from tests.api.iam.conftest import Account, User, policy, running

pytestmark = pytest.mark.ci

ARN = "arn:aws:iam::000000000000"
NAMES = sorted(name for name, action in ACTIONS.items() if action.service == "iam")
MODEL = botocore.session.get_session().get_service_model("iam")
TRUST = {"Effect": "Allow", "Principal": {"AWS": f"{ARN}:root"}, "Action": "sts:AssumeRole"}

# A value for each parameter that an action requires.
VALUES = {
    "AccessKeyId": "AKIAAAAAAAAAAAAAAAAA",
    "ActionNames.member.1": "s3:GetObject",
    "AssumeRolePolicyDocument": json.dumps({"Version": "2012-10-17", "Statement": TRUST}),
    "ClientID": "c",
    "Description": "d",
    "GroupName": "absent",
    "OpenIDConnectProviderArn": f"{ARN}:oidc-provider/absent.example",
    "PermissionsBoundary": f"{ARN}:policy/absent",
    "PolicyArn": f"{ARN}:policy/absent",
    "PolicyDocument": policy("s3:*"),
    "PolicyInputList.member.1": policy("s3:*"),
    "PolicyName": "absent",
    "PolicySourceArn": f"{ARN}:user/absent",
    "RoleName": "absent",
    "Status": "Active",
    "TagKeys.member.1": "k",
    "Tags.member.1.Key": "k",
    "Tags.member.1.Value": "v",
    "ThumbprintList.member.1": "0" * 40,
    "Url": "https://absent.example",
    "UserName": "absent",
    "VersionId": "v1",
}


def form(action: str) -> dict[str, str]:
    """Return a form with the action's required parameters."""
    shape = MODEL.operation_model(action).input_shape
    required = () if shape is None else shape.required_members
    given = {name: value for name, value in VALUES.items() if name.partition(".")[0] in required}
    assert {name.partition(".")[0] for name in given} == set(required), action
    return {"Action": action, "Version": "2010-05-08", **given}


@pytest.fixture(scope="module")
def account(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Account]:
    """Run a separate server, because these tests call every action with arbitrary input."""
    with running(tmp_path_factory.mktemp("every")) as found:
        yield found


@pytest.fixture(scope="module")
def user(account: Account) -> User:
    return account.user()


@pytest.mark.parametrize("action", NAMES)
def test_an_action_needs_its_own_permission_and_no_other(account: Account, user: User, action: str) -> None:
    def allow(statements: list[dict[str, Any]]) -> None:
        document = json.dumps({"Version": "2012-10-17", "Statement": statements})
        account.root.put_user_policy(UserName=user.name, PolicyName="one", PolicyDocument=document)

    everything = {"Effect": "Allow", "Action": "*", "Resource": "*"}
    allow([everything, {"Effect": "Deny", "Action": f"iam:{action}", "Resource": "*"}])
    refused = account.ask(urlencode(form(action)).encode(), user.keys)
    assert (refused.status, b"<Code>AccessDenied</Code>" in refused.body) == (403, True), refused.body
    allow([{"Effect": "Allow", "Action": f"iam:{action}", "Resource": "*"}])
    allowed = account.ask(urlencode(form(action)).encode(), user.keys)
    assert allowed.status in (200, 400, 404, 409), allowed.body
    assert b"must contain the parameter" not in allowed.body


ODD = st.one_of(
    st.text(max_size=40),
    st.sampled_from(
        ["", "*", "/", "root", "alice", "0", "-1", "99999999999999999999", "true", "\0", "\r\n", "\ufeff", "{}", "[]"]
    ),
    st.sampled_from(sorted(VALUES.values())),
    st.sampled_from(
        ["arn:aws:iam::aws:policy/readonly", f"{ARN}:policy/", "arn:aws:iam::aws:policy//x", '{"a":' * 2_000]
    ),
)


@settings(suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(data=st.data())
def test_no_input_causes_a_server_error(account: Account, data: st.DataObject) -> None:
    action = data.draw(st.sampled_from(NAMES))
    shape = MODEL.operation_model(action).input_shape
    names = ["Marker", *(shape.members if shape is not None else ())]
    names += [f"{name}.member.1{part}" for name in names for part in ("", ".Key", ".Value", ".ContextKeyName")]
    asked = {**form(action), **data.draw(st.dictionaries(st.sampled_from(names), ODD, max_size=5))}
    reply = account.ask(urlencode(asked, errors="replace").encode())
    assert reply.status < 500 or b"<Code>NotImplemented</Code>" in reply.body, (asked, reply.body)
    assert reply.xml is not None
