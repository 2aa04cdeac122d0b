"""Tests that the server starts with the pod's exact arguments, variables and files, and behaves as the values say."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from tests import ROOT
from tests.packaging.helm.charts import VALUE_SETS, rendered
from tests.packaging.helm.conftest import SECRETS, boxed
from tests.packaging.helm.installed import get, keys_of
from tests.packaging.helm.pods import image_entrypoint, image_environment
from tests.support.cases import full_except
from tests.support.components import require_python
from tests.support.servers import boto_client


@pytest.mark.ci
@pytest.mark.parametrize("values", full_except(VALUE_SETS, "cluster", "embedded-extras", "gateway-aws"))
def test_the_server_accepts_the_configuration(
    values: str, tmp_path: Path, secrets: dict[str, dict[str, str]], plugin: Path
) -> None:
    """`bleepstore config check`, which rejects unknown names, runs with the pod's setup for every set of values."""
    sandbox = boxed(rendered(4, values), tmp_path / "pod", secrets)
    container = sandbox.chart.container
    assert image_entrypoint() == ["bleepstore"]
    assert "command" not in container
    assert container["args"][0] == "serve"
    command = sandbox.command(container, ["config", "check", "--offline", *container["args"][1:]])
    environ = sandbox.environment(container, image_environment())
    environ |= {"PATH": os.environ["PATH"], "PYTHONPATH": f"{ROOT / 'app'}{os.pathsep}{plugin}"}
    done = subprocess.run(command, env=environ, cwd=ROOT, capture_output=True, text=True, timeout=60)
    assert (done.returncode, done.stderr) == (0, "")


def test_config_check_rejects_an_unknown_variable(tmp_path: Path, secrets: dict[str, dict[str, str]]) -> None:
    """This control shows that the previous test can fail."""
    sandbox = boxed(
        rendered(4, "default", "--set=extraEnv[0].name=BLEEPSTORE_SERVER_PROT,extraEnv[0].value=1"), tmp_path, secrets
    )
    environ = sandbox.environment(sandbox.chart.container, image_environment()) | {"PYTHONPATH": str(ROOT / "app")}
    command = [sys.executable, "-m", "bleepstore", "config", "check"]
    done = subprocess.run(command, env=environ, cwd=ROOT, capture_output=True, text=True, timeout=60)
    assert done.returncode == 2
    assert "BLEEPSTORE_SERVER_PROT is not a setting" in done.stderr


@pytest.mark.ci
def test_default_install_stores_objects_and_passes_its_probes(start_pod: Any) -> None:
    pod = start_pod("default")
    access_key, secret_key = keys_of(pod)
    assert access_key == "bleepstore"
    assert len(secret_key) == 40
    s3 = boto_client(pod.endpoint, access_key, secret_key)
    s3.create_bucket(Bucket="photos")
    s3.put_object(Bucket="photos", Key="cat", Body=b"meow" * 50_000)
    assert s3.get_object(Bucket="photos", Key="cat")["Body"].read() == b"meow" * 50_000
    for probe in ("startupProbe", "livenessProbe", "readinessProbe"):
        assert get(pod.probes_at + pod.sandbox.chart.container[probe]["httpGet"]["path"])[0] == 200
    assert b"bleepstore_build_info" in get(f"{pod.probes_at}/metrics")[1]
    assert get(f"{pod.endpoint}/metrics")[0] != 200, "the S3 port, to which an Ingress leads, answers metrics"
    assert (pod.sandbox.place / "data" / "metadata.db").is_file()
    assert pod.terminate() == 0


def test_users_and_buckets_are_created_from_the_values(start_pod: Any) -> None:
    pod = start_pod("embedded-exposed", "--set=config.server.region=us-east-1", workers=2)
    root = boto_client(pod.endpoint, "admin", "a-long-random-text")
    assert [each["Name"] for each in root.list_buckets()["Buckets"]] == ["logs", "photos"]
    assert root.get_bucket_versioning(Bucket="photos")["Status"] == "Enabled"
    assert "Status" not in root.get_bucket_versioning(Bucket="logs")
    for bucket, status in (("logs", 200), ("photos", 403)):
        root.put_object(Bucket=bucket, Key="a", Body=b"1")
        assert get(f"{pod.endpoint}/{bucket}/a")[0] == status, bucket
    assert get(f"http://{pod.host}:{pod.console_port}/docs")[0] == 200
    assert get(f"http://{pod.host}:{pod.console_port}/login")[0] == 200
    assert get(f"http://{pod.host}:{pod.console_port}/logs/a")[0] == 404, "the console's port answers S3"
    root.put_bucket_website(Bucket="logs", WebsiteConfiguration={"IndexDocument": {"Suffix": "a"}})
    assert get(f"http://{pod.host}:{pod.website_port}/", host="logs.web.example.com")[0] == 200
    for name, access_key, secret_key in (
        ("ann", "ann-key", "anns-secret-text"),
        ("bob", "bob-key", "bobs-secret-text"),
    ):
        user = boto_client(pod.endpoint, access_key, secret_key)
        user.create_bucket(Bucket=f"{name}s-own")
        user.put_object(Bucket=f"{name}s-own", Key="a", Body=b"1")
        assert [each["Name"] for each in user.list_buckets()["Buckets"]] == [f"{name}s-own"]


def test_s3_and_probe_ports_use_tls_with_a_certificate(start_pod: Any) -> None:
    pod = start_pod("embedded-tls", scheme="https")
    for probe in ("startupProbe", "readinessProbe"):
        asked = pod.sandbox.chart.container[probe]["httpGet"]
        assert asked["scheme"] == "HTTPS"
        assert get(pod.probes_at + asked["path"])[0] == 200
    s3 = boto_client(pod.endpoint, *keys_of(pod), verify=False)
    s3.create_bucket(Bucket="photos")
    assert (pod.sandbox.place / "data" / "objects.db").is_file()
    assert pod.sandbox.chart.config["server"]["grpc_bind"] == "[::]:9003"
    assert {"name": "grpc", "containerPort": 9003, "protocol": "TCP"} in pod.sandbox.chart.container["ports"]
    assert "grpc.started" in pod.log()


def test_root_keys_come_from_an_existing_secret(start_pod: Any) -> None:
    pod = start_pod("embedded-openshift")
    boto_client(pod.endpoint, "openshift-root", "openshift-secret-text").create_bucket(Bucket="photos")


def test_master_keys_come_from_a_secret(start_pod: Any) -> None:
    pod = start_pod("default", "--set=encryption.existingSecret=masters")
    s3 = boto_client(pod.endpoint, *keys_of(pod))
    s3.create_bucket(Bucket="photos")
    assert s3.put_object(Bucket="photos", Key="k", Body=b"k")["ServerSideEncryption"] == "AES256"


def test_metrics_require_the_token_and_probes_do_not(start_pod: Any) -> None:
    pod = start_pod("monitored")
    (endpoint,) = pod.sandbox.chart.one("ServiceMonitor")["spec"]["endpoints"]
    assert endpoint["authorization"]["credentials"] == {"name": "scraper", "key": "token"}
    assert get(pod.probes_at + endpoint["path"])[0] == 401
    status, text = get(pod.probes_at + endpoint["path"], SECRETS["scraper"]["token"])
    assert status == 200
    assert b"bleepstore_build_info" in text
    assert get(f"{pod.probes_at}/readyz")[0] == 200, "probes have no token"


def test_a_gateway_keeps_bytes_in_the_service_and_metadata_on_its_volume(start_pod: Any, moto: str) -> None:
    require_python("boto3").client(
        "s3", endpoint_url=moto, aws_access_key_id="a", aws_secret_access_key="b", region_name="eu-west-1"
    ).create_bucket(Bucket="our-objects", CreateBucketConfiguration={"LocationConstraint": "eu-west-1"})
    pod = start_pod("gateway-aws", f"--set=storage.aws.endpointUrl={moto}")
    s3 = boto_client(pod.endpoint, *keys_of(pod))
    s3.create_bucket(Bucket="photos")
    s3.put_object(Bucket="photos", Key="cat", Body=b"meow" * 50_000)
    assert s3.get_object(Bucket="photos", Key="cat")["Body"].read() == b"meow" * 50_000
    assert (pod.sandbox.place / "data" / "metadata.db").is_file()
    assert not (pod.sandbox.place / "data" / "objects").exists()
    assert get(f"{pod.probes_at}/readyz")[0] == 200


def test_a_tiered_gateway_keeps_bytes_on_its_volume_and_in_the_service(start_pod: Any, moto: str) -> None:
    service = boto_client(moto, "a", "b")
    service.create_bucket(Bucket="cold-tier")
    values = f"storage.aws.endpointUrl={moto},storage.aws.bucket=cold-tier,storage.tiered=true"
    pod = start_pod("gateway-aws", f"--set={values},config.storage.tiered.ack=cold")
    s3 = boto_client(pod.endpoint, *keys_of(pod))
    s3.create_bucket(Bucket="photos")
    s3.put_object(Bucket="photos", Key="cat", Body=b"meow" * 50_000)
    (hot,) = pod.sandbox.place.glob("data/objects/blobs/*/*/*")
    assert any(each["Key"].endswith(hot.name) for each in service.list_objects_v2(Bucket="cold-tier")["Contents"])


def test_a_volume_serves_as_the_cold_tier(start_pod: Any, tmp_path: Path) -> None:
    cold = tmp_path / "pod0" / "cold"
    (cold / "log").mkdir(parents=True)  # as `tier init` does, because the sandbox's volumes are not mount points
    volume = "extraVolumes[0].name=cold,extraVolumes[0].persistentVolumeClaim.claimName=nas"
    mount = "extraVolumeMounts[0].name=cold,extraVolumeMounts[0].mountPath=/cold"
    settings = "storage.tiered=true,config.storage.tiered.directory=/cold,config.storage.tiered.ack=cold"
    pod = start_pod("default", f"--set={volume},{mount},{settings},config.storage.tiered.hot.max_bytes=unlimited")
    s3 = boto_client(pod.endpoint, *keys_of(pod))
    s3.create_bucket(Bucket="photos")
    s3.put_object(Bucket="photos", Key="cat", Body=b"meow" * 50_000)
    assert [each.read_bytes() for each in cold.glob("blobs/*/*")] == [b"meow" * 50_000]


def test_plug_in_engine_is_used_and_the_pod_stores_no_database(start_pod: Any, moto: str) -> None:
    """The plug-in's engine persists nothing. The point is that the chart's values select a package's entry point."""
    variables = {
        "AWS_ENDPOINT_URL_S3": moto,
        "AWS_ACCESS_KEY_ID": "a",
        "AWS_SECRET_ACCESS_KEY": "b",
        "AWS_DEFAULT_REGION": "us-east-1",
    }
    require_python("boto3").client(
        "s3", endpoint_url=moto, aws_access_key_id="a", aws_secret_access_key="b", region_name="us-east-1"
    ).create_bucket(Bucket="shared-objects")
    pod = start_pod("gateway-shared", "--set=storage.aws.bucket=shared-objects", environ=variables)
    s3 = boto_client(pod.endpoint, *keys_of(pod))
    s3.create_bucket(Bucket="photos")
    s3.put_object(Bucket="photos", Key="cat", Body=b"meow" * 50_000)
    assert s3.get_object(Bucket="photos", Key="cat")["Body"].read() == b"meow" * 50_000
    assert not list((pod.sandbox.place / "data").glob("*.db"))
