"""A dialog forgets the edits with which it was closed, and one that would break Iceberg tables asks first."""

from __future__ import annotations

import pytest

from tests.api.console.catalog import Lake
from tests.api.console.site import at, in_folder
from tests.support.origins import keys_in

pytestmark = pytest.mark.full

WARNING = "This can break these Iceberg tables"


@pytest.fixture(params=["Close", "Escape"])
def close(request, root_tab):
    return lambda: root_tab.press("Close") if request.param == "Close" else root_tab.page.keyboard.press("Escape")


def test_abandoned_edits_of_tags_are_not_saved(site, root_tab, close):
    tab, it = root_tab, {"Bucket": site.bucket({"a.txt": b"x"}), "Key": "a.txt"}
    tags = [{"Key": "class", "Value": "secret"}, {"Key": "team", "Value": "red"}]
    site.s3.put_object_tagging(**it, Tagging={"TagSet": tags})
    tab.go(at(it["Bucket"], "/object", key="a.txt"))
    for _ in range(2):
        tab.press("Edit tags")
        tab.press("Remove")
        tab.page.locator("dialog[open]").get_by_label("Name").last.fill("a&b")
        tab.refusal({"Value": "blue"}, "Save")
        close()
    tab.press("Edit tags")
    assert tab.page.locator("dialog[open] .problem").text_content() == ""
    tab.press("Save")
    tab.see("Saved the tags.")
    assert site.s3.get_object_tagging(**it)["TagSet"] == tags


def test_abandoned_edits_of_a_cors_rule_are_not_saved(site, root_tab, close):
    tab, bucket = root_tab, site.bucket()
    rule = {"AllowedOrigins": ["https://app.example.com"], "AllowedMethods": ["GET"]}
    site.s3.put_bucket_cors(Bucket=bucket, CORSConfiguration={"CORSRules": [rule]})
    tab.go(at(bucket, "/settings/web"))
    tab.press("Edit")
    tab.fill({"Origins": "*"})
    tab.press("DELETE", "checkbox")
    close()
    tab.submit("Edit", {"Exposed headers": "ETag"}, "Save", "Saved")
    assert site.s3.get_bucket_cors(Bucket=bucket)["CORSRules"] == [rule | {"ExposeHeaders": ["ETag"]}]


@pytest.fixture
def lake(site):
    lake = Lake(site, "sales")
    for name, folder in (("sales.orders", "data/orders"), ("sales.returns", "data/orders2")):
        lake.table(name, location=f"s3://{lake.bucket}/{folder}")
    for key in ("data/orders/data/0.parquet", "data/orders.txt", "other/a.txt"):
        site.s3.put_object(Bucket=lake.bucket, Key=key, Body=b"x")
    return lake


def test_whatever_removes_a_tables_files_or_its_pointer_names_it_first(site, root, lake):
    both, before = ["sales.orders", "sales.returns"], keys_in(site.s3, lake.bucket)
    for items, named in (
        (["data/orders/"], both[:1]), (["data/"], both), ([""], both), ([".iceberg/"], both),
        (["other/", "data/orders/data/0.parquet"], both[:1]), (["data/orders2/metadata/"], both[1:]),
        ([".iceberg/sales/returns"], both[1:]),
    ):  # fmt: skip
        for action in ("delete", "purge", "move")[: 2 if items == [""] else 3]:
            fields = {"item": items, "confirmation": lake.bucket, "to_folder": "elsewhere"}
            page = root.post(at(lake.bucket, f"/do/{action}"), **fields).text
            assert [each for each in both if f"<bdi>{each}</bdi>" in page] == named, (items, action)
    assert keys_in(site.s3, lake.bucket) == before
    root.post(at(lake.bucket, "/do/copy"), item="data/orders/", to_bucket=lake.bucket, to_folder="other")
    assert "other/orders/data/0.parquet" in keys_in(site.s3, lake.bucket)
    root.post(at(lake.bucket, "/do/delete"), item=["data/orders.txt", "other/"])
    assert keys_in(site.s3, lake.bucket) == sorted(set(before) - {"data/orders.txt", "other/a.txt"})


def test_a_tables_folder_is_renamed_only_after_the_question(site, root_tab, lake):
    tab = root_tab
    tab.go(at(lake.bucket, prefix="data/"))
    tab.page.locator("[name=item][value$='orders/'], [name=item][value$='orders%2F']").check()
    tab.submit("Rename", {"New name": "old"}, "Rename", WARNING)
    tab.see("sales.orders")
    assert "data/orders/data/0.parquet" in keys_in(site.s3, lake.bucket)
    tab.press("Rename anyway")
    tab.see("Renamed 2 objects.")


def test_a_table_that_the_visitor_may_not_see_is_counted_but_not_named(site, lake):
    inside, outside = (site.client(site.user(*in_folder(lake.bucket, each))) for each in ("data/orders/", "other/"))
    page = inside.post(at(lake.bucket, "/do/delete"), item="data/orders/").text
    assert ("1 that you may not see" in page, "sales" in page) == (True, False)
    assert WARNING not in outside.post(at(lake.bucket, "/do/delete"), item="data/orders/").text


def test_deleting_the_current_version_of_a_tables_file_asks_too(site, root_tab, lake):
    tab, key = root_tab, "data/orders/data/0.parquet"
    site.s3.put_bucket_versioning(Bucket=lake.bucket, VersioningConfiguration={"Status": "Enabled"})
    tab.go(at(lake.bucket, "/object", key=key))
    tab.page.get_by_role("group", name="Versions").get_by_role("button", name="Delete").click()
    tab.press("Delete")
    tab.see("sales.orders")
    assert key in keys_in(site.s3, lake.bucket)
    tab.press("Delete anyway")
    tab.see("Deleted the version.")
    assert key not in keys_in(site.s3, lake.bucket)
