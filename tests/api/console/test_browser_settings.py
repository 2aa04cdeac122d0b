"""A bucket's tags, quota and CORS rules in Chromium."""

from __future__ import annotations

import pytest
import requests

from tests.api.console.site import at
from tests.support.jobs import allow

pytestmark = pytest.mark.full


def test_tags_of_a_bucket_are_shown_edited_and_removed(site, root_tab):
    tab, it = root_tab, {"Bucket": site.bucket()}
    site.s3.put_bucket_tagging(**it, Tagging={"TagSet": [{"Key": "team", "Value": "Zürich"}]})
    tab.go(at(it["Bucket"], "/settings"))
    tab.see("Zürich")
    tab.press("Edit")
    assert 'The tag "a&b" is not valid' in tab.refusal({"Name": "a&b"}, "Save")
    assert "needs a name" in tab.refusal({"Name": "  "}, "Save")
    tab.page.locator("dialog[open]").get_by_label("Name").last.fill("empty")
    tab.press("Save")
    tab.see("Saved the tags.")
    assert {each["Key"]: each["Value"] for each in site.s3.get_bucket_tagging(**it)["TagSet"]} == {
        "team": "Zürich",
        "empty": "",
    }

    site.s3.put_bucket_tagging(**it, Tagging={"TagSet": [{"Key": "newer", "Value": "kept"}]})
    tab.press("Edit")
    assert "Someone has changed this" in tab.refusal({}, "Save")
    tab.page.reload()
    tab.see("newer")
    tab.submit("Edit", {"Name": "", "Value": ""}, "Save", "No tags.")
    with pytest.raises(site.s3.exceptions.ClientError, match="NoSuchTagSet"):
        site.s3.get_bucket_tagging(**it)


def test_reader_of_tags_is_not_offered_to_edit_them(site, new_tab):
    bucket = site.bucket()
    keys = site.user(allow("s3:GetBucketTagging", f"arn:aws:s3:::{bucket}"))
    tab = new_tab(site.url).log_in(keys, at(bucket, "/settings"))
    tab.see("No tags.")
    assert tab.find("Edit").count() == 0


def test_quota_reads_as_it_was_typed(site, root_tab):
    tab, bucket = root_tab, site.bucket(name="a-quota")
    for typed, size_bytes in (("1.5 GB", 1_500_000_000), ("1 MB", 10**6), ("2.3 GiB", 2_469_606_195), ("0 B", 0)):
        tab.go(at(bucket, "/settings"))
        tab.fill({"Size": typed})
        tab.press("Save quota")
        tab.see("Saved the quota.")
        assert site.admin.ask("GET", f"/admin/buckets/{bucket}/quota").body["max_bytes"] == size_bytes
        assert tab.page.get_by_label("Size", exact=True).input_value() == typed
        tab.go("/")
        assert f"of {typed}" in tab.page.get_by_role("row", name=bucket).inner_text()


def test_edited_cors_rule_keeps_its_place_and_its_other_options(site, root_tab):
    tab, bucket = root_tab, site.bucket()
    first = {"ID": "app", "AllowedOrigins": ["https://old.test"], "AllowedMethods": ["PUT"], "MaxAgeSeconds": 60}
    second = {"AllowedOrigins": ["https://other.test"], "AllowedMethods": ["GET"]}
    site.s3.put_bucket_cors(Bucket=bucket, CORSConfiguration={"CORSRules": [first, second]})
    tab.go(at(bucket, "/settings/web"))
    tab.submit("Edit", {"Origins": "HTTPS://New.test:443/, *.new.test"}, "Save", "Saved the CORS rule.")
    edited = first | {"AllowedOrigins": ["https://new.test", "*.new.test"]}
    assert site.s3.get_bucket_cors(Bucket=bucket)["CORSRules"] == [edited, second]
    for origin, is_allowed in (("https://new.test", True), ("https://a.new.test", True), ("https://old.test", False)):
        headers = {"Origin": origin, "Access-Control-Request-Method": "PUT"}
        assert requests.options(f"{site.server.endpoint}/{bucket}/a", headers=headers).ok == is_allowed

    site.s3.put_bucket_cors(Bucket=bucket, CORSConfiguration={"CORSRules": [second]})
    tab.press("Edit")
    assert "Someone has changed this" in tab.refusal({}, "Save")
    assert site.s3.get_bucket_cors(Bucket=bucket)["CORSRules"] == [second]
