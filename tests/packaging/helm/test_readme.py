"""Tests that Helm accepts the commands in the documentation unchanged."""

from __future__ import annotations

import re
import shlex
from pathlib import Path

import pytest
import yaml

from bleepstore.version import __version__
from tests.packaging.helm.charts import CHART, KUBERNETES, MAJORS, ROOT, helm, rendered, with_values
from tests.support.cases import full_except

pytestmark = pytest.mark.ci

PAGES = (ROOT / "docs/start/kubernetes.md", CHART / "README.md")


def installs(readme: Path) -> list[list[str]]:
    """Return the arguments of every `helm install` in the document's shell blocks."""
    blocks = re.findall(r"```sh\n(.*?)```", readme.read_text(), re.DOTALL)
    lines = "\n".join(blocks).replace("\\\n", " ").splitlines()
    return [shlex.split(line)[2:] for line in lines if line.startswith("helm install ")]


@pytest.mark.parametrize("major", full_except(MAJORS, 4))
@pytest.mark.parametrize("readme", PAGES, ids=lambda path: path.parent.name)
def test_install_lines_render(readme: Path, major: int) -> None:
    lines = installs(readme)
    assert lines
    for words in lines:
        charts = ("helm/bleepstore", f"bleepstore-{__version__}.tgz")
        words = [str(CHART) if word in charts else word for word in words if word != "--create-namespace"]
        text = helm(major, "template", *words, "--kube-version", KUBERNETES).stdout
        (workload,) = [each for each in yaml.safe_load_all(text) if each and each["kind"] == "StatefulSet"]
        (image,) = [each["image"] for each in workload["spec"]["template"]["spec"]["containers"]]
        assert image == f"registry.example.com/bleepstore:{__version__}"


# The subject of an example in docs/start/kubernetes.md -> the objects that it adds to the chart's defaults.
EXAMPLES = {
    "Access from outside the cluster, with TLS": {"Ingress", "Certificate"},
    "Objects in a storage service": set(),
    "Taking over MinIO's claim": set(),
    "A cluster": {"NetworkPolicy", "PodDisruptionBudget"},
    "Metadata in PostgreSQL": {"NetworkPolicy", "PodDisruptionBudget"},
    "A cold tier": {"NetworkPolicy", "PodDisruptionBudget"},
    "Users": set(),
    "Pods without secret keys": set(),
    "Monitoring": {"ServiceMonitor", "PrometheusRule"},
}


@pytest.mark.parametrize("major", full_except(MAJORS, 4))
@pytest.mark.parametrize("section", EXAMPLES)
def test_values_of_examples_render(section: str, major: int) -> None:
    text = (ROOT / "docs/start/kubernetes.md").read_text().partition(f"## {section}\n")[2]
    chart = with_values(major, yaml.safe_load(text.partition("```yaml\n")[2].partition("```")[0]))
    usual = {each["kind"] for each in with_values(major, {}).manifests}
    assert {each["kind"] for each in chart.manifests} - usual == EXAMPLES[section]


def test_the_openshift_example_lets_the_cluster_assign_user_and_group_ids() -> None:
    line = re.search(r"`(--set podSecurityContext\.runAsUser=null[^`]*)`", (CHART / "README.md").read_text())
    assert line
    words = line[1].split()
    chart = rendered(4, None, *(f"{flag}={value}" for flag, value in zip(words[::2], words[1::2], strict=True)))
    assert not {"runAsUser", "runAsGroup", "fsGroup"} & set(chart.pod["securityContext"])
    assert chart.pod["securityContext"]["runAsNonRoot"] is True


def test_every_value_named_in_the_readme_exists() -> None:
    values = yaml.safe_load((CHART / "values.yaml").read_text())
    text = (CHART / "README.md").read_text().partition("## Values")[0]
    named = set(re.findall(r"`([a-z][A-Za-z]+\.[A-Za-z.]+)[:`]", text))
    for path in sorted(each for each in named if each.split(".")[0] in values and not each.startswith("config.")):
        place = values
        for name in path.split("."):
            assert name in place, path
            place = place[name]
