"""`bleepstore server DIR` on MinIO's single drive: what arrives, later starts, and going back."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import sys
from contextlib import closing
from email.header import decode_header, make_header

import pytest
import requests
from botocore.exceptions import ClientError

from bleepstore.replication.remote import REPLICA
from bleepstore.s3_client.client import Client
from tests.support.comparer import assert_holds, snapshot
from tests.support.ports import free_port
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S, eventually
from tests.system.migration.volume import sample
from tests.system.migration.volume.lab import MIB, RELEASES, SSE_KMS, Minio, OnVolume, files, view


def command(server, *words, status=0):
    """Run a command that is given the volume as its data directory."""
    line = [sys.executable, "-m", "bleepstore", *words, "--data-dir", str(server.data_dir)]
    done = subprocess.run(
        line, env=server.environment(), capture_output=True, text=True, timeout=PATIENCE_S, check=False
    )
    assert done.returncode == status, done.stdout + done.stderr
    return done.stdout + done.stderr


def keys(server, bucket="objects"):
    return [each["Key"] for each in server.client().list_objects_v2(Bucket=bucket).get("Contents", ())]


@pytest.mark.parametrize("release", RELEASES)
def test_clients_see_what_minio_served_and_minio_can_serve_it_again(filled, release):
    minio, served = filled(release)
    assert served["rights"]["narrow"] == [True, False, False]
    before = files(minio.data_dir)
    with OnVolume(minio.data_dir).running() as ours:
        assert view(ours) == served
        parts = ours.client().head_object(Bucket="objects", Key="parts-crc32", ChecksumMode="ENABLED")
        assert parts["ChecksumCRC32"].endswith("-2")
        ours.client().delete_object(Bucket="objects", Key="large")
    assert files(minio.data_dir) == before
    assert "take_over.done" in ours.log()
    with minio.running():
        assert eventually(lambda: view(minio) == served)
    with ours.running():  # MinIO has run, but has changed nothing
        assert "large" not in keys(ours)


@pytest.mark.ci
def test_the_sample_arrives_and_a_later_start_neither_copies_nor_walks(ours):
    with ours.running():
        assert view(ours) == sample.served()
        s3 = ours.client()
        s3.delete_object(Bucket="objects", Key="small")
        s3.put_object(Bucket="objects", Key="photo", Body=b"new")
        expected = snapshot(s3, "objects")
    (ours.data_dir / "objects/link").symlink_to("/")  # a walk would stop at this
    logged = len(ours.log())
    with ours.running():
        assert_holds(ours.client(), "objects", expected)
    assert "take_over" not in ours.log()[logged:]
    assert re.search(r"took [\d.]+ kB, and are no longer used. Objects that you delete remain", ours.log()[logged:])


def test_nothing_that_was_encrypted_is_stored_in_plain(tmp_path):
    secret = b"a secret that is long enough to be found"
    with Minio(tmp_path / "volume").running() as minio:
        minio.client().create_bucket(Bucket="sealed")
        for key, body in ("inline", secret), ("file", secret * 10_000):
            minio.client().put_object(Bucket="sealed", Key=key, Body=body, ContentType="text/plain", **SSE_KMS)
        minio.client().put_object(Bucket="sealed", Key="plain", Body=b"this one was never encrypted")
        minio.mc(f"admin user add m ann {secret.hex()[:40]}")
    with OnVolume(minio.data_dir, environ={"MINIO_KMS_AUTO_ENCRYPTION": "on"}).running() as ours:
        assert "ServerSideEncryption" not in ours.client().head_object(Bucket="sealed", Key="plain")
        assert ours.client().get_object(Bucket="sealed", Key="inline")["Body"].read() == secret
    stored = b"".join(each.read_bytes() for each in (minio.data_dir / ".bleepstore").rglob("*") if each.is_file())
    assert b"this one was never encrypted" in stored
    assert secret not in stored
    assert secret.hex()[:40].encode() not in stored


def test_commands_find_the_store_even_after_minios_files_are_gone(ours, tmp_path):
    with ours.running():
        command(ours, "fsck")
        command(ours, "backup", str(tmp_path / "backups"))
    for name in (".minio.sys", "objects", "locked", "history"):
        shutil.rmtree(ours.data_dir / name)
    command(ours, "export", str(tmp_path / "export.jsonl"))
    assert "photo/thumb" in (tmp_path / "export.jsonl").read_text()
    key = {"MINIO_KMS_SECRET_KEY": ours.environment()["MINIO_KMS_SECRET_KEY"]}
    plain = RunningServer(ours.data_dir, ["--encryption.by_default", "false"], key)
    logged = len(plain.log())
    try:
        assert view(plain.start()) == sample.served()
    finally:
        plain.kill9()
    assert "MinIO" not in plain.log()[logged:]
    assert [each.name for each in ours.data_dir.iterdir()] == [".bleepstore"]


def test_a_backup_is_restored_into_the_stores_folder_and_never_among_minios_files(ours, tmp_path):
    backups, store, before = str(tmp_path / "backups"), ours.data_dir / ".bleepstore", files(ours.data_dir)
    with ours.running():
        ours.client().delete_object(Bucket="objects", Key="small")
        command(ours, "backup", backups)
        expected = view(ours)
    store.rename(tmp_path / "lost")
    assert "must not be mixed with it" in command(ours, "restore", backups, status=2)
    store.mkdir()
    shutil.copy(tmp_path / "lost/minio.json", store)
    assert "metadata.db is missing" in ours.refusal()
    command(ours, "restore", backups)
    with ours.running():
        assert view(ours) == expected
    assert files(ours.data_dir) == before


def test_forgotten_root_keys_and_root_access_off_are_refused(ours):
    ours.environ = {"MINIO_ROOT_USER": "", "MINIO_ROOT_PASSWORD": ""}
    assert "set MINIO_ROOT_USER and MINIO_ROOT_PASSWORD" in ours.refusal()
    ours.environ = {}
    with ours.running():
        pass
    ours.environ = {"MINIO_API_ROOT_ACCESS": "off"}
    assert "cannot switch off its root user" in ours.refusal()


def test_minios_folders_never_become_buckets_again_but_new_ones_do(ours):
    (ours.data_dir / "made-with-mkdir").mkdir()
    (ours.data_dir / "lost+found").mkdir()
    (ours.data_dir / "Not A Bucket").mkdir()
    with ours.running():
        ours.client().delete_bucket(Bucket="made-with-mkdir")
    (ours.data_dir / "later").mkdir()
    with ours.running():
        names = [each["Name"] for each in ours.client().list_buckets()["Buckets"]]
    assert names == ["history", "later", "locked", "objects"]


def test_default_buckets_the_state_file_and_hooks_wait_for_the_copy(ours, tmp_path):
    (tmp_path / "state.yaml").write_text("buckets: [{name: objects, versioning: Enabled}]")
    ours.environ |= {
        "MINIO_DEFAULT_BUCKETS": "locked,more",
        "BLEEPSTORE_SERVER_STATE_FILE": str(tmp_path / "state.yaml"),
        "BLEEPSTORE_OBSERVABILITY_AUDIT_FILE": str(tmp_path / "audit.log"),
    }
    with ours.running():
        seen = view(ours)
    assert seen["objects"] == sample.served()["objects"] | {"more": {}}
    assert seen["settings"]["locked"] == sample.served()["settings"]["locked"]
    assert seen["settings"]["objects"]["versioning"] == "Enabled"
    assert "PutObject" not in (tmp_path / "audit.log").read_text()


def test_after_minio_has_written_again_the_operator_chooses_a_side(filled):
    minio, _ = filled()
    admin = {"BLEEPSTORE_SERVER_ADMIN_BIND": f"127.0.0.1:{free_port()}"}
    with OnVolume(minio.data_dir, environ=admin).running() as ours:
        ours.client().put_object(Bucket="objects", Key="ours", Body=b"1")
    with minio.running():
        minio.client().put_object(Bucket="objects", Key="theirs", Body=b"2")
        minio.client().create_bucket(Bucket="empty", ObjectLockEnabledForBucket=True)
    said = ours.refusal()
    assert ours.refusal() == said
    token = re.search(r"BLEEPSTORE_SERVER_MINIO_SKIP=(\S+)\.", said)[1]
    ours.environ["BLEEPSTORE_SERVER_MINIO_SKIP"] = token
    with ours.running():
        assert {"ours", "theirs"} & set(keys(ours)) == {"ours"}
        assert "empty" not in view(ours)["objects"]
        command(ours, "migrate", str(ours.data_dir), "--journal", str(ours.data_dir / ".bleepstore/minio-journal.db"))
        assert {"ours", "theirs"} <= set(keys(ours))
    with minio.running():
        minio.mc("admin user disable m ann")
    assert token not in ours.refusal()
    (minio.data_dir / ".bleepstore").rename(minio.data_dir / ".bleepstore-old")
    with ours.running():
        assert {"ours", "theirs"} & set(keys(ours)) == {"theirs"}
        assert view(ours)["rights"]["ann"] == [False] * 3


def test_a_running_server_warns_when_minio_starts_on_its_volume(filled):
    minio, _ = filled()
    with OnVolume(minio.data_dir).running() as ours, minio.running():
        assert eventually(lambda: "take_over.minio_runs" in ours.log())


def test_a_store_without_its_record_is_neither_served_nor_discarded(ours):
    with ours.running():
        pass
    record = ours.data_dir / ".bleepstore/minio.json"
    kept = record.read_bytes()
    record.write_bytes(kept[:20])
    assert "minio.json cannot be read" in ours.refusal()
    record.unlink()
    assert "has a store, but no minio.json" in ours.refusal()
    record.write_bytes(kept)
    (ours.data_dir / "metadata.db").touch()
    assert "has a store of its own" in ours.refusal()
    (ours.data_dir / "metadata.db").unlink()
    with ours.running():
        assert view(ours) == sample.served()


def test_an_unfinished_store_is_opened_only_by_the_take_over(ours, tmp_path):
    client = Client(ours.endpoint, "objects", "us-east-1", ours.access_key, ours.secret_key)
    with ours.running(), closing(client):  # as a copy that was killed before it recorded its upload
        client.request("POST", "cut off + ü", [("uploads", ""), ("versionId", "null")], REPLICA)
    record = ours.data_dir / ".bleepstore/minio.json"
    record.write_text(json.dumps(json.loads(record.read_text()) | {"state": "copying"}))
    for words in (["serve"], ["fsck"], ["backup", str(tmp_path / "backups")]):
        assert "is unfinished" in command(ours, *words, status=2)
    assert "is unfinished" in command(OnVolume(record.parent), "serve", status=2)
    record.with_name("minio-journal.db").unlink()  # a power cut can lose its latest records
    with ours.running():
        assert view(ours) == sample.served()
        assert "Uploads" not in ours.client().list_multipart_uploads(Bucket="objects")


@pytest.mark.parametrize("engine", ["rocksdb", "local"])
def test_another_embedded_engine_takes_over_too(ours, engine):
    ours.environ |= {"BLEEPSTORE_METADATA_ENGINE": engine, "BLEEPSTORE_STORAGE_BACKEND": "sqlite"}
    with ours.running():
        assert view(ours) == sample.served()


def test_odd_metadata_from_a_form_arrives_as_minio_served_it(tmp_path):
    with Minio(tmp_path / "volume").running() as minio:
        s3 = minio.client(signature_version="s3v4")
        s3.create_bucket(Bucket="forms")
        fields = {"x-amz-meta-note": "one\r\nx-amz-acl: public-read", "x-amz-meta-name": "Zoë"}
        form = s3.generate_presigned_post("forms", "k", Fields=fields, Conditions=[{n: v} for n, v in fields.items()])
        sent = requests.post(form["url"], form["fields"], files={"file": bytes(MIB)}, timeout=PATIENCE_S)
        assert sent.ok, sent.text
    with OnVolume(minio.data_dir).running() as ours:
        found = ours.client().head_object(Bucket="forms", Key="k")["Metadata"]
        assert found["note"].split() == ["one", "x-amz-acl:", "public-read"]
        assert str(make_header(decode_header(found["name"]))) == "Zoë"
        assert ours.status("/forms/k") == 403


def test_lifecycle_rules_act_only_once_the_copy_is_done(tmp_path):
    with Minio(tmp_path / "volume").running() as minio:
        s3 = minio.client()
        s3.create_bucket(Bucket="expiring")
        s3.put_object(Bucket="expiring", Key="k", Body=b"x")
        minio.mc("ilm rule add m/expiring --expire-days 1")
    with OnVolume(minio.data_dir, ["--lifecycle.day_seconds", "1"]).running() as ours:
        assert eventually(lambda: not keys(ours, "expiring"), 120)
    with ours.running(), pytest.raises(ClientError, match="404"):
        ours.client().head_object(Bucket="expiring", Key="k")
