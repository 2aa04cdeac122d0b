"""The edge cases of the views for objects. The test_browser_* files cover their ordinary use."""

from __future__ import annotations

import gzip
import html
import io
import re
import tarfile

import pytest
import requests

from bleepstore.console.objects import csv_dialect
from bleepstore.console.objects.deleting import DELETE_KEYS
from bleepstore.console.objects.json_text import indented
from bleepstore.console.objects.tables import from_records
from tests.api.console.site import ROOT, action_on, at, in_folder, names
from tests.support.exchange import exchange
from tests.support.signing import Draft, sign

ODD_KEYS = ("../up", "a//b", " spaced ", "line\nend", "nul\0", "100% +?#&", "größe 日本")


def test_odd_keys_survive_every_action(site, root):
    bucket = site.bucket({f"a/{key}": key.encode() for key in ODD_KEYS})
    assert root.bulk(bucket, "copy", "a/", to_bucket=bucket, new_name="b") == "Copied 7 objects."
    assert root.bulk(bucket, "rename", "b/", new_name="c") == "Renamed 7 objects."
    assert root.bulk(bucket, "delete", *(f"a/{key}" for key in ODD_KEYS)) == "Deleted 7 objects."
    assert root.search(bucket) == sorted(f"c/{key}" for key in ODD_KEYS)
    assert [root.get(at(bucket, "/content", key=f"c/{key}")).content.decode() for key in ODD_KEYS] == list(ODD_KEYS)


@pytest.mark.parametrize("action", ["copy", "move"])
def test_transfer_overwrites_nothing_and_never_enters_its_source(site, root, action):
    objects = {"a/x": b"one", "b/x": b"two"}
    bucket = site.bucket(objects)
    assert "b/x already exists" in root.bulk(bucket, action, "a/x", to_bucket=bucket, to_folder="b")
    assert "outside of what you have selected" in root.bulk(bucket, action, "a/", to_bucket=bucket, to_folder="a/in")
    assert site.contents(bucket) == objects


def test_later_step_that_fails_keeps_the_count(site, root):
    outcome = root.bulk(site.bucket({"a/y": b""}), "copy", "a/", to_bucket="removed-since", after="a/x", succeeded="7")
    assert all(each in outcome for each in ("Copied 7 objects.", "stopped before its end", "no bucket removed-since"))


def test_copy_keeps_encryption_tags_and_metadata(site, root):
    bucket, kept = (
        site.bucket(),
        {"ServerSideEncryption": "aws:kms", "Metadata": {"by": "x"}, "CacheControl": "no-cache"},
    )
    site.s3.put_object(Bucket=bucket, Key="a", Body=b"1", Tagging="t=1", **kept)
    root.bulk(bucket, "copy", "a", to_bucket=bucket, new_name="b")
    assert {**kept, "TagCount": 1}.items() <= site.s3.get_object(Bucket=bucket, Key="b").items()


@pytest.mark.parametrize(("source", "default"), [("aws:kms", ""), ("aws:kms", "AES256"), ("AES256", "aws:kms")])
def test_copy_to_another_bucket_never_loses_a_kms_key(site, root, source, default):
    bucket, other = site.bucket(), site.bucket()
    site.s3.put_object(Bucket=bucket, Key="a", ServerSideEncryption=source)
    form = action_on(root.get(at(other, "/settings")), "settings/encryption")
    assert root.post(form, algorithm="aws:kms", key_id="typo").status_code == 400
    assert root.post(form, algorithm=default).ok
    root.bulk(bucket, "copy", "a", to_bucket=other)
    assert site.s3.head_object(Bucket=other, Key="a")["ServerSideEncryption"] == "aws:kms"


def test_pages_warn_of_public_objects_and_of_suspended_versioning(site, root):
    bucket = site.bucket({"closed": b""})
    site.s3.put_object(Bucket=bucket, Key="open", ACL="public-read")
    assert ["is public" in root.get(at(bucket, "/object", key=key)).text for key in ("closed", "open")] == [False, True]
    for status in ("Enabled", "Suspended"):
        site.s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": status})
        assert ("that version is replaced" in root.post(at(bucket, "/ask/rename"), item="open").text) == (
            status == "Suspended"
        )


def test_archive_names_the_object_that_cannot_be_read(site):
    bucket = site.bucket({"team/a": bytes(100_000), "team/z": b""})
    denial = {"Effect": "Deny", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{bucket}/team/z"}
    response = site.client(site.user(*in_folder(bucket, "team/"), denial)).post(at(bucket, "/archive"), item="team/")
    assert (response.status_code, response.text) == (
        403,
        "team/z cannot be read. Your permissions do not allow this. It needs s3:GetObject.",
    )


@pytest.mark.full
@pytest.mark.timeout(1_800)
def test_object_above_the_limit_of_copy_object_is_copied_in_parts(site):
    root = site.client()
    root.timeout_s = None  # one request copies 5 GiB
    bucket = site.bucket({"piece": bytes(64 << 20)})
    where = {"Bucket": bucket, "Key": "large"}
    where["UploadId"] = site.s3.create_multipart_upload(**where, Tagging="t=1")["UploadId"]
    parts = [
        {
            "PartNumber": number,
            "ETag": site.s3.upload_part_copy(**where, PartNumber=number, CopySource=f"{bucket}/piece")[
                "CopyPartResult"
            ]["ETag"],
        }
        for number in range(1, 82)
    ]
    site.s3.complete_multipart_upload(**where, MultipartUpload={"Parts": parts})
    assert root.bulk(bucket, "copy", "large", to_bucket=bucket, new_name="copy") == "Copied 1 object."
    copy = site.s3.head_object(Bucket=bucket, Key="copy")
    assert (copy["ContentLength"], copy["TagCount"]) == (81 * 64 << 20, 1)


@pytest.mark.full
def test_search_and_deletion_continue_over_several_steps(site, root):
    bucket, keys, archive = (
        site.bucket({"many": b"", "many0": b""}),
        [f"many/{n:04}" for n in range(DELETE_KEYS + 20)],
        io.BytesIO(),
    )
    with tarfile.open(fileobj=archive, mode="w") as tar:
        for key in keys:
            tar.addfile(tarfile.TarInfo(key))
    site.s3.put_object(
        Bucket=bucket, Key="all.tar", Body=archive.getvalue(), Metadata={"snowball-auto-extract": "true"}
    )
    assert root.search(bucket, name="MANY/") == keys
    assert names(root.get(at(bucket, prefix="many/", after=keys[99])).text) == [f"{n:04}" for n in range(100, 200)]
    assert root.bulk(bucket, "delete", "many/") == f"Deleted {len(keys)} objects."
    assert list(site.contents(bucket)) == ["many", "many0"]


def test_purge_spares_longer_keys_and_reports_locked_versions(site, root):
    bucket = site.bucket({"a": b"1", "ab": b"2"}, ObjectLockEnabledForBucket=True)
    site.s3.put_object(Bucket=bucket, Key="a", Body=b"held", ObjectLockLegalHoldStatus="ON")
    assert "Type the bucket's name" in root.bulk(bucket, "purge", "")
    outcome = root.bulk(bucket, "purge", "a")
    assert "Deleted 1 version." in outcome
    assert "1 version could not be deleted." in outcome
    assert site.contents(bucket) == {"a": b"held", "ab": b"2"}


def test_purge_does_not_bring_a_locked_version_back(site, root):
    bucket = site.bucket(ObjectLockEnabledForBucket=True)
    site.s3.put_object(Bucket=bucket, Key="a", Body=b"held", ObjectLockLegalHoldStatus="ON")
    site.s3.delete_object(Bucket=bucket, Key="a")
    assert "The current version is kept" in root.bulk(bucket, "purge", "", confirmation=bucket)
    assert site.contents(bucket) == {}


def test_folder_that_moves_up_moves_no_object_twice(site, root):
    bucket = site.bucket({"a/a/a/z": b"1", "a/a/b": b"2"})
    assert "would be inside" in root.bulk(bucket, "move", "a/a/", to_folder="/", merge="1")
    assert site.contents(bucket) == {"a/a/a/z": b"1", "a/b": b"2"}


@pytest.mark.parametrize("form", ["object/metadata", "object/tags", "versions/delete"])
def test_stale_page_does_not_touch_a_newer_object(site, root, form):
    bucket = site.bucket({"a": b"old"})
    site.s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Suspended"})
    stale = action_on(root.get(at(bucket, "/object", key="a")), form)
    site.s3.put_object(Bucket=bucket, Key="a", Body=b"new", Tagging="t=1")
    fresh = action_on(root.get(at(bucket, "/object", key="a")), form)
    assert [root.post(each, content_type="text/plain").status_code for each in (stale, fresh)] == [409, 204]


def test_search_applies_each_criterion_and_hides_what_the_visitor_may_not_read(site, root):
    bucket = site.bucket({"team/Big Report.pdf": bytes(2000), "other/report.pdf.bak": b""})
    site.s3.put_object(Bucket=bucket, Key="team/a", Body=b"1", Tagging="state=final", Metadata={"by": "ann"})
    for criteria in ({"name": "report big"}, {"name": "*.PDF"}, {"size_at_least": "2 kB"}):
        assert root.search(bucket, **criteria) == ["team/Big Report.pdf"]
    for criteria in ({"changed_until": "2001-01-01"}, {"changed_since": "2999-01-01"}, {"tag": "state=draft"}):
        assert root.search(bucket, **criteria) == []
    lister = site.client(site.user(*in_folder(bucket, "team/", "s3:PutObject")))
    for criteria in ({"tag": "state"}, {"tag": "state=final"}, {"metadata": "by=ann"}):
        assert (root.search(bucket, **criteria), lister.search(bucket, prefix="team/", **criteria)) == (["team/a"], [])
    assert lister.get(at(bucket, "/search/hits")).status_code == 403


def test_search_below_a_folder_stays_within_it(site, root):
    bucket = site.bucket({"photos/a": b"", "photos-private/a": b"", "photos.txt": b""})
    assert root.search(bucket, prefix="photos") == root.search(bucket, prefix="photos/") == ["photos/a"]
    assert 'name="prefix" value="photos/"' in root.get(at(bucket, "/search", prefix="photos")).text


def test_narrow_user_is_led_to_their_folder_and_offered_what_they_may_do(site):
    bucket = site.bucket({"home/other/a": b""})
    keys = site.user(*in_folder(bucket, "home/${aws:username}/", "s3:GetObject"))
    client, own = site.client(keys), f"home/{keys.access_key}"
    assert names(client.get("/").text) == [f"{bucket}/{own}/"]
    assert names(client.get(at(bucket)).text) == [own]
    page = client.get(at(bucket, prefix=f"{own}/")).text
    assert "Nothing here yet" in page
    assert not any(each in page for each in ("Upload files", "Settings", "Users", "Overview"))


def test_stored_headers_never_make_the_browser_run_an_object(site, root):
    """S-15."""
    bucket = site.bucket()
    for stored, sent in (
        ("text/html", ""),
        ("text/javascript", ""),
        ("image/png,text/html", ""),
        ("image/svg+xml", "image/svg+xml"),
    ):
        site.s3.put_object(Bucket=bucket, Key="a", Body=b"<script>", ContentType=stored, ContentDisposition="inline")
        response = root.get(at(bucket, "/content", key="a", inline=1), headers={"Range": "bytes=1-6"})
        assert (response.content, response.headers["Content-Type"]) == (b"script", sent or "application/octet-stream")
        assert response.headers["Content-Security-Policy"].startswith("sandbox;")
        assert response.headers["X-Content-Type-Options"] == "nosniff"
        assert response.headers["Cross-Origin-Resource-Policy"] == "same-origin"


def test_csv_is_shown_however_it_was_saved(site, root):
    text = 'größe;"a,b,c"\r\n007;"x\r\ny"\r\n'
    saved = {f"{name}.csv": text.encode(name) for name in ("utf-8", "utf-8-sig", "utf-16", "cp1252")}
    bucket = site.bucket({**saved, "a.csv.gz": gzip.compress(text.encode())})
    for key in (*saved, "a.csv.gz"):
        page = root.get(at(bucket, "/preview", key=key)).text
        assert "<th>größe</th><th>a,b,c</th>" in page, key
        assert "<td>007</td><td>x\r\ny</td>" in page, key


def test_the_delimiter_is_found_in_the_whole_sample():
    expected = {
        "Artikel;Preis (netto, EUR)\nTee;1,50\n": "semicolon",
        "Artikel;Preis (netto, EUR, je kg)\rTee;1,50\rSalz;2": "semicolon",
        "name,tags (a;b;c)\nann,a;b\nbob,d\n": "comma",
        "Report, May\n\na;b;c\n1,5;2;3\n4;5;6\n": "semicolon",
        'id,text\n1,"a;b\n;"\n2,5" disk\n3,it\'s\n': "comma",
        "a\tb, c\n1\t2,5\n": "tab",
        "a|b\n1,5|x\n": "bar",
        "sep=,\na;b,c\n1;2,3\n": "comma",
        "one column\nvalue\n": "comma",
        "": "comma",
    }
    assert {text: csv_dialect.detected(text, False).delimiter for text in expected} == expected


def test_indenting_json_changes_no_value():
    assert indented('{"a,\\"{": [1.10, 1e999],"b":{}}') == '{\n  "a,\\"{": [\n    1.10,\n    1e999\n  ],\n  "b": {}\n}'


def test_sharing_a_folder_with_a_wildcard_in_its_name_publishes_no_other(site, root):
    bucket, server = site.bucket({"a*/x": b"", "ab/x": b""}), site.server.endpoint
    assert "now public" in root.post(at(bucket, "/share/folder", prefix="a*/"), listed="1").text
    paths = ("/a*/x", "?prefix=a*/", "/ab/x", "?prefix=ab/")
    assert [requests.get(f"{server}/{bucket}{path}").status_code for path in paths] == [200, 200, 403, 403]
    root.post(action_on(root.get(at(bucket, "/settings/access")), "folder="))
    assert {requests.get(f"{server}/{bucket}{path}").status_code for path in paths} == {403}


def cells(page):
    """Return the rows of a preview's table, beginning with its headings."""
    rows = re.findall("<tr>(.*?)</tr>", page.text, re.DOTALL)
    return [[html.unescape(each) for each in re.findall("<t[hd]>(.*?)</t[hd]>", row, re.DOTALL)] for row in rows]


@pytest.mark.full
@pytest.mark.parametrize(
    ("text", "rows"),
    [
        ("#,colour\n#1,#fff\n2,red\n", [["#", "colour"], ["#1", "#fff"], ["2", "red"]]),
        ("a\tb\ta\ta\n1\t2\t3\t4\n", [["a", "b", "a", "a"], ["1", "2", "3", "4"]]),
        ('a, "b,c" ,d\n "1", "x"", ""y", z\n', [["a", "b,c", "d"], ["1", 'x", "y', " z"]]),
    ],
    ids=["comments", "repeated headings", "spaces around quotes"],
)
def test_query_returns_what_the_preview_shows(site, root, text, rows):
    bucket = site.bucket({"a.csv": text.encode()})
    for sql in ("", "SELECT * FROM S3Object"):
        assert cells(root.get(at(bucket, "/preview", key="a.csv", sql=sql))) == rows, sql


def test_result_keeps_each_field_of_a_repeated_name():
    table = from_records(b'{"a":1.10,"b":{"c":[1]},"a":"x"}\n{"a":2}\n', False)
    assert (table.columns, table.rows) == (["a", "b", "a"], [["1.10", '{"c": [1]}', "x"], ["2", "", ""]])


ACCENTS = {"last": "voilà", "long": "日本語 " * 170 + "Å", "space": "\xa0é\tè\xa0", "literal": "=?UTF-8?b?YQ==?="}


@pytest.mark.parametrize("action", ["copy", "save", "restore"])
def test_metadata_with_accents_survives(site, root, action):
    bucket = site.bucket(versioned=True)
    texts = {"content-type": 'text/plain; name="é"'} | {f"x-amz-meta-{name}": text for name, text in ACCENTS.items()}
    upload = Draft("PUT", f"/{bucket}/a", [(name, text.encode().decode("latin-1")) for name, text in texts.items()])
    answer = exchange(site.server.port, [("PUT", sign(upload, ROOT).wire())])[0]
    assert answer.status == 200, answer.body
    version = answer.header("x-amz-version-id")
    before, key = site.s3.head_object(Bucket=bucket, Key="a"), "b" if action == "copy" else "a"
    page = root.get(at(bucket, "/object", key="a"))
    fields = re.findall('name="(name|value|content_type)"[^>]* value="([^"]*)"', page.text)
    form = {name: [html.unescape(value) for each, value in fields if each == name] for name, _ in fields}
    assert dict(zip(form["name"], form["value"], strict=True)) == {**ACCENTS, "": ""}
    assert form["content_type"] == [texts["content-type"]]
    if action == "copy":
        assert root.bulk(bucket, "copy", "a", to_bucket=bucket, new_name=key) == "Copied 1 object."
    elif action == "save":
        assert root.post(action_on(page, "object/metadata"), **form).ok
    else:
        assert root.post(at(bucket, "/versions/restore"), key=key, version=version).ok
    after = site.s3.head_object(Bucket=bucket, Key=key)
    assert after["VersionId"] != version
    assert (after["Metadata"], after["ContentType"]) == (before["Metadata"], before["ContentType"])
    assert key in root.search(bucket, metadata="last=voilà")  # the search reads the stored values
