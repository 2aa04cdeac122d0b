"""Tests the requests with which another server stores replicas (specs/replicas.md)."""

from __future__ import annotations

import base64
import hashlib
import json
import zlib
from datetime import UTC, datetime
from typing import Any
from uuid import uuid4

import boto3
import pytest

from bleepstore.core.encryption.cipher import seal_inline
from bleepstore.core.encryption.data_keys import Keys
from bleepstore.core.feed.descriptions import event_of
from bleepstore.domain.config.names import NOTIFICATION
from bleepstore.domain.encryption import SSE_C, EncryptionSpec
from bleepstore.domain.names import new_op_id
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.api.s3 import raw
from tests.api.s3.conftest import Crowd, customer_key
from tests.api.s3.naming import fresh_name, refusal
from tests.conftest import StartServer
from tests.support.data_files import blob_files
from tests.support.replicas import BODY, LARGE, OTHER_ETAG, Sender, Sent
from tests.support.servers import RunningServer

DENIED, INVALID = (403, "AccessDenied"), (400, "InvalidArgument")


def sender_to(server: RunningServer, s3: Any) -> Sender:
    bucket = fresh_name("replicas")
    s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
    return Sender(server, bucket)


@pytest.fixture
def s3(crowd: Crowd, shared_server: StartServer) -> Any:
    """Asking for `shared_server` keeps these tests away from other stores, where their locks would outlive the run."""
    return crowd.root.s3


@pytest.fixture
def sender(crowd: Crowd, s3: Any) -> Sender:
    return sender_to(crowd.server, s3)


def outcome(reply: raw.Reply) -> tuple[int, str]:
    return reply.status, reply.code


def ids(s3: Any, sender: Sender) -> list[str]:
    return [each["VersionId"] for each in s3.list_object_versions(Bucket=sender.bucket).get("Versions", [])]


def crc32(body: bytes) -> str:
    return base64.b64encode(zlib.crc32(body).to_bytes(4, "big")).decode()


def retention(mode: str, year: int) -> Sent:
    return {"x-amz-object-lock-mode": mode, "x-amz-object-lock-retain-until-date": f"{year}-01-01T00:00:00Z"}


@pytest.mark.each_engine
@pytest.mark.each_backend
@pytest.mark.parametrize("body", [b"", LARGE], ids=["empty", "large"])
def test_a_replica_keeps_its_id_and_time_and_a_repeat_changes_nothing(s3: Any, sender: Sender, body: bytes) -> None:
    version_id = str(uuid4())
    described = {"x-amz-meta-a": "b", "x-amz-tagging": "c=d", **retention("COMPLIANCE", 2021)}
    assert sender.put(version_id, body, described).headers["x-amz-version-id"] == version_id
    local = s3.put_object(**sender.named)["VersionId"]
    assert sender.put(version_id, body).status == 200
    assert outcome(sender.put(version_id, body + b"other")) == (400, "InvalidRequest")
    assert ids(s3, sender) == [local, version_id]
    got = s3.get_object(**sender.named, VersionId=version_id)
    assert got["LastModified"] == datetime(2020, 2, 22, 12, tzinfo=UTC)
    assert (got["ReplicationStatus"], got["Metadata"], got["TagCount"]) == ("REPLICA", {"a": "b"}, 1)
    assert (got["ObjectLockMode"], got["Body"].read()) == ("COMPLIANCE", body)
    s3.copy_object(**sender.named | {"Key": "copy"}, CopySource=sender.named | {"VersionId": version_id})
    assert "ReplicationStatus" not in s3.head_object(**sender.named | {"Key": "copy"})


@pytest.mark.each_engine
def test_a_late_replica_or_marker_does_not_hide_a_newer_version(s3: Any, sender: Sender) -> None:
    local, late = s3.put_object(**sender.named)["VersionId"], str(uuid4())
    assert (sender.put(late).status, sender.mark(str(uuid4())).status) == (200, 204)
    assert s3.head_object(**sender.named)["VersionId"] == local
    s3.delete_object(**sender.named, VersionId=local)
    assert refusal(s3.get_object, **sender.named) == (404, "NoSuchKey")
    assert ids(s3, sender) == [late]


@pytest.mark.each_engine
@pytest.mark.each_backend
def test_a_multipart_replica_keeps_its_etag_checksum_and_small_parts(s3: Any, sender: Sender) -> None:
    version_id = str(uuid4())
    for _ in range(2):
        upload_id = sender.begin(
            version_id, {"x-amz-checksum-algorithm": "CRC32", "x-amz-checksum-type": "FULL_OBJECT"}
        )
        assert refusal(s3.upload_part, **sender.named, UploadId=upload_id, PartNumber=9) == DENIED
        reply, document = sender.complete(upload_id, {1: (b"one", {}), 3: (b"three", {})})
        assert reply.headers["x-amz-version-id"] == version_id
        assert "Uploads" not in s3.list_multipart_uploads(Bucket=sender.bucket)
    got = s3.get_object(**sender.named, ChecksumMode="ENABLED")
    assert (got["ETag"], got["ChecksumCRC32"]) == (f'"{OTHER_ETAG}-2"', crc32(b"onethree"))
    assert "x-bleepstore-version-id" not in got["ResponseMetadata"]["HTTPHeaders"]
    assert s3.get_object(**sender.named, PartNumber=3)["Body"].read() == b"three"
    assert ids(s3, sender) == [version_id]
    ordinary = s3.create_multipart_upload(**sender.named)["UploadId"]
    assert outcome(sender.finish(ordinary, document)) == (404, "NoSuchUpload")


@pytest.mark.each_engine
@pytest.mark.each_backend
def test_completing_a_replica_again_gives_the_same_answer(sender: Sender) -> None:
    upload_id = sender.begin(str(uuid4()))
    reply, document = sender.complete(upload_id, {1: (b"one", {})})
    assert (reply.status, sender.finish(upload_id, document).body) == (200, reply.body)


@pytest.mark.each_engine
def test_if_match_replaces_only_an_unlocked_null_version(s3: Any, sender: Sender) -> None:
    def matching(body: bytes) -> Sent:
        return {"if-match": f'"{hashlib.md5(body).hexdigest()}"'}

    version_id = str(uuid4())
    assert sender.put(version_id).status == sender.put("null", LARGE).status == 200
    assert sender.put(version_id, b"new", {"if-match": "*"}).status == 412
    assert sender.put("null", b"new", matching(BODY)).status == 412
    assert sender.put("null", b"new", {**matching(LARGE), "x-minio-source-etag": OTHER_ETAG}).code == "BadDigest"
    assert sender.put("null", LARGE, {**matching(LARGE), "x-amz-meta-a": "b"}).status == 200
    assert s3.head_object(**sender.named)["Metadata"] == {"a": "b"}
    assert sender.mark("null", matching(LARGE)).status == 204
    upload_id = sender.begin("null", {"x-amz-object-lock-legal-hold": "ON"})
    refused, document = sender.complete(upload_id, {1: (b"one", {})})
    assert outcome(refused) == (400, "InvalidRequest")
    assert sender.send("POST", f"uploadId={upload_id}", document, {"if-match": '""'}).status == 200
    assert sender.put("null", b"new", {"if-match": "*"}).status == 403
    assert (ids(s3, sender), s3.get_object(**sender.named)["Body"].read()) == (["null", version_id], b"one")


def test_an_etag_that_is_no_md5_needs_encryption_or_a_checksum(encrypting: RunningServer) -> None:
    s3 = encrypting.client()
    sender, foreign = sender_to(encrypting, s3), {"x-minio-source-etag": OTHER_ETAG}
    assert outcome(sender.put(str(uuid4()), BODY, foreign)) == (400, "BadDigest")
    sender.put(str(uuid4()), BODY, foreign | {"x-amz-checksum-crc32": crc32(BODY)})
    assert s3.head_object(**sender.named)["ETag"] == f'"{hashlib.md5(BODY).hexdigest()}"'
    sender.put(str(uuid4()), BODY, foreign | {"x-amz-server-side-encryption": "aws:kms"})
    got = s3.get_object(**sender.named)
    assert (got["ETag"], got["ServerSideEncryption"], got["Body"].read()) == (f'"{OTHER_ETAG}"', "aws:kms", BODY)


@pytest.mark.each_backend
@pytest.mark.parametrize("body", [b"", b"small", LARGE], ids=["empty", "small", "large"])
def test_a_customers_key_opens_a_replica_that_was_sent_as_ciphertext(s3: Any, sender: Sender, body: bytes) -> None:
    key = Keys().make(EncryptionSpec(SSE_C, customer_key=b"c" * 32))
    sealed, seal = seal_inline(key.key, body)
    wrapped = {"x-bleepstore-wrapped-key": key.encryption.wrapped_key}
    described = {"x-bleepstore-seal": " ".join(seal), "x-bleepstore-plain-checksum": f"CRC32 {crc32(body)}"}
    single, multipart = str(uuid4()), str(uuid4())
    assert outcome(sender.put(single, sealed + b"x" * 20, wrapped | described)) == (400, "BadDigest")
    sender.put(single, sealed, wrapped | described)
    upload_id = sender.begin(
        multipart, wrapped | {"x-amz-checksum-algorithm": "CRC32", "x-amz-checksum-type": "FULL_OBJECT"}
    )
    sender.complete(upload_id, {1: (sealed, described), 2: (sealed, described)})
    for version_id, plain in ((single, body), (multipart, body * 2)):
        got = s3.get_object(**sender.named, VersionId=version_id, ChecksumMode="ENABLED", **customer_key(b"c"))
        assert (got["Body"].read(), got["ChecksumCRC32"]) == (plain, crc32(plain))
        assert refusal(s3.get_object, **sender.named, VersionId=version_id, **customer_key(b"d")) == DENIED


@pytest.mark.each_engine
def test_changes_replace_tags_and_holds_but_never_weaken_a_retention(s3: Any, sender: Sender) -> None:
    version_id = s3.put_object(**sender.named, Tagging="a=b", ObjectLockLegalHoldStatus="ON")["VersionId"]
    for sent, kept in [
        (("GOVERNANCE", 2101), ("GOVERNANCE", 2101)),
        (("COMPLIANCE", 2100), ("GOVERNANCE", 2101)),
        (("COMPLIANCE", 2101), ("COMPLIANCE", 2101)),
        (("GOVERNANCE", 2102), ("COMPLIANCE", 2101)),
    ]:
        assert sender.change(version_id, retention(*sent)).status == 200
        head = s3.head_object(**sender.named)
        assert (head["ObjectLockMode"], head["ObjectLockRetainUntilDate"].year) == kept
    assert (head["TagCount"], head["ObjectLockLegalHoldStatus"]) == (1, "ON")
    sender.change(version_id, {"x-amz-tagging-directive": "REPLACE", "x-amz-object-lock-legal-hold": "OFF"})
    head = s3.head_object(**sender.named)
    assert (head.get("TagCount"), head["ObjectLockLegalHoldStatus"], head["ObjectLockMode"]) == (None, "OFF", kept[0])
    assert outcome(sender.send("DELETE", f"versionId={version_id}"))[0] == 403
    assert outcome(sender.change(str(uuid4()), {})) == (404, "NoSuchVersion")
    assert ids(s3, sender) == [version_id]


@pytest.mark.each_engine
def test_every_kind_of_request_obeys_its_preconditions(s3: Any, sender: Sender) -> None:
    version_id, held = s3.put_object(**sender.named)["VersionId"], {"x-amz-object-lock-legal-hold": "ON"}
    for failing in ({"if-none-match": "*"}, {"if-match": OTHER_ETAG}):
        assert sender.put(str(uuid4()), BODY, failing).status == sender.mark(str(uuid4()), failing).status == 412
        assert sender.change(version_id, held | failing).status == 412
        assert sender.send("DELETE", f"versionId={version_id}", b"", failing).status == 412
    assert sender.change(version_id, held | {"x-amz-copy-source-if-match": OTHER_ETAG}).status == 412
    assert outcome(sender.change(version_id, held | {"x-amz-copy-source": "other/k?versionId=null"})) == INVALID
    assert ids(s3, sender) == [version_id]
    assert "ObjectLockLegalHoldStatus" not in s3.head_object(**sender.named)


def test_a_replicas_acl_applies_unless_the_bucket_has_acls_disabled(crowd: Crowd, s3: Any, sender: Sender) -> None:
    for ownership, status in (("ObjectWriter", 200), ("BucketOwnerEnforced", 403)):
        rules = {"Rules": [{"ObjectOwnership": ownership}]}
        s3.put_bucket_ownership_controls(Bucket=sender.bucket, OwnershipControls=rules)
        version_id, grant = str(uuid4()), {"x-amz-grant-read": f"id={crowd.bob.id}"}
        assert sender.put(version_id, b"", grant).status == 200
        assert crowd.request("GET", f"/{sender.bucket}/k", by=crowd.bob).status == status
        assert sender.change(version_id, {"x-amz-acl": "private"}).status == 200
        assert crowd.request("GET", f"/{sender.bucket}/k", by=crowd.bob).status == 403


def test_replicas_need_the_replication_actions_and_no_others(crowd: Crowd, s3: Any, sender: Sender) -> None:
    def allow(*actions: str) -> None:
        who = {"CanonicalUser": crowd.bob.id}
        statement = {"Effect": "Allow", "Principal": who, "Resource": f"arn:aws:s3:::{sender.bucket}/*"}
        policy = {"Version": "2012-10-17", "Statement": [statement | {"Action": [f"s3:{each}" for each in actions]}]}
        s3.put_bucket_policy(Bucket=sender.bucket, Policy=json.dumps(policy))

    bob, version_id = Sender(sender.server, sender.bucket, crowd.bob.keys), str(uuid4())
    tags = {"x-amz-tagging": "a=b", "x-amz-tagging-directive": "REPLACE"}
    allow("Put*", "Delete*", "Get*", "AbortMultipartUpload")
    assert {outcome(each) for each in (bob.put(version_id), bob.mark(version_id), bob.change(version_id, {}))} == {
        DENIED
    }
    assert (bob.begin(version_id), outcome(bob.send("DELETE", f"uploadId={sender.begin(version_id)}"))) == ("", DENIED)
    allow("ReplicateObject")
    assert outcome(bob.put(version_id, b"", tags)) == DENIED
    assert bob.put(version_id, b"", {"x-amz-object-lock-legal-hold": "OFF"}).status == 200
    assert outcome(bob.change(version_id, tags)) == outcome(bob.mark(str(uuid4()))) == DENIED
    assert refusal(crowd.bob.s3.put_object, **bob.named) == DENIED
    allow("ReplicateObject", "ReplicateTags", "ReplicateDelete")
    assert (bob.change(version_id, tags).status, bob.mark(str(uuid4())).status) == (200, 204)
    assert bob.complete(bob.begin(str(uuid4()), tags), {1: (b"one", {})})[0].status == 200
    assert bob.send("DELETE", f"uploadId={bob.begin(str(uuid4()))}").status == 204
    assert outcome(bob.send("DELETE", f"versionId={version_id}")) == DENIED
    allow("ReplicateDelete", "DeleteObjectVersion")
    assert bob.send("DELETE", f"versionId={version_id}").status == 204
    assert version_id not in ids(s3, sender)


def test_an_iam_user_with_the_documented_destination_permissions_can_replicate(crowd: Crowd, sender: Sender) -> None:
    keys = {"aws_access_key_id": crowd.root.keys[0], "aws_secret_access_key": crowd.root.keys[1]}
    iam, name = boto3.client("iam", "us-east-1", endpoint_url=crowd.server.endpoint, **keys), fresh_name("role")
    actions = ["s3:ReplicateObject", "s3:ReplicateDelete", "s3:ReplicateTags"]
    statement = {"Effect": "Allow", "Action": actions, "Resource": f"arn:aws:s3:::{sender.bucket}/*"}
    iam.create_user(UserName=name)
    policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
    iam.put_user_policy(UserName=name, PolicyName="replicate", PolicyDocument=policy)
    key = iam.create_access_key(UserName=name)["AccessKey"]
    sender.keys, version_id = (key["AccessKeyId"], key["SecretAccessKey"]), str(uuid4())
    described = {"x-amz-tagging": "a=b", "x-amz-acl": "private", **retention("GOVERNANCE", 2021)}
    assert sender.put(version_id, BODY, described).status == 200
    assert (
        sender.change(version_id, {"x-amz-tagging-directive": "REPLACE", **retention("GOVERNANCE", 2022)}).status == 200
    )
    assert sender.complete(sender.begin(str(uuid4()), described), {1: (BODY, {})})[0].status == 200
    assert sender.mark(str(uuid4())).status == 204


def test_a_denial_of_an_ordinary_action_also_denies_the_replica_with_the_same_effect(
    crowd: Crowd, sender: Sender
) -> None:
    s3, version_id = crowd.server.client(), str(uuid4())
    assert sender.put(version_id, BODY, {"x-amz-tagging": "a=b"}).status == 200
    replace_tags = {"x-amz-tagging-directive": "REPLACE"}
    attempts = (
        ("PutObject", lambda: sender.put(str(uuid4()))),
        ("PutObject", lambda: sender.send("POST", f"uploads&versionId={uuid4()}")),
        ("DeleteObject", lambda: sender.mark(str(uuid4()))),
        ("PutObjectAcl", lambda: sender.put(str(uuid4()), BODY, {"x-amz-acl": "private"})),
        ("PutObjectVersionAcl", lambda: sender.change(version_id, {"x-amz-acl": "private"})),
        ("PutObjectLegalHold", lambda: sender.change(version_id, {"x-amz-object-lock-legal-hold": "OFF"})),
        ("PutObjectRetention", lambda: sender.change(version_id, retention("GOVERNANCE", 2021))),
        ("PutObjectVersionTagging", lambda: sender.change(version_id, {**replace_tags, "x-amz-tagging": "a=c"})),
        ("DeleteObjectTagging", lambda: sender.change(version_id, replace_tags)),
    )
    for action, attempt in attempts:
        denial = {
            "Effect": "Deny",
            "Principal": "*",
            "Action": f"s3:{action}",
            "Resource": f"arn:aws:s3:::{sender.bucket}/*",
        }
        s3.put_bucket_policy(Bucket=sender.bucket, Policy=json.dumps({"Version": "2012-10-17", "Statement": [denial]}))
        assert attempt().status == 403, action
        s3.delete_bucket_policy(Bucket=sender.bucket)
        assert attempt().status < 300, action


@pytest.mark.parametrize(
    ("version_id", "headers"),
    [
        ("null", {"x-minio-source-mtime": "2200-01-01T00:00:00Z"}),
        ("null", {"x-minio-source-mtime": "1969-01-01T00:00:00Z"}),
        ("null", {"x-minio-source-mtime": "2020-01-01T00:00:00"}),
        ("null", {"x-minio-source-mtime": None}),
        ("null", {"x-minio-source-etag": f"{OTHER_ETAG}-2"}),
        ("null", {"x-amz-replication-status": None}),
        ("null", {"x-minio-source-replication-request": None}),
        ("null", {"x-bleepstore-wrapped-key": "a2V5"}),
        ("9" * 32, {}),
        ("short", {}),
    ],
)
def test_a_malformed_replica_is_refused(s3: Any, sender: Sender, version_id: str, headers: Sent) -> None:
    assert outcome(sender.put(version_id, b"", headers)) == INVALID
    assert ids(s3, sender) == []


def test_minios_own_ciphertext_is_not_stored_as_if_it_were_plaintext(sender: Sender) -> None:
    sealed = {"x-minio-replication-server-side-encryption-sealed-key": "a2V5"}
    assert outcome(sender.send("POST", "uploads&versionId=null", b"", sealed)) == (501, "NotImplemented")


def test_a_bucket_without_versioning_or_object_lock_says_what_it_lacks(crowd: Crowd, s3: Any) -> None:
    sender = Sender(crowd.server, fresh_name("replicas"))
    s3.create_bucket(Bucket=sender.bucket)
    assert outcome(sender.put(str(uuid4()))) == outcome(sender.mark("null")) == (409, "InvalidBucketState")
    assert outcome(sender.put("null", b"", retention("GOVERNANCE", 2100))) == (400, "InvalidRequest")
    assert sender.put("null").status == 200
    assert s3.get_bucket_versioning(Bucket=sender.bucket)["ResponseMetadata"]["HTTPHeaders"]["x-bleepstore-replicas"]


@pytest.mark.full
def test_the_feed_marks_replicas_and_a_repeat_leaves_no_event_and_no_blob(start_server: StartServer) -> None:
    server = start_server("--metadata.engine", "sqlite", "--storage.backend", "local")
    s3 = server.client()
    sender, version_id = sender_to(server, s3), str(uuid4())
    metadata = SqliteStore(str(server.data_dir / "metadata.db"))
    metadata.open()
    metadata.put_document(sender.bucket, NOTIFICATION, "[]", new_op_id())  # so that its changes are described
    position = metadata.register_consumer("reader")
    for _ in range(2):
        sender.put(version_id, LARGE)
        sender.change(version_id, {"x-amz-tagging-directive": "REPLACE", "x-amz-tagging": "a=b"})
        sender.mark("0" * 32)
    s3.put_object(**sender.named)
    events = [event_of(change) for change in metadata.changes(position, 10)]
    metadata.close()
    assert [(event.name, event.is_replica) for event in events] == [
        ("ObjectCreated:Put", True),
        ("ObjectTagging:Put", True),
        ("ObjectRemoved:DeleteMarkerCreated", True),
        ("ObjectCreated:Put", False),
    ]
    assert len(blob_files(server.data_dir)) == 1
