"""What a real MinIO stores although S3 does not allow it."""

from __future__ import annotations

import pytest

from tests.api.s3.tars import tar
from tests.support.comparer import assert_holds, snapshot
from tests.system.migration.volume.lab import UNTIL, Minio, OnVolume

SKIP = "BLEEPSTORE_SERVER_MINIO_SKIP"


def test_an_idle_lock_a_wrong_checksum_and_an_empty_tag_value_do_not_stop_the_start(tmp_path):
    with Minio(tmp_path / "volume", release="2023", environ={"MINIO_COMPRESSION_ENABLE": "off"}).running() as minio:
        s3 = minio.client(response_checksum_validation="when_required")
        s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
        s3.create_bucket(Bucket="plain")
        s3.put_object(Bucket="locked", Key="k", Body=b"x", ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=UNTIL)
        s3.copy_object(Bucket="plain", Key="copy", CopySource="locked/k")
        s3.put_object(
            Bucket="plain", Key="a.tar", Body=tar([("member", b"bytes")]), Metadata={"snowball-auto-extract": "true"}
        )
        minio.mc("ilm rule add m/plain --prefix a --tags a= --expire-days 9")
        expected = snapshot(s3, "plain")
        assert expected["copy"][0]["ObjectLockMode"] == "COMPLIANCE"
    with OnVolume(minio.data_dir).running() as ours:
        s3 = ours.client()
        assert_holds(s3, "plain", expected, ("ObjectLockMode", "ObjectLockRetainUntilDate"))
        assert s3.head_object(Bucket="locked", Key="k")["ObjectLockMode"] == "COMPLIANCE"
        (rule,) = s3.get_bucket_lifecycle_configuration(Bucket="plain")["Rules"]
        assert rule["Filter"] == {"And": {"Prefix": "a", "Tags": [{"Key": "a", "Value": ""}]}}
    assert "Its lock is left out" in ours.log()
    assert "Lacks its checksum" in ours.log()


@pytest.mark.parametrize("kinds", ["", "object-tags", "bucket-names"])
def test_reserved_tags_and_bucket_names_are_left_out_only_on_request(tmp_path, kinds):
    with Minio(tmp_path / "volume").running() as minio:
        for name in ("plain", "data-s3alias", "old--trash"):
            minio.client().create_bucket(Bucket=name)
            minio.client().put_object(Bucket=name, Key="k", Body=b"x", Tagging="aws%3Aown=1&kept=2")
    ours = OnVolume(minio.data_dir, environ={SKIP: kinds})
    said = ours.refusal()
    assert ("plain/k: its tag aws:own" in said) == ("minio_skip=object-tags" in said) == (kinds != "object-tags")
    assert ("bucket data-s3alias" in said) == ("minio_skip=bucket-names" in said) == (kinds != "bucket-names")
    assert ("bucket old--trash" in said) == ("reserved for the trash" in said) == (kinds != "bucket-names")
    ours.environ[SKIP] = "object-tags,bucket-names"
    with ours.running():
        assert [each["Name"] for each in ours.client().list_buckets()["Buckets"]] == ["plain"]
        assert ours.client().get_object_tagging(Bucket="plain", Key="k")["TagSet"] == [{"Key": "kept", "Value": "2"}]
