"""Uploads that a quota has no room for."""

from __future__ import annotations

import pytest

from tests.api.console.site import ROOT, at, in_folder

pytestmark = pytest.mark.full

MIB = 1 << 20


@pytest.fixture
def large(tmp_path):
    """A file of two parts."""
    path = tmp_path / "large"
    path.write_bytes(bytes(17 * MIB))
    return path


@pytest.mark.parametrize("whose", ["bucket", "user"])
def test_file_above_a_quota_is_refused_before_it_is_sent(site, new_tab, large, whose):
    bucket, methods = site.bucket(), []
    keys = site.user(*in_folder(bucket, "team/"))
    quota = f"/admin/{whose}s/{bucket if whose == 'bucket' else keys.access_key}/quota"
    site.admin.ask("PUT", quota, {"max_bytes": 17 * MIB - 1})
    tab = new_tab(site.url).log_in(keys, at(bucket, prefix="team/"))
    tab.page.on("request", lambda request: methods.append(request.method))
    tab.upload(large)
    tab.see(f"The quota of the {whose} would be exceeded. Old versions and unfinished uploads count too. Delete")
    assert ("PUT" in methods, "Uploads" in site.s3.list_multipart_uploads(Bucket=bucket)) == (False, False)
    site.admin.ask("PUT", quota, {"max_bytes": 17 * MIB})
    tab.press("Retry")
    tab.see("Uploaded: 1 of 1")


def test_refusal_after_the_last_part_leaves_no_parts(site, new_tab, large):
    bucket = site.bucket({"a": b""})
    site.admin.ask("PUT", f"/admin/buckets/{bucket}/quota", {"max_objects": 1})
    tab = new_tab(site.url).log_in(ROOT, at(bucket))
    tab.upload(large)
    tab.see("The quota of the bucket would be exceeded.")
    assert "Uploads" not in site.s3.list_multipart_uploads(Bucket=bucket)
    site.s3.delete_object(Bucket=bucket, Key="a")
    tab.press("Retry")
    tab.see("Uploaded: 1 of 1")
