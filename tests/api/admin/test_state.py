"""The admin API's reports on the server and its buckets, and how calls to the API are logged."""

from __future__ import annotations

import json
import time
from pathlib import Path

from bleepstore.version import __version__
from tests.api.admin.api import Admin
from tests.api.admin.conftest import CONFIGURED, ROOT, TOKEN, client_of
from tests.support.audit_log import audit_records as audit_lines
from tests.support.metrics import START_EARLY_S
from tests.support.servers import SECRET_KEY, RunningServer
from tests.support.waiting import eventually

IMPORTED_S = time.time()  # before the server starts


def test_status_reports_version_workers_metadata_and_background_tasks(
    admin: Admin, administered: RunningServer
) -> None:
    assert eventually(lambda: len(admin.ask("GET", "/admin/status").body["workers"]) == administered.workers)
    status = admin.ask("GET", "/admin/status").body
    assert (status["status"], status["version"]) == ("ok", __version__)
    assert {each["pid"] for each in status["workers"]} == set(administered.worker_pids())
    assert 0 <= status["uptime_s"] <= time.time() - IMPORTED_S + START_EARLY_S
    assert status["parts"]["metadata"]["place"] == str(administered.data_dir / "metadata.db")
    assert set(status["background"]) == {"sweep", "lifecycle"}
    assert eventually(lambda: admin.ask("GET", "/admin/status").body["background"]["sweep"]["last_run"])


def test_config_reports_each_settings_source_and_hides_secrets(admin: Admin) -> None:
    answer = admin.ask("GET", "/admin/config")
    settings = {each["name"]: each for each in answer.body["settings"]}
    assert settings["server.workers"] == {"name": "server.workers", "value": 2, "source": "--server.workers"}
    assert "BLEEPSTORE_AUTH_ADMIN_TOKEN" in settings["auth.admin_token"]["source"]
    assert settings["server.region"]["source"] is None
    for secret in (SECRET_KEY, TOKEN, "carl-secret"):
        assert secret not in json.dumps(answer.body)


def test_buckets_of_all_owners_are_listed_with_owner_versioning_and_usage(
    admin: Admin, administered: RunningServer, name: str
) -> None:
    s3 = administered.client()
    s3.create_bucket(Bucket=name)
    s3.put_bucket_versioning(Bucket=name, VersioningConfiguration={"Status": "Enabled"})
    for _ in range(2):
        s3.put_object(Bucket=name, Key="k", Body=bytes(1_000))
    client_of(administered, CONFIGURED).create_bucket(Bucket=f"{name}-carl")
    found, other = admin.ask("GET", f"/admin/buckets?prefix={name}").body["buckets"]
    assert found == admin.ask("GET", f"/admin/buckets/{name}").body
    assert (found["owner"], found["versioning"]) == ("root", "Enabled")
    assert (found["objects"], found["versions"], found["size_bytes"]) == (1, 2, 2_000)
    assert (other["name"], other["owner"], other["objects"]) == (f"{name}-carl", "carl", 0)
    assert other["owner_id"] != found["owner_id"]
    assert admin.ask("GET", "/admin/buckets/no-such-bucket").code == "NoSuchBucket"


def test_metrics_are_served_as_prometheus_text_openmetrics_or_json(admin: Admin) -> None:
    headers = {"Authorization": f"Bearer {TOKEN}"}
    for accept in ("text/plain;version=0.0.4", "application/openmetrics-text;version=1.0.0,text/plain;q=0.5"):
        answer = admin.ask("GET", "/admin/metrics", headers={**headers, "Accept": accept})
        assert "# TYPE bleepstore_workers gauge" in answer.body
        assert answer.headers["Content-Type"].startswith(accept.partition(";")[0])
    names = {each["name"] for each in admin.ask("GET", "/admin/metrics").body["metrics"]}
    assert {"bleepstore_workers", "bleepstore_s3_operations", "bleepstore_bucket_bytes"} <= names


def test_admin_requests_are_audited_with_their_principal_and_changes_are_logged(
    admin: Admin, administered: RunningServer, name: str
) -> None:
    by_root = admin.ask("POST", "/admin/users", {"name": name}, keys=ROOT).headers["x-amz-request-id"]
    by_token = admin.ask("DELETE", f"/admin/users/{name}").headers["x-amz-request-id"]
    refused = admin.ask("GET", "/admin/users", headers={}).headers["x-amz-request-id"]
    path = Path(administered.environ["BLEEPSTORE_OBSERVABILITY_AUDIT_FILE"])

    # A request is logged after its response is sent, and each of the three requests may go to a different worker.
    def has_all() -> bool:
        found = {each["request_id"] for each in audit_lines(path) if "event" not in each}
        return (
            found >= {by_root, by_token, refused} and by_root in administered.log() and by_token in administered.log()
        )

    assert eventually(has_all)
    lines = {each["request_id"]: each for each in audit_lines(path)}
    made, deleted = lines[by_root], lines[by_token]
    assert (made["operation"], made["principal"], made["access_key"]) == ("AdminCreateUser", "root", ROOT.access_key)
    assert (deleted["operation"], deleted["principal"], deleted["status"]) == ("AdminDeleteUser", "admin token", 204)
    assert (lines[refused]["code"], lines[refused]["status"]) == ("Unauthorized", 401)
    changes = [line for line in administered.log().splitlines() if "identity.changed" in line and name in line]
    assert [line.partition("action=")[2].partition(" ")[0] for line in changes] == ["CreateUser", "DeleteUser"]
    assert TOKEN not in administered.log() + path.read_text()
