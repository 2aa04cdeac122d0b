"""The value `origins`."""

import json

import pytest
import requests

from bleepstore.config import load_config
from tests.packaging.helm.charts import MAJORS, VALUES, Refused, pod_specs, rendered, with_values
from tests.packaging.helm.conftest import boxed
from tests.packaging.helm.installed import notes
from tests.support.origins import write_files
from tests.support.waiting import wait_until

AWS = {"aws": {"bucket": "abc"}}
GATEWAY = {"volume": {"persistentVolumeClaim": {"claimName": "files"}}, "gateway": True, "allowFsGroup": True}


@pytest.mark.parametrize("major", MAJORS)
@pytest.mark.parametrize("values", ["default", "gateway-shared", "cluster"])
def test_only_servers_get_the_volumes_and_even_their_sources_are_read_only(major, values):
    chart = rendered(major, values, f"--values={VALUES}/embedded-origins.yaml", "--set=networkPolicy.enabled=false")
    claim, nfs = (each for each in chart.pod["volumes"] if each["name"].startswith("origin-"))
    assert (claim["persistentVolumeClaim"]["readOnly"], nfs["nfs"]["readOnly"]) == (True, True)
    assert {"name": nfs["name"], "mountPath": "/origins/scans", "readOnly": True} in chart.container["volumeMounts"]
    assert chart.config["storage"]["origins"]["scans"]["path"] == "/origins/scans/scans"
    for volume in (claim, nfs):
        assert [spec for _, spec in pod_specs(chart.manifests) if volume in spec.get("volumes", ())] == [chart.pod]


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


@pytest.mark.full
@pytest.mark.parametrize(
    ("more", "is_writable"),
    [
        ({}, True),
        ({"writable": False}, False),
        ({"gateway": False, "writable": True}, True),
        ({"gateway": False}, False),
    ],
)
def test_a_volume_is_mounted_for_writing_only_if_its_origin_is_writable(more, is_writable):
    google = {"gcp": {"bucket": "abc", "existingSecret": "account"}, "writable": True}
    chart = with_values(4, {"origins": {"files": GATEWAY | more, "google": google}})
    mounts = {each["mountPath"]: each.get("readOnly") for each in chart.container["volumeMounts"]}
    (claim,) = (each for each in chart.pod["volumes"] if "files" in str(each.get("persistentVolumeClaim")))
    assert mounts["/origins/files"] is claim["persistentVolumeClaim"]["readOnly"] is (not is_writable)
    assert mounts["/etc/bleepstore/origins/google"]
    origins = load_config(
        {}, {"BLEEPSTORE_STORAGE_ORIGINS": json.dumps({"files": chart.config["storage"]["origins"]["files"]})}
    ).storage.origins
    assert (origins[0].writable, origins[0].gateway) == (is_writable, more.get("gateway", True))


@pytest.mark.full
@pytest.mark.parametrize("values", ["gateway-shared", "cluster"])
def test_several_pods_can_write_to_a_service_but_not_to_a_volume(values):
    flags = "--set=networkPolicy.enabled=false", "--set=buckets=null"
    rendered(4, values, *flags, f"--set-json=origins.a={json.dumps(AWS | {'gateway': True})}")
    with pytest.raises(Refused, match="only a single pod"):
        rendered(4, values, *flags, f"--set-json=origins.a={json.dumps(GATEWAY)}")


@pytest.mark.full
@pytest.mark.parametrize(
    ("origins", "more", "message"),
    [
        ({"a": GATEWAY, "b": GATEWAY}, {}, "only one origin"),
        ({"a": GATEWAY | {"attachAs": "abc"}}, {}, "cannot be combined"),
        ({"a": AWS | {"writable": True, "anonymous": True}}, {}, "cannot be writable"),
        ({"a": GATEWAY}, {"buckets": [{"name": "abc", "objectlocking": True}]}, "versioned or locked"),
        ({"a": GATEWAY}, {"buckets": [{"name": "abc", "trash": "7d"}]}, "cannot have a trash"),
        ({"a": GATEWAY}, {"config": {"encryption": {"by_default": True}}}, "never encrypted"),
    ],
)
def test_what_a_writable_origin_cannot_do_is_refused(origins, more, message):
    with pytest.raises(Refused, match=message):
        with_values(4, {"origins": origins, **more})


@pytest.mark.full
def test_kubernetes_changes_the_group_of_a_writable_claim_only_with_consent():
    flag = f"--set-json=origins.files={json.dumps(GATEWAY | {'allowFsGroup': False})}"
    with pytest.raises(Refused, match="every file of this volume to the group 10001"):
        rendered(4, None, flag)
    assert "each of whose folders is a bucket" in notes(4, None, flag, "--set=podSecurityContext.fsGroup=null")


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
