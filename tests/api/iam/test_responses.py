"""Calls every IAM action successfully. `conftest._compare` checks that each response matches AWS's model."""

from __future__ import annotations

import json
from typing import Any

import botocore.session
import pytest
from botocore.exceptions import ClientError

from bleepstore.iam.actions import ACTIONS
from bleepstore.iam.unsupported import UNSUPPORTED
from tests.api.iam.conftest import ANSWERED, Account, code_of, policy

pytestmark = pytest.mark.ci

TRUST = json.dumps(
    {
        "Version": "2012-10-17",
        "Statement": [
            {"Effect": "Allow", "Principal": {"Service": "ec2.amazonaws.com"}, "Action": "sts:AssumeRole"},
        ],
    }
)
READONLY = "arn:aws:iam::aws:policy/readonly"


def test_every_actions_response_matches_the_aws_model(account: Account, name: str) -> None:
    iam = account.root
    ANSWERED.clear()
    tags = [{"Key": "team", "Value": "ä & <b>"}]
    own = iam.create_policy(PolicyName=name, PolicyDocument=policy("s3:*"), Description="d", Tags=tags)["Policy"]["Arn"]
    _managed_policies(iam, own, tags)
    user = iam.create_user(UserName=name, Path="/staff/", Tags=tags, PermissionsBoundary=own)["User"]
    assert (user["Tags"], user["PermissionsBoundary"]["PermissionsBoundaryArn"]) == (tags, own)
    iam.create_group(GroupName=name)
    iam.create_role(RoleName=name, AssumeRolePolicyDocument=TRUST, Tags=tags, PermissionsBoundary=own, Description="d")
    iam.add_user_to_group(UserName=name, GroupName=name)
    assert [each["UserName"] for each in iam.get_group(GroupName=name)["Users"]] == [name]
    assert [each["GroupName"] for each in iam.list_groups_for_user(UserName=name)["Groups"]] == [name]
    for kind in ("user", "group", "role"):
        _rights(iam, kind, name, own)
    _lists(iam, name)
    _keys(iam, name)
    _tags(iam, name, own)
    _roles(iam, name)
    _account(iam, name, own)
    _provider(iam, name)
    iam.remove_user_from_group(UserName=name, GroupName=name)
    iam.update_user(UserName=name, NewPath="/")
    iam.update_group(GroupName=name, NewPath="/x/")
    iam.delete_user_permissions_boundary(UserName=name)
    iam.delete_role_permissions_boundary(RoleName=name)
    iam.delete_user(UserName=name)
    iam.delete_group(GroupName=name)
    iam.delete_role(RoleName=name)
    iam.delete_policy(PolicyArn=own)
    without_success = {"GetLoginProfile", "DeleteLoginProfile", "GetAccountPasswordPolicy"}
    assert {each for each, action in ACTIONS.items() if action.service == "iam"} - ANSWERED == without_success


def _managed_policies(iam: Any, own: str, tags: list[dict[str, str]]) -> None:
    found = iam.get_policy(PolicyArn=own)["Policy"]
    assert (found["AttachmentCount"], found["DefaultVersionId"], found["Tags"]) == (0, "v1", tags)
    second = iam.create_policy_version(PolicyArn=own, PolicyDocument=policy("s3:Get*"), SetAsDefault=True)
    assert second["PolicyVersion"]["IsDefaultVersion"]
    assert code_of(iam.delete_policy, PolicyArn=own) == "DeleteConflict"
    iam.set_default_policy_version(PolicyArn=own, VersionId="v1")
    versions = iam.list_policy_versions(PolicyArn=own)["Versions"]
    assert [(each["VersionId"], each["IsDefaultVersion"]) for each in versions] == [("v2", False), ("v1", True)]
    document = iam.get_policy_version(PolicyArn=own, VersionId="v2")["PolicyVersion"]["Document"]
    assert document == json.loads(policy("s3:Get*"))
    iam.delete_policy_version(PolicyArn=own, VersionId="v2")


def _rights(iam: Any, kind: str, name: str, own: str) -> None:
    """Exercise the managed and inline policies of a user, a group or a role."""
    who = {f"{kind.title()}Name": name}
    getattr(iam, f"attach_{kind}_policy")(**who, PolicyArn=READONLY)
    getattr(iam, f"attach_{kind}_policy")(**who, PolicyArn=own)
    attached = getattr(iam, f"list_attached_{kind}_policies")(**who)["AttachedPolicies"]
    assert [each["PolicyArn"] for each in attached] == [READONLY, own]
    getattr(iam, f"put_{kind}_policy")(**who, PolicyName="inline", PolicyDocument=policy("s3:*"))
    assert getattr(iam, f"list_{kind}_policies")(**who)["PolicyNames"] == ["inline"]
    got = getattr(iam, f"get_{kind}_policy")(**who, PolicyName="inline")
    assert got["PolicyDocument"] == json.loads(policy("s3:*"))
    users = iam.list_entities_for_policy(PolicyArn=own, EntityFilter=kind.title())[f"Policy{kind.title()}s"]
    assert [each[f"{kind.title()}Name"] for each in users] == [name]
    getattr(iam, f"delete_{kind}_policy")(**who, PolicyName="inline")
    getattr(iam, f"detach_{kind}_policy")(**who, PolicyArn=own)
    getattr(iam, f"detach_{kind}_policy")(**who, PolicyArn=READONLY)
    if kind != "group":
        getattr(iam, f"put_{kind}_permissions_boundary")(**who, PermissionsBoundary=own)


def _lists(iam: Any, name: str) -> None:
    for action, listed, key in (
        ("list_users", "Users", "UserName"), ("list_groups", "Groups", "GroupName"), ("list_roles", "Roles", "RoleName"),
        ("list_policies", "Policies", "PolicyName"),
    ):  # fmt: skip
        pages = iam.get_paginator(action).paginate(PaginationConfig={"PageSize": 2})
        names = [each[key] for page in pages for each in page[listed]]
        assert name in names
        assert names == sorted(set(names)), action


def _keys(iam: Any, name: str) -> None:
    key = iam.create_access_key(UserName=name)["AccessKey"]["AccessKeyId"]
    iam.update_access_key(UserName=name, AccessKeyId=key, Status="Inactive")
    assert [each["Status"] for each in iam.list_access_keys(UserName=name)["AccessKeyMetadata"]] == ["Inactive"]
    assert iam.get_access_key_last_used(AccessKeyId=key)["UserName"] == name
    iam.delete_access_key(UserName=name, AccessKeyId=key)


def _tags(iam: Any, name: str, own: str) -> None:
    for kind, who in (("user", {"UserName": name}), ("role", {"RoleName": name}), ("policy", {"PolicyArn": own})):
        getattr(iam, f"tag_{kind}")(**who, Tags=[{"Key": "stage", "Value": ""}])
        getattr(iam, f"untag_{kind}")(**who, TagKeys=["team", "absent"])
        assert getattr(iam, f"list_{kind}_tags")(**who)["Tags"] == [{"Key": "stage", "Value": ""}]


def _roles(iam: Any, name: str) -> None:
    iam.update_role(RoleName=name, MaxSessionDuration=7200)
    assert iam.update_role_description(RoleName=name, Description="other")["Role"]["MaxSessionDuration"] == 7200
    iam.update_assume_role_policy(RoleName=name, PolicyDocument=TRUST)
    assert iam.get_role(RoleName=name)["Role"]["AssumeRolePolicyDocument"] == json.loads(TRUST)
    assert iam.list_instance_profiles_for_role(RoleName=name)["InstanceProfiles"] == []


def _account(iam: Any, name: str, own: str) -> None:
    assert iam.get_user(UserName=name)["User"]["Path"] == "/staff/"
    assert iam.get_account_summary()["SummaryMap"]["Users"] >= 2
    details: dict[str, list[Any]] = {"UserDetailList": [], "GroupDetailList": [], "RoleDetailList": [], "Policies": []}
    for page in iam.get_paginator("get_account_authorization_details").paginate(PaginationConfig={"PageSize": 3}):
        for part, found in details.items():
            found += page[part]
    assert name in [each["UserName"] for each in details["UserDetailList"]]
    assert {own, READONLY} <= {each["Arn"] for each in details["Policies"]}
    simulated = iam.simulate_principal_policy(
        PolicySourceArn=f"arn:aws:iam::000000000000:user/staff/{name}", ActionNames=["s3:GetObject"]
    )
    assert [each["EvalDecision"] for each in simulated["EvaluationResults"]] == ["implicitDeny"]
    custom = iam.simulate_custom_policy(
        PolicyInputList=[policy("s3:Get*")], ActionNames=["s3:GetObject", "s3:PutObject"]
    )
    assert [each["EvalDecision"] for each in custom["EvaluationResults"]] == ["allowed", "implicitDeny"]
    for absent in ("mfa_devices", "ssh_public_keys", "signing_certificates", "service_specific_credentials"):
        getattr(iam, f"list_{absent}")(UserName=name)
    for absent in (
        "account_aliases", "instance_profiles", "saml_providers", "server_certificates", "virtual_mfa_devices",
    ):  # fmt: skip
        getattr(iam, f"list_{absent}")()
    for action, who in (
        ("get_login_profile", {"UserName": name}), ("delete_login_profile", {"UserName": name}),
        ("get_account_password_policy", {}),
    ):  # fmt: skip
        assert code_of(getattr(iam, action), **who) == "NoSuchEntity"


def _provider(iam: Any, name: str) -> None:
    arn = iam.create_open_id_connect_provider(
        Url=f"https://{name}.example:8443/realms/x", ClientIDList=["a"], ThumbprintList=["0" * 40]
    )["OpenIDConnectProviderArn"]
    who = {"OpenIDConnectProviderArn": arn}
    iam.add_client_id_to_open_id_connect_provider(**who, ClientID="b")
    iam.remove_client_id_from_open_id_connect_provider(**who, ClientID="a")
    iam.update_open_id_connect_provider_thumbprint(**who, ThumbprintList=["f" * 40])
    iam.tag_open_id_connect_provider(**who, Tags=[{"Key": "a", "Value": "b"}, {"Key": "c", "Value": "d"}])
    iam.untag_open_id_connect_provider(**who, TagKeys=["a"])
    assert iam.list_open_id_connect_provider_tags(**who)["Tags"] == [{"Key": "c", "Value": "d"}]
    found = iam.get_open_id_connect_provider(**who)
    assert (found["Url"], found["ClientIDList"]) == (f"{name}.example:8443/realms/x", ["b"])
    assert found["ThumbprintList"] == ["f" * 40]
    assert arn in [each["Arn"] for each in iam.list_open_id_connect_providers()["OpenIDConnectProviderList"]]
    iam.delete_open_id_connect_provider(**who)
    assert code_of(iam.get_open_id_connect_provider, **who) == "NoSuchEntity"


def test_unsupported_aws_actions_are_listed_and_return_not_implemented(account: Account) -> None:
    models = [botocore.session.get_session().get_service_model(service) for service in ("iam", "sts")]
    assert {name for model in models for name in model.operation_names} == UNSUPPORTED | set(ACTIONS)
    assert UNSUPPORTED.isdisjoint(ACTIONS)
    with pytest.raises(ClientError, match="does not have the action CreateVirtualMFADevice") as refused:
        account.root.create_virtual_mfa_device(VirtualMFADeviceName="x")
    assert refused.value.response["Error"]["Code"] == "NotImplemented"
