"""Managing users with the `aws iam` command."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from tests.api.iam.conftest import Account, policy
from tests.clients.tools.drivers import AwsCli
from tests.clients.tools.scenarios import Refused

pytestmark = pytest.mark.full


def asked(aws: AwsCli, *arguments: str) -> Any:
    """Run `aws iam` and return its parsed JSON output."""
    printed = aws.run("iam", *arguments, "--output", "json")
    return json.loads(printed) if printed.strip() else None


def test_a_user_is_created_used_and_deleted(account: Account, name: str, tmp_path: Path) -> None:
    aws = AwsCli(account.server, tmp_path)
    # Save the file as a Windows editor would, with a byte order mark and CRLF line endings.
    (tmp_path / "policy.json").write_text(policy("s3:*").replace(", ", ",\r\n"), encoding="utf-8-sig", newline="")
    assert asked(aws, "create-user", "--user-name", name, "--tags", "Key=team,Value=a")["User"]["UserName"] == name
    own = asked(aws, "create-policy", "--policy-name", name, "--policy-document", "file://policy.json")["Policy"]["Arn"]
    asked(aws, "attach-user-policy", "--user-name", name, "--policy-arn", own)
    key = asked(aws, "create-access-key", "--user-name", name)["AccessKey"]
    server = replace(account.server, access_key=key["AccessKeyId"], secret_key=key["SecretAccessKey"])
    user = AwsCli(server, tmp_path)
    assert b"make_bucket" in user.run("s3", "mb", f"s3://{name}")
    assert json.loads(user.run("sts", "get-caller-identity"))["Arn"] == f"arn:aws:iam::000000000000:user/{name}"
    with pytest.raises(Refused, match="AccessDenied"):
        asked(user, "list-users")
    version = asked(aws, "get-policy-version", "--policy-arn", own, "--version-id", "v1")["PolicyVersion"]
    assert version["Document"] == json.loads(policy("s3:*"))
    with pytest.raises(Refused, match="DeleteConflict"):
        asked(aws, "delete-user", "--user-name", name)
    asked(aws, "detach-user-policy", "--user-name", name, "--policy-arn", own)
    asked(aws, "delete-access-key", "--user-name", name, "--access-key-id", key["AccessKeyId"])
    asked(aws, "delete-user", "--user-name", name)
    asked(aws, "delete-policy", "--policy-arn", own)
    with pytest.raises(Refused, match="NoSuchEntity"):
        asked(aws, "get-user", "--user-name", name)


def test_list_groups_paginates(account: Account, name: str, tmp_path: Path) -> None:
    groups = [f"{name}-{number}" for number in range(5)]
    for group in groups:
        account.root.create_group(GroupName=group, Path=f"/{name}/")
    found = asked(AwsCli(account.server, tmp_path), "list-groups", "--path-prefix", f"/{name}/", "--page-size", "2")
    assert [each["GroupName"] for each in found["Groups"]] == groups
