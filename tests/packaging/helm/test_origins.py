"""The value `origins`."""

import pytest
import requests

from bleepstore.config import load_config
from tests.packaging.helm.charts import MAJORS, VALUES, Refused, pod_specs, rendered, with_values
from tests.packaging.helm.conftest import boxed
from tests.support.origins import write_files
from tests.support.waiting import wait_until

AWS = {"aws": {"bucket": "abc"}}


@pytest.mark.parametrize("major", MAJORS)
@pytest.mark.parametrize("values", ["default", "gateway-shared", "cluster"])
def test_only_servers_get_the_volumes_and_even_their_sources_are_read_only(major, values):
    chart = rendered(major, values, f"--values={VALUES}/embedded-origins.yaml", "--set=networkPolicy.enabled=false")
    claim, nfs = (each for each in chart.pod["volumes"] if each["name"].startswith("origin-"))
    assert (claim["persistentVolumeClaim"]["readOnly"], nfs["nfs"]["readOnly"]) == (True, True)
    assert {"name": nfs["name"], "mountPath": "/origins/scans", "readOnly": True} in chart.container["volumeMounts"]
    assert chart.config["storage"]["origins"]["scans"]["path"] == "/origins/scans/scans"
    assert [spec for _, spec in pod_specs(chart.manifests) if "origin-" in str(spec)] == [chart.pod]


def test_credentials_come_from_secrets(tmp_path, secrets):
    chart = rendered(
        4,
        "embedded-origins",
        "--set=origins.scans=null",
        '--set-json=origins.g={"gcp": {"bucket": "abc", "existingSecret": "gcp-account"}}',
        '--set-json=origins.a={"azure": {"container": "abc", "existingSecret": "bobs", "connectionStringKey": "key"}}',
    )
    azure, gcp, _, aws = load_config(
        {}, boxed(chart, tmp_path, secrets).environment(chart.container, {})
    ).storage.origins
    assert (aws.aws.access_key_id, aws.aws.secret_access_key, aws.verify_etags) == ("aws-key", "aws-secret", False)
    assert azure.azure.connection_string == secrets["bobs"]["key"]
    assert (tmp_path / gcp.gcp.credentials_file).read_text() == secrets["gcp-account"]["credentials.json"]


def test_a_managed_identity_gets_its_label():
    chart = with_values(4, {"origins": {"a": {"azure": {"container": "abc", "useManagedIdentity": True}}}})
    assert chart.workload["spec"]["template"]["metadata"]["labels"]["azure.workload.identity/use"] == "true"


def test_the_pod_serves_its_volume(start_pod, tmp_path):
    server = start_pod("embedded-origins")
    write_files(tmp_path / server.sandbox.moved(server.sandbox.chart.container, "/origins/nas.1"), {"a": b"bytes"})
    server.restart()
    wait_until(lambda: requests.get(f"{server.endpoint}/photos/a").content == b"bytes", "the scan")


@pytest.mark.parametrize(
    ("origin", "more", "message"),
    [
        ({"attachAs": "abc"}, {}, "exactly one of"),
        ({"aws": {"region": "eu-west-1"}}, {}, "bucket"),
        ({"volume": {"emptyDir": {}}}, {}, "emptyDir"),
        (AWS, {"networkPolicy.enabled": True}, "networkPolicy.egress"),
        (AWS | {"attachAs": "abc"}, {"buckets": [{"name": "abc", "versioning": True}]}, "cannot be versioned"),
    ],
)
def test_a_mistake_is_refused(origin, more, message):
    with pytest.raises(Refused, match=message):
        with_values(4, {"origins": {"old": origin}, **more})
