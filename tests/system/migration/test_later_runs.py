"""Runs after a switch or a restore, against the wrong server, and from a source that was emptied or reconfigured."""

from __future__ import annotations

import json
import os
import shutil
import sqlite3
import subprocess
import sys
import time
from contextlib import closing
from types import SimpleNamespace

import pytest
from botocore.exceptions import ClientError

from loadtests.support import peers
from tests.support.commands import administered, start_command
from tests.support.comparer import assert_alike, assert_holds, snapshot
from tests.support.components import require
from tests.support.fault_proxy import ALWAYS, Fault, FaultProxy, answer, hang, spoil_download, swallow_and_hang
from tests.support.waiting import LONG_PATIENCE_S, wait_until
from tests.system.migration.sides import client_of, destination, keys_of, migrate, noted, put_parts, refusal, rewrite

pytestmark = pytest.mark.full


@pytest.fixture
def front(here):
    """A proxy in front of BleepStore."""
    with FaultProxy(here.endpoint) as started:
        yield started


def await_next_second():
    now_s = int(time.time())
    wait_until(lambda: time.time() > now_s + 1.02, "a time that listings can tell apart")


def as_released(journal):
    """Remove from a journal what releases before 0.13 did not write."""
    with closing(sqlite3.connect(journal)) as db, db:
        db.execute("DELETE FROM records WHERE area = 'source/'")
        db.execute("UPDATE records SET value = json_remove(value, '$[4]', '$[3]') WHERE area NOT LIKE '%/%'")


def test_the_source_is_known_by_its_identity(minio, old, here, proxy, start_server, tmp_path, tmp_path_factory):
    for key in ("k", "gone"):
        old.put_object(Bucket="plain", Key=key, Body=b"one")
    migrate(here, minio, url=proxy.url)
    expected, original = snapshot(old, "plain"), proxy.upstream
    proxy.upstream = here.host, here.port
    assert "BleepStore itself" in refusal(here, here, "--delete", "--yes", url=proxy.url)
    await_next_second()
    with peers.minio(tmp_path_factory.mktemp("other"), require("minio")) as server:
        other, proxy.upstream = server.signer, (server.target.host, server.target.port)
        client_of(other).create_bucket(Bucket="plain")
        client_of(other).put_object(Bucket="plain", Key="k", Body=b"another")
        assert "another service" in refusal(here, other, "--delete", "--yes", url=proxy.url)
        assert "come from this source" in migrate(here, other, status=1)["errors"]
        as_released(tmp_path / "bleepstore-migrate.db")
        assert "creation time" in migrate(here, other, "--delete", url=proxy.url, status=1)["errors"]
    assert_holds(here.client(), "plain", expected)
    proxy.upstream = original
    assert migrate(here, minio, url=proxy.url)["counts"] == {}
    old.delete_object(Bucket="plain", Key="gone")
    assert migrate(here, minio, "--delete")["counts"] == {"deleted": 1}  # at a new address
    second = start_server(environ=administered())
    assert "different servers" in refusal(here, minio, *destination(here, second.endpoint))
    assert migrate(second, minio, f"--journal={tmp_path}/bleepstore-migrate.db")["counts"] == {"copied": 1}
    old.delete_bucket(Bucket="locked")
    old.create_bucket(Bucket="locked")
    assert "creation time" in migrate(here, minio, status=1)["errors"]


def test_a_kill_leaves_the_old_copy_or_the_new_one(minio, old, here, front):
    old.put_object(Bucket="plain", Key="k", Body=b"first")
    migrate(here, minio)
    for size, (action, method) in enumerate([(hang, "PUT"), (hang, "POST"), (swallow_and_hang, "PUT")], 1):
        before = snapshot(old, "plain")
        if method == "PUT":
            old.put_object(Bucket="plain", Key="k", Body=bytes(size))
        else:
            put_parts(old, "plain", "k", size, ChecksumAlgorithm="CRC32")
        fault = front.add(Fault(action, method, ("uploadId" if method == "POST" else "/plain/k",)))
        with start_command(here, "migrate", minio.endpoint, *destination(here, front.url), **keys_of(minio)) as process:
            try:
                wait_until(lambda fault=fault: fault.met, "the commit")
            finally:
                process.kill()
        if action is hang:
            assert_holds(here.client(), "plain", before)
        assert migrate(here, minio)["notes"] == []
    assert front.count("DELETE") == 0


def test_null_markers_and_objects_replace_each_other(minio, old, here):
    old.put_bucket_versioning(Bucket="plain", VersioningConfiguration={"Status": "Suspended"})
    for key in ("k", "other"):
        old.put_object(Bucket="plain", Key=key)
    migrate(here, minio)
    old.delete_object(Bucket="plain", Key="k")
    assert noted(migrate(here, minio), "--delete removes it") == ["plain/k"]
    assert migrate(here, minio, "--delete")["notes"] == []
    old.put_object(Bucket="plain", Key="k")
    assert migrate(here, minio)["notes"] == []


def test_the_run_fails_if_a_replacement_is_confirmed_but_has_not_happened(minio, old, here, front):
    old.put_object(Bucket="plain", Key="k")
    migrate(here, minio)
    before = snapshot(old, "plain")
    old.put_object(Bucket="plain", Key="k", Metadata={"a": "b"})
    confirmed = f"HTTP/1.1 200 OK\r\nETag: {before['k'][0]['ETag']}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
    front.add(Fault(lambda it: it.client.sendall(confirmed.encode()), "PUT"))
    assert "kept the old one" in migrate(here, minio, *destination(here, front.url), status=1)["errors"]
    assert_holds(here.client(), "plain", before)
    assert migrate(here, minio)["counts"] == {"copied": 1}


def test_nothing_from_the_source_hides_or_expires_a_write_made_here_unasked(minio, old, mc, here):
    new, keys = here.client(), ["deleted", "written"]
    for key in keys:
        old.put_object(Bucket="locked", Key=key)
    migrate(here, minio)
    for bucket, key in [("plain", "own"), *(("locked", key) for key in keys)]:
        new.put_object(Bucket=bucket, Key=key, Body=b"own")
    expected = snapshot(new, "locked")
    old.delete_object(Bucket="locked", Key="deleted")
    old.put_object(Bucket="locked", Key="written")
    assert migrate(here, minio, status=1)["errors"].count("would hide") == 2
    assert_holds(new, "locked", expected)
    assert noted(migrate(here, minio, "--delete"), "now below") == [f"locked/{key}" for key in keys]
    assert_alike(old, "locked", new, "locked", ["History"])
    mc("ilm rule add --expire-days 1 old/plain")
    assert migrate(here, minio, status=1)["changes"] == []
    assert migrate(here, minio, "--yes")["changes"]


def test_an_emptied_source_is_followed_only_with_consent(minio, old, mc, here, tmp_path):
    objects = [{"Bucket": bucket, "Key": key} for bucket in ("plain", "locked") for key in "ab"]
    for each in objects:
        old.put_object(**each)
    mc("admin user add old app a-long-secret")
    migrate(here, minio)
    for each in objects:
        old.delete_object(**each)
    mc("admin user rm old app")
    old.put_object(Bucket="plain", Key="new")
    for counts in ({"copied": 1}, {}):
        report = migrate(here, minio, "--delete", status=1)
        assert (report["counts"], report["changes"], report["errors"].count("looks emptied")) == (counts, [], 3)
    keyboard, terminal = os.openpty()
    with open(keyboard, "wb", 0) as typed, open(terminal, "rb", 0):
        typed.write(b"y\n\nno\n")
        line = [
            sys.executable,
            "-m",
            "bleepstore",
            "migrate",
            minio.endpoint,
            "--delete",
            *destination(here, here.endpoint),
        ]
        environ = here.environment() | keys_of(minio)
        subprocess.run(line, env=environ, cwd=tmp_path, stdin=terminal, stderr=terminal, timeout=LONG_PATIENCE_S)
    report = migrate(here, minio, "--delete", "--yes")
    assert (report["counts"], len(report["changes"])) == ({"deleted": 2}, 2)


def test_a_version_stays_while_its_successor_is_missing(minio, old, here, proxy):
    first = old.put_object(Bucket="locked", Key="k", Body=b"one")["VersionId"]
    migrate(here, minio, url=proxy.url)
    expected = snapshot(old, "locked")
    old.put_object(Bucket="locked", Key="k", Body=b"two")
    old.delete_object(Bucket="locked", Key="k", VersionId=first)
    proxy.add(Fault(spoil_download, "GET", ("/locked/k",), times=ALWAYS))
    migrate(here, minio, "--delete", url=proxy.url, status=1)
    assert_holds(here.client(), "locked", expected)


def test_a_store_that_is_older_than_the_journal_is_brought_up_to_date(minio, old, here, tmp_path):
    for bucket in ("plain", "locked"):
        old.put_object(Bucket=bucket, Key="k", Body=b"one")
    old.put_object(Bucket="plain", Key="gone")
    migrate(here, minio)
    here.terminate()
    shutil.copytree(here.data_dir, tmp_path / "stale")
    here.start()
    old.put_object(Bucket="plain", Key="k", Body=b"two")
    old.put_object_legal_hold(Bucket="locked", Key="k", LegalHold={"Status": "ON"})
    old.delete_object(Bucket="plain", Key="gone")
    migrate(here, minio, "--delete")
    here.terminate()
    shutil.rmtree(here.data_dir)
    (tmp_path / "stale").rename(here.data_dir)
    here.start()
    assert migrate(here, minio, status=1)["counts"] == {"copied": 1, "missing": 1}
    assert noted(migrate(here, minio, "--delete"), "") == ["locked/k"]
    assert_alike(old, "locked", here.client(), "locked")


def test_tags_and_holds_that_the_keys_may_not_read_are_not_removed(minio, old, mc, here, tmp_path):
    old.put_object(Bucket="plain", Key="k", Tagging="a=b")
    old.put_object(Bucket="locked", Key="k", ObjectLockLegalHoldStatus="ON")
    migrate(here, minio)
    actions = ["s3:List*", "s3:GetObject", "s3:GetObjectVersion", "s3:GetBucket*", "s3:Get*Configuration"]
    statement = {"Effect": "Allow", "Action": actions, "Resource": ["arn:aws:s3:::*"]}
    (tmp_path / "reads.json").write_text(json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
    mc(
        "admin user add old app a-long-secret",
        "admin policy create old reads reads.json",
        "admin policy attach old reads --user app",
    )
    narrow = SimpleNamespace(endpoint=minio.endpoint, access_key="app", secret_key="a-long-secret")
    report = migrate(here, narrow, "--recheck", "--skip=identities,quota", status=1)
    assert (report["counts"], report["errors"].count("may not read")) == ({"missing": 2}, 2)
    assert migrate(here, minio)["counts"] == {}
    old.delete_object_tagging(Bucket="plain", Key="k")
    old.put_object_legal_hold(Bucket="locked", Key="k", LegalHold={"Status": "OFF"})
    assert migrate(here, minio)["counts"] == {"updated": 2}


def test_an_older_object_replaces_a_copy_only_with_delete(minio, old, here):
    old.put_object(Bucket="plain", Key="k", Body=b"newer")
    migrate(here, minio)
    expected = snapshot(old, "plain")
    old.meta.events.register(
        "before-sign.s3.PutObject",
        lambda request, **_: request.headers.add_header("x-minio-source-mtime", "2020-01-01T00:00:00Z"),
    )
    old.put_object(Bucket="plain", Key="k", Body=b"older")
    assert "an older object" in migrate(here, minio, status=1)["errors"]
    assert_holds(here.client(), "plain", expected)
    migrate(here, minio, "--delete")
    assert_alike(old, "plain", here.client(), "plain")


@pytest.mark.parametrize(("kept", "lost", "asks"), [(1, 10, False), (11, 11, False), (10, 11, True)])
def test_losing_more_than_half_and_more_than_ten_keys_needs_consent(minio, old, here, kept, lost, asks):
    for number in range(kept + lost):
        old.put_object(Bucket="plain", Key=str(number))
    migrate(here, minio)
    for number in range(lost):
        old.delete_object(Bucket="plain", Key=str(number))
    assert migrate(here, minio, "--delete", status=int(asks))["counts"] == ({} if asks else {"deleted": lost})


def test_a_policy_waits_for_the_public_access_block(here, start_server):
    source = start_server()
    statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::plain/*"}
    source.client().create_bucket(Bucket="plain")
    source.client().put_bucket_policy(Bucket="plain", Policy=json.dumps({"Statement": [statement]}))
    with FaultProxy(source.endpoint) as proxy:
        proxy.add(Fault(answer(403), "GET", ("publicAccessBlock",)))
        assert "policy: waits until" in migrate(here, source, url=proxy.url, status=1)["errors"]
    with pytest.raises(ClientError, match="NoSuchBucketPolicy"):
        here.client().get_bucket_policy(Bucket="plain")
    migrate(here, source)
    assert here.client().get_bucket_policy(Bucket="plain")["Policy"]


def test_a_copy_that_was_deleted_here_is_named_when_it_comes_back(minio, old, here):
    old.put_object(Bucket="plain", Key="deleted")
    migrate(here, minio)
    here.client().delete_object(Bucket="plain", Key="deleted")
    old.put_object(Bucket="plain", Key="new")
    assert noted(migrate(here, minio), "Copied again") == ["plain/deleted"]


def test_a_recheck_compares_the_copies_themselves(minio, old, here, proxy):
    for bucket in ("plain", "locked"):
        old.put_object(Bucket=bucket, Key="k", Metadata={"a": "right"})
    old.put_object(Bucket="plain", Key="tagged", Tagging="a=b", Metadata={"a": "=?utf-8?q?gr=C3=BC=C3=9Fe?="})
    proxy.add(Fault(rewrite(lambda _, head, body: (head.replace(b"right", b"wrong"), body)), "GET", ("/k?",), times=2))
    migrate(here, minio, url=proxy.url, compares=False)
    here.client().delete_object_tagging(Bucket="plain", Key="tagged")
    report = migrate(here, minio, "--recheck", url=proxy.url, status=1)
    assert (report["counts"], noted(report, "tags")) == ({"copied": 1, "missing": 1}, ["plain/tagged"])
    assert_alike(old, "plain", here.client(), "plain", prefix="k")


def test_outdated_expiry_is_lifted_first_and_new_expiry_waits_for_what_restrains_it(minio, old, mc, here, proxy):
    mc("ilm rule add --expire-days 1 old/plain")
    migrate(here, minio, url=proxy.url)
    mc("ilm rule rm --all --force old/plain", "ilm rule add --expire-days 99 old/plain")
    proxy.add(Fault(answer(403), "GET", ("/plain?replication",)))
    assert "lifecycle: waits until replication" in migrate(here, minio, url=proxy.url, status=1)["errors"]
    with pytest.raises(ClientError, match="NoSuchLifecycleConfiguration"):
        here.client().get_bucket_lifecycle_configuration(Bucket="plain")
    migrate(here, minio, url=proxy.url)
    assert here.client().get_bucket_lifecycle_configuration(Bucket="plain")["Rules"][0]["Expiration"] == {"Days": 99}
