"""Names that an origin has, but its bucket must not serve."""

import gzip
import json
import os
import random
import shutil
import subprocess
import sys

import pytest

from tests.support.commands import command
from tests.support.databases import Postgres
from tests.support.origins import Attached, keys_in, with_origins, write_files
from tests.support.waiting import wait_until

pytestmark = pytest.mark.full

SHOWN = {"a.txt": b"a", "docs/b.txt": b"b", "z": b"z"}
HIDDEN = {".env": b"secret", ".git/config": b"secret", "docs/.empty": b"", "keys/tls.key": b"secret"}
PATTERNS = [".*", "*.key"]


@pytest.fixture
def root(tmp_path):
    return write_files(tmp_path / "nas", SHOWN | HIDDEN)


@pytest.fixture
def site(request, start_server, root, tmp_path):
    if getattr(request, "param", None) is None:
        yield Attached(start_server(environ=with_origins(nas=root)), "share")
        return
    with Postgres.running(tmp_path / "database") as database:
        yield Attached(start_server(environ=with_origins(nas=root) | dict(database.environ)), "share")


def configure(site, root, **settings):
    origins = {"nas": {"backend": "directory", "path": str(root), **settings}} if root else {}
    site.server.environ["BLEEPSTORE_STORAGE_ORIGINS"] = json.dumps(origins)
    site.server.restart()


def copy_all(site):
    site.attach("nas", copy="all").wait_for(lambda status: status["uncopied"] == 0)


def assert_hides(site, keys):
    site.s3.create_bucket(Bucket="other")
    for key in keys:
        for _ in range(2):  # the second response might come from a cache
            assert "404" in site.error("head_object", Key=key)
            assert "NoSuchKey" in site.error("get_object", Key=key)
        assert "NoSuchKey" in site.error("get_object_tagging", Key=key)
        assert "NoSuchVersion" in site.error("get_object", Key=key, VersionId="null")
        with pytest.raises(site.s3.exceptions.NoSuchKey):
            site.s3.copy_object(Bucket="other", Key="copy", CopySource=f"share/{key}")


def pages(site, operation, **parameters):
    found = site.s3.get_paginator(operation).paginate(Bucket="share", **parameters)
    parts = {"Contents": "Key", "Versions": "Key", "CommonPrefixes": "Prefix"}
    return [sorted(each[name] for part, name in parts.items() for each in page.get(part, ())) for page in found]


def test_du_and_query_leave_out_the_copies_of_excluded_names(site, root):
    copy_all(site)
    configure(site, root, exclude=PATTERNS)
    folders = json.loads(command(site.server, "du", "share", "--json")[0])
    assert [(each["folder"], each["objects"], each["size_bytes"]) for each in folders] == [("", 3, 3), ("docs/", 1, 1)]
    for flags in ((), ("--versions",)):
        printed, _ = command(site.server, "query", "SELECT key FROM 's3://share'", *flags)
        assert printed.split() == ["key", *sorted(SHOWN)]


@pytest.mark.parametrize("site", [None, "postgres"], indirect=True)
def test_copies_of_excluded_names_are_hidden_and_kept(site, root):
    copy_all(site)
    configure(site, root, exclude=PATTERNS)

    for step in (lambda: None, lambda: site.run("scan"), lambda: configure(site, None)):
        step()
        assert site.keys() == sorted(SHOWN)
        assert_hides(site, HIDDEN)
        for operation in ("list_objects", "list_objects_v2", "list_object_versions"):
            found = pages(site, operation, Delimiter="/", PaginationConfig={"PageSize": 2})
            assert found == [["a.txt", "docs/"], ["z"]]

    shutil.rmtree(root)
    configure(site, root)
    site.assert_serves(SHOWN | {key: body for key, body in HIDDEN.items() if body})


def test_pages_are_full_and_name_no_hidden_key_however_many_there_are(site, root):
    dice = random.Random(1)
    names = [f"{dice.choice('ab')}/{dice.choice(['', '', '.'])}{number}" for number in range(300)]
    write_files(root, dict.fromkeys([*names, *(f"a/.cache/{number}" for number in range(1_200))], b"x"))
    site.attach("nas")
    configure(site, root, exclude=PATTERNS)

    expected = sorted([*SHOWN, *(each for each in names if "/." not in each)])
    for operation in ("list_objects", "list_objects_v2", "list_object_versions"):
        found = pages(site, operation, PaginationConfig={"PageSize": 7})
        assert found == [expected[start : start + 7] for start in range(0, len(expected), 7)]
    assert site.run("scan")["objects"] == len(expected)  # their loss is no reason for doubt
    assert site.keys() == expected


def test_the_take_over_asks_before_it_deletes_hidden_copies_and_clients_may_then_use_the_names(site, root):
    copy_all(site)
    configure(site, root, exclude=PATTERNS)

    assert "'.env'" in site.refusal("take-over")
    site.run("take-over", accept_deletions=True)
    site.s3.put_object(Bucket="share", Key=".keep", Body=b"ours")
    write_files(root, {".git/late": b"late"})
    assert ".*, *.key" in site.run("detach")["warnings"][0]
    configure(site, None)
    site.assert_serves(SHOWN | {".keep": b"ours"})


def test_names_that_are_excluded_after_the_take_over_are_hidden_too(site, root):
    site.attach("nas").run("take-over")
    site.s3.put_bucket_versioning(Bucket="share", VersioningConfiguration={"Status": "Enabled"})
    site.s3.put_object(Bucket="share", Key=".env", Body=b"ours")
    configure(site, root, exclude=PATTERNS)

    for _ in range(2):
        assert pages(site, "list_object_versions") == [[".env", *SHOWN]]
        assert site.get(".env") == b"ours"
        assert_hides(site, [".git/config"])
        site.run("detach")


def test_neither_replication_nor_a_command_without_the_flag_reveals_hidden_keys(site, root):
    write_files(root, {"docs/private/pay": b"secret"})
    site.attach("nas").run("take-over")
    site.server.args = ("--origin-exclude", ".*", "--origin-exclude", "docs/private", "--origin-exclude", "*.key")
    site.server.restart()
    site.run("scan")

    command(site.server, "mv", "s3://share/docs/", "s3://share/moved/")
    expected = ["a.txt", "moved/b.txt", "z"]
    assert site.keys() == expected

    site.s3.create_bucket(Bucket="replica")
    for name in ("share", "replica"):
        site.s3.put_bucket_versioning(Bucket=name, VersioningConfiguration={"Status": "Enabled"})
    rule = {"Status": "Enabled", "Priority": 1, "Filter": {}, "Destination": {"Bucket": "arn:aws:s3:::replica"}}
    rule |= {"ExistingObjectReplication": {"Status": "Enabled"}, "DeleteMarkerReplication": {"Status": "Disabled"}}
    site.s3.put_bucket_replication(Bucket="share", ReplicationConfiguration={"Role": "", "Rules": [rule]})
    wait_until(lambda: set(expected) <= set(keys_in(site.s3, "replica")), "the replicas")
    assert keys_in(site.s3, "replica") == expected


def test_a_public_bucket_warns_of_hidden_files_until_the_flag_excludes_them(start_server, root):
    flags = ("--origin", f"share={root}", "--server.default_buckets", "share:download")
    site = Attached(start_server(*flags, environ=with_origins()), "share")
    site.wait_for(lambda status: status["warnings"] and "origin.hidden_files_public" in site.server.log())
    assert "hidden files such as '.env'" in command(site.server, "admin", "origin", "status", "share")[1]

    site.server.args = (*flags, "--origin-exclude", ".*", "--origin-exclude", "*.key")
    site.server.restart()
    assert site.run("scan")["warnings"] == []
    site.assert_serves(SHOWN)


def test_commands_write_nothing_into_an_origin(site, root, tmp_path):
    site.attach("nas")
    (link := tmp_path / "link").symlink_to(root)
    before = sorted(root.rglob("*"))
    unconfigured = {"BLEEPSTORE_STORAGE_ORIGINS": "{}"}  # as when the server has `--origin`

    for words in (
        ("backup", root / "backups"),
        ("backup", link / "new/backups"),
        ("backup", tmp_path / "backups", "--scratch", root),
        ("export", link / "store.jsonl"),
    ):
        assert "inside the origin nas" in command(site.server, *words, status=2, **unconfigured)[1]
    assert "inside the origin" in command(site.server, "migrate", "http://x", "--journal", root / "db", status=2)[1]
    checked = command(site.server, "config", "check", "--backup.repository", root / "scheduled")
    assert "inside the origin nas" in "".join(checked)
    assert sorted(root.rglob("*")) == before

    with (root / "redirected").open("w") as file:
        line = [sys.executable, "-m", "bleepstore", "export", "-", "--data-dir", site.server.data_dir]
        done = subprocess.run(line, env=site.server.environment(), stdout=file, stderr=subprocess.PIPE)
    assert (done.returncode, (root / "redirected").read_bytes()) == (2, b"")


def test_a_backup_is_refused_below_the_prefix_of_a_service(start_server, server, s3, bucket):
    keys = {"access_key_id": server.access_key, "secret_access_key": server.secret_key}
    aws = {"bucket": bucket, "prefix": "public/", "endpoint_url": server.endpoint, "use_path_style": True, **keys}
    here = start_server(environ=with_origins(old={"backend": "aws", "aws": aws}))
    variables = {f"AWS_{name.upper()}": value for name, value in keys.items()}

    for folder, status in (("public/backups", 2), ("private", 0)):
        command(
            here, "backup", f"s3://{bucket}/{folder}", "--endpoint-url", server.endpoint, status=status, **variables
        )
    assert "Contents" not in s3.list_objects_v2(Bucket=bucket, Prefix="public/")


@pytest.fixture
def own_files(start_server, root, tmp_path):
    """Let another store write a backup and two exports into the directory."""
    other = start_server()
    other.client().create_bucket(Bucket="payroll")
    other.client().put_object(Bucket="payroll", Key="salaries", Body=os.urandom(200_000))

    def write():
        before = set(root.rglob("*"))
        command(other, "backup", root / "docs")
        command(other, "export", root / "notes.txt")
        (root / "old.gz").write_bytes(gzip.compress((root / "notes.txt").read_bytes()))
        written = [path for path in set(root.rglob("*")) - before if path.is_file()]
        for path in written:
            os.utime(path, (1_000, 1_000))
        return {str(path.relative_to(root)): path.read_bytes() for path in written}

    return write


def test_backups_and_exports_are_not_served_unless_they_are_included(site, root, own_files):
    site.attach("nas")
    own = own_files()
    shutil.copy(root / "notes.txt", root / "z")

    assert_hides(site, ["z"])
    assert site.run("scan")["skipped"] == len(own) + 1
    assert site.keys() == sorted((SHOWN | HIDDEN).keys() - {"z"})
    assert "include_backups" in site.refusal("take-over")

    configure(site, root, include_backups=True)
    site.run("take-over")
    site.assert_serves(SHOWN | HIDDEN | own | {"z": own["notes.txt"]})


@pytest.mark.parametrize("copy", ["never", "all"])
def test_backups_and_exports_that_are_already_indexed_are_hidden(site, root, own_files, copy):
    own = own_files()
    configure(site, root, include_backups=True)
    site.attach("nas", copy=copy).wait_for(lambda status: copy == "never" or status["uncopied"] == 0)
    configure(site, root)

    for _ in range(2):
        assert list(map(site.run("scan").get, ("objects", "skipped"))) == [len(SHOWN | HIDDEN), len(own)]
        assert site.keys() == sorted(SHOWN | HIDDEN)
        assert_hides(site, own)
    if copy == "all":
        assert "--accept-deletions" in site.refusal("take-over", accept_skipped=True)
    site.run("take-over", accept_skipped=True, accept_deletions=copy == "all")
    site.run("detach")
    site.assert_serves(SHOWN | HIDDEN)
