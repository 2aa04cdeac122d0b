"""How operators set quotas, and how quotas apply to every kind of write that a user makes."""

from __future__ import annotations

from typing import Any

import boto3
import pytest
from botocore.exceptions import ClientError

from tests.api.admin.api import Admin
from tests.api.admin.conftest import user_with
from tests.api.s3.tars import tar
from tests.support.servers import RunningServer, boto_client


def used(admin: Admin, name: str) -> tuple[int, int]:
    quota = admin.ask("GET", f"/admin/users/{name}/quota").body
    return quota["size_bytes"], quota["objects"]


def test_every_write_counts_towards_the_users_quota(administered: RunningServer, admin: Admin, name: str) -> None:
    """The writes count for the user although the account owns the objects. Other users' writes do not count."""
    keys = user_with(admin, name, "readwrite")
    his, root = boto_client(administered.endpoint, *keys), administered.client()
    root.create_bucket(Bucket=name)
    root.put_object(Bucket=name, Key="roots", Body=b"x" * 50)
    assert used(admin, name) == (0, 0)
    his.put_object(Bucket=name, Key="put", Body=b"x" * 10)
    his.copy_object(Bucket=name, Key="copy", CopySource=f"{name}/roots")
    assert used(admin, name) == (60, 2)
    upload = {"Bucket": name, "Key": "parts"}
    upload["UploadId"] = his.create_multipart_upload(**upload)["UploadId"]
    etag = his.upload_part(**upload, PartNumber=1, Body=b"x" * 1_000)["ETag"]
    assert used(admin, name) == (60, 2)
    root.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})
    assert used(admin, name) == (1_060, 3)
    his.put_object(
        Bucket=name,
        Key="a.tar",
        Body=tar([("t/1", b"x" * 7), ("t/2", b"")]),
        Metadata={"snowball-auto-extract": "true"},
    )
    assert used(admin, name) == (1_067, 5)
    his.put_object(Bucket=name, Key="roots", Body=b"x" * 3, WriteOffsetBytes=50)
    assert used(admin, name) == (1_120, 6)
    root.rename_object(Bucket=name, Key="renamed", RenameSource=f"/{name}/put")
    assert used(admin, name) == (1_120, 6)
    sts = boto3.client(
        "sts", endpoint_url=administered.endpoint, region_name="us-east-1", aws_access_key_id=keys.access_key,
        aws_secret_access_key=keys.secret_key,
    )  # fmt: skip
    session = sts.get_session_token()["Credentials"]
    client = boto_client(
        administered.endpoint, session["AccessKeyId"], session["SecretAccessKey"], token=session["SessionToken"]
    )
    client.put_object(Bucket=name, Key="session", Body=b"x")
    assert used(admin, name) == (1_121, 7)
    root.put_object(Bucket=name, Key="parts", Body=b"")
    for key in ("renamed", "copy", "t/1", "t/2", "roots", "session"):
        root.delete_object(Bucket=name, Key=key)
    assert used(admin, name) == (0, 0)


# The first size is rejected at commit, the second before the body is received.
@pytest.mark.parametrize("size_bytes", [1_001, 2 << 20])
def test_user_and_bucket_quotas_both_reject_oversized_writes(
    administered: RunningServer, admin: Admin, name: str, size_bytes: int
) -> None:
    his = boto_client(administered.endpoint, *user_with(admin, name, "readwrite"))
    his.create_bucket(Bucket=name)
    limits = {"max_bytes": 1_000, "max_objects": None}
    for path, whose in ((f"/admin/users/{name}/quota", "user"), (f"/admin/buckets/{name}/quota", "bucket")):
        assert admin.ask("PUT", path, limits).status == 200
        with pytest.raises(ClientError) as refused:
            his.put_object(Bucket=name, Key="k", Body=b"x" * size_bytes)
        error: Any = refused.value.response
        assert (error["ResponseMetadata"]["HTTPStatusCode"], error["Error"]["Code"]) == (403, "QuotaExceeded")
        assert whose in error["Error"]["Message"]
        his.put_object(Bucket=name, Key="k", Body=b"x" * 1_000)
        assert admin.ask("PUT", path, {"max_bytes": None, "max_objects": None}).status == 200
    his.put_object(Bucket=name, Key="k", Body=b"x" * size_bytes)
    assert used(admin, name) == (size_bytes, 1)


def test_an_object_can_shrink_but_not_grow_while_the_bucket_is_over_quota(
    administered: RunningServer, admin: Admin, name: str
) -> None:
    """Large bodies are checked before they are received. That check must allow every write that the commit allows."""
    s3, mib = administered.client(), 1 << 20
    s3.create_bucket(Bucket=name)
    s3.put_object(Bucket=name, Key="large", Body=b"x" * 3 * mib)
    assert admin.ask("PUT", f"/admin/buckets/{name}/quota", {"max_bytes": mib}).status == 200
    s3.put_object(Bucket=name, Key="large", Body=b"x" * 2 * mib)
    with pytest.raises(ClientError, match="QuotaExceeded"):
        s3.put_object(Bucket=name, Key="large", Body=b"x" * (2 * mib + 1))
    assert s3.head_object(Bucket=name, Key="large")["ContentLength"] == 2 * mib
