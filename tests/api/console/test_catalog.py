"""The pages of a bucket's Iceberg catalogue, and the warnings of lifecycle rules that would destroy its tables."""

from __future__ import annotations

import html
import json
import re
import subprocess
import sys

import pytest

from bleepstore.console.catalog.description import ROWS_MAX, SNAPSHOTS_PAGE
from bleepstore.iceberg.expiry import ENTRIES_MAX
from tests.api.console.catalog import SQL, Lake, column
from tests.api.console.site import ROOT, at, in_folder, names, unique
from tests.api.s3.lifecycle.commands import preview
from tests.support.bucket_jobs import BucketJobs
from tests.support.jobs import allow

MARKUP = "<img src=x onerror=alert(1)>"


def text_of(response) -> str:
    assert response.status_code == 200, response.text
    return " ".join(html.unescape(re.sub("<[^>]*>", " ", response.text.replace("</span>", ""))).split())


def warnings_in(text: str) -> dict[str, str]:
    """Return the tables that each rule would destroy, and then in brackets those that it reaches but spares."""
    found: dict[str, str] = {}
    for rule, verb, tables in re.findall(r'rule "(.*?)" (would destroy|reaches) (.*?)\. I', text):
        found[rule] = f"{found.get(rule, '')} {f'({tables})' if verb == 'reaches' else tables}".strip()
    return found


def under(prefix: str) -> dict[str, object]:
    return {"Filter": {"Prefix": prefix}}


@pytest.fixture(scope="module")
def lake(site):
    lake = Lake(site, "sales", "sales.north", "staff")
    lake.table("sales.orders", SNAPSHOTS_PAGE + 1, properties={"owner": "finance"})
    lake.table("staff.wages")
    lake.view("sales.abroad")
    for stray in ("file", "sales/not a name", "not a name/a"):
        site.s3.put_object(Bucket=lake.bucket, Key=f".iceberg/{stray}")
    return lake


def test_only_a_bucket_with_a_catalogue_offers_its_tables(site, root, lake):
    assert " Tables</a>" in root.get(at(lake.bucket, prefix="sales/")).text
    assert " Tables</a>" not in root.get(at(site.bucket({".iceberg": b""}))).text


def test_a_namespace_lists_its_namespaces_tables_and_views(root, lake):
    assert names(root.get(at(lake.bucket, "/tables")).text) == ["sales", "staff"]
    page = root.get(at(lake.bucket, "/tables", path="sales/"))
    assert re.search("north Namespace .* abroad View .* orders Table", text_of(page))
    assert len(names(page.text)) == 3
    assert "No tables here" in root.get(at(lake.bucket, "/tables", path="sales/north/")).text


def test_a_table_shows_its_schema_and_pages_its_snapshots(root, lake):
    page = root.get(at(lake.bucket, "/table", path="sales/orders"))
    for expected in (
        "id long Yes 1 placed When the customer paid timestamptz No",
        "address struct No 3 address.city string No",
        "prices.element decimal(9, 2) Yes",
        "labels.key string Yes 8 labels.value int No 9",
        "Format version 2",
        "Partitioned by day(placed)",
        f"Location s3://{lake.bucket}/sales/orders-",
        "owner finance",
        "main 1051",
        "audited Tag 1001",
        "51 snapshots",
        "1051 Current",
        "Append 1,200 – 61,200",
    ):
        assert expected in text_of(page)
    assert f"after={SNAPSHOTS_PAGE}" in page.text
    last = text_of(root.get(at(lake.bucket, "/table", path="sales/orders", after=SNAPSHOTS_PAGE)))
    assert (last.count("Append"), "Size 1001" in last, "Next page" in last) == (1, True, False)


def test_a_view_shows_its_sql(root, lake):
    page = root.get(at(lake.bucket, "/table", path="sales/abroad"))
    assert SQL in html.unescape(page.text)
    assert "id long" in text_of(page)
    assert "Snapshots" not in page.text


@pytest.mark.parametrize(
    ("path", "status"), [("sales/absent", 404), ("sales/north", 404), ("sales/../a", 400), ("", 400)]
)
def test_a_path_without_a_table_is_refused(root, lake, path, status):
    assert root.get(at(lake.bucket, "/table", path=path)).status_code == status


@pytest.mark.ci
def test_a_narrow_user_finds_only_his_namespace(site, lake):
    statements = [*in_folder(lake.bucket, "sales/"), *in_folder(lake.bucket, ".iceberg/sales/")]
    client = site.client(site.user(*statements))
    assert " Tables</a>" in client.get(at(lake.bucket, prefix="sales/")).text
    assert names(client.get(at(lake.bucket, "/tables")).text) == ["sales"]
    assert "day(placed)" in client.get(at(lake.bucket, "/table", path="sales/orders")).text
    for page, path in (("/tables", "staff/"), ("/table", "staff/wages"), ("/table", "staff/absent")):
        assert client.get(at(lake.bucket, page, path=path)).status_code == 403
    without_files = site.client(site.user(*statements[2:]))
    assert "Your permissions do not allow" in text_of(without_files.get(at(lake.bucket, "/table", path="sales/orders")))
    without_pointers = site.client(site.user(*statements[:2]))
    assert " Tables</a>" not in without_pointers.get(at(lake.bucket, prefix="sales/")).text


@pytest.mark.full
def test_no_metadata_file_breaks_the_page_or_adds_markup(site, root):
    lake = Lake(site, "a")
    created = lake.table("a.t", 1)
    key = created["metadata-location"].split("/", 3)[3]

    def page_with(content):
        site.s3.put_object(Bucket=lake.bucket, Key=key, Body=content)
        page = root.get(at(lake.bucket, "/table", path="a/t"))
        assert (MARKUP in page.text, len(page.content) < 2_000_000) == (False, True)
        return text_of(page)

    def replaced(value, depth, by):
        """Replace everything at one depth of a document, and every plain value above it except the ids."""
        if depth and isinstance(value, dict):
            return {
                name: each if name.endswith("-id") else replaced(each, depth - 1, by) for name, each in value.items()
            }
        return [replaced(each, depth - 1, by) for each in value] if depth and isinstance(value, list) else by

    for depth in range(1, 7):
        for value in (None, MARKUP + "\ud800", -(10**400), float("nan"), [[]], {MARKUP: {}}):
            page_with(json.dumps(replaced(created["metadata"], depth, value)))
    assert "missing or damaged" in page_with("{")
    nested = "long"
    for _ in range(100):
        nested = {"type": "struct", "fields": [column(1, "n" * 2_000, nested)]}
    assert "…" in page_with(json.dumps({"schema": nested}))
    assert "ends after" in page_with(json.dumps({"schema": {"fields": [{}] * (ROWS_MAX + 1)}}))


@pytest.mark.full
def test_only_rules_that_expire_pointers_or_files_are_warned_of(site, root):
    lake = Lake(site, "sales")
    site.s3.put_bucket_encryption(
        Bucket=lake.bucket,
        ServerSideEncryptionConfiguration={
            "Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}]
        },
    )
    lake.table("sales.orders")
    lake.table("sales.moved", location=f"s3://{lake.bucket}/logs/moved")
    site.s3.put_object(Bucket=lake.bucket, Key=".iceberg/sales/damaged", Body=b"{", Tagging="old=yes")
    lake.set_rules(
        everything={},
        dated={"Expiration": {"Date": "2099-01-01T00:00:00Z"}, **under("sal")},
        pointer=under(".iceberg/sales/o"),
        inside=under("logs/moved/data/"),
        large={"Filter": {"ObjectSizeGreaterThan": 1 << 20}},
        tagged={"Filter": {"Tag": {"Key": "old", "Value": "yes"}}},
        large_pointers={"Filter": {"And": {"Prefix": ".iceberg/", "ObjectSizeGreaterThan": 1 << 20}}},
        beside=under("logs/moved-away/"),
        disabled={"Status": "Disabled"},
        markers={"Expiration": {"ExpiredObjectDeleteMarker": True}},
        old_versions={"Expiration": None, "NoncurrentVersionExpiration": {"NoncurrentDays": 1}},
    )
    expected = {
        "everything": "sales.moved (sales.damaged, sales.orders)",
        "dated": "(sales.orders)",
        "pointer": "(sales.orders)",
        "inside": "sales.moved",
        "large": "sales.moved (sales.orders)",
        "tagged": "(sales.damaged)",
    }
    for path in (at(lake.bucket, "/settings/lifecycle"), at(lake.bucket, "/tables")):
        assert warnings_in(text_of(root.get(path))) == expected
    of_table = warnings_in(text_of(root.get(at(lake.bucket, "/table", path="sales/moved"))))
    assert of_table == dict.fromkeys(("everything", "inside", "large"), "sales.moved")
    shown = preview(site.server, lake.bucket)
    assert (shown.returncode, warnings_in(shown.stderr)) == (0, expected)


@pytest.mark.full
def test_a_fork_is_warned_of_its_own_rules(site, root, lake):
    BucketJobs(site.server).fork(lake.bucket, fork := unique("fork"))
    page = root.post(at(fork, "/settings/lifecycle/preview"), name="new", prefix="staff/", objects="30")
    assert warnings_in(text_of(page)) == {"new": "(staff.wages)"}


def test_the_preview_of_a_new_rule_warns(root, lake):
    def previewed(prefix):
        return root.post(at(lake.bucket, "/settings/lifecycle/preview"), name="new", prefix=prefix, objects="30")

    assert warnings_in(text_of(previewed("staff/"))) == {"new": "(staff.wages)"}
    assert ("danger" in previewed("staff/").text, "danger" in previewed("logs/").text) == (True, False)


@pytest.mark.ci
def test_warnings_name_only_what_the_visitor_may_see(site):
    lake = Lake(site, "a", "b")
    lake.table("a.open")
    lake.table("b.secret")
    lake.set_rules(everything={})
    arn = f"arn:aws:s3:::{lake.bucket}"
    listing, rules = allow("s3:ListBucket", arn), allow("s3:GetLifecycleConfiguration", arn)
    reading = allow("s3:GetObject", f"{arn}/.iceberg/a/*")
    for statements, page, expected in (
        ((listing, rules, reading), "/tables", {"everything": "(a.open)"}),
        ((listing, reading), "/tables", {}),
        ((rules, reading), "/settings/lifecycle", {}),
    ):
        assert warnings_in(text_of(site.client(site.user(*statements)).get(at(lake.bucket, page)))) == expected


@pytest.mark.full
def test_a_large_catalogue_is_paged_and_checked_in_part(site, root):
    lake = Lake(site, "a")
    for number in range(ENTRIES_MAX + 1):
        site.s3.put_object(Bucket=lake.bucket, Key=f".iceberg/a/t{number:04}")
    lake.set_rules(everything={})
    first = text_of(root.get(at(lake.bucket, "/tables", path="a/")))
    assert warnings_in(first) == {"everything": "(a.t0000, a.t0001, a.t0002 and 997 more)"}
    assert ("Only the first 1,000" in first, "Next page" in first) == (True, True)
    assert names(root.get(at(lake.bucket, "/tables", path="a/", after=".iceberg/a/t0998")).text) == ["t0999", "t1000"]


@pytest.mark.full
def test_the_console_starts_without_the_catalogue():
    code = "import sys, bleepstore.console.app; sys.exit('bleepstore.iceberg' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", code]).returncode == 0


@pytest.mark.full
def test_links_lead_from_a_bucket_to_a_table_with_any_name_and_to_its_files(site, new_tab):
    name = f"{MARKUP} ü+%2F/?#"
    lake = Lake(site, name, f"{name}.{name}")
    lake.table(f"{name}.{name}.{name}")
    tab = new_tab(site.url).log_in(ROOT, at(lake.bucket))
    tab.press("Tables", "link")
    for _ in range(3):
        tab.page.click("a.name")
        tab.settle()
    tab.see("day(placed)")
    assert tab.page.locator(".crumbs a, h1").all_text_contents() == ["Buckets", lake.bucket, "Tables", *[name] * 3]
    tab.press("Files", "link")
    tab.see("Upload files")
    assert tab.names() == ["metadata"]
