"""Tests object lock over HTTP. No operation may delete or change a locked version."""

from __future__ import annotations

import base64
import hashlib
import itertools
import json
from collections import Counter
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from botocore.exceptions import ClientError

from bleepstore.s3.routing.rule import Level, Rule
from bleepstore.s3.views import all_rules
from tests.api.s3.conftest import Crowd, Person
from tests.api.s3.naming import fresh_name
from tests.conftest import StartServer
from tests.system.server.clocked import TEN_MINUTES_S, Clock

SOON = datetime.now(UTC).replace(microsecond=0) + timedelta(days=3)
LATER = SOON + timedelta(days=3)


def code(call: Any, *args: Any, **options: Any) -> str:
    with pytest.raises(ClientError) as caught:
        call(*args, **options)
    found: str = caught.value.response["Error"]["Code"]
    return found


@pytest.fixture
def locked(crowd: Crowd) -> str:
    name = fresh_name()
    crowd.root.s3.create_bucket(Bucket=name, ObjectLockEnabledForBucket=True)
    return name


@pytest.mark.each_engine
def test_versioning_cannot_be_suspended_on_a_bucket_with_object_lock(crowd: Crowd, locked: str) -> None:
    s3 = crowd.root.s3
    assert s3.get_bucket_versioning(Bucket=locked)["Status"] == "Enabled"
    assert s3.get_object_lock_configuration(Bucket=locked)["ObjectLockConfiguration"] == {
        "ObjectLockEnabled": "Enabled"
    }
    suspended = {"Status": "Suspended"}
    assert code(s3.put_bucket_versioning, Bucket=locked, VersioningConfiguration=suspended) == "InvalidBucketState"
    s3.put_bucket_versioning(Bucket=locked, VersioningConfiguration={"Status": "Enabled"})


@pytest.mark.each_engine
def test_object_lock_can_be_enabled_on_an_existing_versioned_bucket(crowd: Crowd) -> None:
    s3, name = crowd.root.s3, fresh_name()
    s3.create_bucket(Bucket=name)
    enabled = {"ObjectLockEnabled": "Enabled"}
    assert code(s3.get_object_lock_configuration, Bucket=name) == "ObjectLockConfigurationNotFoundError"
    assert code(s3.put_object_lock_configuration, Bucket=name, ObjectLockConfiguration=enabled) == "InvalidBucketState"
    s3.put_bucket_versioning(Bucket=name, VersioningConfiguration={"Status": "Enabled"})
    s3.put_object_lock_configuration(Bucket=name, ObjectLockConfiguration=enabled)
    assert s3.get_object_lock_configuration(Bucket=name)["ObjectLockConfiguration"] == enabled


@pytest.mark.each_engine
@pytest.mark.parametrize(
    ("retention", "refusal"),
    [
        ({"Mode": "GOVERNANCE", "Days": 2}, ""),
        ({"Mode": "COMPLIANCE", "Years": 1}, ""),
        ({"Mode": "GOVERNANCE", "Days": 0}, "InvalidRetentionPeriod"),
        ({"Mode": "GOVERNANCE", "Days": 1, "Years": 1}, "MalformedXML"),
        ({"Mode": "GOVERNANCE"}, "MalformedXML"),
        ({"Mode": "governance", "Days": 1}, "MalformedXML"),
        ({"Mode": "GOVERNANCE", "Years": 101}, "InvalidArgument"),
    ],
)
def test_new_objects_get_the_buckets_retention(
    crowd: Crowd, locked: str, retention: dict[str, Any], refusal: str
) -> None:
    s3 = crowd.root.s3
    wish = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": retention}}
    if refusal:
        assert code(s3.put_object_lock_configuration, Bucket=locked, ObjectLockConfiguration=wish) == refusal
        return
    s3.put_object_lock_configuration(Bucket=locked, ObjectLockConfiguration=wish)
    assert s3.get_object_lock_configuration(Bucket=locked)["ObjectLockConfiguration"] == wish
    s3.put_object(Bucket=locked, Key="put", Body=b"p")
    s3.copy_object(Bucket=locked, Key="copied", CopySource=f"{locked}/put")
    upload = s3.create_multipart_upload(Bucket=locked, Key="parts")["UploadId"]
    part = s3.upload_part(Bucket=locked, Key="parts", UploadId=upload, PartNumber=1, Body=b"p")
    s3.complete_multipart_upload(
        Bucket=locked,
        Key="parts",
        UploadId=upload,
        MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]},
    )
    for key in ("put", "copied", "parts"):
        found = s3.head_object(Bucket=locked, Key=key)
        assert found["ObjectLockMode"] == retention["Mode"]
        days = (found["ObjectLockRetainUntilDate"] - found["LastModified"]) / timedelta(days=1)
        assert round(days) in ((2,) if "Days" in retention else (365, 366))
    s3.put_object(Bucket=locked, Key="own", Body=b"o", ObjectLockMode="GOVERNANCE", ObjectLockRetainUntilDate=LATER)
    assert s3.head_object(Bucket=locked, Key="own")["ObjectLockRetainUntilDate"] == LATER


@pytest.mark.each_engine
def test_headers_lock_new_objects(crowd: Crowd, locked: str) -> None:
    s3 = crowd.root.s3
    lock = {"ObjectLockMode": "GOVERNANCE", "ObjectLockRetainUntilDate": SOON, "ObjectLockLegalHoldStatus": "ON"}
    s3.put_object(Bucket=locked, Key="put", Body=b"p", **lock)
    s3.copy_object(Bucket=locked, Key="copied", CopySource=f"{locked}/put", **lock)
    upload = s3.create_multipart_upload(Bucket=locked, Key="parts", **lock)["UploadId"]
    part = s3.upload_part(Bucket=locked, Key="parts", UploadId=upload, PartNumber=1, Body=b"p")
    s3.complete_multipart_upload(
        Bucket=locked,
        Key="parts",
        UploadId=upload,
        MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]},
    )
    for key, read in itertools.product(("put", "copied", "parts"), (s3.head_object, s3.get_object)):
        assert lock.items() <= read(Bucket=locked, Key=key).items()
        assert s3.get_object_retention(Bucket=locked, Key=key)["Retention"] == {
            "Mode": "GOVERNANCE",
            "RetainUntilDate": SOON,
        }
        assert s3.get_object_legal_hold(Bucket=locked, Key=key)["LegalHold"] == {"Status": "ON"}
    s3.copy_object(Bucket=locked, Key="free", CopySource=f"{locked}/put")
    assert "ObjectLockMode" not in s3.head_object(Bucket=locked, Key="free")
    assert code(s3.get_object_retention, Bucket=locked, Key="free") == "NoSuchObjectLockConfiguration"


@pytest.mark.parametrize(
    ("lock", "refusal"),
    [
        ({"ObjectLockMode": "GOVERNANCE"}, "InvalidArgument"),
        ({"ObjectLockRetainUntilDate": SOON}, "InvalidArgument"),
        ({"ObjectLockMode": "NONE", "ObjectLockRetainUntilDate": SOON}, "InvalidArgument"),
        ({"ObjectLockMode": "GOVERNANCE", "ObjectLockRetainUntilDate": SOON - timedelta(days=9)}, "InvalidArgument"),
        ({"ObjectLockLegalHoldStatus": "on"}, "InvalidArgument"),
    ],
)
def test_invalid_object_lock_headers_are_rejected(
    crowd: Crowd, locked: str, lock: dict[str, Any], refusal: str
) -> None:
    assert code(crowd.root.s3.put_object, Bucket=locked, Key="k", Body=b"", **lock) == refusal


def test_legal_hold_requests_are_rejected_without_a_lock_configuration(crowd: Crowd) -> None:
    s3, name = crowd.root.s3, fresh_name()
    s3.create_bucket(Bucket=name)
    s3.put_object(Bucket=name, Key="k", Body=b"")
    assert code(s3.put_object, Bucket=name, Key="k", Body=b"", ObjectLockLegalHoldStatus="ON") == "InvalidRequest"
    assert code(s3.get_object_legal_hold, Bucket=name, Key="k") == "InvalidRequest"
    assert code(s3.put_object_legal_hold, Bucket=name, Key="k", LegalHold={"Status": "ON"}) == "InvalidRequest"
    s3.delete_object(Bucket=name, Key="k", BypassGovernanceRetention=True)


@pytest.mark.each_engine
@pytest.mark.parametrize("mode", ["GOVERNANCE", "COMPLIANCE"])
def test_retention_can_be_extended_but_weakened_only_by_governance_bypass(crowd: Crowd, locked: str, mode: str) -> None:
    s3 = crowd.root.s3
    version = s3.put_object(Bucket=locked, Key="k", Body=b"k")["VersionId"]

    def retain(until: datetime | None, mode: str = mode, **options: Any) -> None:
        retention = {} if until is None else {"Mode": mode, "RetainUntilDate": until}
        s3.put_object_retention(Bucket=locked, Key="k", VersionId=version, Retention=retention, **options)

    retain(SOON)
    retain(LATER)
    other = "COMPLIANCE" if mode == "GOVERNANCE" else "GOVERNANCE"
    for weaker in ((SOON,), (None,), (LATER, other)):
        assert code(retain, *weaker) == "AccessDenied"
    assert code(s3.delete_object, Bucket=locked, Key="k", VersionId=version) == "AccessDenied"
    if mode == "COMPLIANCE":
        for weaker in ((SOON,), (None,), (LATER, other)):
            assert code(retain, *weaker, BypassGovernanceRetention=True) == "AccessDenied"
        bypassing = {"Bucket": locked, "Key": "k", "VersionId": version, "BypassGovernanceRetention": True}
        assert code(s3.delete_object, **bypassing) == "AccessDenied"
    else:
        retain(SOON, BypassGovernanceRetention=True)
        retain(None, BypassGovernanceRetention=True)
        s3.delete_object(Bucket=locked, Key="k", VersionId=version)
        assert "Versions" not in s3.list_object_versions(Bucket=locked)


@pytest.mark.each_engine
def test_bypassing_governance_needs_the_permission_and_the_header(crowd: Crowd, locked: str) -> None:
    root, bob = crowd.root.s3, crowd.bob.s3
    allowed = ["s3:DeleteObjectVersion", "s3:DeleteObject", "s3:PutObject", "s3:GetObject"]

    def allow(*actions: str, **condition: Any) -> None:
        statement = {
            "Effect": "Allow",
            "Principal": {"AWS": "arn:aws:iam::000000000000:user/bob"},
            "Action": [*allowed, *actions],
            "Resource": f"arn:aws:s3:::{locked}/*",
            **condition,
        }
        root.put_bucket_policy(Bucket=locked, Policy=json.dumps({"Version": "2012-10-17", "Statement": [statement]}))

    allow()
    lock = {"ObjectLockMode": "GOVERNANCE", "ObjectLockRetainUntilDate": SOON}
    first, second = (root.put_object(Bucket=locked, Key="k", Body=b"k", **lock)["VersionId"] for _ in range(2))
    assert code(bob.put_object, Bucket=locked, Key="k", Body=b"k", **lock) == "AccessDenied"
    assert "ObjectLockMode" not in bob.head_object(Bucket=locked, Key="k")
    bypassing = {"Bucket": locked, "Key": "k", "BypassGovernanceRetention": True}
    assert code(bob.delete_object, VersionId=first, **bypassing) == "AccessDenied"
    doomed = {"Objects": [{"Key": "k", "VersionId": version} for version in (first, second)]}
    refused = bob.delete_objects(Bucket=locked, Delete=doomed, BypassGovernanceRetention=True)
    assert [error["Code"] for error in refused["Errors"]] == ["AccessDenied"] * 2
    allow("s3:BypassGovernanceRetention")
    assert code(bob.delete_object, VersionId=first, Bucket=locked, Key="k") == "AccessDenied"
    bob.delete_object(VersionId=first, **bypassing)
    assert "Errors" not in bob.delete_objects(Bucket=locked, Delete=doomed, BypassGovernanceRetention=True)
    assert "Versions" not in root.list_object_versions(Bucket=locked)


def test_a_policy_can_limit_retentions(crowd: Crowd, locked: str) -> None:
    s3 = crowd.root.s3
    policy = (
        '{"Statement": {"Effect": "Deny", "Principal": "*", "Action": ["s3:PutObjectRetention", "s3:PutObject"], '
        f'"Resource": "arn:aws:s3:::{locked}/*", '
        '"Condition": {"NumericGreaterThan": {"s3:object-lock-remaining-retention-days": "4"}}}}'
    )
    s3.put_bucket_policy(Bucket=locked, Policy=policy)
    s3.put_object(Bucket=locked, Key="k", Body=b"k", ObjectLockMode="GOVERNANCE", ObjectLockRetainUntilDate=SOON)
    longer = {"ObjectLockMode": "GOVERNANCE", "ObjectLockRetainUntilDate": LATER}
    assert code(s3.put_object, Bucket=locked, Key="k", Body=b"k", **longer) == "AccessDenied"
    retention = {"Mode": "GOVERNANCE", "RetainUntilDate": LATER}
    assert code(s3.put_object_retention, Bucket=locked, Key="k", Retention=retention) == "AccessDenied"
    s3.put_object_retention(Bucket=locked, Key="k", Retention={**retention, "RetainUntilDate": SOON})


# -- S-25: every operation ---------------------------------------------------------------------------------------

LOCKS: dict[str, dict[str, Any]] = {
    "compliance": {"ObjectLockMode": "COMPLIANCE", "ObjectLockRetainUntilDate": SOON},
    "governance": {"ObjectLockMode": "GOVERNANCE", "ObjectLockRetainUntilDate": SOON},
    "hold": {"ObjectLockLegalHoldStatus": "ON"},
}
RULES = [rule for rule in all_rules() if rule.level is not Level.SERVICE]
BODIES = (
    b"",
    b"<Retention/>",
    b"<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>%d-01-01</RetainUntilDate></Retention>" % (SOON.year + 9),
    b"<VersioningConfiguration><Status>Suspended</Status></VersioningConfiguration>",
    b"<ObjectLockConfiguration><ObjectLockEnabled>Disabled</ObjectLockEnabled></ObjectLockConfiguration>",
)


def attacks(rule: Rule, bucket: str, versions: dict[str, str]) -> Iterator[tuple[str, str, bytes]]:
    """Yield the method, target and body of each request that this operation can make against a locked version."""
    doomed = "".join(
        f"<Object><Key>{key}</Key><VersionId>{version}</VersionId></Object><Object><Key>{key}</Key></Object>"
        for key, version in versions.items()
    )
    bodies = (f"<Delete>{doomed}</Delete>".encode(),) if rule.operation == "DeleteObjects" else BODIES
    if rule.level is Level.BUCKET:
        yield from ((rule.method, f"/{bucket}?{rule.subresource}", body) for body in bodies)
        return
    for (key, version), body in itertools.product(versions.items(), bodies):
        parameters = [rule.subresource, "partNumber=1" if rule.subresource == "uploadId" else ""]
        for named in ("", f"versionId={version}"):
            query = "&".join(filter(None, (*parameters, named)))
            yield rule.method, f"/{bucket}/{key}" + (f"?{query}" if query else ""), body


@pytest.mark.ci
@pytest.mark.parametrize("who", [pytest.param("bob", marks=pytest.mark.full), "root"])
def test_no_operation_bypasses_a_lock(crowd: Crowd, locked: str, who: str) -> None:
    """S-25: The callers are the bucket owner, and a user who may do everything except bypass governance mode.

    If the commit's condition did not check the lock, versions would be missing at the end.
    """
    root = crowd.root.s3
    resources = [f"arn:aws:s3:::{locked}", f"arn:aws:s3:::{locked}/*"]
    bob = {"Principal": {"AWS": "arn:aws:iam::000000000000:user/bob"}, "Resource": resources}
    statements = [
        {"Effect": "Allow", "Action": "s3:*", **bob},
        {"Effect": "Deny", "Action": "s3:BypassGovernanceRetention", **bob, "Resource": resources[1]},
    ]
    root.put_bucket_policy(Bucket=locked, Policy=json.dumps({"Statement": statements}))
    kept = {key: root.put_object(Bucket=locked, Key=key, Body=key.encode(), **lock) for key, lock in LOCKS.items()}
    versions = {key: answer["VersionId"] for key, answer in kept.items()}
    person: Person = getattr(crowd, who)
    statuses = Counter[tuple[str, int]]()
    for rule in RULES:
        for method, target, body in attacks(rule, locked, versions):
            headers = {"content-md5": base64.b64encode(hashlib.md5(body).digest()).decode()}
            headers |= {"x-amz-copy-source": f"{locked}/hold"} if rule.copies else {}
            for bypass in ("false", "true"):
                if bypass == "true" and who == "root" and rule.operation in MAY_BYPASS:
                    continue  # the owner may bypass governance mode: see above
                given = {**headers, "x-amz-bypass-governance-retention": bypass}
                answer = crowd.request(method, target, body, by=person, headers=given)
                statuses[rule.operation, answer.status] += 1
    assert {operation for operation, _ in statuses} == {rule.operation for rule in RULES}
    assert statuses["DeleteObjects", 200]  # with an error for each version
    for key, version in versions.items():
        found = root.get_object(Bucket=locked, Key=key, VersionId=version)
        assert found["Body"].read() == key.encode()
        lock = dict(LOCKS[key])
        if key == "governance":
            assert found["ObjectLockRetainUntilDate"] >= lock.pop("ObjectLockRetainUntilDate")
        assert lock.items() <= found.items()
    assert root.get_bucket_versioning(Bucket=locked)["Status"] == "Enabled"


MAY_BYPASS = {"DeleteObject", "DeleteObjects", "PutObjectRetention"}


@pytest.mark.ci
def test_version_can_be_deleted_after_its_retention_expires(start_server: StartServer, tmp_path: Path) -> None:
    clock = Clock(tmp_path)
    s3 = start_server(**clock.fields).client()
    s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    until = datetime.now(UTC).replace(microsecond=0) + timedelta(seconds=TEN_MINUTES_S - 2)
    version = s3.put_object(
        Bucket="locked", Key="k", Body=b"k", ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=until
    )["VersionId"]
    assert code(s3.delete_object, Bucket="locked", Key="k", VersionId=version) == "AccessDenied"
    clock.advance(TEN_MINUTES_S)
    s3.delete_object(Bucket="locked", Key="k", VersionId=version)
    assert "Versions" not in s3.list_object_versions(Bucket="locked")
