"""Defaults that the chart derives from other values."""

from __future__ import annotations

import pytest

from tests.packaging.helm.charts import rendered

pytestmark = pytest.mark.ci


def test_select_is_restricted_under_a_small_memory_limit_unless_config_says_otherwise() -> None:
    chosen = rendered(4, None, "--set=config.select.queries_max=3")
    assert chosen.config["select"] == {"memory_bytes": "512MiB", "queries_max": 3}
    for resources in ("limits.memory=4096Mi", "limits=null"):
        assert "select" not in rendered(4, None, f"--set=resources.{resources}").config


def test_an_identity_secret_keeps_the_spare_key_off_the_volume() -> None:
    assert "spare-identity-key" in rendered(4).text
    assert "spare-identity-key" not in rendered(4, "embedded-users").text
