"""Runs the commands of the quick start and the task pages, and checks the effects that their text describes."""

from __future__ import annotations

import datetime as dt
import json
import re
from collections.abc import Iterator
from dataclasses import astuple
from pathlib import Path
from typing import Any

import pytest

from tests.api.admin.api import Keys
from tests.api.console.site import Client
from tests.api.s3.naming import refusal
from tests.clients.tools.manual.reader import Reader, reading
from tests.conftest import StartServer
from tests.support.iam_users import ALLOW_ALL, iam_of, new_user, policy
from tests.support.plain_http import ask, status
from tests.support.servers import ACCESS_KEY, SECRET_KEY, boto_client
from tests.support.waiting import wait_until

DENIED = (403, "AccessDenied")
LARGE = b"not inline" * 20_000


@pytest.fixture
def reader(tmp_path: Path) -> Iterator[Reader]:
    """A reader who has started the quick start's server and set up the second terminal. Tests must finish their page."""
    with reading(tmp_path) as reader:
        reader.open("start/quick-start.md")
        reader.follow("export AWS_ACCESS_KEY_ID")
        reader.run("cd")  # a new terminal starts in the home directory
        reader.server.access_key, reader.server.secret_key = root_keys(reader)
        yield reader


@pytest.fixture
def s3(reader: Reader) -> Any:
    return reader.server.client()


def root_keys(reader: Reader) -> Keys:
    return Keys(*reader.run("echo $AWS_ACCESS_KEY_ID $AWS_SECRET_ACCESS_KEY").split())


def content(s3: Any, bucket: str, key: str, **version: str) -> bytes:
    body: bytes = s3.get_object(Bucket=bucket, Key=key, **version)["Body"].read()
    return body


@pytest.mark.ci
def test_the_quick_start(reader: Reader, s3: Any) -> None:
    reader.follow("presign")
    reader.follow("admin buckets")
    assert status(reader.port, "/photos/notes/hello.txt") == 403
    assert (reader.home / "store/data/metadata.db").exists()
    console = Client(f"http://127.0.0.1:{reader.port + 1}")
    console.log_in(root_keys(reader))
    assert "photos" in console.get("/").text

    reader.server.terminate()
    reader.follow("bleepstore serve")
    assert refusal(s3.list_buckets) == (403, "SignatureDoesNotMatch")
    secret = (reader.home / "store/secret-key").read_text().strip()
    assert secret not in reader.server.log()
    assert content(boto_client(reader.server.endpoint, "bleepstore", secret), "photos", "notes/hello.txt")
    assert not reader.blocks


def test_versioning(reader: Reader, s3: Any) -> None:
    def versions() -> list[bytes]:
        listed = s3.list_object_versions(Bucket="reports", Prefix="plan.txt")["Versions"]
        return [content(s3, "reports", "plan.txt", VersionId=v["VersionId"]) for v in listed if v["Key"] == "plan.txt"]

    reader.open("tasks/versioning.md")
    reader.follow("echo mistaken")
    # The commands must ignore other keys with the same prefix.
    s3.put_object(Bucket="reports", Key="plan.txt.bak")
    s3.delete_object(Bucket="reports", Key="plan.txt.bak")
    reader.follow("copy-object")
    assert versions() == [b"right\n", b"mistaken\n", b"right\n"]
    reader.follow("s3 rm")
    assert refusal(s3.get_object, Bucket="reports", Key="plan.txt") == (404, "NoSuchKey")
    assert refusal(s3.delete_bucket, Bucket="reports") == (409, "BucketNotEmpty")
    reader.follow("delete-object")
    assert content(s3, "reports", "plan.txt") == b"right\n"
    reader.follow("Status=Suspended")
    assert not reader.blocks
    for body in (b"lost", b"kept"):
        s3.put_object(Bucket="reports", Key="plan.txt", Body=body)
    assert versions() == [b"kept", b"right\n", b"mistaken\n", b"right\n"]


def test_lifecycle(reader: Reader, s3: Any) -> None:
    def midnight_after(key: str, days: int) -> str:
        written = s3.list_objects_v2(Bucket="shop", Prefix=key)["Contents"][0]["LastModified"]
        return f"{written + dt.timedelta(days=days + 1):%Y-%m-%d}T00:00:00Z"

    reader.open("tasks/lifecycle.md")
    preview = reader.follow("lifecycle preview")
    assert re.findall(r"^\S+Z", preview, re.MULTILINE) == [midnight_after("logs/", 30), midnight_after("prices", 90)]
    assert reader.run("bleepstore lifecycle preview s3://shop/ --rules rules.json") == preview
    assert "Expiration" not in s3.head_object(Bucket="shop", Key="logs/web.log")
    printed = reader.follow("get-bucket-lifecycle-configuration")
    assert json.loads(printed) == json.loads((reader.home / "rules.json").read_text())
    assert 'rule-id="logs"' in s3.head_object(Bucket="shop", Key="logs/web.log")["Expiration"]
    assert "Expiration" not in s3.head_object(Bucket="shop", Key="prices.txt")
    reader.follow("delete-bucket-lifecycle")
    assert not reader.blocks
    assert refusal(s3.get_bucket_lifecycle_configuration, Bucket="shop") == (404, "NoSuchLifecycleConfiguration")


def test_object_lock(reader: Reader, s3: Any) -> None:
    def days_locked(**version: str) -> int:
        head = s3.head_object(**version)
        return round((head["ObjectLockRetainUntilDate"] - head["LastModified"]) / dt.timedelta(days=1))

    reader.open("tasks/object-lock.md")
    reader.follow("get-object-retention")
    march = {"Bucket": "ledger", "Key": "march.txt", "VersionId": reader.run('printf %s "$VERSION"')}
    assert days_locked(**march) == 30
    reader.follow("Status=ON")
    assert days_locked(**march) == 365
    assert refusal(s3.delete_object, **march, BypassGovernanceRetention=True) == DENIED
    reader.follow("--bypass-governance-retention")
    s3.delete_object(**march)
    april = {"Bucket": "ledger", "Key": "april.txt"}
    april["VersionId"] = s3.put_object(**april)["VersionId"]
    reader.follow("put-object-lock-configuration")
    assert not reader.blocks
    assert days_locked(**april) == 30
    s3.put_object(Bucket="ledger", Key="may.txt")
    assert "ObjectLockMode" not in s3.head_object(Bucket="ledger", Key="may.txt")
    suspend = {"Bucket": "ledger", "VersioningConfiguration": {"Status": "Suspended"}}
    assert refusal(s3.put_bucket_versioning, **suspend) == (409, "InvalidBucketState")


def test_cors(reader: Reader, s3: Any) -> None:
    def preflight(origin: str, method: str) -> int:
        headers = {"Origin": origin, "Access-Control-Request-Method": method, "Access-Control-Request-Headers": "a"}
        return status(reader.port, "/uploads/cat.jpg", "OPTIONS", headers)

    page = "https://app.example.com"
    reader.open("tasks/cors.md")
    reader.follow("curl")
    assert [preflight(page, method) for method in ("GET", "HEAD", "PUT", "DELETE")] == [200, 200, 200, 403]
    assert preflight("http://app.example.com", "PUT") == 403
    assert status(reader.port, "/uploads/cat.jpg", "PUT", {"Origin": page}) == 403
    url = s3.generate_presigned_url("put_object", {"Bucket": "uploads", "Key": "cat.jpg"})
    code, headers, _ = ask(reader.port, url.removeprefix(reader.server.endpoint), "PUT", {"Origin": page})
    assert (code, headers["Access-Control-Allow-Origin"], headers["Access-Control-Expose-Headers"]) == (
        200,
        page,
        "ETag",
    )
    reader.follow("delete-bucket-cors")
    assert not reader.blocks
    assert preflight(page, "PUT") == 403


def test_append_and_rename(reader: Reader, s3: Any) -> None:
    def keys() -> list[str]:
        return [each["Key"] for each in s3.list_objects_v2(Bucket="logs")["Contents"]]

    reader.open("tasks/append-and-rename.md")
    reader.follow("rename-object")
    assert keys() == ["new/monday"]
    reader.follow("bleepstore mv")
    assert not reader.blocks
    assert keys() == ["archive/monday"]
    assert content(s3, "logs", "archive/monday") == b"started\nstopped\n"


def test_bucket_policies(reader: Reader, s3: Any) -> None:
    def next_user() -> Any:
        printed = reader.follow("admin keys add")
        return boto_client(reader.server.endpoint, *re.findall(r"^(?:access|secret) key +(\S+)", printed, re.MULTILINE))

    news = {"Bucket": "team", "Key": "public/news.txt"}
    bob = boto_client(reader.server.endpoint, *astuple(new_user(iam_of(reader.server), "bob", ALLOW_ALL)))
    reader.open("tasks/bucket-policies.md")
    reader.follow("get-bucket-policy-status")
    s3.put_object(Bucket="team", Key="publications/draft.txt")
    assert [status(reader.port, path) for path in ("/team/publications/draft.txt", "/team?prefix=public/")] == [
        403,
        403,
    ]
    assert [status(reader.port, "/team/public/news.txt", method) for method in ("PUT", "DELETE")] == [403, 403]
    ann = next_user()
    ann.put_object(Bucket="team", Key="hers")
    ann.delete_object(Bucket="team", Key="hers")
    assert ann.list_objects_v2(Bucket="team")["KeyCount"] == 2
    assert content(ann, "team", news["Key"]) == content(s3, "team", news["Key"]) == b"Welcome\n"
    assert refusal(bob.get_object, **news) == DENIED
    assert status(reader.port, "/team/public/news.txt") == 403
    eve = next_user()
    s3.put_object(Bucket="homes", Key="evelyn/hers")
    eve.put_object(Bucket="homes", Key="eve/notes/a", Body=b"mine")
    assert content(eve, "homes", "eve/notes/a") == b"mine"
    assert [eve.list_objects_v2(Bucket="homes", Prefix=each)["KeyCount"] for each in ("eve/", "eve/notes/")] == [1, 1]
    eve.delete_object(Bucket="homes", Key="eve/notes/a")
    for listing in ({}, {"Prefix": "eve"}, {"Prefix": "evelyn/"}):
        assert refusal(eve.list_objects_v2, Bucket="homes", **listing) == DENIED
    for call in (eve.get_object, eve.put_object, eve.delete_object):
        assert refusal(call, Bucket="homes", Key="evelyn/hers") == DENIED
    everything = {"Action": "s3:*", "Resource": ["arn:aws:s3:::team", "arn:aws:s3:::team/*"]}
    s3.put_bucket_policy(Bucket="team", Policy=policy({"Effect": "Deny", "Principal": "*", **everything}))
    assert refusal(s3.get_object, **news) == DENIED
    reader.follow("delete-bucket-policy")
    assert content(s3, "team", news["Key"]) == content(bob, "team", news["Key"]) == b"Welcome\n"
    assert refusal(ann.get_object, **news) == DENIED
    reader.follow("put-public-access-block")
    assert not reader.blocks
    assert refusal(s3.put_object_acl, **news, ACL="public-read") == DENIED


def test_backups(reader: Reader, s3: Any, start_server: StartServer, tmp_path: Path) -> None:
    def snapshots() -> list[Path]:
        return sorted((tmp_path / "disk/store/snapshots").glob("*/manifest.json"))

    (tmp_path / "disk").mkdir()
    offsite = start_server()
    offsite.client().create_bucket(Bucket="backups")
    s3.create_bucket(Bucket="photos")
    s3.put_object(Bucket="photos", Key="cat.jpg", Body=LARGE)
    iam = iam_of(reader.server)
    ann = new_user(iam, "ann", ALLOW_ALL)
    paths = {"/mnt/backup": str(tmp_path / "disk"), "/srv/restored": str(tmp_path / "restored")}
    service = {"https://s3.example.com": offsite.endpoint, "offsite-key": ACCESS_KEY, "offsite-secret": SECRET_KEY}
    reader.open("tasks/backups.md", paths | service)

    listed = reader.follow("--list")
    assert [line.partition(": ")[0] for line in listed.splitlines()] == [each.parent.name for each in snapshots()]
    assert offsite.client().list_objects_v2(Bucket="backups", Prefix="store/objects/")["KeyCount"] == 1
    assert "; 0 blobs and " in reader.follow("--keep 7")
    assert len(snapshots()) == 2
    assert f"bytes read {len(LARGE)}," in reader.follow("fsck --data-dir")

    s3.delete_object(Bucket="photos", Key="cat.jpg")
    s3.put_object(Bucket="photos", Key="later.jpg")
    iam.delete_access_key(UserName="ann", AccessKeyId=ann.access_key)
    reader.server.terminate()
    reader.follow("bleepstore serve")
    assert content(boto_client(reader.server.endpoint, *astuple(ann)), "photos", "cat.jpg") == LARGE
    assert refusal(s3.get_object, Bucket="photos", Key="later.jpg") == (404, "NoSuchKey")

    (tmp_path / "bleepstore.yaml").write_text(reader.take("yaml"))
    reader.server.terminate()
    reader.server.environ["BLEEPSTORE_CONFIG"] = str(tmp_path / "bleepstore.yaml")
    reader.server.start()
    wait_until(lambda: len(snapshots()) == 3, "the first scheduled backup")
    reader.follow("safety-copies release")
    assert not reader.blocks
