"""Tests what a release keeps across an upgrade, using a minimal fake Kubernetes API that has its Secrets."""

from __future__ import annotations

import base64
import json
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import pytest
import yaml

from tests.packaging.helm.charts import CHART, KUBERNETES, MAJORS, NAMESPACE, RELEASE, helm, rendered

pytestmark = pytest.mark.ci

KEPT = base64.b64encode(b"made-at-the-first-install").decode()
SECRET = {
    "apiVersion": "v1", "kind": "Secret", "metadata": {"name": f"{RELEASE}-bleepstore-auth", "namespace": NAMESPACE},
    "type": "Opaque", "data": {"access-key": base64.b64encode(b"bleepstore").decode(), "secret-key": KEPT, "secret": KEPT},
}  # fmt: skip


def resources(group_version: str, **kinds: str) -> dict[str, Any]:
    """Return an API group's discovery document: the kinds that the chart renders, under their names in URL paths."""
    listed = [
        {"name": name, "singularName": kind.lower(), "namespaced": True, "kind": kind, "verbs": ["get", "list"]}
        for name, kind in kinds.items()
    ]
    return {"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": group_version, "resources": listed}


_APPS = {"groupVersion": "apps/v1", "version": "v1"}
ANSWERS: dict[str, dict[str, Any]] = {
    "/version": {"major": "1", "minor": "31", "gitVersion": "v1.31.0"},
    "/api": {"kind": "APIVersions", "versions": ["v1"]},
    "/apis": {
        "kind": "APIGroupList", "apiVersion": "v1",
        "groups": [{"name": "apps", "versions": [_APPS], "preferredVersion": _APPS}],
    },
    "/api/v1": resources(
        "v1", secrets="Secret", configmaps="ConfigMap", services="Service", serviceaccounts="ServiceAccount", pods="Pod"
    ),
    "/apis/apps/v1": resources("apps/v1", statefulsets="StatefulSet"),
}  # fmt: skip


@pytest.fixture
def cluster() -> Iterator[Any]:
    """`cluster(has_secret=…)` starts the fake API and returns its URL."""
    running: list[ThreadingHTTPServer] = []

    def start(*, has_secret: bool) -> str:
        secrets = f"/api/v1/namespaces/{NAMESPACE}/secrets/{RELEASE}-bleepstore"
        answers = ANSWERS | ({f"{secrets}-auth": SECRET, f"{secrets}-cluster": SECRET} if has_secret else {})

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                answer = answers.get(self.path.partition("?")[0])
                status = 200 if answer else 404
                missing = {"kind": "Status", "apiVersion": "v1", "status": "Failure", "reason": "NotFound", "code": 404}
                body = json.dumps(answer or missing).encode()
                self.send_response(status)
                self.send_header("Content-Type", "application/json")
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, format: str, *args: Any) -> None:
                """Keep the request log out of the test output."""

        server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        running.append(server)
        return f"http://127.0.0.1:{server.server_address[1]}"

    yield start
    for each in running:
        each.shutdown()
        each.server_close()


def secret_key(major: int, url: str, *further: str, entry: str = "secret-key") -> str:
    text = helm(
        major, "template", RELEASE, str(CHART), "--namespace", NAMESPACE, "--dry-run=server", "--kube-apiserver", url,
        "--kube-version", KUBERNETES, "--disable-openapi-validation", "--is-upgrade", "--show-only", "templates/secrets.yaml", *further,
    ).stdout  # fmt: skip
    key: str = next(each["data"][entry] for each in yaml.safe_load_all(text) if entry in each["data"])
    return key


@pytest.mark.parametrize("major", MAJORS)
def test_a_generated_key_is_kept(major: int, cluster: Any) -> None:
    assert secret_key(major, cluster(has_secret=True)) == KEPT


@pytest.mark.parametrize("major", MAJORS)
def test_first_install_generates_a_random_secret_key(major: int, cluster: Any) -> None:
    url = cluster(has_secret=False)
    made = {secret_key(major, url) for _ in range(2)}
    assert len(made) == 2
    assert all(len(base64.b64decode(key)) == 40 for key in made)


@pytest.mark.parametrize("major", MAJORS)
def test_the_secret_of_a_cluster_is_random_and_is_kept(major: int, cluster: Any) -> None:
    # The fake API has no other groups than those of the default objects.
    mode = "--set=mode=cluster,replicas=3,cluster.disruptionBudget=false,cluster.networkPolicy=false"
    assert secret_key(major, cluster(has_secret=True), mode, entry="secret") == KEPT
    url = cluster(has_secret=False)
    assert len({secret_key(major, url, mode, entry="secret") for _ in range(2)}) == 2


@pytest.mark.parametrize("major", MAJORS)
def test_a_rendering_without_kubernetes_adds_nothing_that_an_existing_release_would_reject(major: int) -> None:
    assert "podManagementPolicy" not in rendered(major).workload["spec"]
    assert "podManagementPolicy" in rendered(major, None, "--set=podManagementPolicy=Parallel").workload["spec"]
    gateways = rendered(major, "gateway-redis", "--set=auth.existingSecret=,auth.secretKey=a-long-random-text")
    assert not any(each.get("immutable") for each in gateways.of("Secret"))


def test_explicit_secret_key_replaces_the_generated_key(cluster: Any) -> None:
    key = secret_key(4, cluster(has_secret=True), "--set=auth.secretKey=a-new-one")
    assert base64.b64decode(key) == b"a-new-one"


@pytest.mark.parametrize("major", MAJORS)
def test_upgrade_can_reuse_old_values_that_lack_newer_sections(major: int) -> None:
    """`helm upgrade --reuse-values` uses the old chart's defaults, which lack the newer values."""
    secret = "--set=auth.secretKey=a-long-random-text"
    without = rendered(
        major,
        None,
        secret,
        "--set=cluster=null,grpc=null,website=null,encryption=null,admin=null,identitiesJob=null,upgradeCheck=null,state=null",
    )
    assert without.text == rendered(major, None, secret).text
