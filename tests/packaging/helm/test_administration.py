"""Tests administration in a cluster: the state file with or without its Job, and the admin API for other pods."""

from __future__ import annotations

import json
import subprocess
import urllib.request
from pathlib import Path
from typing import Any

import pytest
from botocore.exceptions import ClientError

from bleepstore.config.state_file.schema import conformed
from tests.packaging.helm.charts import MAJORS, RELEASE, Refused, rendered, with_values
from tests.packaging.helm.conftest import SECRETS
from tests.packaging.helm.jobs import TIMEOUT_S, WITHOUT_JOB, apply
from tests.support.servers import boto_client
from tests.support.waiting import PATIENCE_S


@pytest.mark.parametrize("has_job", [pytest.param(False, marks=pytest.mark.ci), True])
def test_users_are_created_and_limited_by_their_policies(
    start_pod: Any, secrets: dict[str, Any], tmp_path: Path, has_job: bool
) -> None:
    pod = start_pod(
        "embedded-users",
        "--set=state.buckets[0].name=photos,state.buckets[0].tags.team=web",
        *[WITHOUT_JOB] * (not has_job),
    )
    chart = pod.sandbox.chart
    assert len(chart.of("Job")) == 1 + has_job
    for run in range(2 * has_job):  # an install and an upgrade
        done = apply(chart, pod, tmp_path / f"job{run}", secrets)
        assert (done.returncode, done.stderr) == (0, "")
    root = boto_client(pod.endpoint, "admin", "a-long-random-text")
    assert root.get_bucket_tagging(Bucket="photos")["TagSet"] == [{"Key": "team", "Value": "web"}]
    root.put_object(Bucket="photos", Key="dogs/1", Body=b"woof")
    ann = boto_client(pod.endpoint, "ann", "anns-secret-text")
    ann.put_object(Bucket="photos", Key="cats/1", Body=b"meow")
    assert ann.list_objects_v2(Bucket="photos", Prefix="cats/")["KeyCount"] == 1
    bob = boto_client(pod.endpoint, "bob-key", SECRETS["bobs"]["key"])
    bob.create_bucket(Bucket="bobs-own")
    carl = boto_client(pod.endpoint, "carl-key", "carls-secret-text")
    carl.create_bucket(Bucket="carls-own")
    assert [each["Name"] for each in carl.list_buckets()["Buckets"]] == ["carls-own"]
    reader = boto_client(pod.endpoint, "ann-reads", "secret-that-reads")
    assert reader.get_object(Bucket="photos", Key="cats/1")["Body"].read() == b"meow"
    boto_client(pod.endpoint, "bobs-tool", SECRETS["bobs"]["tool"]).put_object(Bucket="bobs-own", Key="k")
    assert boto_client(pod.endpoint, "roots-tool", "secret-of-the-tool").list_buckets()["Buckets"]
    for refused in (
        lambda: ann.get_object(Bucket="photos", Key="dogs/1"),
        lambda: ann.list_objects_v2(Bucket="photos"),
        lambda: reader.put_object(Bucket="photos", Key="cats/1"),
        lambda: carl.list_objects_v2(Bucket="photos"),
    ):
        with pytest.raises(ClientError, match="AccessDenied"):
            refused()


@pytest.mark.parametrize("major", MAJORS)
def test_a_buckets_trash_joins_its_entry_in_the_state(major: int) -> None:
    def declared(values: dict[str, Any]) -> Any:
        (text,) = with_values(major, values).one("ConfigMap", f"{RELEASE}-bleepstore-identities")["data"].values()
        return conformed(json.loads(text))["buckets"]

    buckets = [{"name": "photos", "trash": "7d"}, {"name": "films", "trash": False}, {"name": "plain"}]
    assert declared({"buckets": buckets}) == buckets[:2]
    state = [{"name": "films", "versioning": True}]
    assert declared({"buckets": buckets, "state.buckets": state}) == [state[0] | buckets[1], buckets[0]]
    with pytest.raises(Refused, match="one place"):
        declared({"buckets": buckets, "state.buckets": buckets})
    for keep in ("7d", False):  # YAML reads off as false
        assert with_values(major, {"config.trash.keep": keep}).config["trash"] == {"keep": keep}


def test_a_policy_that_does_not_exist_fails_the_job_with_the_reason(
    start_pod: Any, secrets: dict[str, Any], tmp_path: Path
) -> None:
    further = ("--set=users[0].accessKey=ann,users[0].secretKey=anns-secret-text,users[0].policy=photographer",)
    pod = start_pod("default", *further)
    keys = {name: (pod.sandbox.place / "auth" / name).read_text() for name in ("access-key", "secret-key")}
    done = apply(pod.sandbox.chart, pod, tmp_path / "job", secrets | {"demo-bleepstore-auth": keys})
    assert done.returncode == 1
    assert "photographer" in done.stderr


def test_the_job_trusts_the_servers_own_certificate(start_pod: Any, secrets: dict[str, Any], tmp_path: Path) -> None:
    further = (
        "--set=users[0].accessKey=ann,users[0].secretKey=anns-secret-text,users[0].policy=readwrite",
        "--set=auth.secretKey=a-long-random-text",
    )
    pod = start_pod("embedded-tls", *further, scheme="https")
    done = apply(pod.sandbox.chart, pod, tmp_path / "job", secrets)
    assert (done.returncode, done.stderr) == (0, "")
    names = pod.sandbox.chart.one("Certificate")["spec"]["dnsNames"]
    assert "demo-bleepstore-admin.storage.svc" in names


def test_the_admin_api_accepts_the_generated_token(start_pod: Any) -> None:
    pod = start_pod("default", "--set=admin.enabled=true")
    token = (pod.sandbox.place / "auth/admin-token").read_text()
    assert len(token) == 40
    request = urllib.request.Request(
        f"http://{pod.host}:{pod.admin_port}/admin/status", headers={"Authorization": f"Bearer {token}"}
    )
    with urllib.request.urlopen(request, timeout=PATIENCE_S) as answer:
        assert json.load(answer)["status"] == "ok"


def test_admin_commands_work_in_the_pod_without_settings(start_pod: Any) -> None:
    """`kubectl exec s3-bleepstore-0 -- bleepstore admin status` must work with the default values."""
    pod = start_pod("default")
    command = pod.sandbox.command(pod.sandbox.chart.container, ["admin", "status"])
    done = subprocess.run(command, env=pod.environment(), capture_output=True, text=True, timeout=TIMEOUT_S)
    assert (done.returncode, done.stderr) == (0, "")
    assert "sqlite" in done.stdout


@pytest.mark.parametrize("major", MAJORS)
def test_without_the_job_and_users_other_pods_cannot_reach_the_admin_api(major: int) -> None:
    chart = rendered(major, "default", WITHOUT_JOB)
    assert [each["metadata"]["name"] for each in chart.of("Service")] == ["demo-bleepstore", "demo-bleepstore-headless"]
    assert "admin" not in {each["name"] for each in chart.container["ports"]}


@pytest.mark.parametrize("major", MAJORS)
def test_the_admin_api_is_not_exposed_outside_the_cluster(major: int) -> None:
    chart = with_values(
        major,
        {
            "admin.enabled": True,
            "domain": "s3.example.com",
            "ingress.enabled": True,
            "service.type": "LoadBalancer",
            "httpRoute": {"enabled": True, "parentRefs": [{"name": "public"}]},
        },
    )
    service = chart.one("Service", "demo-bleepstore-admin")
    assert service["spec"]["type"] == "ClusterIP"
    for each in chart.of("Ingress") + chart.of("HTTPRoute"):
        assert "admin" not in json.dumps(each["spec"])
    assert [each["name"] for each in chart.one("Service", "demo-bleepstore")["spec"]["ports"]] == ["s3"]


@pytest.mark.parametrize("has_job", [False, True])
def test_changing_a_users_secret_restarts_the_server_unless_the_job_applies_it(has_job: bool) -> None:
    def checksums(secret: str) -> Any:
        values = {"users": [{"accessKey": "ann", "secretKey": secret, "policy": "readwrite"}]}
        return with_values(4, values | {"identitiesJob.enabled": has_job}).workload["spec"]["template"]["metadata"][
            "annotations"
        ]

    assert (checksums("anns-secret-text") == checksums("another-secret-text")) == has_job
