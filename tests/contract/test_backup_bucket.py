"""Tests of what a killed backup leaves behind in a backup repository that is an S3 bucket."""

from __future__ import annotations

import pytest

from bleepstore.backup import format as backup_format
from bleepstore.backup.repositories import s3 as repo_s3
from bleepstore.config.sections.client import NO_CERTIFICATE
from bleepstore.domain.types import BlobRef
from tests.support.servers import RunningServer


@pytest.mark.ci
def test_clean_up_aborts_only_the_abandoned_uploads_of_backups(
    server: RunningServer, bucket: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", server.access_key)
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", server.secret_key)
    monkeypatch.setenv("AWS_DEFAULT_REGION", "us-east-1")
    s3 = server.client()
    blob = backup_format.name_of_object(BlobRef("0123456789abcdef0123456789abcdef"))
    listed = backup_format.in_snapshot("2026-12-18T163000Z-1a2b", backup_format.OBJECT_LIST)
    others = ["of/another/upload", "of/a/store/objects/mine", "of/a/store/snapshots/mine"]
    for key in (f"of/a/store/{blob}", f"of/a/store/{listed}", *others):
        s3.create_multipart_upload(Bucket=bucket, Key=key)
    target = repo_s3.S3Repository(bucket, "of/a/store", server.endpoint, NO_CERTIFICATE)
    target.clean_up()
    assert len(s3.list_multipart_uploads(Bucket=bucket)["Uploads"]) == 5, "they may be of a backup that runs"
    monkeypatch.setattr(repo_s3, "ABANDONED_AFTER_S", -1)
    target.clean_up()
    assert [each["Key"] for each in s3.list_multipart_uploads(Bucket=bucket)["Uploads"]] == sorted(others)
    target.close()
