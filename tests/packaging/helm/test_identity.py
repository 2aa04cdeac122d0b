"""Tests the identity with which a pod accesses Azure Storage."""

from __future__ import annotations

import pytest

from tests.packaging.helm.charts import MAJORS, Rendered, rendered

pytestmark = pytest.mark.ci

LABEL = "azure.workload.identity/use"


def label(chart: Rendered) -> str | None:
    labels: dict[str, str] = chart.workload["spec"]["template"]["metadata"]["labels"]
    return labels.get(LABEL)


@pytest.mark.parametrize("major", MAJORS)
def test_a_pod_with_a_managed_identity_is_labelled_for_workload_identity(major: int) -> None:
    """Azure gives a token only to pods that have this label."""
    assert label(rendered(major, "gateway-azure")) == "true"
    assert label(rendered(major, "gateway-azure", f'--set-json=podLabels={{"{LABEL}": "false"}}')) == "false"
    assert label(rendered(major, "gateway-aws")) is None
