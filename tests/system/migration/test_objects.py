"""Versions, from a real MinIO and from other services."""

from __future__ import annotations

import base64
import re
from datetime import UTC, datetime
from types import SimpleNamespace

import pytest

from tests.clients.tools.conftest import tls_flags
from tests.support import comparer
from tests.support.commands import administered, command, start_command
from tests.support.fault_proxy import Fault, answer, cut_download, hang, spoil_download
from tests.support.replication import CUSTOMER
from tests.support.servers import boto_client
from tests.support.waiting import wait_until
from tests.system.migration.sides import keys_of, migrate, put_parts

pytestmark = pytest.mark.full

MIB = 1 << 20
UNTIL = datetime(2099, 1, 1, tzinfo=UTC)
TAGS = {"TagSet": [{"Key": "new", "Value": "tag"}]}


def assert_alike(old, here, buckets=("plain", "locked")):
    for bucket in buckets:
        comparer.assert_alike(old, bucket, here.client(), bucket)


def test_every_kind_of_version_arrives_and_the_source_is_only_read(minio, old, here, proxy, tmp_path):
    for key in ("a b+c%2F&?é/\x01", "folder/", "folder/x", "folder.txt", "error"):
        old.put_object(Bucket="plain", Key=key, Body=b"" if key.endswith("/") else b"<Error>")
    more = {"Metadata": {"a": "b  c"}, "Tagging": "x=1%202&y=", "CacheControl": "no-cache", "ContentEncoding": "gzip"}
    for name, options in {
        "more": more,
        "s3": {"ServerSideEncryption": "AES256"},
        "kms": {"ServerSideEncryption": "aws:kms"},
    }.items():
        for size in (3, 2 * MIB):
            old.put_object(Bucket="plain", Key=f"{name}-{size}", Body=b"x" * size, **options)
        put_parts(old, "plain", f"{name}-parts", 5 * MIB, 6 * MIB, 7, ChecksumAlgorithm="CRC32", **options)
    for status in ("Enabled", "Suspended"):
        old.put_bucket_versioning(Bucket="plain", VersioningConfiguration={"Status": status})
        old.put_object(Bucket="plain", Key="error", Body=status.encode())
        old.delete_object(Bucket="plain", Key="folder.txt")
    for lock in (
        {},
        {"ObjectLockLegalHoldStatus": "ON"},
        {"ObjectLockMode": "COMPLIANCE", "ObjectLockRetainUntilDate": UNTIL},
    ):
        old.put_object(Bucket="locked", Key="k", Body=str(lock).encode(), **lock)
        old.delete_object(Bucket="locked", Key="k")
    default = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 9}}}
    old.put_object_lock_configuration(Bucket="locked", ObjectLockConfiguration=default)
    planned, new = migrate(here, minio, "--dry-run"), here.client()
    assert (new.list_buckets()["Buckets"], list(tmp_path.glob("*.db"))) == ([], [])
    assert migrate(here, minio, url=proxy.url)["buckets"] == planned["buckets"]
    assert_alike(old, here)
    assert new.get_object_lock_configuration(Bucket="locked")["ObjectLockConfiguration"] == default
    assert (
        len(
            {
                each.head_object(Bucket="plain", Key="more-parts", ChecksumMode="ENABLED")["ChecksumCRC32"]
                for each in (old, new)
            }
        )
        == 1
    )
    assert proxy.count() == proxy.count("GET") + proxy.count("HEAD")
    for flags in ((), ("--journal", "lost.db")):
        again = migrate(here, minio, *flags, url=proxy.url)
        assert (again["counts"], again["changes"], again["notes"]) == ({}, [], [])


def test_a_later_run_copies_only_the_changes_and_deletes_only_if_asked(minio, old, here):
    for key in ("same", "changed", "described", "tagged", "gone"):
        old.put_object(Bucket="plain", Key=key, Body=b"one")
    old.put_object(Bucket="locked", Key="k", ObjectLockLegalHoldStatus="ON")
    old.create_bucket(Bucket="odd")
    old.put_object(Bucket="odd", Key="k", Metadata={"no+xml": "name"})
    migrate(here, minio)
    old.put_object(Bucket="plain", Key="changed", Body=b"two")
    old.put_object(Bucket="plain", Key="described", Body=b"one", ContentType="text/plain")
    old.put_object_tagging(Bucket="plain", Key="tagged", Tagging=TAGS)
    old.delete_object(Bucket="plain", Key="gone")
    old.put_object_legal_hold(Bucket="locked", Key="k", LegalHold={"Status": "OFF"})
    old.put_object_retention(Bucket="locked", Key="k", Retention={"Mode": "GOVERNANCE", "RetainUntilDate": UNTIL})
    report = migrate(here, minio)
    assert (report["counts"], report["notes"][0]["examples"]) == ({"copied": 2, "updated": 2}, ["plain/gone"])
    assert migrate(here, minio, "--delete", "--journal", "lost.db", status=1)["counts"] == {}
    assert migrate(here, minio, "--delete")["counts"] == {"deleted": 1}
    assert_alike(old, here)


def test_a_seed_that_hides_an_object_of_the_source_is_a_problem(minio, old, start_server, tmp_path):
    (tmp_path / "seed").mkdir()
    for key, body in (("same", b"seed"), ("hidden", b"real")):
        (tmp_path / "seed" / key).write_bytes(b"seed")
        for bucket in ("plain", "locked"):
            old.put_object(Bucket=bucket, Key=key, Body=body)
    (file := tmp_path / "state.yaml").write_text(
        "buckets: [{name: plain, seed: seed}, {name: locked, object_lock: true, seed: seed}]"
    )
    here = start_server(environ=administered(BLEEPSTORE_SERVER_STATE_FILE=str(file)))
    wait_until(lambda: "state.applied" in here.log(), "the seeds")
    advice = re.findall(r"(\w+)/(\w+) .* delete the version (\S+) here", migrate(here, minio, status=1)["errors"])
    assert sorted(each[:2] for each in advice) == [("plain", "hidden")]
    for bucket, key, version in advice:
        here.client().delete_object(Bucket=bucket, Key=key, VersionId=version)
    migrate(here, minio, compares=False)
    for bucket in ("plain", "locked"):
        comparer.assert_alike(old, bucket, here.client(), bucket, [comparer.HISTORY], prefix="hidden")


def test_a_seed_that_was_applied_by_hand_is_a_problem_too(minio, old, here, tmp_path):
    (tmp_path / "seed").mkdir()
    for key, body in (("same", b"seed"), ("hidden", b"real"), ("edited", b"real"), ("customer", b"real")):
        (tmp_path / "seed" / key).write_bytes(b"seed")
        old.put_object(Bucket="plain", Key=key, Body=body)
    (file := tmp_path / "state.yaml").write_text("buckets: [{name: plain, seed: seed}]")
    written_s = int(datetime.now(UTC).timestamp())
    wait_until(lambda: datetime.now(UTC).timestamp() >= written_s + 1, "the next second")  # so that the seeds are newer
    command(here, "admin", "apply", file)
    new = here.client()
    kept = new.head_object(Bucket="plain", Key="edited")["Metadata"]
    new.put_object(Bucket="plain", Key="edited", Body=b"a client's", Metadata=kept)
    new.put_object(Bucket="plain", Key="customer", Body=b"a client's", **CUSTOMER)
    assert re.findall(r"plain/(\S+) .* hides it", migrate(here, minio, status=1)["errors"]) == ["hidden"]
    new.delete_object(Bucket="plain", Key="hidden")
    migrate(here, minio, compares=False)
    comparer.assert_alike(old, "plain", new, "plain", prefix="hidden")


def test_all_differences_can_be_listed(minio, old, here):
    new = here.client()
    new.create_bucket(Bucket="plain")
    for number in range(12):
        new.put_object(Bucket="plain", Key=str(number))
    out, err = command(here, "migrate", minio.endpoint, "--all-differences", **keys_of(minio))
    assert "and 2 more" in out
    assert sorted(map(int, re.findall(r"difference: plain/(\d+)", err))) == list(range(12))


def test_what_clients_have_written_here_stays(minio, old, here):
    keys, new = [("plain", "changed"), ("plain", "gone"), ("locked", "changed"), ("plain", "tagged")], here.client()
    for bucket, key in keys:
        old.put_object(Bucket=bucket, Key=key, Body=b"one")
    migrate(here, minio)
    for bucket, key in keys[:3]:
        old.put_object(Bucket=bucket, Key=key, Body=b"two")
        new.put_object(Bucket=bucket, Key=key, Body=b"own")
    old.delete_object(Bucket="plain", Key="gone")
    new.put_object_tagging(Bucket="plain", Key="tagged", Tagging=TAGS)
    assert migrate(here, minio, "--delete")["counts"] == {"copied": 1}
    assert {new.get_object(Bucket=bucket, Key=key)["Body"].read() for bucket, key in keys[:3]} == {b"own"}
    assert new.get_object_tagging(Bucket="plain", Key="tagged")["TagSet"] == TAGS["TagSet"]


def test_three_kills_with_writes_between_them_lose_nothing(minio, old, here, proxy):
    for number in range(1_100):  # a key's versions span two pages
        old.put_object(Bucket="locked", Key=f"k{number // 7:03}", Body=b"%d" % number)
    put_parts(old, "plain", "parts", 5 * MIB, 1, ChecksumAlgorithm="CRC32")
    for target in ("/locked/k030", "/locked/k090", "/plain/parts"):
        fault = proxy.add(Fault(hang, "GET", (target,), skip=1))
        with start_command(here, "migrate", proxy.url, "--jobs=4", **keys_of(minio)) as process:
            try:
                wait_until(lambda fault=fault: fault.met, target)
                old.delete_object(Bucket="locked", Key="k001")
                old.put_object(Bucket="plain", Key="busy", Body=target.encode())
            finally:
                process.kill()
    assert migrate(here, minio, url=proxy.url)["counts"]["copied"] < 100
    assert_alike(old, here, ["plain"])
    assert "Uploads" not in here.client().list_multipart_uploads(Bucket="plain")


def test_damaged_bytes_are_never_published_and_passing_faults_are_retried(minio, old, here, proxy, mc):
    for key, size in {"bad-small": 9, "bad-large": 2 * MIB, "cut": 2 * MIB, "busy": 9}.items():
        old.put_object(Bucket="plain", Key=key, Body=b"x" * size)
    put_parts(old, "plain", "bad-parts", 5 * MIB, 9, ChecksumAlgorithm="CRC32")
    mc("ilm rule add --expire-days 9 old/plain")
    for fault in (
        Fault(spoil_download, "GET", ("/bad-",), times=99),
        Fault(cut_download(MIB), "GET", ("/cut",)),
        Fault(answer(503), "GET", ("/busy",)),
    ):
        proxy.add(fault)
    report = migrate(here, minio, url=proxy.url, status=1)
    assert report["counts"] == {"copied": 2, "missing": 3}
    assert "lifecycle: waits until all objects are copied" in report["errors"]
    assert list(comparer.snapshot(here.client(), "plain")) == ["busy", "cut"]
    proxy.clear()
    migrate(here, minio, url=proxy.url)
    assert_alike(old, here)
    old.put_object(Bucket="plain", Key="busy", Body=b"its successor")
    proxy.add(Fault(spoil_download, "GET", ("/busy",), times=99))
    migrate(here, minio, url=proxy.url, status=1)
    assert here.client().get_object(Bucket="plain", Key="busy")["Body"].read() == b"x" * 9


def test_an_object_that_the_source_cannot_read_costs_five_attempts_and_does_not_stop_the_run(minio, old, here, proxy):
    for key in ("lost", "whole"):
        old.put_object(Bucket="plain", Key=key, Body=b"x")
    fault = proxy.add(Fault(answer(503), "GET", ("/lost",), times=99))
    assert migrate(here, minio, "--jobs=1", url=proxy.url, status=1)["counts"] == {"copied": 1, "missing": 1}
    assert fault.met == 5


def test_encrypted_objects_are_stored_in_the_clear_only_if_asked(minio, old, start_server):
    here = start_server(environ=administered(BLEEPSTORE_ENCRYPTION_KEYS=""))
    old.put_object(Bucket="plain", Key="k", Body=b"text", ServerSideEncryption="aws:kms")
    for flags in (["--dry-run"], []):
        assert "encryption.keys" in migrate(here, minio, *flags, status=1)["errors"]
    assert [migrate(here, minio, "--skip=encryption")["counts"] for _ in range(2)] == [{"copied": 1}, {}]
    assert here.client().get_object(Bucket="plain", Key="k")["Body"].read() == b"text"


def test_another_bleepstore_in_another_region_with_appends_and_a_clients_key(start_server):
    source = start_server("--server.region", "eu-west-1")
    here = start_server("--metadata.engine", "rocksdb", environ=administered())
    old = source.client(region="eu-west-1")
    old.create_bucket(Bucket="plain")
    for offset in (0, 3):
        old.put_object(Bucket="plain", Key="log", Body=b"abc", WriteOffsetBytes=offset)
    old.put_bucket_versioning(Bucket="plain", VersioningConfiguration={"Status": "Enabled"})
    for body in (b"1", b"2", b"3"):
        old.delete_object(Bucket="plain", Key="k")
        old.put_object(Bucket="plain", Key="k", Body=body, Tagging="a=b")
    migrate(here, source, compares=False)
    old.put_object_tagging(Bucket="plain", Key="k", Tagging=TAGS)
    assert migrate(here, source, compares=False)["counts"] == {"updated": 1}
    assert_alike(old, here, ["plain"])
    old.put_object(
        Bucket="plain", Key="private", SSECustomerAlgorithm="AES256", SSECustomerKey=base64.b16encode(bytes(16))
    )
    assert "plain/private" in migrate(here, source, status=1)["errors"]


def test_a_source_with_tls_must_have_a_trusted_certificate(start_server, here, certificate):
    source = start_server(*tls_flags(certificate), scheme="https")
    old = boto_client(source.endpoint, source.access_key, source.secret_key, verify=str(certificate))
    old.create_bucket(Bucket="plain")
    put_parts(old, "plain", "k", 5 * MIB, 1)
    assert "certificate" in migrate(here, source, status=1)["errors"]
    migrate(here, source, f"--source-cert-file={certificate}", compares=False)
    assert_alike(old, here, ["plain"])


def test_moto(moto, here):
    source, old = (
        SimpleNamespace(endpoint=moto, access_key="any", secret_key="any-secret"),
        boto_client(moto, "any", "any"),
    )
    old.create_bucket(Bucket="migrated")
    old.put_object(Bucket="migrated", Key="a b", Body=b"text", Tagging="a=b")
    migrate(here, source, "--bucket=migrated")
    assert_alike(old, here, ["migrated"])
