"""`du` and `query` agree with S3's own listings and with rclone, and keep users' text as text."""

from __future__ import annotations

import csv
import io
import json
import os
import subprocess
from collections import Counter, defaultdict
from datetime import UTC, datetime, timedelta
from urllib.parse import unquote, urlencode

import pytest

from bleepstore.domain import find
from bleepstore.jobs.batch.csv_rows import DEFAULT_FIELDS, RowParser
from loadtests.support import setups
from tests.api.s3 import raw, tars
from tests.api.s3.find.asking import ALL_COLUMNS, ask, du, lines_of, query, selected, start_upload
from tests.api.s3.naming import fresh_name
from tests.support.commands import command
from tests.support.components import require
from tests.support.servers import boto_client

pytestmark = pytest.mark.full

KEYS = (
    "007", "2026-01-01", "=1+1", "-rf", "true", "a/", "a/b", "a//c", "a/d/e/f", "a/d/", "a0", "café/ü 😀", 'q"/\'s,;\\',
    "ctl\x1b[2J\n/\t\x7f\x9b\u202e", "plus+%41/x",
)  # fmt: skip
TAGS = {"zip": "007", "Zip": "1e3", "day": "2026-01-01", "none": "null", "empty": "", "é": "=1+1"}


@pytest.fixture(scope="module")
def site(shared_server):
    """A versioned bucket with awkward keys, old versions, delete markers and uploads."""
    server = shared_server()
    s3, bucket = server.client(), fresh_name()
    s3.create_bucket(Bucket=bucket)
    s3.put_object(Bucket=bucket, Key="a/b", Body=b"the null version")
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    for number, key in enumerate(KEYS):
        for again in range(1 + number % 2):
            s3.put_object(Bucket=bucket, Key=key, Body=b"" if key.endswith("/") else bytes(10 * number + again + 1))
    s3.put_object(
        Bucket=bucket, Key="007", Body=b"x", Tagging=urlencode(TAGS), Metadata={"n": "010"}, ContentType="a/b"
    )
    for key in ("gone/deep/k", "a/gone"):
        s3.put_object(Bucket=bucket, Key=key, Body=bytes(1_000))
        s3.delete_object(Bucket=bucket, Key=key)
    for key, sizes in (("a/d/big", (5_000, 70)), ("a/d/big", ()), ("new/é", (3,))):
        start_upload(s3, bucket, key, *sizes)
    s3.abort_multipart_upload(**start_upload(s3, bucket, "aborted/k", 9))
    return server, s3, bucket


def listed_sums(s3, bucket, prefix, depth):
    """Add up what S3's listings show, in each folder and all above it."""
    sums = defaultdict(Counter, {prefix: Counter()})

    def count(key, **counts):
        names = key[len(prefix) :].split("/")[:-1][:depth]
        for level in range(len(names) + 1):
            sums[prefix + "".join(f"{name}/" for name in names[:level])].update(counts)

    for page in s3.get_paginator("list_object_versions").paginate(Bucket=bucket, Prefix=prefix):
        for each in page.get("Versions", ()):
            counts = {"objects": 1, "size_bytes": each["Size"]}
            count(each["Key"], **(counts if each["IsLatest"] else {"old_versions": 1, "old_bytes": each["Size"]}))
        for each in page.get("DeleteMarkers", ()):
            count(each["Key"], delete_markers=1)
    for each in s3.list_multipart_uploads(Bucket=bucket, Prefix=prefix).get("Uploads", ()):
        parts = s3.list_parts(Bucket=bucket, Key=each["Key"], UploadId=each["UploadId"]).get("Parts", ())
        count(each["Key"], uploads=1, upload_bytes=sum(part["Size"] for part in parts))
    return {folder: {name: counts[name] for name in find.COUNTS} for folder, counts in sums.items()}


@pytest.mark.each_engine
@pytest.mark.parametrize(("prefix", "depth"), [("", 0), ("", 1), ("", 9), ("a", 2), ("café/", 1), ("nothing/", 1)])
def test_du_equals_the_listings(site, prefix, depth):
    server, s3, bucket = site
    assert du(server, f"s3://{bucket}/{prefix}", f"--depth={depth}") == listed_sums(s3, bucket, prefix, depth)


@pytest.mark.each_engine
def test_du_and_query_equal_rclone_size(site, tmp_path):
    server, _, bucket = site
    environ = {
        "PATH": os.environ["PATH"], "HOME": str(tmp_path), "RCLONE_S3_PROVIDER": "Other", "RCLONE_S3_REGION": "us-east-1",
        "RCLONE_S3_ENDPOINT": server.endpoint, "RCLONE_S3_LIST_URL_ENCODE": "true",
        "RCLONE_S3_ACCESS_KEY_ID": server.access_key, "RCLONE_S3_SECRET_ACCESS_KEY": server.secret_key,
    }  # fmt: skip
    total = du(server, bucket)[""]
    for flags, expected_bytes in (((), total["size_bytes"]), (("versions",), total["size_bytes"] + total["old_bytes"])):
        size = [
            require("rclone"),
            "size",
            "--json",
            "--fast-list",
            f":s3:{bucket}",
            *(f"--s3-{each}" for each in flags),
        ]
        theirs = json.loads(subprocess.check_output(size, env=environ))
        # rclone takes current folder markers for directories.
        sql = f"SELECT count(size) AS count, sum(size) AS bytes FROM 's3://{bucket}' WHERE NOT (is_latest AND key LIKE '%/')"
        (ours,) = selected(server, sql, *(f"--{each}" for each in flags))
        assert (ours["count"], ours["bytes"], expected_bytes) == (theirs["count"], theirs["bytes"], theirs["bytes"])


@pytest.mark.each_engine
def test_query_equals_a_listing_of_versions(site):
    server, s3, bucket = site
    listed = s3.list_object_versions(Bucket=bucket)
    expected = [
        {
            "bucket": bucket, "key": each["Key"], "version_id": each["VersionId"], "is_latest": each["IsLatest"],
            "is_delete_marker": "Size" not in each, "size": each.get("Size"),
            "last_modified_date": f"{each['LastModified']:%F %T}", "e_tag": each.get("ETag", "").strip('"') or None,
            "storage_class": each.get("StorageClass"),
            "checksum_algorithm": each.get("ChecksumAlgorithm", [None])[0],
        }
        for each in listed["Versions"] + listed["DeleteMarkers"]
    ]  # fmt: skip
    sql = f"SELECT {', '.join(expected[0])} FROM 's3://{bucket}'"
    assert sorted(selected(server, sql, "--versions"), key=str) == sorted(expected, key=str)
    assert selected(server, sql) == [each for each in expected if each["is_latest"] and not each["is_delete_marker"]]
    for parameters in ({}, {"with_versions": ""}):  # the server reads less for fewer columns
        whole = lines_of(ask(server, bucket, "rows", columns=ALL_COLUMNS, **parameters).body.decode())
        for name in find.COLUMNS:
            alone = lines_of(ask(server, bucket, "rows", columns=name, **parameters).body.decode())
            assert alone == [{name: each[name]} for each in whole]


@pytest.mark.each_engine
def test_tags_and_metadata_stay_text(site):
    server, _, bucket = site
    (row,) = selected(server, f"FROM 's3://{bucket}/0'")
    assert list(row) == list(find.COLUMNS)
    shown = [row[name] for name in ("key", "object_tags", "user_metadata", "content_type", "is_multipart")]
    assert shown == ["007", TAGS, {"n": "010"}, "a/b", False]


def test_each_way_to_name_a_column_gets_its_values(site):
    server, _, bucket = site
    table = f"'s3://{bucket}/0'"
    for sql in (
        f"SELECT t.KEY FROM {table} t",
        f"SELECT t['key'] AS key FROM {table} t",
        f"SELECT #2 FROM {table}",
        f"SELECT b AS key FROM {table} t(a, b)",
        f"SELECT COLUMNS('^key$') FROM {table}",
        f"WITH old AS (SELECT size FROM {table}) SELECT key FROM old JOIN 's3://{bucket}/00' USING (size)",
    ):
        assert selected(server, sql) == [{"key": "007"}], sql


def test_no_format_lets_stored_text_act_on_a_terminal_or_a_spreadsheet(site):
    server, _, bucket = site
    sql = f"SELECT key, key AS \"=name\", [key] AS list, -size AS less FROM 's3://{bucket}'"
    printed = {name: query(server, sql, f"--format={name}")[0] for name in ("table", "csv", "json")}
    printed["du"] = command(server, "du", bucket)[0]
    assert all(text.replace("\n", "").isprintable() for text in printed.values())
    assert printed["table"].count("\n") == len(KEYS) + 1
    header, *rows = csv.reader(io.StringIO(printed["csv"]))
    assert header == ["key", "'=name", "list", "less"]
    assert [unquote(row[0]) for row in rows] == [each["key"] for each in lines_of(printed["json"])] == sorted(KEYS)
    assert [row[:2] for row in rows if row[1].startswith("'")] == [["%2Drf", "'-rf"], ["%3D1%2B1", "'=1+1"]]
    assert rows[1][3] == "-1"


def test_a_manifest_names_exactly_the_selected_versions(site):
    server, s3, bucket = site
    sql = f"SELECT version_id, key, bucket FROM 's3://{bucket}' WHERE NOT is_delete_marker"
    parser = RowParser(DEFAULT_FIELDS)
    tasks = [parser.parse(line) for line in query(server, sql, "--versions", "--format=manifest")[0].splitlines()]
    assert tasks == [
        (bucket, each["Key"], each["VersionId"]) for each in s3.list_object_versions(Bucket=bucket)["Versions"]
    ]
    assert (bucket, "a/b", "null") in tasks
    out, errors = query(server, sql.replace("version_id, ", ""), "--versions", "--format=manifest", status=2)
    assert (out, "needs version_id" in errors) == ("", True)


def test_du_prints_a_table_with_the_largest_first(site):
    server, _, bucket = site
    out, errors = command(server, "du", f"{bucket}/", "--sort=size")
    assert [line.split()[-1] for line in out.splitlines()[:4]] == [
        "FOLDER",
        *(f"{bucket}/{each}" for each in ("", "a/", "gone/")),
    ]
    assert out.splitlines()[3].split()[:-1] == ["0", "0", "B", "1", "0.98", "KiB", "1", "0", "0", "B"]
    assert "sizes are logical" in errors


def test_mistakes_are_named(site):
    server, _, bucket = site
    for sql, flags, status, reason in (
        ("SELEC 1", (), 1, "syntax error"),
        ("SELECT 1", (), 1, "s3://BUCKET/PREFIX"),
        (f"SELECT colour FROM 's3://{bucket}'", (), 1, "colour"),
        (f"COPY (FROM 's3://{bucket}') TO 'file'", (), 1, "one SELECT"),
        (f"FROM 's3://{bucket}/a', 's3://{bucket}/A'", (), 1, "only in case"),
        (f"SELECT key::INT FROM 's3://{bucket}'", ("--format=csv",), 1, "Could not convert"),
        ("FROM 's3://no-such-bucket'", (), 1, "NoSuchBucket"),
        ("FROM 's3://'", (), 2, "bucket's name"),
        (f"SELECT key FROM 's3://{bucket}'", ("--format=manifest",), 2, "bucket and key"),
        (f"SELECT key, key FROM 's3://{bucket}'", ("--format=json",), 2, "different name"),
        (f"FROM 's3://{bucket}'", ("--endpoint-url=ftp://x",), 2, "http://HOST:PORT"),
        (f"FROM 's3://{bucket}'", ("--env-auth",), 2, "AWS_ACCESS_KEY_ID is not set"),
    ):
        out, errors = query(server, sql, *flags, status=status, AWS_ACCESS_KEY_ID="")
        assert (out, reason in errors, "Traceback" in errors) == ("", True, False), errors
    for what, parameters in (
        ("usage", {"depth": "101"}), ("usage", {"depth": "x"}), ("usage", {"continuation_token": "dXNhZ2U6"}),
        ("rows", {"columns": "key,colour"}), ("rows", {"unreadable": "maybe"}), ("rows", {"continuation_token": "!"}),
    ):  # fmt: skip
        assert ask(server, bucket, what, **parameters).code == "InvalidArgument", parameters


def test_locks_and_parts_are_shown(shared_server):
    server = shared_server()
    s3, bucket, until = server.client(), fresh_name(), datetime.now(UTC).replace(microsecond=0) + timedelta(days=1)
    s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
    lock = {"ObjectLockMode": "GOVERNANCE", "ObjectLockRetainUntilDate": until, "ObjectLockLegalHoldStatus": "ON"}
    upload = start_upload(s3, bucket, "locked", 3, **lock)
    parts = [{"PartNumber": 1, "ETag": s3.list_parts(**upload)["Parts"][0]["ETag"]}]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
    s3.put_object(Bucket=bucket, Key="plain", Body=b"")
    rows = selected(server, f"SELECT is_multipart, COLUMNS('object_lock') FROM 's3://{bucket}'")
    expected = [(True, "GOVERNANCE", f"{until:%F %T}", "ON"), (False, None, None, "OFF")]
    assert [tuple(each.values()) for each in rows] == expected


@pytest.mark.each_engine
def test_many_folders_and_uploads_take_several_pages(shared_server):
    server = shared_server()
    s3, bucket = server.client(), fresh_name()
    s3.create_bucket(Bucket=bucket)
    files = {f"{number // 2:04}/{number}": bytes(number % 7) for number in range(2_400)}
    extract = {"x-amz-meta-snowball-auto-extract": "true"}
    assert raw.request(server, "PUT", f"/{bucket}/all.tar", tars.tar(files.items()), extract).status == 200
    for _ in range(25):
        start_upload(s3, bucket, "0001/upload", 2)
    assert find.NEXT_HEADER in ask(server, bucket, "usage").headers
    assert du(server, bucket) == listed_sums(s3, bucket, "", 1)
    assert [each["key"] for each in selected(server, f"SELECT key FROM 's3://{bucket}'")] == sorted(files)


@pytest.mark.each_engine
def test_large_rows_take_several_pages_even_within_one_key(shared_server):
    server = shared_server()
    s3, bucket = server.client(), fresh_name()
    s3.create_bucket(Bucket=bucket)
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    tags = urlencode({str(number): "é" * 120 for number in range(10)})
    ids = [s3.put_object(Bucket=bucket, Key="\x01" * 1_000, Tagging=tags)["VersionId"] for _ in range(510)]
    assert find.NEXT_HEADER in ask(server, bucket, "rows", columns=ALL_COLUMNS, with_versions="").headers
    rows = selected(server, f"SELECT version_id, is_latest FROM (FROM 's3://{bucket}')", "--versions")
    assert [tuple(each.values()) for each in rows] == [(each, each == ids[-1]) for each in reversed(ids)]


def test_du_follows_the_servers_region_and_verifies_its_certificate(start_server, tmp_path):
    tls = setups.Setup(tls=True)
    environ = {**setups.bleepstore_environ(tls, tmp_path), "BLEEPSTORE_SERVER_REGION": "eu-north-1"}
    server, certificate = start_server(environ=environ, scheme=tls.scheme), setups.certificate(tmp_path)[0]
    boto_client(
        server.endpoint, server.access_key, server.secret_key, region="eu-north-1", verify=str(certificate)
    ).create_bucket(Bucket="empty")
    assert du(server, "empty")[""]["objects"] == 0  # with the server's own configuration
    elsewhere = ("empty", f"--endpoint-url={server.endpoint}", "--server.region=us-east-1")
    assert du(server, *elsewhere, f"--cert-file={certificate}")[""]["objects"] == 0
    assert "CERTIFICATE_VERIFY_FAILED" in command(server, "du", *elsewhere, status=1)[1]
