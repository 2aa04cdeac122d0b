"""No read returns damaged bytes in full, and nothing that copies them gives them a fresh checksum.

The tests of reads fail with `storage.verify_reads: never`.
"""

from __future__ import annotations

import base64
import json
import random
import ssl
import urllib.request
from contextlib import ExitStack, suppress
from ipaddress import ip_address

import pytest
from botocore.exceptions import ClientError
from cryptography import x509

from bleepstore.core.integrity.readers import STEP_BYTES
from tests.api.s3.kinds import CUSTOMER
from tests.support import replication
from tests.support.damage import download, flip, put_damaged
from tests.support.data_files import blob_files
from tests.support.databases import Redis, Rqlite
from tests.support.jobs import Jobs, generated
from tests.support.servers import RunningServer
from tests.support.tiers import command
from tests.support.waiting import wait_until
from tests.system.reliability.caller import Caller, CutOff
from tests.system.server.certificates import self_signed

MIB = 1 << 20
LONG = random.Random(0).randbytes(2 * STEP_BYTES + 5)
SHORT = LONG[:200_000]
SSE = {"ServerSideEncryption": "AES256"}


def refused(request, **arguments):
    with pytest.raises(ClientError, match="InternalError"):
        request(**arguments)


def scrubbed(server):
    return [
        each["key"]
        for each in json.loads("{" + command(server, "scrub", "--json", code=3).partition("{")[2])["objects"][
            "findings"
        ]
    ]


def assert_no_archive(server, bucket):
    for kind in ("tar", "zip"):
        with Caller(server) as caller, suppress(CutOff):
            assert caller.call("POST", f"/{bucket}?bleepstore-archive={kind}", b'["key"]').status == 500


@pytest.mark.parametrize("way", ["fast path", "wsgi", "tls"])
def test_a_damaged_blob_is_never_downloaded_in_full(start_server, tmp_path, way):
    pem = str(self_signed(tmp_path, x509.IPAddress(ip_address("127.0.0.1"))))
    flags = {
        "wsgi": ("--server.short_way", "false"),
        "tls": ("--server.tls.cert_file", pem, "--server.tls.key_file", pem),
    }.get(way, ())
    server = start_server(*flags, scheme="https" if way == "tls" else "http", workers=2)
    s3, context = server.client(verify=pem), ssl.create_default_context(cafile=pem)
    bucket = replication.versioned(s3)
    for data in (SHORT, LONG[: 2 * MIB], LONG):
        for algorithm in ("CRC32", "SHA256"):
            path = put_damaged(s3, server.data_dir, Bucket=bucket, Key="key", Body=data, ChecksumAlgorithm=algorithm)
            for range_ in ("", "", "0-", "7-", "0-9"):
                assert download(s3, bucket, "key", range_, context) is None
            flip(path)
            assert download(s3, bucket, "key", "", context) == data
            assert download(s3, bucket, "key", "7-", context) == data[7:]


def test_reads_and_transitions_report_damage_and_a_repaired_object_is_moved(start_server, tmp_path):
    cold = {"cold": {"backend": "local", "storage_class": "GLACIER_IR", "local": {"root_dir": str(tmp_path / "cold")}}}
    environ = replication.settings(BLEEPSTORE_STORAGE_BACKENDS=json.dumps(cold))
    site = replication.Site(start_server("--lifecycle.day_seconds", "1", environ=environ))
    gone, flipped = ({"Bucket": replication.versioned(site.s3), "Key": "key"} for _ in range(2))
    put_damaged(site.s3, site.server.data_dir, **gone, Body=SHORT).unlink()
    refused(site.s3.get_object, **gone)
    assert "damaged  1" in command(site.server, "admin", "status")
    path = put_damaged(site.s3, site.server.data_dir, **flipped, Body=SHORT)
    transition(site, flipped)
    assert "damaged  2" in command(site.server, "admin", "status")
    flip(path)
    wait_until(lambda: site.s3.head_object(**flipped).get("StorageClass") == "GLACIER_IR", "the next attempt")
    assert download(site.s3, flipped["Bucket"], "key") == SHORT


def test_the_background_scrub_reports_every_kind_of_object(start_server):
    site = replication.Site(
        start_server(environ=replication.settings(), module="tests.system.reliability.damage.scrubs_often")
    )
    server, s3, bucket = site.server, site.s3, replication.versioned(site.s3, locks=True)
    s3.put_object(Bucket=bucket, Key="appended", Body=SHORT)
    kinds = {
        "appended": {"WriteOffsetBytes": len(SHORT)},
        "encrypted": SSE,
        "customer": CUSTOMER,
        "locked": {"ObjectLockLegalHoldStatus": "ON"},
        "noncurrent": {},
    }
    for key, more in kinds.items():
        put_damaged(s3, server.data_dir, Bucket=bucket, Key=key, Body=SHORT, **more)
    s3.put_object(Bucket=bucket, Key="noncurrent", Body=SHORT)
    wait_until(lambda: site.admin.ask("GET", "/admin/status").body["integrity"]["damaged"] == 5, "the scrub")
    with urllib.request.urlopen(f"{server.endpoint}/metrics") as metrics:
        assert b"\nbleepstore_damaged_objects 5" in metrics.read()
    assert "damaged  5" in command(server, "admin", "status")
    assert "object.damaged" in server.log()
    assert download(s3, bucket, "appended") is download(s3, bucket, "encrypted") is None
    server.kill9()
    server.environ = {}  # without the master key
    assert scrubbed(server) == list(kinds)


def test_flipped_bits_in_sqlite_files_are_found(start_server):
    server = start_server("--server.default_buckets", "data", environ={"BLEEPSTORE_STORAGE_BACKEND": "sqlite"})
    sizes = {"inline": 30_000, "short": 100_000, "long": 3 * MIB, "intact": 3 * MIB}
    s3, objects = server.client(), {key: random.Random(key).randbytes(size) for key, size in sizes.items()}
    for key, data in objects.items():
        s3.put_object(Bucket="data", Key=key, Body=data)
    server.terminate()
    for key, name in (("inline", "metadata.db"), ("short", "objects.db"), ("long", "objects.db")):
        path = server.data_dir / name
        flip(path, path.read_bytes().index(objects[key][20_000:20_008]))
    assert scrubbed(server) == ["inline", "short", "long"]
    server.start()
    assert [download(s3, "data", key) for key in objects] == [None, None, None, objects["intact"]]


@pytest.mark.parametrize("engine", [None, Redis, Rqlite], ids=["sqlite on a pool", "redis", "rqlite"])
def test_damaged_inline_data_passes_no_read_and_no_tool(start_server, tmp_path, engine):
    """An edited export plants the damage, so that it is invisible to the engine's own checksums."""
    pool = {"BLEEPSTORE_STORAGE_BACKEND": "erasure", "BLEEPSTORE_STORAGE_ERASURE_DISKS": f"{tmp_path}/disk{{1...3}}"}
    with ExitStack() as stack:
        server = start_server(environ=dict(stack.enter_context(engine.running(tmp_path)).environ) if engine else pool)
        s3, export = server.client(), tmp_path / "export"
        bucket = replication.versioned(s3)
        at = {"Bucket": bucket, "Key": "key"}
        s3.put_object(**at, Body=b"right")
        s3.put_object_annotation(**at, AnnotationName="note", AnnotationPayload=b"right")
        server.terminate()
        command(server, "export", str(export))
        export.write_bytes(export.read_bytes().replace(base64.b64encode(b"right"), base64.b64encode(b"sight")))
        command(server, "import", "--replace", "--confirm", str(export))
        server.start()

        s3.head_object(**at)
        assert [download(s3, bucket, "key", range_) for range_ in ("", "", "0-1")] == [None] * 3
        refused(s3.get_object_annotation, **at, AnnotationName="note")
        refused(s3.copy_object, Bucket=bucket, Key="copy", CopySource=at)
        refused(s3.put_object, **at, Body=b"more", WriteOffsetBytes=5)
        query = {"Expression": "SELECT * FROM S3Object", "ExpressionType": "SQL"}
        formats = {"InputSerialization": {"CSV": {}}, "OutputSerialization": {"CSV": {}}}
        refused(lambda: list(s3.select_object_content(**at, **query, **formats)["Payload"]))
        part_copy(replication.Site(server), at)
        assert_no_archive(server, bucket)
        replicate(replication.Site(server), at, f"arn:aws:s3:::{replication.versioned(s3)}")
        assert scrubbed(server) == ["key"]
        assert f"{bucket}/key" in command(server, "fsck", code=1)
        assert "is damaged" in command(server, "export", str(export), code=1)
        command(server, "export", str(export), "--storage.verify_reads", "never")
        if engine is not Redis:
            assert "inline data is damaged" in command(server, "backup", str(tmp_path / "backups"), code=1)


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    """A server whose GETs verify nothing, which must make no difference to copies."""
    folder = tmp_path_factory.mktemp("copiers")
    cold = {"cold": {"backend": "local", "storage_class": "GLACIER_IR", "local": {"root_dir": str(folder / "cold")}}}
    environ = replication.settings(
        BLEEPSTORE_STORAGE_BACKENDS=json.dumps(cold), BLEEPSTORE_STORAGE_VERIFY_READS="never"
    )
    server = RunningServer(folder / "data", ("--lifecycle.day_seconds", "1"), environ)
    yield replication.Site(server.start())
    server.kill9()


def shared_copy(site, at):
    site.s3.copy_object(Bucket=at["Bucket"], Key="copy", CopySource=at)
    part_copy(site, at | {"Key": "copy"})


def rewriting_copy(site, at):
    for more in ({}, SSE, CUSTOMER, {"StorageClass": "GLACIER_IR"}):
        refused(site.s3.copy_object, Bucket=at["Bucket"], Key="copy", CopySource=at, ChecksumAlgorithm="SHA1", **more)


def part_copy(site, at, **more):
    upload_id = site.s3.create_multipart_upload(**at)["UploadId"]
    refused(site.s3.upload_part_copy, **at, UploadId=upload_id, PartNumber=1, CopySource=at, **more)


def range_copy(site, at):
    for size_bytes in (MIB, 6 * MIB):
        put_damaged(site.s3, site.server.data_dir, **at, Body=bytes(size_bytes))
        part_copy(site, at, CopySourceRange="bytes=0-9")


def append(site, at):
    site.s3.put_object(**at, Body=b"more", WriteOffsetBytes=len(SHORT))
    rewriting_copy(site, at)


def zip_download(site, at):
    with Caller(site.server) as caller, suppress(CutOff):
        assert caller.call("POST", f"/{at['Bucket']}?bleepstore-archive=zip", b'["key"]').status == 500


def move_bucket(site, at):
    assert "key" in command(site.server, "move-bucket", at["Bucket"], "cold", code=1)


def move_part(site, at):
    upload = at | {"Key": "parts"}
    upload["UploadId"] = site.s3.create_multipart_upload(**upload)["UploadId"]
    before = blob_files(site.server.data_dir)
    site.s3.upload_part(**upload, PartNumber=1, Body=SHORT)
    flip(*blob_files(site.server.data_dir) - before)
    assert f"{at['Bucket']}/parts upload" in command(site.server, "move-bucket", at["Bucket"], "cold", code=1)
    site.s3.abort_multipart_upload(**upload)


def transition(site, at):
    rule = {"Status": "Enabled", "Filter": {}, "Transitions": [{"Days": 1, "StorageClass": "GLACIER_IR"}]}
    site.s3.put_bucket_lifecycle_configuration(Bucket=at["Bucket"], LifecycleConfiguration={"Rules": [rule]})
    wait_until(lambda: "lifecycle.damaged" in site.server.log(), "the transition")


def replicate(site, at, arn, destination=None):
    rule = replication.rule(arn, destination, ExistingObjectReplication=replication.ON)
    replication.put_rules(site.s3, at["Bucket"], rule)
    replication.wait_for_status(site.s3, at["Bucket"], at["Key"], "FAILED")


def local_replication(site, at):
    replicate(site, at, f"arn:aws:s3:::{replication.versioned(site.s3)}", {"StorageClass": "GLACIER_IR"})


def remote_replication(site, at):
    put_damaged(site.s3, site.server.data_dir, **at, Body=LONG)  # found only while it is being sent
    replica = replication.versioned(site.s3)
    replicate(site, at, site.add_target(at["Bucket"], site, replica))
    assert replication.keys(site.s3, replica) == []


def batch_copy(site, at):
    jobs = Jobs(site.server)
    copy = {"S3PutObjectCopy": {"TargetResource": f"arn:aws:s3:::{jobs.bucket}", "ChecksumAlgorithm": "SHA1"}}
    assert [row[3] for row in jobs.report(jobs.run(copy, ManifestGenerator=generated(at["Bucket"])))] == ["failed"]


def backup(site, at):
    assert f"{at['Bucket']}/key" in command(site.server, "backup", f"{site.server.data_dir}-backups", code=1)


COPIERS = (
    shared_copy, rewriting_copy, part_copy, range_copy, append, zip_download, move_bucket, move_part,
    transition, local_replication, remote_replication, batch_copy, backup,
)  # fmt: skip


@pytest.mark.parametrize("copier", COPIERS)
def test_no_copier_gives_damage_a_fresh_checksum(site, copier):
    at = {"Bucket": replication.versioned(site.s3), "Key": "key"}
    path = put_damaged(site.s3, site.server.data_dir, **at, Body=SHORT, ChecksumAlgorithm="SHA256")
    assert download(site.s3, at["Bucket"], "key") == path.read_bytes()  # what an operator can salvage
    copier(site, at)
    assert path in blob_files(site.server.data_dir)
    assert not list(site.server.data_dir.parent.glob("cold/blobs/*/*/*"))
