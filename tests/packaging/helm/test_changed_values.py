"""The check before an upgrade, and the Job that applies keys. tests/packaging/kubernetes runs both in a cluster."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path
from typing import Any

import pytest

from tests.packaging.helm.charts import MAJORS, ROOT, VALUE_SETS, Rendered, rendered, with_values
from tests.packaging.helm.conftest import PodServer
from tests.packaging.helm.installed import notes
from tests.packaging.helm.jobs import TIMEOUT_S, WITHOUT_JOB, Process, apply
from tests.packaging.helm.pods import Sandbox, image_environment
from tests.support.ports import free_port

ROOT_KEY = "--set=auth.secretKey=a-long-random-text"
ANN = {"accessKey": "ann", "secretKey": "anns-secret-text", "policy": "readwrite"}


def check(chart: Rendered, place: Path, secrets: dict[str, Any], port: int, search_path: str = "") -> Process:
    """Run the check's container as under Helm, with the administration API's Service on a local port."""
    spec = chart.job("check")["spec"]["template"]["spec"]
    container = {name: value for name, value in spec["containers"][0].items() if name != "command"}
    service = next(each for each in container["args"] if each.startswith("--endpoint-url=")).partition("://")[2]
    sandbox = Sandbox(chart, spec, place, secrets, addresses={service: f"127.0.0.1:{port}"}).fill()
    environ = sandbox.environment(container, image_environment()) | {"PYTHONPATH": search_path or str(ROOT / "app")}
    command = sandbox.command(container)
    return subprocess.run(command, env=environ, cwd=place, capture_output=True, text=True, timeout=TIMEOUT_S)


@pytest.mark.ci
@pytest.mark.parametrize("major", MAJORS)
def test_a_new_user_changes_nothing_in_the_servers_pod(major: int) -> None:
    bob = {"accessKey": "bob", "existingSecret": "bobs", "existingSecretKey": "key", "policy": "readonly"}
    assert with_values(major, {"users": [ANN, bob]}).workload == rendered(major, "default").workload


@pytest.mark.ci
def test_the_check_names_a_mistake_without_a_server_if_it_would_stop_the_new_one(tmp_path: Path) -> None:
    chart = with_values(4, {"users": [ANN | {"policy": "readwrit"}], "identitiesJob.enabled": False})
    done = check(chart, tmp_path, {}, free_port())
    assert (done.returncode, "users[0].policies" in done.stderr, "readwrit" in done.stderr) == (2, True, True)


@pytest.mark.parametrize("values", VALUE_SETS)
def test_the_check_accepts_each_set_of_values(
    values: str, tmp_path: Path, secrets: dict[str, Any], plugin: Path
) -> None:
    chart = rendered(4, values, "--set=state.buckets[0].name=declared", WITHOUT_JOB)
    done = check(chart, tmp_path, secrets, free_port(), f"{ROOT / 'app'}:{plugin}")
    assert (done.returncode, done.stdout[:26]) == (0, "the configuration is valid"), done.stderr


def test_a_state_may_depend_on_the_store_and_on_the_new_settings(start_pod: Any, tmp_path: Path) -> None:
    pod: PodServer = start_pod("default", ROOT_KEY)
    made = rendered(4, None, ROOT_KEY, f"--set-json=users={json.dumps([ANN])}")
    assert apply(made, pod, tmp_path / "apply", {}).returncode == 0

    def tried(user: str) -> Process:
        values = {
            "auth.secretKey": "a-long-random-text",
            "svcaccts": [{"accessKey": "tool", "secretKey": "secret-of-the-tool", "user": user}],
            "users": [{"accessKey": "carl", "secretKey": "carls-secret-text"}],
            "state.buckets": [{"name": "carls", "owner": "carl"}],
        }
        return check(with_values(4, values), tmp_path / user, {}, pod.admin_port)

    assert (done := tried("ann")).returncode == 0, done.stderr
    assert ((done := tried("anne")).returncode, "anne" in done.stderr, "carl" in done.stderr) == (2, True, False)


@pytest.mark.parametrize(
    ("values", "uses_job"),
    [
        ({"state.targets": [{"url": "${HOOK}"}], "extraEnv": [{"name": "HOOK", "value": "x"}]}, True),
        ({"state.targets": [{"url": "${HOOK}"}], "extraEnvFrom": [{"secretRef": {"name": "hooks"}}]}, False),
        ({"state.buckets": [{"name": "site", "seed": "/site"}]}, False),
        ({"users": [ANN], "image.tag": "0.36.0"}, False),
    ],
)
def test_the_server_applies_a_state_that_the_job_could_not(values: dict[str, Any], uses_job: bool) -> None:
    chart = with_values(4, values)
    assert ("state_file" not in chart.config["server"], len(chart.of("Job"))) == (uses_job, 1 + uses_job)
    if uses_job:
        assert values["extraEnv"][0] in chart.job("identities")["spec"]["template"]["spec"]["containers"][0]["env"]


def test_the_check_mounts_no_claim_and_tries_only_the_image_if_the_settings_need_one() -> None:
    values = {
        "persistence.existingClaim": "data",
        "extraVolumes": [{"name": "site", "persistentVolumeClaim": {"claimName": "site"}}],
        "extraVolumeMounts": [{"name": "site", "mountPath": "/site"}],
    }
    assert "claimName" not in json.dumps(with_values(4, values).job("check"))
    job = with_values(4, values | {"state.buckets": [{"name": "site", "seed": "/site/public"}]}).job("check")
    assert job["spec"]["template"]["spec"]["containers"][0]["args"] == ["version"]


def test_the_notes_say_that_only_a_single_pod_is_away_during_an_upgrade() -> None:
    assert ["the store is then away" in notes(4, each) for each in ("default", "cluster")] == [True, False]
