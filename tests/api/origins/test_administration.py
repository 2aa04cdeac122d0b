"""The admin API, the command and the metrics of origins."""

import json
import signal
import socket
from functools import partial

import pytest

from tests.api.admin.api import Admin, operations
from tests.api.admin.conftest import TOKEN, user_with
from tests.support.commands import command, start_command
from tests.support.jobs import allow
from tests.support.origins import Attached, with_origins, write_files
from tests.support.waiting import LONG_PATIENCE_S, wait_until

pytestmark = pytest.mark.ci

FILES = {"a.txt": b"first", "b/c.txt": b"second"}
PATH = "/admin/buckets/photos/origin"
SECRET = "secret-of-the-origin"


@pytest.fixture
def nas(tmp_path):
    return write_files(tmp_path / "nas", FILES)


@pytest.fixture
def silent():
    """A socket that accepts connections and never responds, so that a scan of it does not end."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        yield listener


@pytest.fixture
def server(start_server, nas, silent, tmp_path):
    aws = {"bucket": "old", "endpoint_url": f"http://127.0.0.1:{silent.getsockname()[1]}", "use_path_style": True}
    aws |= {"access_key_id": "key", "secret_access_key": SECRET, "region": "us-east-1"}
    environ = with_origins(nas=nas, usb=tmp_path / "usb", slow={"backend": "aws", "aws": aws})
    environ |= {"BLEEPSTORE_AUTH_ADMIN_TOKEN": TOKEN, "BLEEPSTORE_OBSERVABILITY_AUDIT_FILE": str(tmp_path / "audit")}
    return start_server(environ=environ, workers=2)


@pytest.fixture
def admin(server):
    return Admin(int(server.environ["BLEEPSTORE_SERVER_ADMIN_BIND"].rpartition(":")[2]), TOKEN)


@pytest.fixture
def origin(server):
    return partial(command, server, "admin", "origin")


def restart_with(server, **origins):
    server.kill9()
    server.environ["BLEEPSTORE_STORAGE_ORIGINS"] = with_origins(**origins)["BLEEPSTORE_STORAGE_ORIGINS"]
    server.start()


def gauges(admin):
    """Return the gauges of the only attached bucket, from a worker that has started the task."""

    def families():
        return [each for each in admin.ask("GET", "/admin/metrics").body["metrics"] if "_origin_" in each["name"]]

    return {
        sample["name"].removeprefix("bleepstore_origin_"): sample["labels"].get("state", sample["value"])
        for family in wait_until(families, "the gauges")
        for sample in family["samples"]
    }


def test_every_operation_responds_as_documented_and_is_audited(server, admin, tmp_path):
    def options(**body):
        found = admin.ask("PUT", PATH, {"origin": "nas", **body}).body
        return found["copy"], found["scan_every_s"]

    assert options(scan_every_s=60) == ("never", 60)
    assert options(copy="on-read") == options() == ("on-read", 60)
    assert options(scan_every_s=None) == ("on-read", None)
    Attached(server, "second").attach("nas")
    first = admin.ask("GET", "/admin/origins?limit=1").body
    assert (first["next"], len(first["configured"])) == ("photos", 3)
    assert SECRET not in str(first)
    assert [each["bucket"] for each in admin.ask("GET", "/admin/origins?after=photos").body["origins"]] == ["second"]
    assert admin.ask("POST", "/admin/buckets/second/origin/discard", {"accept_deletions": True}).status == 202
    for action, state in (("scan", "following"), ("take-over", "taken-over"), ("detach", "detached")):
        assert admin.ask("POST", f"{PATH}/{action}").status == 202
        Attached(server, "photos").wait_for(lambda status: not status["pending"])
        assert admin.ask("GET", PATH).body["state"] == state
    assert admin.answered == {name for name, each in operations().items() if each.node["tags"] == ["Origins"]}
    logged = ("photos origin=nas", "second accept_deletions", "photos scan=quick", "photos scan=full")
    wait_until(lambda: all(each in (tmp_path / "audit").read_text() for each in logged), "the audit log")


def test_invalid_requests_and_callers_without_the_right_are_rejected(server, admin, nas):
    for body in ({"origin": str(nas)}, {"origin": ""}, {"path": str(nas)}, {"copy": "some"}, {"scan_every_s": 10**9}):
        assert admin.ask("PUT", PATH, {"origin": "nas"} | body).status == 400, body
    for policy in ("readwrite", "diagnostics"):
        keys = user_with(admin, f"has-{policy}", policy)
        assert admin.ask("PUT", PATH, {"origin": "nas"}, keys=keys).status == 403
        assert admin.ask("GET", "/admin/origins", keys=keys).status == 403
    assert admin.ask("GET", PATH).status == 404

    admin.ask("PUT", "/admin/policies/set", {"Version": "2012-10-17", "Statement": allow("admin:SetBucketOrigin", "*")})
    assert admin.ask("PUT", PATH, {"origin": "nas"}, keys=user_with(admin, "ann", "set")).status == 200
    for action, body in (("scan", {"scan": "deep"}), ("scan", {"accept_skipped": True}), ("discard", {"scan": "none"})):
        assert admin.ask("POST", f"{PATH}/{action}", body).status == 400, body
    server.client().create_bucket(Bucket="plain")
    assert admin.ask("POST", "/admin/buckets/plain/origin/discard").status == 409
    photos, plain = admin.ask("GET", "/admin/buckets").body["buckets"]
    assert photos["owner_id"] == plain["owner_id"]


def test_commands_lead_from_attach_to_detach(server, origin, nas):
    (nas / "link\x1b[2J").symlink_to("a.txt")
    out, err = origin("attach", "photos", "nas", "--scan-every", "0")
    assert "origin take-over photos" in out
    assert "link\\x1b[2J" in out
    assert "warning: the bucket lacks 1" in err
    assert json.loads(origin("attach", "photos", "nas", "--copy", "on-read", "--json")[0])["scan_every_s"] == 0
    write_files(nas, {"new": b"third"})
    assert "1 added" in origin("scan", "photos", "--full")[0]
    assert "automatic" in origin("attach", "photos", "nas", "--scan-every", "auto")[0]
    assert "--accept-skipped" in origin("take-over", "photos", status=1)[1]
    assert "origin detach photos" in origin("take-over", "photos", "--accept-skipped")[0]
    assert "has been taken over" in origin("discard", "photos", status=1)[1]
    for _ in range(2):
        assert "no longer needs its origin" in origin("detach", "photos")[0]
    nas.rename(nas.with_name("gone"))
    Attached(server, "photos").assert_serves(FILES | {"new": b"third"})


@pytest.mark.full
def test_a_failing_first_scan_is_reported_and_attach_tries_again(server, origin, tmp_path):
    assert "origin discard photos" in origin("attach", "photos", "usb", status=1)[1]
    assert "1 failing" in command(server, "admin", "status")[0]
    assert "scan error" in origin("list")[0]
    assert "keeps trying" in origin("attach", "photos", "usb", status=1)[1]
    wait_until(lambda: "action=ScanOrigin" in server.log(), "a new scan")
    (tmp_path / "usb").mkdir()
    assert "the origin is empty" in origin("attach", "photos", "usb")[1]
    for _ in range(2):
        assert "is gone" in origin("discard", "photos")[0]
    assert server.client().list_buckets()["Buckets"] == []


@pytest.mark.full
def test_waiting_can_be_interrupted_and_survives_a_restart(server, origin, nas, request):
    def waiting():
        process = start_command(server, "admin", "origin", "attach", "photos", "slow")
        request.addfinalizer(process.kill)
        assert process.stderr.readline().startswith("…")
        return process

    assert "The work goes on" in origin("attach", "photos", "slow", "--no-wait")[0]
    interrupted, patient = waiting(), waiting()
    interrupted.send_signal(signal.SIGINT)
    assert "The work goes on" in interrupted.communicate(timeout=LONG_PATIENCE_S)[1]
    server.kill9()
    assert any("waiting for the server" in line for line in patient.stderr)
    restart_with(server, slow=nas)
    assert "following" in patient.communicate(timeout=LONG_PATIENCE_S)[0]
    assert (interrupted.returncode, patient.returncode) == (130, 0)


@pytest.mark.full
def test_gauges_show_each_kind_of_failure(server, admin, nas):
    photos = Attached(server, "photos").attach("nas")
    found = gauges(admin)
    assert found.pop("last_scan_timestamp_seconds") > 0
    healthy = dict.fromkeys(("scan_failing", "copy_failing", "skipped_objects", "unreadable_objects"), 0)
    healthy |= {"write_failing": 0, "kept_files": 0}
    assert found == {"state": "following", "objects": 2, "uncopied_objects": 2, "uncopied_bytes": 11, **healthy}
    away = nas.rename(nas.with_name("away"))
    assert photos.refusal("scan")
    assert gauges(admin)["scan_failing"] == 1
    away.rename(nas)
    photos.run("take-over")
    (nas / "a.txt").unlink()
    assert photos.refusal("detach")
    assert gauges(admin).items() >= {"state": "taken-over", "scan_failing": 0, "unreadable_objects": 1}.items()
    nas.rename(away)
    photos.call("PUT", origin="nas", copy="all")
    wait_until(lambda: gauges(admin)["copy_failing"], "the copying to fail")
    restart_with(server)
    assert gauges(admin)["scan_failing"] == 1
    assert "not configured on this server" in admin.ask("GET", PATH).body["scan_error"]
