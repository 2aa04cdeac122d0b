"""Runs the `helm test` and load test pods unchanged, against a server configured by the chart."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.packaging.helm.charts import ROOT, Rendered, rendered
from tests.packaging.helm.jobs import pods_of_helm_test, require_locust, run, search_path
from tests.packaging.helm.pods import Sandbox
from tests.support.locust_runs import COUNTER, counting
from tests.support.servers import RunningServer, boto_client
from tests.support.waiting import NEVER_S

KEYS = ("admin", "a-long-random-text")


@pytest.fixture
def chart() -> Rendered:
    return rendered(4, "loadtest")


@pytest.fixture
def server(start_server: Callable[..., RunningServer]) -> RunningServer:
    """The server behind the release's Service."""
    return start_server(access_key=KEYS[0], secret_key=KEYS[1])


@pytest.mark.ci
def test_helm_test_puts_gets_presigns_and_lists(chart: Rendered, server: RunningServer, tmp_path: Path) -> None:
    pods = pods_of_helm_test(chart)
    assert [each["spec"]["containers"][0]["command"][-1] for each in pods] == ["put-get", "presign", "list"]
    for pod in pods:
        sandbox = Sandbox(chart, pod["spec"], tmp_path / pod["metadata"]["name"], {}).fill()
        done = run(sandbox, pod["spec"]["containers"][0], server.endpoint)
        assert done.returncode == 0, done.stderr
    assert boto_client(server.endpoint, *KEYS).list_buckets()["Buckets"] == [], "what the tests made is left"


@pytest.mark.parametrize(
    ("flags", "environ", "found"),
    [
        pytest.param((), {"AWS_SECRET_ACCESS_KEY": "another"}, "SignatureDoesNotMatch", id="wrong key"),
        pytest.param(
            ("--auth.enabled", "false"), {}, "an unsigned request was able to read the object", id="no signatures"
        ),
    ],
)
def test_helm_test_fails_on_a_wrong_key_or_disabled_authentication(
    flags: tuple[str, ...], environ: dict[str, str], found: str, chart: Rendered,
    start_server: Callable[..., RunningServer], tmp_path: Path,
) -> None:  # fmt: skip
    server = start_server(*flags, access_key=KEYS[0], secret_key=KEYS[1])
    (pod,) = [each for each in pods_of_helm_test(chart) if each["metadata"]["name"].endswith("presign")]
    sandbox = Sandbox(chart, pod["spec"], tmp_path / "pod", {}).fill()
    done = run(sandbox, pod["spec"]["containers"][0], server.endpoint, **environ)
    assert done.returncode != 0
    assert found in done.stderr


def test_helm_test_passes_when_the_chart_disables_authentication(
    start_server: Callable[..., RunningServer], tmp_path: Path
) -> None:
    chart = rendered(4, "loadtest", "--set=config.auth.enabled=false")
    server = start_server("--auth.enabled", "false", access_key=KEYS[0], secret_key=KEYS[1])
    (pod,) = [each for each in pods_of_helm_test(chart) if each["metadata"]["name"].endswith("presign")]
    done = run(Sandbox(chart, pod["spec"], tmp_path / "pod", {}).fill(), pod["spec"]["containers"][0], server.endpoint)
    assert done.returncode == 0, done.stderr


def test_the_load_test_job_runs_as_rendered(chart: Rendered, server: RunningServer, tmp_path: Path) -> None:
    """The three containers run in order and share volumes.

    Locust imports the server's code that the first one copied.
    """
    require_locust()
    spec = chart.job("loadtest")["spec"]["template"]["spec"]
    sandbox = Sandbox(chart, spec, tmp_path / "pod", {}).fill()
    code, wait = spec["initContainers"]
    for container in (code, wait):
        done = run(sandbox, container, server.endpoint, PYTHONPATH=str(ROOT / "app"))
        assert done.returncode == 0, done.stderr
    assert (tmp_path / "pod/code/bleepstore/auth/signing.py").is_file()
    locust = spec["containers"][0]
    done = run(sandbox, locust, server.endpoint, PYTHONPATH=search_path(sandbox, locust))
    assert done.returncode == 0, done.stderr[-4000:]
    assert "Aggregated" in done.stdout + done.stderr
    assert boto_client(server.endpoint, *KEYS).list_buckets()["Buckets"] == [], "what the load test made is left"

    # How far the Job gets in its run time depends on the machine. This run continues until both scenarios have made
    # requests.
    wanted = ("GET page of folders", "HEAD object", "GET object 1 KiB")
    files = f"{sandbox.place / 'loadtests/locustfile.py'},{COUNTER}"
    more = counting(wanted) | {"PYTHONPATH": search_path(sandbox, locust)}
    done = run(sandbox, locust, server.endpoint, "-f", files, f"--run-time={NEVER_S}", **more)
    assert done.returncode == 0, done.stderr[-4000:]
    assert all(name in " ".join((done.stdout + done.stderr).split()) for name in wanted)


def test_a_failing_load_test_fails_the_job(chart: Rendered, server: RunningServer, tmp_path: Path) -> None:
    require_locust()
    spec = chart.job("loadtest")["spec"]["template"]["spec"]
    sandbox = Sandbox(chart, spec, tmp_path / "pod", {}).fill()
    locust = spec["containers"][0]
    path = f"{search_path(sandbox, locust)}:{ROOT / 'app'}"
    done = run(sandbox, locust, server.endpoint, LOCUST_SECRET_KEY="another", PYTHONPATH=path)
    assert done.returncode != 0
    assert "SignatureDoesNotMatch" in done.stderr + done.stdout


def test_the_load_tests_import_none_of_the_servers_dependencies() -> None:
    """Locust's image has none of the server's packages."""
    code = (
        "import sys, loadtests.presigner, bleepstore.auth.signing, bleepstore.auth.credentials\n"
        "print(*sorted({name.partition('.')[0] for name in sys.modules} & {'gevent', 'apsw', 'awscrt', 'flask', 'yaml'}))"
    )
    done = subprocess.run([sys.executable, "-c", code], cwd=ROOT, capture_output=True, text=True, check=True)
    assert done.stdout.strip() == ""


def test_the_job_name_includes_the_revision_and_all_names_fit_63_characters() -> None:
    long = rendered(4, "loadtest", f"--set=fullnameOverride={'x' * 80}")
    for each in long.manifests:
        assert len(each["metadata"]["name"]) <= 63
    assert long.job("loadtest")["metadata"]["name"].endswith("-loadtest-1")
