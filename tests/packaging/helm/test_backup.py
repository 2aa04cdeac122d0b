"""The value `backup`."""

import pytest

from bleepstore.config import load_config
from tests.packaging.helm.charts import MAJORS, Refused, rendered, with_values
from tests.packaging.helm.conftest import boxed

BUCKET = {"repository": "s3://backups/store"}


@pytest.mark.parametrize("major", MAJORS)
@pytest.mark.parametrize("values", ["default", "cluster"])
def test_a_claim_becomes_the_repository(major, values):
    assert "backup" not in rendered(major, values).config  # older images reject the section
    chart = rendered(major, values, "--set=backup.existingClaim=nas,backup.everyHours=8760,backup.keep=0")
    assert chart.config["backup"] == {"repository": "/backup", "every_s": 31_536_000, "keep": 0, "metadata_only": False}
    assert {"name": "scheduled-backups", "persistentVolumeClaim": {"claimName": "nas"}} in chart.pod["volumes"]
    assert {"name": "scheduled-backups", "mountPath": "/backup"} in chart.container["volumeMounts"]


def test_the_server_accepts_a_bucket_with_keys_from_a_secret(tmp_path, secrets):
    secrets = {**secrets, "keys": {"access-key-id": "id", "secret-access-key": "secret"}}
    chart = with_values(4, {"backup": BUCKET | {"existingSecret": "keys", "endpointUrl": "https://s3.example.com"}})
    environ = boxed(chart, tmp_path, secrets).environment(chart.container, {})
    backup = load_config({}, environ).backup
    assert (backup.repository, backup.every_s, backup.keep) == (BUCKET["repository"], 86_400, 7)
    assert (environ["AWS_ACCESS_KEY_ID"], environ["AWS_SECRET_ACCESS_KEY"]) == ("id", "secret")


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ({"backup": BUCKET, "metadata": {"engine": "local"}}, "sqlite, raft or postgres"),
        ({"backup": BUCKET, "networkPolicy": {"enabled": True}}, "networkPolicy.egress"),
        ({"backup": BUCKET | {"existingClaim": "nas"}}, "mounted at /backup"),
    ],
)
def test_backups_that_cannot_work_are_refused(values, message):
    with pytest.raises(Refused, match=message):
        with_values(4, values)
