"""Tests the AWS CLI: `aws s3api` for every operation, and `aws s3` for transfers."""

from __future__ import annotations

import os
import secrets
import urllib.request
from pathlib import Path

import pytest

from tests.clients.tools import DOMAIN
from tests.clients.tools.drivers import AwsCli, resolving
from tests.clients.tools.scenarios import (
    ODD_KEY,
    RECENT_SCENARIOS,
    SCENARIOS,
    Refused,
    Scenario,
    objects,
)
from tests.support.servers import RunningServer
from tests.support.waiting import NEVER_S, PATIENCE_S

IN_CI = (objects,)  # only one scenario, because each call is a process


@pytest.fixture
def aws(service: RunningServer, tmp_path: Path) -> AwsCli:
    return AwsCli(service, tmp_path)


@pytest.mark.parametrize(
    "scenario",
    [
        pytest.param(each, id=each.__name__, marks=[pytest.mark.ci] if each in IN_CI else [])
        for each in (*SCENARIOS, *RECENT_SCENARIOS)
    ],
)
def test_scenario(scenario: Scenario, aws: AwsCli, bucket: str) -> None:
    scenario(aws, bucket)


# -- aws s3


def listed(aws: AwsCli, *arguments: str) -> list[str]:
    """Return the last column of the output of `aws s3 ls`."""
    return [line.split(maxsplit=3)[-1] for line in aws.run("s3", "ls", *arguments).decode().splitlines()]


def test_buckets_are_created_listed_and_removed(aws: AwsCli, bucket: str) -> None:
    name = f"{bucket}-own"
    assert b"make_bucket" in aws.run("s3", "mb", f"s3://{name}")
    assert name in [line.split()[-1] for line in aws.run("s3", "ls").decode().splitlines()]
    aws.run("s3", "cp", "-", f"s3://{name}/k", stdin=b"x")
    with pytest.raises(Refused, match="BucketNotEmpty"):
        aws.run("s3", "rb", f"s3://{name}")
    aws.run("s3", "rb", "--force", f"s3://{name}")
    assert name not in aws.run("s3", "ls").decode()


@pytest.mark.ci
def test_files_are_uploaded_downloaded_and_copied_server_side(aws: AwsCli, bucket: str, tmp_path: Path) -> None:
    body = secrets.token_bytes(20 * 1024 * 1024 + 1)  # the CLI sends parts of 8 MiB
    (tmp_path / "large").write_bytes(body)
    aws.run("s3", "cp", "large", f"s3://{bucket}/{ODD_KEY}", "--metadata", "a=1", "--content-type", "text/x")
    head = aws("HeadObject", Bucket=bucket, Key=ODD_KEY)
    assert (head["ContentLength"], head["Metadata"], head["ContentType"]) == (len(body), {"a": "1"}, "text/x")
    assert head["ETag"].endswith('-3"')
    aws.run("s3", "cp", f"s3://{bucket}/{ODD_KEY}", f"s3://{bucket}/copy")
    aws.run("s3", "mv", f"s3://{bucket}/copy", f"s3://{bucket}/moved")
    aws.run("s3", "cp", f"s3://{bucket}/moved", "received")
    assert (tmp_path / "received").read_bytes() == body
    assert listed(aws, "--recursive", f"s3://{bucket}/") == [ODD_KEY, "moved"]
    with pytest.raises(Refused, match="404"):
        aws.run("s3", "cp", f"s3://{bucket}/copy", "received")


def test_cp_streams_from_stdin_and_to_stdout(aws: AwsCli, bucket: str) -> None:
    body = secrets.token_bytes(9 * 1024 * 1024)  # two parts
    aws.run("s3", "cp", "-", f"s3://{bucket}/k", stdin=body)
    assert aws.run("s3", "cp", f"s3://{bucket}/k", "-") == body


@pytest.mark.ci
def test_trees_are_synchronised(aws: AwsCli, bucket: str, tmp_path: Path) -> None:
    tree = {"a.txt": b"a", "dir/b c.txt": b"b", "dir/deep/ü.txt": b"", "x.log": b"log"}
    for name, content in tree.items():
        path = tmp_path / "tree" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)
        # S3 reports whole seconds, so a newer file must be at least one second newer.
        os.utime(path, (1_600_000_000, 1_600_000_000))
    there = f"s3://{bucket}/backup"
    assert aws.run("s3", "sync", "tree", there, "--no-progress").count(b"upload:") == 4
    assert aws.run("s3", "sync", "tree", there) == b"", "nothing has changed"
    assert listed(aws, f"{there}/") == ["dir/", "a.txt", "x.log"]
    aws.run("s3", "cp", there, "back", "--recursive", "--exclude", "*.log")
    assert {str(path.relative_to(tmp_path / "back")) for path in (tmp_path / "back").rglob("*.*")} == {
        name for name in tree if not name.endswith(".log")
    }
    (tmp_path / "tree/a.txt").unlink()
    (tmp_path / "tree/x.log").write_bytes(b"more")
    done = aws.run("s3", "sync", "tree", there, "--delete", "--no-progress").decode()
    assert sorted(line.split(":")[0] for line in done.splitlines()) == ["delete", "upload"]
    aws.run("s3", "sync", there, f"s3://{bucket}/second")
    aws.run("s3", "rm", there, "--recursive")
    assert listed(aws, f"s3://{bucket}/") == ["second/"]
    assert b"Total Objects: 3" in aws.run("s3", "ls", "--summarize", "--recursive", f"s3://{bucket}/")


def configured(home: Path, setting: str) -> dict[str, str]:
    """Add this line to the S3 section of the CLI's configuration, and return the environment that uses it."""
    (home / "config").write_text(f"[default]\ns3 =\n  {setting}\n")
    return {"AWS_CONFIG_FILE": str(home / "config")}


def test_presigned_urls(aws: AwsCli, bucket: str, tmp_path: Path) -> None:
    aws.run("s3", "cp", "-", f"s3://{bucket}/{ODD_KEY}", stdin=b"x")
    # Version 1 of the CLI would choose the oldest signature version.
    environ = configured(tmp_path, "signature_version = s3v4")
    url = (
        aws.run("s3", "presign", f"s3://{bucket}/{ODD_KEY}", "--expires-in", str(NEVER_S), environ=environ)
        .decode()
        .strip()
    )
    with urllib.request.urlopen(url, timeout=PATIENCE_S) as answer:
        assert answer.read() == b"x"


def test_virtual_hosted_style_addressing(service: RunningServer, bucket: str, tmp_path: Path) -> None:
    aws = AwsCli(service, tmp_path, endpoint=f"http://{DOMAIN}:{service.port}")
    environ = resolving() | configured(tmp_path, "addressing_style = virtual")
    aws.run("s3", "cp", "-", f"s3://{bucket}/{ODD_KEY}", stdin=b"x", environ=environ)
    assert aws.run("s3", "cp", f"s3://{bucket}/{ODD_KEY}", "-", environ=environ) == b"x"


def test_a_backup_bucket_protects_locked_versions_and_stores_lifecycle_rules(aws: AwsCli, bucket: str) -> None:
    """This follows backup programs: a bucket with object lock, retained versions, and lifecycle rules for old ones."""
    name = f"{bucket}-locked"
    aws("CreateBucket", Bucket=name, ObjectLockEnabledForBucket=True)
    rule = {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 1}}
    aws(
        "PutObjectLockConfiguration",
        Bucket=name,
        ObjectLockConfiguration={"ObjectLockEnabled": "Enabled", "Rule": rule},
    )
    rules = [
        {"ID": "old", "Status": "Enabled", "Filter": {}, "NoncurrentVersionExpiration": {"NoncurrentDays": 30}},
        {
            "ID": "broken",
            "Status": "Enabled",
            "Filter": {},
            "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 1},
        },
    ]
    aws("PutBucketLifecycleConfiguration", Bucket=name, LifecycleConfiguration={"Rules": rules})
    assert aws("GetBucketLifecycleConfiguration", Bucket=name)["Rules"] == rules
    aws.run("s3", "cp", "-", f"s3://{name}/backup", stdin=b"first")
    version = aws("HeadObject", Bucket=name, Key="backup")["VersionId"]
    aws(
        "PutObjectRetention",
        Bucket=name,
        Key="backup",
        Retention={"Mode": "COMPLIANCE", "RetainUntilDate": "2099-01-01"},
    )
    kept = aws("GetObjectRetention", Bucket=name, Key="backup")["Retention"]
    assert (kept["Mode"], kept["RetainUntilDate"][:10]) == ("COMPLIANCE", "2099-01-01")
    with pytest.raises(Refused, match="AccessDenied"):
        aws("DeleteObject", Bucket=name, Key="backup", VersionId=version)
    aws.run("s3", "rm", f"s3://{name}/backup")
    assert aws("ListObjectVersions", Bucket=name)["Versions"][0]["VersionId"] == version
