"""Changes to identities that arrive together, as they do from Terraform."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.api.iam.conftest import Account, policy

pytestmark = pytest.mark.ci

CLIENTS = 64


def test_one_policy_is_attached_to_many_groups_at_once(account: Account, name: str) -> None:
    arn = account.root.create_policy(PolicyName=name, PolicyDocument=policy("s3:GetObject"))["Policy"]["Arn"]
    groups = [f"{name}-{number}" for number in range(CLIENTS)]
    for group in groups:
        account.root.create_group(GroupName=group)
    with ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(lambda group: account.root.attach_group_policy(GroupName=group, PolicyArn=arn), groups))
    assert account.root.get_policy(PolicyArn=arn)["Policy"]["AttachmentCount"] == CLIENTS
