"""Who may manage which identities."""

from __future__ import annotations

import json

import pytest
from botocore.exceptions import ClientError

from tests.api.iam.conftest import Account, code_of, policy
from tests.api.s3 import raw

ACCOUNT_ARN = "arn:aws:iam::000000000000"
ADMIN = "arn:aws:iam::aws:policy/AdministratorAccess"


def test_access_denied_does_not_reveal_whether_an_identity_exists(account: Account, name: str) -> None:
    user = account.user()
    account.root.create_user(UserName=name, Path="/secret/")
    account.root.create_role(RoleName=name, AssumeRolePolicyDocument=trust(user.name), Path="/secret/")
    account.root.create_group(GroupName=name, Path="/secret/")
    for kind in ("User", "Role", "Group"):
        messages = set()
        for asked in (name, f"{name}-absent"):
            with pytest.raises(ClientError) as refused:
                getattr(user.iam, f"get_{kind.lower()}")(**{f"{kind}Name": asked})
            assert refused.value.response["ResponseMetadata"]["HTTPStatusCode"] == 403
            messages.add(refused.value.response["Error"]["Message"].replace(asked, "NAME"))
        assert messages == {
            f"User: {ACCOUNT_ARN}:user/{user.name} is not authorized to perform: iam:Get{kind} on resource: "
            f"{ACCOUNT_ARN}:{kind.lower()}/NAME"
        }
    for key in (account.root.create_access_key(UserName=name)["AccessKey"]["AccessKeyId"], "AKIAAAAAAAAAAAAAAAAA"):
        assert code_of(user.iam.get_access_key_last_used, AccessKeyId=key) == "AccessDenied"


def trust(user: str) -> str:
    statement = {"Effect": "Allow", "Principal": {"AWS": f"{ACCOUNT_ARN}:user/{user}"}, "Action": "sts:AssumeRole"}
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]})


def test_users_manage_their_own_keys_if_their_policies_allow(account: Account) -> None:
    user, other = account.user(), account.user()
    assert code_of(user.iam.get_user) == "AccessDenied"
    user.allow(account, "iam:GetUser", "iam:*AccessKey*", resource=f"{ACCOUNT_ARN}:user/${{aws:username}}")
    assert user.iam.get_user()["User"]["UserName"] == user.name
    new = user.iam.create_access_key()["AccessKey"]
    assert new["UserName"] == user.name
    assert account.client(new["AccessKeyId"], new["SecretAccessKey"]).get_user()["User"]["UserName"] == user.name
    assert len(user.iam.list_access_keys()["AccessKeyMetadata"]) == 2
    user.iam.update_access_key(AccessKeyId=new["AccessKeyId"], Status="Inactive")
    with pytest.raises(ClientError, match="InvalidClientTokenId"):
        account.client(new["AccessKeyId"], new["SecretAccessKey"]).get_user()
    user.iam.delete_access_key(AccessKeyId=new["AccessKeyId"])
    assert code_of(user.iam.create_access_key, UserName=other.name) == "AccessDenied"
    assert code_of(user.iam.delete_access_key, AccessKeyId=other.keys[0]) == "NoSuchEntity"
    assert account.root.list_access_keys(UserName=other.name)["AccessKeyMetadata"]


def test_policy_change_applies_to_the_next_request(account: Account, name: str) -> None:
    user = account.user()
    own = account.root.create_policy(PolicyName=name, PolicyDocument=policy("s3:CreateBucket"))["Policy"]["Arn"]
    account.root.attach_user_policy(UserName=user.name, PolicyArn=own)
    user.s3.create_bucket(Bucket=name)
    account.root.create_policy_version(PolicyArn=own, PolicyDocument=policy("s3:DeleteBucket"), SetAsDefault=True)
    assert code_of(user.s3.create_bucket, Bucket=f"{name}-2") == "AccessDenied"
    user.s3.delete_bucket(Bucket=name)


def test_permissions_on_a_path_apply_only_to_users_under_that_path(account: Account, name: str) -> None:
    user = account.user()
    user.allow(account, "iam:*", resource=f"{ACCOUNT_ARN}:user/dev/*")
    user.iam.create_user(UserName=name, Path="/dev/")
    assert user.iam.get_user(UserName=name)["User"]["Arn"] == f"{ACCOUNT_ARN}:user/dev/{name}"
    assert name in [each["UserName"] for each in user.iam.list_users(PathPrefix="/dev/")["Users"]]
    assert code_of(user.iam.list_users) == "AccessDenied"
    assert code_of(user.iam.create_user, UserName=f"{name}-2") == "AccessDenied"
    assert code_of(user.iam.update_user, UserName=name, NewPath="/") == "AccessDenied"


def test_delegate_cannot_grant_more_than_the_required_permissions_boundary(account: Account, name: str) -> None:
    """This follows "Delegating responsibility to others using permissions boundaries" in the AWS IAM user guide."""
    limit = account.root.create_policy(PolicyName=name, PolicyDocument=policy("s3:*"))["Policy"]["Arn"]
    delegate = account.user()
    must_limit = {"StringEquals": {"iam:PermissionsBoundary": limit}}
    actions = ("iam:CreateUser", "iam:AttachUserPolicy", "iam:PutUserPermissionsBoundary")
    delegate.allow(account, *actions, Condition=must_limit)
    delegate.allow(account, "iam:CreateAccessKey")
    assert code_of(delegate.iam.create_user, UserName=f"{name}-a") == "AccessDenied"
    assert code_of(delegate.iam.create_user, UserName=f"{name}-a", PermissionsBoundary=ADMIN) == "AccessDenied"
    delegate.iam.create_user(UserName=name, PermissionsBoundary=limit)
    delegate.iam.attach_user_policy(UserName=name, PolicyArn=ADMIN)
    assert (
        code_of(delegate.iam.put_user_permissions_boundary, UserName=name, PermissionsBoundary=ADMIN) == "AccessDenied"
    )
    assert code_of(delegate.iam.attach_user_policy, UserName=delegate.name, PolicyArn=ADMIN) == "AccessDenied"
    key = delegate.iam.create_access_key(UserName=name)["AccessKey"]
    assert code_of(account.client(key["AccessKeyId"], key["SecretAccessKey"]).list_users) == "AccessDenied"


def test_conditions_can_test_policy_arn_tags_and_source_ip(account: Account, name: str) -> None:
    user = account.user()
    user.allow(account, "iam:*")
    user.allow(account, "iam:AttachUserPolicy", effect="Deny", Condition={"ArnEquals": {"iam:PolicyARN": ADMIN}})
    user.allow(account, "iam:DeleteUser", effect="Deny", Condition={"StringEquals": {"iam:ResourceTag/keep": "yes"}})
    user.allow(account, "iam:TagUser", effect="Deny", Condition={"ForAnyValue:StringEquals": {"aws:TagKeys": "keep"}})
    user.allow(account, "iam:ListRoles", effect="Deny", Condition={"NotIpAddress": {"aws:SourceIp": "127.0.0.0/8"}})
    user.allow(account, "iam:ListGroups", effect="Deny", Condition={"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}})
    user.iam.create_user(UserName=name, Tags=[{"Key": "keep", "Value": "yes"}])
    assert code_of(user.iam.attach_user_policy, UserName=name, PolicyArn=ADMIN) == "AccessDenied"
    assert code_of(user.iam.delete_user, UserName=name) == "AccessDenied"
    assert code_of(user.iam.tag_user, UserName=name, Tags=[{"Key": "keep", "Value": "no"}]) == "AccessDenied"
    user.iam.list_roles()
    assert code_of(user.iam.list_groups) == "AccessDenied"


def test_only_root_manages_the_keys_of_root(account: Account) -> None:
    admin = account.user("AdministratorAccess")
    assert admin.iam.list_users()["Users"]
    for action in ("get_user", "list_access_keys", "create_access_key"):
        assert code_of(getattr(admin.iam, action), UserName="root") == "AccessDenied"
    key = account.root.create_access_key()["AccessKey"]
    second = account.client(key["AccessKeyId"], key["SecretAccessKey"])
    assert second.get_user()["User"]["Arn"] == f"{ACCOUNT_ARN}:root"
    listed = [each["AccessKeyId"] for each in second.list_access_keys()["AccessKeyMetadata"]]
    assert listed == sorted([account.server.access_key, key["AccessKeyId"]])
    assert "root" not in [each["UserName"] for each in second.list_users()["Users"]]
    with pytest.raises(ClientError, match="is in the server's configuration"):
        second.delete_access_key(AccessKeyId=account.server.access_key)
    with pytest.raises(ClientError, match="is in the server's configuration"):
        account.root.delete_user(UserName="root")
    account.root.delete_access_key(AccessKeyId=key["AccessKeyId"])
    with pytest.raises(ClientError, match="InvalidClientTokenId"):
        second.get_user()


def test_configured_users_are_listed_but_cannot_be_modified(account: Account) -> None:
    iam = account.root
    assert "alice" in [each["UserName"] for each in iam.list_users()["Users"]]
    assert iam.get_user(UserName="alice")["User"]["Arn"] == f"{ACCOUNT_ARN}:user/alice"
    assert [each["AccessKeyId"] for each in iam.list_access_keys(UserName="alice")["AccessKeyMetadata"]] == [
        "alice-access-key"
    ]
    for call, parameters in (
        (iam.delete_user, {}), (iam.update_user, {"NewPath": "/x/"}), (iam.create_access_key, {}),
        (iam.attach_user_policy, {"PolicyArn": ADMIN}), (iam.delete_access_key, {"AccessKeyId": "alice-access-key"}),
        (iam.tag_user, {"Tags": [{"Key": "a", "Value": "b"}]}),
    ):  # fmt: skip
        with pytest.raises(
            ClientError, match="is in the server's configuration, and can only be changed there"
        ) as refused:
            call(UserName="alice", **parameters)
        assert refused.value.response["Error"]["Code"] == "UnmodifiableEntity"
    assert code_of(iam.create_user, UserName="alice") == "EntityAlreadyExists"
    assert code_of(account.client("alice-access-key", "alice-secret-key").list_users) == "AccessDenied"


def test_anonymous_requests_get_missing_authentication_token(account: Account) -> None:
    form = {"content-type": "application/x-www-form-urlencoded"}
    for action in ("ListUsers", "GetUser", "CreateAccessKey"):
        body = f"Action={action}&Version=2010-05-08".encode()
        reply = raw.request(account.server, "POST", "/", body, form, is_anonymous=True)
        assert reply.status == 403
        assert b"<Code>MissingAuthenticationToken</Code>" in reply.body


def test_built_in_policy_cannot_be_replaced_changed_or_deleted(account: Account) -> None:
    """Otherwise the policy's author could change the permissions of users that they may not manage."""
    with pytest.raises(ClientError, match="comes with the server"):
        account.root.create_policy(PolicyName="readonly", PolicyDocument=policy("*"))
    readonly = "arn:aws:iam::aws:policy/readonly"
    for call, parameters in (
        (account.root.create_policy_version, {"PolicyDocument": policy("*")}), (account.root.delete_policy, {}),
    ):  # fmt: skip
        assert code_of(call, PolicyArn=readonly, **parameters) == "UnmodifiableEntity"
