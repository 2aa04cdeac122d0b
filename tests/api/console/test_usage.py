"""The console shows what old versions and unfinished uploads take, and frees the parts that a quota has stopped."""

from __future__ import annotations

import re

from tests.api.console.site import at


def text_of(page) -> str:
    return " ".join(re.sub(r"<[^>]*>", " ", page.text).split())


def test_the_pages_of_buckets_show_old_versions_and_uploads_apart(site):
    bucket = site.bucket({"k": bytes(123)}, versioned=True)
    site.s3.put_object(Bucket=bucket, Key="k", Body=b"x")
    upload_id = site.s3.create_multipart_upload(Bucket=bucket, Key="k")["UploadId"]
    site.s3.upload_part(Bucket=bucket, Key="k", UploadId=upload_id, PartNumber=1, Body=bytes(456))
    site.admin.ask("PUT", f"/admin/buckets/{bucket}/quota", {"max_bytes": 1_000})
    client = site.client()
    assert "123 B 1 version 456 B 1 upload" in text_of(client.get(f"/?after={bucket[:-1]}"))
    settings = text_of(client.get(at(bucket, "/settings")))
    assert "Old versions 1, with 123 B Unfinished uploads 1, with 456 B" in settings
    assert "Unfinished uploads reserve another 456 B" in settings


def test_a_part_above_the_quota_ends_its_upload(site):
    bucket = site.bucket()
    upload_id = site.s3.create_multipart_upload(Bucket=bucket, Key="k")["UploadId"]
    site.admin.ask("PUT", f"/admin/buckets/{bucket}/quota", {"max_bytes": 1})
    client, path = site.client(), at(bucket, "/upload", key="k", upload=upload_id, part=1)
    answer = client.request("PUT", path, data=b"xx", headers={"X-CSRF-Token": client.csrf})
    assert (answer.status_code, "Uploads" in site.s3.list_multipart_uploads(Bucket=bucket)) == (507, False)
