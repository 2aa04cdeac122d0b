"""The requests that MinIO's Terraform provider sends, and the response text that it expects.

Source: aminueza/terraform-provider-minio.
"""

from __future__ import annotations

import pytest

from bleepstore.core.identities.users import GROUPS_MAX
from tests.api.admin.callers import Caller, allow, deny, done, element, text
from tests.support.signing import Keys
from tests.system.server.wire import Answer

pytestmark = pytest.mark.full

NO_POLICY = {"Version": "", "Statement": None}


def update(by: Caller, key: Caller, **fields: object) -> Answer:
    return by.minio("POST", f"update-service-account?accessKey={key.keys.access_key}", fields, is_sealed=True)


def members(root: Caller, group: str, *names: str, **more: bool) -> Answer:
    return root.minio("PUT", "update-group-members", {"group": group, "members": names, **more})


def rights(caller: Caller) -> list[str]:
    return [action for action in ("ListGroups", "ListRoles", "ListUsers") if caller.iam(action).status == 200]


@pytest.fixture(scope="module")
def user(root: Caller) -> Caller:
    return root.user(allow(["iam:ListGroups", "iam:ListRoles"]))


def test_a_service_account_without_a_policy_has_its_users_permissions(root: Caller, user: Caller, name: str) -> None:
    fields = {"targetUser": user.name, "accessKey": name, "secretKey": f"{name}-secret", "policy": NO_POLICY}
    done(root.minio("PUT", "add-service-account", fields, is_sealed=True))
    key = Caller(root.port, root.admin_port, user.name, Keys(name, f"{name}-secret"))
    assert rights(key) == ["ListGroups", "ListRoles"]
    done(update(root, key, newStatus="off", newPolicy=NO_POLICY))
    assert not key.is_valid


def test_removing_a_keys_policy_needs_permission_to_create_keys(root: Caller, user: Caller) -> None:
    """S-26."""
    key, limited = (
        root.key(user.name, allow("iam:ListGroups")),
        root.user(allow("admin:*"), deny("iam:CreateAccessKey")),
    )
    assert update(limited, key, newPolicy=NO_POLICY).status == 403
    assert update(root, key, newPolicy={"Version": "2012-10-17", "Statement": []}).status == 400
    assert rights(key) == ["ListGroups"]
    done(update(root, key, newPolicy=NO_POLICY))
    assert rights(key) == ["ListGroups", "ListRoles"]


def test_a_key_without_a_policy_keeps_the_limits_that_it_inherited(root: Caller, user: Caller, name: str) -> None:
    """S-26."""
    made = root.iam("CreatePolicy", PolicyName=name, PolicyDocument=text(allow(["admin:*", "iam:ListGroups"])))
    arn = element(made, "Arn")
    key = root.assume(root.role(allow("*")), **{"PolicyArns.member.1.arn": arn}).key(user.name)
    done(update(root, key, newStatus="on", newPolicy=NO_POLICY))
    assert rights(key) == ["ListGroups"]


def test_not_found_errors_use_the_wording_that_the_provider_expects(root: Caller, user: Caller, name: str) -> None:
    said = root.minio("GET", f"info-service-account?accessKey={name}").json["Message"]
    assert said == "The specified service account is not found (Specified service account does not exist)"
    assert "not found" in root.minio("DELETE", f"delete-service-account?accessKey={name}").json["Message"]
    for answer in (root.minio("GET", f"group?group={name}"), members(root, name, user.name, isRemove=True)):
        assert answer.json["Code"] == "XMinioAdminNoSuchGroup"
        assert "group does not exist" in answer.json["Message"]
    done(members(root, name, user.name))
    refused = members(root, name, f"{name}-gone", isRemove=True).json
    assert refused["Code"] == "XMinioAdminNoSuchUser"
    assert "user does not exist" in refused["Message"]
    assert f"{name}-gone" in refused["Message"]


def test_a_user_in_the_maximum_number_of_groups_can_be_removed(root: Caller, name: str) -> None:
    user, groups = root.user(), [f"{name}-{number}" for number in range(GROUPS_MAX)]
    for group in groups:
        done(members(root, group, user.name))
    assert members(root, name, user.name).json["Code"] == "LimitExceeded"
    done(root.iam("PutGroupPolicy", GroupName=groups[-1], PolicyName="p", PolicyDocument=text(allow("iam:ListRoles"))))
    assert rights(user) == ["ListRoles"]
    done(root.minio("DELETE", f"remove-user?accessKey={user.name}"))
    for group in groups:
        done(members(root, group, isRemove=True))  # rejected if the group still counts a member
