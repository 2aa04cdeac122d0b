"""Unusual, invalid and oversized input to the IAM API."""

from __future__ import annotations

import json

import pytest
from botocore.exceptions import ClientError

from tests.api.iam.conftest import Account, code_of, policy
from tests.api.iam.many_users import USERS, with_users
from tests.conftest import StartServer

pytestmark = pytest.mark.ci

ARN = "arn:aws:iam::000000000000"


def trust(*arns: str) -> str:
    statement = {"Effect": "Allow", "Principal": {"AWS": list(arns)}, "Action": "sts:AssumeRole"}
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]})


def test_unknown_principal_in_a_trust_policy_is_named_in_the_error(account: Account, name: str) -> None:
    for arn in (f"{ARN}:user/{name}", f"{ARN}:role/{name}", "somebody"):
        with pytest.raises(ClientError, match=f'Invalid principal in policy: "AWS":"{arn}"') as refused:
            account.root.create_role(RoleName=name, AssumeRolePolicyDocument=trust(arn))
        assert refused.value.response["Error"]["Code"] == "MalformedPolicyDocument"


def test_two_roles_may_trust_each_other(account: Account, name: str) -> None:
    iam, (one, two) = account.root, (f"{name}-1", f"{name}-2")
    iam.create_role(RoleName=one, AssumeRolePolicyDocument=trust(f"{ARN}:root"))
    iam.create_role(RoleName=two, AssumeRolePolicyDocument=trust(f"{ARN}:role/{one}"))
    iam.update_assume_role_policy(RoleName=one, PolicyDocument=trust(f"{ARN}:role/{one}", f"{ARN}:role/{two}"))
    assert iam.get_role(RoleName=one)["Role"]["AssumeRolePolicyDocument"]["Statement"][0]["Principal"]["AWS"]
    iam.delete_role(RoleName=two)
    iam.delete_role(RoleName=one)


@pytest.mark.parametrize(
    "text", ["\ufeff" + policy("s3:*"), policy("s3:*").replace(",", ",\r\n"), f"\r\n{policy('s3:*')}\r\n"]
)
def test_policy_with_a_byte_order_mark_or_crlf_is_accepted(account: Account, name: str, text: str) -> None:
    user = account.user()
    account.root.put_user_policy(UserName=user.name, PolicyName="p", PolicyDocument=text)
    user.s3.create_bucket(Bucket=name)
    found = account.root.get_user_policy(UserName=user.name, PolicyName="p")["PolicyDocument"]
    assert found == json.loads(policy("s3:*"))


def test_names_paths_and_documents_are_checked(account: Account, name: str) -> None:
    iam = account.root
    for odd in ("a b", "a/b", "ä", "<x>", "x" * 129, "a\r\nb"):
        assert code_of(iam.create_group, GroupName=odd[:128] if len(odd) < 129 else odd) == "ValidationError", odd
        assert code_of(iam.get_user, UserName=odd[:128]) == "NoSuchEntity", odd
    plain = f"{name}_+=,.@-"
    iam.create_user(UserName=plain, Path="/a/b!~/")
    assert iam.get_user(UserName=plain)["User"]["Arn"] == f"{ARN}:user/a/b!~/{plain}"
    assert code_of(iam.create_user, UserName=plain) == "EntityAlreadyExists"
    assert code_of(iam.create_user, UserName=name, Path="x") == "ValidationError"
    for document in ("{", "[]", "{}", '{"Statement": {"Effect": "Allow", "Action": "GetObject", "Resource": "*"}}'):
        assert code_of(iam.create_policy, PolicyName=name, PolicyDocument=document) == "MalformedPolicyDocument", (
            document
        )
    assert (
        code_of(iam.put_user_policy, UserName=plain, PolicyName="a b", PolicyDocument=policy("*")) == "ValidationError"
    )
    assert code_of(iam.attach_user_policy, UserName=plain, PolicyArn=f"{ARN}:policy/{name}") == "NoSuchEntity"
    assert code_of(iam.attach_user_policy, UserName=plain, PolicyArn="x" * 30) == "ValidationError"


def test_deleting_a_user_group_or_policy_in_use_is_a_delete_conflict(account: Account, name: str) -> None:
    iam, user = account.root, account.user()
    iam.create_group(GroupName=name)
    iam.add_user_to_group(GroupName=name, UserName=user.name)
    own = iam.create_policy(PolicyName=name, PolicyDocument=policy("s3:*"))["Policy"]["Arn"]
    iam.attach_group_policy(GroupName=name, PolicyArn=own)
    assert code_of(iam.delete_user, UserName=user.name) == "DeleteConflict"
    assert code_of(iam.delete_group, GroupName=name) == "DeleteConflict"
    assert code_of(iam.delete_policy, PolicyArn=own) == "DeleteConflict"


def test_renamed_user_keeps_their_keys_and_renamed_group_keeps_its_members(account: Account, name: str) -> None:
    iam, user = account.root, account.user()
    iam.create_group(GroupName=name)
    iam.add_user_to_group(GroupName=name, UserName=user.name)
    iam.put_group_policy(GroupName=name, PolicyName="p", PolicyDocument=policy("s3:*", "iam:GetUser"))
    iam.update_user(UserName=user.name, NewUserName=f"{name}-new")
    iam.update_group(GroupName=name, NewGroupName=f"{name}-group")
    assert user.iam.get_user()["User"]["UserName"] == f"{name}-new"
    user.s3.create_bucket(Bucket=name)
    assert [each["UserName"] for each in iam.get_group(GroupName=f"{name}-group")["Users"]] == [f"{name}-new"]
    assert code_of(iam.get_group, GroupName=name) == "NoSuchEntity"


def test_invalid_parameters_are_identified_in_the_error(account: Account) -> None:
    for body, status, said in (
        (b"Action=GetRole&Version=2010-05-08", 400, b"the parameter RoleName"),
        (b"Action=ListUsers&Version=2010-05-08&MaxItems=0", 400, b"MaxItems is a whole number from 1 to 1000"),
        (b"Action=ListUsers&Version=2010-05-08&MaxItems=%EF%BC%91", 400, b"MaxItems"),
        (b"Action=Nonsense&Version=2010-05-08", 400, b"<Code>InvalidAction</Code>"),
        (b"Version=2010-05-08", 400, b"<Code>InvalidAction</Code>"),
        (b"Action=ListUsers&Version=2010-05-08&Marker=%FF", 400, b"not a form in UTF-8"),
        (b"Action=CreateRole&Version=2010-05-08&Description=%00", 400, b"Description has control characters"),
    ):
        reply = account.ask(body)
        assert (reply.status, said in reply.body) == (status, True), reply.body


@pytest.mark.full
def test_long_listings_are_complete(start_server: StartServer) -> None:
    """Long listings pause to let other requests run (R-35). tests/limits/test_iam_waits.py measures the pauses."""
    iam = with_users(start_server())
    pages = iam.get_paginator("list_users").paginate(PaginationConfig={"PageSize": 1000})
    assert [each["UserName"] for page in pages for each in page["Users"]] == [f"u{n:05d}" for n in range(USERS)]
    assert iam.get_account_summary()["SummaryMap"]["Users"] == USERS
