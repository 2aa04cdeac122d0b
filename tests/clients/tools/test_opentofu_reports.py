"""Tests the AWS provider's resources for inventory, analytics and metrics configurations."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import pytest

from tests.clients.tools.tofu_project import AT_FIRST, CHANGED, PROVIDER, TIMEOUT_S, Tofu, at, dead_end, server, tofu
from tests.support.components import require_opentofu
from tests.support.servers import RunningServer

__all__ = ["dead_end", "server", "tofu"]  # fixtures


@pytest.mark.timeout(3 * TIMEOUT_S)
def test_the_second_plan_is_empty(server: RunningServer, tofu: Tofu) -> None:
    mirror = require_opentofu()[1]
    (provider,) = mirror.glob("*/*/aws")
    required = {"terraform": {"required_providers": {"aws": {"source": str(provider.relative_to(mirror))}}}}
    (tofu.home / "required.tf.json").write_text(json.dumps(required))
    (tofu.home / "provider.tf").write_text(at(server, PROVIDER))
    shutil.copy(Path(__file__).with_name("reports.tf"), tofu.home)
    s3 = server.client()
    s3.create_bucket(Bucket="source")
    tofu("init")
    for variable, said in ((AT_FIRST, "10 added, 0 changed"), (CHANGED, "0 added, 6 changed")):
        assert f"{said}, 0 destroyed" in tofu("apply", "-auto-approve", variable)
        tofu("plan", "-detailed-exitcode", variable)
    tofu("destroy", "-auto-approve", CHANGED)
    assert "InventoryConfigurationList" not in s3.list_bucket_inventory_configurations(Bucket="source")
