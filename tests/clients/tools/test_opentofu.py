"""Tests OpenTofu with the real AWS provider, configured as in docs/tasks/users.md. The resources are in opentofu/."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import boto3
import pytest

from tests.clients.tools.state_lock_checks import STATE, check_a_run_locks_the_state
from tests.clients.tools.tofu_project import AT_FIRST, CHANGED, PROVIDER, TIMEOUT_S, Tofu, at, dead_end, server, tofu
from tests.support.components import require_opentofu
from tests.support.servers import RunningServer

__all__ = ["dead_end", "server", "tofu"]  # fixtures


RESOURCES = Path(__file__).with_name("opentofu")

# All other resources are imported by their id in the state.
IMPORT_IDS = {
    "aws_iam_group_policy_attachment": "{group}/{policy_arn}",
    "aws_iam_role_policy_attachment": "{role}/{policy_arn}",
    "aws_iam_user_group_membership": "{user}/{groups[0]}",
    "aws_iam_user_policy_attachment": "{user}/{policy_arn}",
    "aws_s3_bucket_abac": "{bucket}",
    "aws_s3_object": "{bucket}/{key}",
}
# The provider cannot import an object copy. The others have arguments that no server stores: `force_destroy` or
# `content`.
NOT_IMPORTED = {
    "aws_s3_object_copy.page", "aws_s3_bucket.vault", "aws_s3_bucket.logs", "aws_iam_user.ann", "aws_s3_object.page",
    "aws_s3_object.secret",
}  # fmt: skip


@pytest.mark.timeout(3 * TIMEOUT_S)
def test_resources_are_created_changed_imported_and_destroyed(server: RunningServer, tofu: Tofu) -> None:
    """After each step the plan is empty: the provider reads back what it has written."""
    mirror = require_opentofu()[1]
    (provider,) = mirror.glob("*/*/aws")
    required = {"terraform": {"required_providers": {"aws": {"source": str(provider.relative_to(mirror))}}}}
    (tofu.home / "required.tf.json").write_text(json.dumps(required))
    (tofu.home / "provider.tf").write_text(at(server, PROVIDER))
    shutil.copytree(RESOURCES, tofu.home, dirs_exist_ok=True)
    s3 = server.client()
    iam = boto3.client(
        "iam", endpoint_url=server.endpoint, region_name="us-east-1", aws_access_key_id=server.access_key,
        aws_secret_access_key=server.secret_key,
    )  # fmt: skip
    before = iam.get_account_summary()["SummaryMap"]
    tofu("init")

    for variable, word in ((AT_FIRST, "first"), (CHANGED, "second")):
        assert " 0 destroyed" in tofu("apply", "-auto-approve", variable)
        assert s3.get_object(Bucket="vault", Key="secret.txt")["Body"].read().decode() == word
        assert iam.get_role(RoleName="backup")["Role"]["Description"] == word
        tofu("plan", "-detailed-exitcode", variable)

    ids = import_ids(s3.get_object(Bucket="state", Key=STATE)["Body"].read())
    tofu("state", "rm", *ids)
    (tofu.home / "imports.tf.json").write_text(json.dumps({"import": [{"to": to, "id": ids[to]} for to in ids]}))
    said = tofu("apply", "-auto-approve", CHANGED)
    assert f"{len(ids)} imported, 0 added, 0 changed, 0 destroyed" in said, said

    tofu("destroy", "-auto-approve", CHANGED)
    assert [each["Name"] for each in s3.list_buckets()["Buckets"]] == ["state"]
    assert iam.get_account_summary()["SummaryMap"] == before


def import_ids(state: bytes) -> dict[str, str]:
    """Return the import id of each resource in a state, keyed by the resource's address."""
    return {
        address: IMPORT_IDS.get(each["type"], "{id}").format_map(each["instances"][0]["attributes"])
        for each in json.loads(state)["resources"]
        if (address := f"{each['type']}.{each['name']}") not in NOT_IMPORTED
    }


def test_a_run_locks_the_state(server: RunningServer, tofu: Tofu) -> None:
    check_a_run_locks_the_state(server, tofu)
