"""An explicit Deny of kms: actions applies to every way of reading or writing an SSE-KMS object. No Allow is needed."""

from __future__ import annotations

import io
import json
import secrets
import tarfile
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import pytest
import requests
from botocore.exceptions import ClientError

from tests.api.iam.conftest import Account, User, code_of, policy
from tests.api.s3 import raw
from tests.api.s3.conftest import ring
from tests.conftest import StartServer
from tests.support.servers import ACCESS_KEY, SECRET_KEY, boto_client
from tests.support.waiting import PATIENCE_S

DECRYPT, GENERATE = "kms:Decrypt", "kms:GenerateDataKey"
KMS = {"ServerSideEncryption": "aws:kms"}
UNPACK = {"snowball-auto-extract": "true"}


@dataclass(frozen=True)
class Scene:
    """A user and a bucket with an SSE-KMS object "sealed", an object "plain" and an SSE-KMS upload with one part."""

    account: Account
    user: User
    bucket: str
    upload: dict[str, str]
    etag: str

    def __call__(self, operation: str, key: str = "sealed", **more: Any) -> Any:
        return getattr(self.user.s3, operation)(**{"Bucket": self.bucket, "Key": key, **more})


@pytest.fixture(scope="module")
def account(shared_server: StartServer) -> Account:
    server = shared_server(environ={"BLEEPSTORE_ENCRYPTION_KEYS": ring("first", "second")})
    return Account(server, Account(server, None).client(ACCESS_KEY, SECRET_KEY))


@pytest.fixture(scope="module")
def users(account: Account) -> dict[str, User]:
    """Return users keyed by the action that each is denied."""
    found = {action: account.user("AmazonS3FullAccess") for action in (DECRYPT, GENERATE, "kms:CreateKey")}
    for action, user in found.items():
        user.allow(account, action, effect="Deny")
    return found


def scene_for(account: Account, user: User) -> Scene:
    root, bucket = account.server.client(), f"kms-{secrets.token_hex(6)}"
    root.create_bucket(Bucket=bucket)
    root.put_object(Bucket=bucket, Key="sealed", Body=b"bytes", ChecksumAlgorithm="CRC32", **KMS)
    root.put_object_annotation(Bucket=bucket, Key="sealed", AnnotationName="note", AnnotationPayload=b"text")
    root.put_object(Bucket=bucket, Key="plain", Body=b"bytes")
    upload = {"Key": "parts", "UploadId": root.create_multipart_upload(Bucket=bucket, Key="parts", **KMS)["UploadId"]}
    return Scene(account, user, bucket, upload, root.upload_part(Bucket=bucket, PartNumber=1, **upload)["ETag"])


def tar_of(name: str) -> bytes:
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        archive.addfile(tarfile.TarInfo(name))
    return packed.getvalue()


def by_default(scene: Scene) -> None:
    rules = {"Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms"}}]}
    scene.user.s3.put_bucket_encryption(Bucket=scene.bucket, ServerSideEncryptionConfiguration=rules)
    scene("put_object", "new")


def post(scene: Scene) -> int:
    fields = {"x-amz-server-side-encryption": "aws:kms"}
    s3 = boto_client(scene.account.server.endpoint, *scene.user.keys, signature_version="s3v4")
    form = s3.generate_presigned_post(scene.bucket, "new", fields, [fields])
    return requests.post(form["url"], form["fields"], files={"file": b"x"}, timeout=PATIENCE_S).status_code


def download(scene: Scene) -> int:
    target = f"/{scene.bucket}?bleepstore-archive=tar"
    return raw.request(scene.account.server, "POST", target, b'["sealed"]', keys=scene.user.keys).status


READS, WRITES, BOTH = {DECRYPT}, {GENERATE}, {DECRYPT, GENERATE}
WAYS: dict[str, tuple[set[str], Callable[[Scene], object]]] = {
    "get": (READS, lambda s: s("get_object")),
    "head": (set(), lambda s: s("head_object")),
    "head with checksum": (READS, lambda s: s("head_object", ChecksumMode="ENABLED")),
    "attributes": (READS, lambda s: s("get_object_attributes", ObjectAttributes=["Checksum"])),
    "annotation": (READS, lambda s: s("get_object_annotation", AnnotationName="note")),
    "download": (READS, download),
    "copy from": (READS, lambda s: s("copy_object", "new", CopySource=f"{s.bucket}/sealed")),
    "list parts": (READS, lambda s: s("list_parts", **s.upload)),
    "put": (WRITES, lambda s: s("put_object", "new", **KMS)),
    "by default": (WRITES, by_default),
    "post": (WRITES, post),
    "unpack": (WRITES, lambda s: s("put_object", "new", Body=tar_of("file"), Metadata=UNPACK, **KMS)),
    "copy to": (WRITES, lambda s: s("copy_object", "new", CopySource=f"{s.bucket}/plain", **KMS)),
    "begin upload": (WRITES, lambda s: s("create_multipart_upload", "new", **KMS)),
    "part": (BOTH, lambda s: s("upload_part", PartNumber=2, **s.upload)),
    "copied part": (BOTH, lambda s: s("upload_part_copy", PartNumber=2, CopySource=f"{s.bucket}/plain", **s.upload)),
    "complete": (
        BOTH,
        lambda s: s(
            "complete_multipart_upload", MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": s.etag}]}, **s.upload
        ),
    ),
    "append": (BOTH, lambda s: s("put_object", Body=b"more", WriteOffsetBytes=5)),
    "annotate": (BOTH, lambda s: s("put_object_annotation", AnnotationName="other", AnnotationPayload=b"text")),
    "rename": (BOTH, lambda s: s("rename_object", "new", RenameSource="sealed")),
    "plain": (set(), lambda s: s("get_object", "plain")),
    "sse-s3": (set(), lambda s: (s("put_object", "new", ServerSideEncryption="AES256"), s("get_object", "new"))),
    "delete": (set(), lambda s: s("delete_object")),
}
COMMON = ("get", "copy from", "put", "by default", "part", "sse-s3")


def is_refused(way: Callable[[Scene], object], scene: Scene) -> bool:
    try:
        answer = way(scene)
    except ClientError as error:
        answer = error.response["ResponseMetadata"]["HTTPStatusCode"]
    status = answer if isinstance(answer, int) else 200
    assert status in (200, 204, 403)
    return status == 403


@pytest.mark.ci
@pytest.mark.parametrize(
    "name", [each if each in COMMON else pytest.param(each, marks=pytest.mark.full) for each in WAYS]
)
def test_each_operation_is_denied_only_by_the_kms_actions_it_needs(
    account: Account, users: dict[str, User], name: str
) -> None:
    """Fails if `s3/access/kms.py` allows everything, or if a view does not call it."""
    needed, way = WAYS[name]
    assert {action for action, user in users.items() if is_refused(way, scene_for(account, user))} == needed


def test_deny_applies_to_an_object_that_another_user_just_read(account: Account, users: dict[str, User]) -> None:
    scene = scene_for(account, users[DECRYPT])
    for _ in range(3):
        account.server.client().get_object(Bucket=scene.bucket, Key="sealed")["Body"].read()
        assert is_refused(WAYS["get"][1], scene)


def test_deny_of_the_default_key_applies_to_requests_that_name_no_key(account: Account) -> None:
    scene = scene_for(account, account.user("AmazonS3FullAccess"))
    scene.user.allow(account, "kms:*", effect="Deny", resource="arn:aws:kms:*:*:key/first")
    assert is_refused(WAYS["put"][1], scene)
    assert is_refused(WAYS["get"][1], scene)
    scene("put_object", "new", SSEKMSKeyId="second", **KMS)
    scene("get_object", "new")


def test_conditions_can_test_via_service_and_the_encryption_context(account: Account) -> None:
    scene = scene_for(account, account.user("AmazonS3FullAccess"))
    elsewhere = {"StringNotLike": {"kms:ViaService": "s3.*.amazonaws.com"}}
    private = {"StringLike": {"kms:EncryptionContext:aws:s3:arn": f"arn:aws:s3:::{scene.bucket}/private/*"}}
    for condition in (elsewhere, private):
        scene.user.allow(account, "kms:*", effect="Deny", Condition=condition)
    scene("get_object")
    scene("put_object", "public", **KMS)
    assert is_refused(lambda s: s("put_object", "private/new", **KMS), scene)
    assert is_refused(lambda s: s("put_object", "a.tar", Body=tar_of("private/new"), Metadata=UNPACK, **KMS), scene)
    account.server.client().put_object(Bucket=scene.bucket, Key="private/old", **KMS)
    assert is_refused(lambda s: s("copy_object", "public", CopySource=f"{s.bucket}/private/old"), scene)
    assert is_refused(lambda s: s("rename_object", "public", RenameSource="private/old"), scene)


def test_session_policy_can_deny_kms_actions_but_need_not_allow_them(account: Account) -> None:
    scene = scene_for(account, account.user("AdministratorAccess"))
    sts = account.client(*scene.user.keys, "sts")

    def session(*texts: str) -> Any:
        statements = [json.loads(text)["Statement"][0] for text in texts]
        limit = json.dumps({"Version": "2012-10-17", "Statement": statements})
        made = sts.get_federation_token(Name="guest", Policy=limit)["Credentials"]
        keys = made["AccessKeyId"], made["SecretAccessKey"]
        return boto_client(account.server.endpoint, *keys, token=made["SessionToken"])

    session(policy("s3:*")).get_object(Bucket=scene.bucket, Key="sealed")
    denied = session(policy("s3:*"), policy(DECRYPT, effect="Deny"))
    assert code_of(denied.get_object, Bucket=scene.bucket, Key="sealed") == "AccessDenied"
