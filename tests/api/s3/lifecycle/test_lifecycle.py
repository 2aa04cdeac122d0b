"""Tests lifecycle rules over HTTP: their configuration, their response headers, and the actual expiry of objects."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from botocore.exceptions import ClientError

from tests.api.s3.conftest import Crowd
from tests.api.s3.lifecycle.commands import preview
from tests.api.s3.naming import fresh_name
from tests.support.servers import RunningServer, boto_client
from tests.support.waiting import eventually

WAIT_MAX_S = 120.0  # for the server's next pass over the rules


RULES: list[dict[str, Any]] = [
    {"ID": "all", "Status": "Enabled", "Filter": {}, "Expiration": {"Days": 3}},
    {
        "ID": "combined",
        "Status": "Disabled",
        "Filter": {
            "And": {"Prefix": "a/<&>", "Tags": [{"Key": "k", "Value": "ü"}], "ObjectSizeGreaterThan": 0, "ObjectSizeLessThan": 9}
        },
        "Expiration": {"Days": 1},
    },
    {"ID": "size", "Status": "Enabled", "Filter": {"ObjectSizeGreaterThan": 500}, "Expiration": {"Days": 400}},
    {"ID": "tag", "Status": "Enabled", "Filter": {"Tag": {"Key": "k", "Value": ""}}, "Expiration": {"Days": 400}},
    {
        "ID": "versions",
        "Status": "Enabled",
        "Filter": {"Prefix": ""},
        "Expiration": {"ExpiredObjectDeleteMarker": True},
        "NoncurrentVersionExpiration": {"NoncurrentDays": 2, "NewerNoncurrentVersions": 5},
        "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 7},
    },
]  # fmt: skip


def put(s3: Any, bucket: str, *rules: dict[str, Any]) -> Any:
    return s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": list(rules)})


def refusal(call: Any, *args: Any) -> tuple[str, str]:
    with pytest.raises(ClientError) as caught:
        call(*args)
    error = caught.value.response["Error"]
    return error["Code"], error["Message"]


@pytest.mark.each_engine
def test_lifecycle_rules_round_trip_and_can_be_deleted(crowd: Crowd) -> None:
    s3, bucket = crowd.root.s3, fresh_name()
    s3.create_bucket(Bucket=bucket)
    put(s3, bucket, *RULES)
    found = s3.get_bucket_lifecycle_configuration(Bucket=bucket)
    assert found["Rules"] == RULES
    assert found["TransitionDefaultMinimumObjectSize"] == "all_storage_classes_128K"
    s3.delete_bucket_lifecycle(Bucket=bucket)
    assert refusal(lambda: s3.get_bucket_lifecycle_configuration(Bucket=bucket))[0] == "NoSuchLifecycleConfiguration"


def test_legacy_rule_keeps_its_top_level_prefix(crowd: Crowd) -> None:
    s3, bucket = crowd.root.s3, fresh_name()
    s3.create_bucket(Bucket=bucket)
    old = {"ID": "old", "Status": "Enabled", "Prefix": "logs/", "Expiration": {"Date": "2030-01-01T00:00:00Z"}}
    s3.put_bucket_lifecycle(Bucket=bucket, LifecycleConfiguration={"Rules": [old]})
    (found,) = s3.get_bucket_lifecycle_configuration(Bucket=bucket)["Rules"]
    assert found["Prefix"] == "logs/"
    assert "Filter" not in found
    assert found["Expiration"]["Date"].isoformat() == "2030-01-01T00:00:00+00:00"


@pytest.mark.parametrize(
    ("change", "code", "words"),
    [
        ({"Expiration": {"Days": 0}}, "InvalidArgument", "positive integer"),
        ({"Expiration": {"Date": "2030-01-01T10:00:00Z"}}, "InvalidArgument", "midnight"),
        ({"Expiration": {}}, "MalformedXML", ""),
        ({"Expiration": {"Days": 1, "ExpiredObjectDeleteMarker": True}}, "MalformedXML", ""),
        ({"Status": "On"}, "MalformedXML", ""),
        ({"ID": "x" * 256}, "InvalidArgument", "255"),
        (
            {
                "Filter": {"Tag": {"Key": "a", "Value": "b"}},
                "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 1},
            },
            "InvalidRequest",
            "AbortIncompleteMultipartUpload cannot be specified with Tags.",
        ),
        (
            {"NoncurrentVersionExpiration": {"NoncurrentDays": 1, "NewerNoncurrentVersions": 101}},
            "InvalidArgument",
            "100",
        ),
        ({"Transitions": [{"Days": 0, "StorageClass": "GLACIER"}]}, "InvalidStorageClass", "GLACIER"),
    ],
)
def test_invalid_rules_are_rejected(crowd: Crowd, change: dict[str, Any], code: str, words: str) -> None:
    s3, bucket = crowd.root.s3, fresh_name()
    s3.create_bucket(Bucket=bucket)
    refused = refusal(put, s3, bucket, {**RULES[0], **change})
    assert refused[0] == code
    assert words in refused[1]
    assert refusal(lambda: s3.get_bucket_lifecycle_configuration(Bucket=bucket))[0] == "NoSuchLifecycleConfiguration"


def test_duplicate_rule_ids_are_rejected(crowd: Crowd) -> None:
    s3, bucket = crowd.root.s3, fresh_name()
    s3.create_bucket(Bucket=bucket)
    assert refusal(put, s3, bucket, RULES[0], RULES[0])[0] == "InvalidArgument"


def test_unknown_rule_element_is_rejected_by_name(crowd: Crowd) -> None:
    """An unknown element might have been meant to restrict what the rule deletes."""
    bucket = fresh_name()
    crowd.root.s3.create_bucket(Bucket=bucket)
    document = (
        b"<LifecycleConfiguration><Rule><Filter/><Status>Enabled</Status><Expiration><Days>1</Days></Expiration>"
        b"<Unless>x</Unless></Rule></LifecycleConfiguration>"
    )
    reply = crowd.request("PUT", f"/{bucket}?lifecycle", document, by=crowd.root)
    assert reply.status == 501
    assert b"Unless" in reply.body


def test_other_users_cannot_read_or_change_lifecycle_rules(crowd: Crowd) -> None:
    bucket = fresh_name()
    crowd.root.s3.create_bucket(Bucket=bucket)
    assert refusal(put, crowd.bob.s3, bucket, RULES[0])[0] == "AccessDenied"
    assert refusal(lambda: crowd.bob.s3.get_bucket_lifecycle_configuration(Bucket=bucket))[0] == "AccessDenied"


@pytest.mark.each_engine
def test_responses_report_when_an_object_expires(crowd: Crowd) -> None:
    s3, bucket = crowd.root.s3, fresh_name()
    s3.create_bucket(Bucket=bucket)
    s3.put_object(Bucket=bucket, Key="before", Body=b"b")
    assert "Expiration" not in s3.head_object(Bucket=bucket, Key="before")
    put(s3, bucket, {**RULES[0], "ID": "a rule", "Filter": {"Tag": {"Key": "tmp", "Value": "1"}}}, RULES[4])
    stored = s3.put_object(Bucket=bucket, Key="k", Body=b"k", Tagging="tmp=1")
    assert 'GMT", rule-id="a%20rule"' in stored["Expiration"]
    for answer in (
        s3.get_object(Bucket=bucket, Key="k"),
        s3.head_object(Bucket=bucket, Key="k"),
        s3.get_object(Bucket=bucket, Key="k", Range="bytes=0-0"),
    ):
        assert answer["Expiration"] == stored["Expiration"]
    copied = s3.copy_object(Bucket=bucket, Key="copy", CopySource=f"{bucket}/k")
    assert "Expiration" not in s3.head_object(Bucket=bucket, Key="before")
    upload = s3.create_multipart_upload(Bucket=bucket, Key="parts", Tagging="tmp=1")
    assert upload["AbortRuleId"] == "versions"
    listed = s3.list_parts(Bucket=bucket, Key="parts", UploadId=upload["UploadId"])
    assert listed["AbortDate"] == upload["AbortDate"]
    part = s3.upload_part(Bucket=bucket, Key="parts", UploadId=upload["UploadId"], PartNumber=1, Body=b"p")
    parts = {"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]}
    done = s3.complete_multipart_upload(Bucket=bucket, Key="parts", UploadId=upload["UploadId"], MultipartUpload=parts)
    last = s3.put_object(Bucket=bucket, Key="last", Body=b"k", Tagging="tmp=1")
    # The first and the last differ only if midnight has passed in between.
    assert {copied["Expiration"], done["Expiration"]} <= {stored["Expiration"], last["Expiration"]}


# -- with days that last one second ------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def hasty(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    server = RunningServer(tmp_path_factory.mktemp("hasty") / "data", ("--lifecycle.day_seconds", "1"), workers=2)
    try:
        yield server.start()
    finally:
        server.kill9()


@pytest.mark.each_engine
def test_rules_expire_objects_versions_delete_markers_and_uploads(hasty: RunningServer) -> None:
    s3, bucket = boto_client(hasty.endpoint, hasty.access_key, hasty.secret_key), fresh_name()
    s3.create_bucket(Bucket=bucket)
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    for key in ("tmp/1", "tmp/2", "kept"):
        s3.put_object(Bucket=bucket, Key=key, Body=b"x" * 100_000)
    s3.create_multipart_upload(Bucket=bucket, Key="tmp/3")
    put(
        s3,
        bucket,
        {"ID": "1", "Status": "Enabled", "Filter": {"Prefix": "tmp/"}, "Expiration": {"Days": 1}},
        {
            "ID": "2",
            "Status": "Enabled",
            "Filter": {},
            "Expiration": {"ExpiredObjectDeleteMarker": True},
            "NoncurrentVersionExpiration": {"NoncurrentDays": 1},
            "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 1},
        },
    )

    def left() -> list[str]:
        page = s3.list_object_versions(Bucket=bucket)
        uploads = s3.list_multipart_uploads(Bucket=bucket).get("Uploads", [])
        return [each["Key"] for each in (*page.get("Versions", []), *page.get("DeleteMarkers", []), *uploads)]

    assert eventually(lambda: left() == ["kept"], WAIT_MAX_S)
    assert s3.get_object(Bucket=bucket, Key="kept")["Body"].read() == b"x" * 100_000


@pytest.mark.ci
@pytest.mark.beside_the_server
@pytest.mark.parametrize(
    ("form", "encoding"),
    [
        ("json", "utf-8"),
        ("xml", "utf-16"),
        *(pytest.param("json", encoding, marks=pytest.mark.full) for encoding in ("utf-8-sig", "utf-16")),
        pytest.param("xml", "utf-8-sig", marks=pytest.mark.full),
    ],
)
def test_preview_lists_the_actions_of_a_rules_file_without_running_them(
    crowd: Crowd, tmp_path: Path, encoding: str, form: str
) -> None:
    s3, bucket = crowd.root.s3, fresh_name()
    s3.create_bucket(Bucket=bucket)
    s3.put_object(Bucket=bucket, Key="tmp/ü\n", Body=b"x")
    s3.put_object(Bucket=bucket, Key="kept", Body=b"x")
    s3.create_multipart_upload(Bucket=bucket, Key="tmp/parts")
    days = {"json": '{"Days": 1}', "xml": "<Days>1</Days>"}[form]
    text = {
        "json": f"""{{"Rules": [{{"ID": "ü", "Status": "Enabled", "Filter": {{"Prefix": "tmp/"}}, "Expiration": {days},
            "AbortIncompleteMultipartUpload": {{"DaysAfterInitiation": 1}}}}]}}""",
        "xml": f"""<?xml version="1.0"?><LifecycleConfiguration><Rule><ID>ü</ID><Status>Enabled</Status>
            <Filter><Prefix>tmp/</Prefix></Filter><Expiration>{days}</Expiration><AbortIncompleteMultipartUpload>
            <DaysAfterInitiation>1</DaysAfterInitiation></AbortIncompleteMultipartUpload></Rule></LifecycleConfiguration>""",
    }[form]
    (tmp_path / "rules").write_text(text.replace("\n", "\r\n"), encoding=encoding)
    shown = preview(crowd.server, bucket, "--rules", str(tmp_path / "rules"))
    assert [line.split("  ", 1)[1].split() for line in shown.stdout.splitlines()] == [
        ["expire", "tmp/ü\\n", "(rule", "ü)"],
        ["abort", "upload", "tmp/parts", shown.stdout.split()[-3], "(rule", "ü)"],
    ]
    assert "0 due now, 2 later" in shown.stderr
    assert s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 2


@pytest.mark.ci
@pytest.mark.each_engine
@pytest.mark.beside_the_server
def test_preview_defers_the_deletion_of_locked_versions(crowd: Crowd, tmp_path: Path) -> None:
    s3, bucket = crowd.root.s3, fresh_name()
    s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
    locks: dict[str, dict[str, str]] = {
        "free": {"ObjectLockLegalHoldStatus": "OFF"},
        "held": {"ObjectLockLegalHoldStatus": "ON"},
        "retained": {"ObjectLockMode": "GOVERNANCE", "ObjectLockRetainUntilDate": "2099-01-01T00:00:00Z"},
    }
    for key, lock in locks.items():
        for _ in range(3):
            s3.put_object(Bucket=bucket, Key=key, Body=b"x", **lock)
    (tmp_path / "rules").write_text("""{"Rules": [
        {"ID": "keep", "Status": "Enabled", "NoncurrentVersionExpiration": {"NewerNoncurrentVersions": 1}},
        {"ID": "hide", "Status": "Enabled", "Expiration": {"Date": "2020-01-01T00:00:00Z"}}]}""")
    shown = preview(crowd.server, bucket, "--rules", str(tmp_path / "rules"))
    free, held, retained = (line for line in shown.stdout.splitlines() if "delete version" in line)
    assert free.endswith("(rule keep)")
    assert held.endswith("(rule keep, after its legal hold)")
    assert retained.startswith("2099-01-01T")
    assert "4 due now, 2 later" in shown.stderr  # a lock does not prevent a delete marker from hiding a version


@pytest.mark.full
@pytest.mark.beside_the_server
def test_preview_fails_without_valid_rules(crowd: Crowd, tmp_path: Path) -> None:
    bucket = fresh_name()
    crowd.root.s3.create_bucket(Bucket=bucket)
    shown = preview(crowd.server, bucket)
    assert (shown.returncode, shown.stdout) == (1, "")
    assert "lifecycle configuration does not exist" in shown.stderr
    (tmp_path / "rules").write_text('{"Rules": []}')
    for path in ("rules", "absent"):
        shown = preview(crowd.server, bucket, "--rules", str(tmp_path / path))
        assert shown.returncode == 2
        assert f"--rules {tmp_path / path}: " in shown.stderr
    (tmp_path / "rules").write_text('{"Rules": [{"Status": "Enabled", "Filtre": {}, "Expiration": {"Days": 1}}]}')
    shown = preview(crowd.server, bucket, "--rules", str(tmp_path / "rules"))
    assert shown.returncode == 2
    assert "Unknown field Filtre in Rule. The known fields are " in shown.stderr


@pytest.mark.ci
@pytest.mark.parametrize(("objects", "kills"), [(30, 1), pytest.param(300, 3, marks=pytest.mark.full)])
def test_expiry_resumes_after_a_kill_and_deletes_only_due_objects(
    hasty: RunningServer, metadata_engine: str | None, objects: int, kills: int
) -> None:
    s3, bucket = boto_client(hasty.endpoint, hasty.access_key, hasty.secret_key), fresh_name()
    s3.create_bucket(Bucket=bucket)
    for number in range(objects):
        s3.put_object(Bucket=bucket, Key=f"due/{number}", Body=b"x")
        s3.put_object(Bucket=bucket, Key=f"kept/{number}", Body=b"x")
    put(s3, bucket, {"ID": "1", "Status": "Enabled", "Filter": {"Prefix": "due/"}, "Expiration": {"Days": 1}})

    def count(prefix: str) -> int:
        return s3.list_objects_v2(Bucket=bucket, Prefix=prefix)["KeyCount"]

    if metadata_engine is not None:
        kills = 1  # a database keeps the lease of a dead server for a minute
    for _ in range(kills):
        before = count("due/")
        assert eventually(lambda before=before: count("due/") < before or not before, WAIT_MAX_S)
        hasty.kill9()
        hasty.start()
    assert eventually(lambda: count("due/") == 0, WAIT_MAX_S)
    assert count("kept/") == objects
