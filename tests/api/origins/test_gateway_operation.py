"""What operators see of gateways and writable origins: the admin API, commands, metrics and state files."""

import json
import os
import shutil

import pytest

from bleepstore.testing import Server
from tests.api.admin.api import Admin
from tests.api.admin.conftest import TOKEN
from tests.api.origins.states import apply, dumped
from tests.support.commands import administered, command
from tests.support.origins import Attached, files_in, with_origins, writable, write_files
from tests.support.waiting import LONG_PATIENCE_S, wait_until

pytestmark = pytest.mark.full

RULES = {"Rules": [{"Status": "Enabled", "Filter": {}, "Expiration": {"Days": 1}}]}
REFUSED = {
    "versioning": True,
    "object_lock": True,
    "lifecycle": RULES,
    "quota": {"max_objects": 1},
    "encryption": {"Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}]},
}


@pytest.fixture
def root(tmp_path):
    return write_files(tmp_path / "root", {"photos/a.jpg": b"picture", "No Bucket/a": b"x"})


@pytest.fixture
def environ(root, tmp_path):
    origins = with_origins(files=writable(root, gateway=True, exclude=["/hidden"]), nas=writable(tmp_path / "nas"))
    return origins | {"BLEEPSTORE_AUTH_ADMIN_TOKEN": TOKEN, "BLEEPSTORE_ENCRYPTION_KEYS": "one:" + "A" * 43 + "="}


@pytest.fixture
def server(start_server, environ):
    server = start_server(environ=environ)
    Attached(server, "photos").run("scan")
    return server


def admin_of(server):
    return Admin(int(server.environ["BLEEPSTORE_SERVER_ADMIN_BIND"].rpartition(":")[2]), TOKEN)


def gauge(server, name):
    families = admin_of(server).ask("GET", "/admin/metrics").body["metrics"]
    return sum(
        each["value"] for one in families if one["name"] == f"bleepstore_origin_{name}" for each in one["samples"]
    )


def output(server, *arguments, **options):
    return "".join(command(server, *arguments, **options))


def snapshot(root):
    return {each: each.stat().st_mtime_ns for each in (root, *root.rglob("*"))}


def test_the_api_and_the_commands_describe_a_gateway(server, root):
    page = admin_of(server).ask("GET", "/admin/origins").body
    assert [(each["writable"], each["gateway"]) for each in page["configured"]] == [(True, True), (True, False)]
    assert (page["gateway"]["error"], page["gateway"]["skipped_examples"][0]["key"]) == (None, "No Bucket")
    assert admin_of(server).ask("GET", "/admin/buckets/photos").body["origin_state"] == "writable"
    assert "a bucket's name" in output(server, "admin", "origin", "list").partition("No Bucket")[2]
    server.client().create_bucket(Bucket="new")
    assert "writable" in output(server, "admin", "buckets", "list").partition("files/new")[2]
    for arguments in (("attach", "empty", "nas"), ("scan", "photos")):
        text = output(server, "admin", "origin", *arguments)
        assert "The bucket is writable" in text
        assert not any(each in text for each in ("read-only", "take-over", "warning"))
    assert "writable=true gateway=true" in server.log().lower()

    write_files(next((root / "photos/.bleepstore").iterdir()), {"1-1+2-2+theirs+key": b"displaced"})
    assert "theirs+key" in output(server, "admin", "origin", "scan", "photos").partition("KEPT FILE")[2]
    assert [gauge(server, each) for each in ("kept_files", "gateway_skipped_folders", "gateway_failing")] == [1, 1, 0]


def test_an_origin_without_its_mark_is_reported_everywhere(server, root):
    before = snapshot(root)
    checked = output(server, "config", "check")
    assert "'No Bucket' of the origin files cannot be a bucket" in checked
    assert not any(each in checked for each in ("its mark", "is empty"))
    assert snapshot(root) == before

    shutil.rmtree(root / "photos/.bleepstore")
    assert "the bucket photos would refuse writes" in output(server, "config", "check")
    output(server, "admin", "origin", "scan", "photos", status=1)
    assert "lacks its mark" in output(server, "admin", "origin", "status", "photos").partition("write error")[2]
    assert gauge(server, "write_failing") == 1

    shutil.rmtree(root / ".bleepstore")
    assert "the gateway would be away" in output(server, "config", "check")
    wait_until(lambda: gauge(server, "gateway_failing"), "the next look", LONG_PATIENCE_S)
    assert "root lacks its mark" in output(server, "admin", "origin", "list")
    assert admin_of(server).ask("GET", "/admin/status").body["failing_origins"] == 2
    assert not list(root.rglob(".bleepstore"))


def test_a_dump_applies_to_the_same_store_and_to_new_ones(start_server, server, root, tmp_path):
    buckets = [
        {"name": "late", "tags": {"team": "red"}},
        {"name": "new", "origin": {"name": "files/new", "copy": "never", "scan_every_s": 60}},
        {"name": "photos"},
    ]
    write_files(root, {"late/a": b"theirs"})
    assert "created" in apply(server, buckets)
    assert dumped(server) == buckets
    assert (root / "new").is_dir()
    assert "bucket" not in apply(server, buckets, "--prune")
    assert "kept, because it has an origin" in apply(server, [], "--prune")
    server.terminate()
    (file := tmp_path / "dump.json").write_text(json.dumps({"buckets": buckets}))
    for each in (root, tmp_path / "empty"):
        environ = with_origins(files=writable(each, gateway=True))
        other = start_server("--server.state_file", str(file), environ=environ, data_dir=tmp_path / f"of-{each.name}")
        assert dumped(other) == buckets
        assert {"late", "new", "photos"} <= set(os.listdir(each))
        other.terminate()


def test_a_gateway_that_is_only_read_gets_no_ordinary_bucket_from_a_dump(start_server, root):
    server = start_server(environ=with_origins(files=writable(root, gateway=True) | {"writable": False}))
    assert "bucket" not in apply(server, buckets := dumped(server))
    assert buckets[0]["origin"]["name"] == "files/photos"
    assert "no folder" in apply(server, [{"name": "gone", "origin": {"name": "files/gone"}}], status=2)


def test_what_a_writable_origin_lacks_is_refused_before_anything_is_applied(server, root, tmp_path):
    before = snapshot(root), snapshot(tmp_path / "nas")
    assert "created" in apply(server, [{"name": "new"}], "--dry-run")
    entries = [{"name": "new"}, {"name": "photos"}, {"name": "attached", "origin": {"name": "nas"}}]
    for entry in entries:
        text = apply(server, [{"name": "first"}, entry | REFUSED, {"name": "hidden"}], status=1)
        for key in REFUSED:
            assert "writable origin cannot have" in text.partition(f"buckets[1].{key}")[2].split("\n")[0], text
        assert "excludes" in text
    assert dumped(server) == [{"name": "photos"}]
    assert (snapshot(root), snapshot(tmp_path / "nas")) == before


def test_a_state_file_is_checked_before_the_start_and_can_seed_a_folder(start_server, root, tmp_path):
    write_files(tmp_path / "seed", {"a/b.txt": b"seed"})
    file = tmp_path / "declared.json"
    flags = ("--gateway", str(root), "--server.state_file", str(file), "--server.default_buckets", "default")
    file.write_text(json.dumps({"buckets": [{"name": "new", "seed": "seed"}]}))
    server = start_server(*flags, environ=administered())
    assert files_in(root / "new") == {"a/b.txt": b"seed"}
    server.terminate()
    file.write_text(json.dumps({"buckets": [{"name": "default", "versioning": True}]}))
    assert "cannot have versioning" in output(server, "config", "check-upgrade", *flags, status=2)


def test_a_command_without_the_flag_writes_nothing_into_the_root(start_server, root):
    server = start_server("--gateway", str(root))
    assert "is inside the origin gateway" in output(server, "backup", str(root / "backups"), status=2)


def test_minios_file_system_mode_is_served_without_its_secrets(start_server, root):
    write_files(root, {".minio.sys/format.json": b'{"format":"fs"}', ".minio.sys/config/config.json": b"secret"})
    server = start_server("--gateway", str(root))
    assert [each["Name"] for each in server.client().list_buckets()["Buckets"]] == ["photos"]
    assert "InvalidBucketName" in Attached(server, ".minio.sys").error("create_bucket")
    assert "Bucket" in Attached(server, ".minio.sys").error("get_object", Key="config/config.json")


def test_a_test_server_removes_only_the_folders_that_a_test_has_made(root):
    origins = {"files": writable(root, gateway=True)}
    with Server(settings={"storage.origins": origins}, sets_environ=False) as server:
        for _ in range(2):
            with server.isolated():
                for bucket in ("new", "photos"):
                    server.s3.create_bucket(Bucket=bucket)
                    for key in ("a/", "a/b"):
                        server.s3.put_object(Bucket=bucket, Key=key, Body=b"")
        assert [each["Name"] for each in server.s3.list_buckets()["Buckets"]] == ["photos"]
    assert not (root / "new").exists()
    assert files_in(root / "photos") == {"a.jpg": b"picture", "a/b": b""}
