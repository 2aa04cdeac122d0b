"""The trash, without a browser."""

from __future__ import annotations

import html
import io
import json
import re
import tarfile

import pytest

from bleepstore.console.objects.listing import PAGE_ROWS
from bleepstore.core.trash.entries import EMPTIED_MAX
from tests.api.console.history import BEFORE, delete, moment, remove_by_force, run, with_trash
from tests.api.console.site import action_on, at, hidden, names, unique
from tests.support.jobs import allow


def keys(page: str) -> list[str]:
    cells = re.findall(r'<td class="path">(.*?)</td>', page, re.DOTALL)
    return [html.unescape("".join(re.findall(r"<bdi[^>]*>(.*?)</bdi>", each, re.DOTALL))) for each in cells]


def pages(client, path: str) -> list[str]:
    found = [client.get(path).text]
    while following := re.search(r'href="(\?[^"]*)">Next page', found[-1]):
        found.append(client.get(path.partition("?")[0] + html.unescape(following[1])).text)
    return found


def status(site, bucket: str) -> dict:
    return site.admin.ask("GET", f"/admin/buckets/{bucket}/trash").body


def test_emptying_removes_only_what_its_dialog_has_counted(site, root):
    bucket = with_trash(site)
    delete(site, bucket, ["team/changed", "teammate"])
    moment()
    dialog = root.post(at(bucket, "/trash/ask", prefix="team/")).text
    assert "1 version with 3 B" in dialog
    delete(site, bucket, ["team/same"])
    assert root.post(at(bucket, "/trash/empty"), **hidden(dialog)).status_code == 204
    assert "to confirm" in root.post(at(bucket, "/trash/empty"), before="0s").text
    assert keys(root.get(at(bucket, "/trash")).text) == ["team/same", "teammate"]


def test_name_without_a_final_slash_means_that_key(site, root):
    lost = ["a/471", "a/471.sig", "a/4711/b"]
    delete(site, bucket := with_trash(site, dict.fromkeys(lost, b"lost")), lost)
    moment()
    assert keys(root.get(at(bucket, "/trash", prefix="a/471")).text) == ["a/471"]
    _, page = run(root, "/bucket-job/confirm", id=run(root, at(bucket, "/trash/restore", prefix="a/471"))[0])
    assert (list(site.contents(bucket)), f"Restore {bucket}/a/471" in page) == (["a/471"], True)
    dialog = root.post(at(bucket, "/trash/ask", prefix="a/471")).text
    assert root.post(at(bucket, "/trash/empty"), **hidden(dialog)).status_code == 204
    assert keys(root.get(at(bucket, "/trash", prefix="a/")).text) == lost[1:]


def test_visitor_without_admin_actions_learns_nothing_of_the_trash(site, root):
    bucket, client = with_trash(site), site.client(site.user(allow("s3:*")))
    delete(site, bucket, ["teammate"])
    for visitor, home, is_shown in ((root, f"/?after={bucket[:-1]}", True), (client, "/", False)):
        texts = [visitor.get(path).text for path in (home, at(bucket), at(bucket, "/settings"))]
        texts.append(visitor.post(at(bucket, "/ask/delete"), item="team/").text)
        assert [bool(re.search(r"/trash|The trash", each)) for each in texts] == [is_shown] * 4
    assert "You cannot undo this" in texts[-1]
    assert "History" not in texts[1]
    assert client.get(at(bucket, "/trash")).status_code == 403
    for view in ("/trash/ask", "/trash/empty", "/trash/restore", "/settings/trash", "/settings/trash/off"):
        assert client.post(at(bucket, view), before="0s", confirmation=bucket).status_code == 403, view


@pytest.mark.full
def test_pages_offer_only_the_visitors_actions(site):
    bucket, gone = with_trash(site), with_trash(site)
    delete(site, bucket, ["teammate"])
    remove_by_force(site, gone)
    client = site.client(site.user(allow(["s3:*", "admin:ListTrash"])))
    page = client.get(at(bucket, "/trash")).text
    assert keys(page) == ["teammate"]
    assert not re.search("hx-post|Download", page + client.get(at(bucket, "/settings/trash")).text)
    home = client.get("/").text
    assert (f"/buckets/{bucket}/trash" in home, gone in home) == (True, False)
    assert client.get(at(gone, "/trash")).status_code == 404


@pytest.mark.full
def test_settings_name_their_faults_and_leave_the_quota_as_the_default(site, root):
    bucket = site.bucket(BEFORE)

    def save(**fields):
        return root.post(action_on(root.get(at(bucket, "/settings/trash")), "trash\\?seen"), **fields)

    def set_quota(max_bytes):
        assert site.admin.ask("PUT", f"/admin/buckets/{bucket}/quota", {"max_bytes": max_bytes}).status == 200

    outdated = action_on(root.get(at(bucket, "/settings/trash")), "trash\\?seen")
    assert "Time kept must be from 1h to 90d" in save(time_kept="91d").text
    assert "Size limit must be" in save(time_kept="1d", size_limit="much").text
    assert save(time_kept="1d").ok
    assert root.post(outdated, time_kept="1h").status_code == 409
    set_quota(1_000)
    assert save(time_kept="2d", size_limit="1000").ok
    set_quota(2_000)
    assert (status(site, bucket)["keep"], status(site, bucket)["max_bytes"]) == ("2d", 2_000)
    assert save(time_kept="2d", size_limit="1").ok
    delete(site, bucket, ["teammate"])
    assert "refuses uploads" in root.get(at(bucket, "/trash")).text
    assert root.post(at(bucket, "/settings/trash/off")).ok
    page = root.get(at(bucket, "/trash")).text
    assert (keys(page), "The trash is off" in page) == (["teammate"], True)


@pytest.mark.full
def test_entries_are_filtered_and_paged(site, root):
    lost = [f"a/{n:03} &\té" for n in range(PAGE_ROWS + 1)]
    bucket = with_trash(site, dict.fromkeys([*lost, "a/early", "b"], b"lost"))
    delete(site, bucket, ["a/early"])
    then = moment()
    delete(site, bucket, [*lost, "b"])
    first, second = pages(root, at(bucket, "/trash", prefix="a/", since=then))
    assert (keys(first), keys(second)) == (lost[:-1], lost[-1:])
    assert all(each in second for each in ("4 B", "DeleteObjects", "root", "test-access-key", "127.0.0.1"))
    assert root.get(html.unescape(re.search(r'href="([^"]*/content\?[^"]*)"', second)[1])).content == b"lost"
    assert "Since: expected a time" in root.get(at(bucket, "/trash", since="yesterday")).text


@pytest.mark.full
def test_deep_keys_make_a_small_page(site, root):
    key = "é/" * 340
    delete(site, bucket := with_trash(site, {key: b""}), [key])
    page = root.get(at(bucket, "/trash")).text
    assert (keys(page), len(page) < 30_000) == ([key], True)


@pytest.mark.full
def test_large_trash_is_emptied_in_steps(site, root):
    bucket, archive = with_trash(site, {}), io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        for n in range(EMPTIED_MAX + 1):
            tar.addfile(tarfile.TarInfo(f"{n} %41"))
    site.s3.put_object(Bucket=bucket, Key="a.tar", Body=archive.getvalue(), Metadata={"snowball-auto-extract": "true"})
    while listed := site.s3.list_objects_v2(Bucket=bucket).get("Contents"):
        delete(site, bucket, [each["Key"] for each in listed])
    site.s3.delete_bucket(Bucket=bucket)
    moment()
    dialog = root.post(at(bucket, "/trash/ask")).text
    assert f"{EMPTIED_MAX + 1:,} versions" in dialog
    fields = hidden(dialog) | {"confirmation": bucket}
    step = root.post(at(bucket, "/trash/empty"), **fields).text
    assert 'hx-trigger="load"' in step
    last = root.post(at(bucket, "/trash/empty"), **fields | hidden(step)).headers["HX-Trigger"]
    assert f'"Deleted {EMPTIED_MAX + 1:,} versions.", "location": "/"' in last
    assert bucket not in root.get(f"/?after={bucket[:-1]}").text


@pytest.mark.full
def test_restore_keeps_its_options_from_preview_to_confirmation(site, root):
    bucket, target = with_trash(site), unique("found")
    delete(site, bucket, ["team/same"])
    then = moment()
    delete(site, bucket, ["team/sub/gone", "teammate"])
    site.s3.put_object(Bucket=bucket, Key="team/changed", Body=b"new")
    path, expected = at(bucket, "/trash/restore", prefix="team/"), {"team/changed": b"old", "team/sub/gone": b"gone"}
    _, page = run(root, "/bucket-job/confirm", id=run(root, path, since=then, into_bucket=target)[0])
    assert (site.contents(target), f'href="/buckets/{target}?prefix=team/"' in page) == (expected, True)

    job, page = run(root, path, since=then)
    assert (re.findall(r"option=(\w+)", page), "To skip" in page) == (["overwrite"], True)
    job, _ = run(root, "/bucket-job/preview", id=job, option="overwrite", on="1")
    assert site.contents(bucket) == {"team/changed": b"new"}
    _, page = run(root, "/bucket-job/confirm", id=job)
    assert (site.contents(bucket), "Overwritten" in page, "/undo" in page) == (expected, True, False)
    assert f"Restore {bucket}/team/ into {target}" in names(root.get("/bucket-jobs").text)


@pytest.mark.full
def test_previews_offer_to_publish_and_to_accept_tables(site, root):
    bucket, fork = with_trash(site, {".env": b"x", ".iceberg/sales/orders": b"x"}), unique("fork")
    delete(site, bucket, [".env"])
    public = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{bucket}/*"}
    site.s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": [public]}))
    for path, fields, option, text in (
        ("/trash/restore", {}, "publish", "may have been private"),
        ("/fork", {"new_bucket": fork, "read_only": "1"}, "accept_tables", "sales.orders would not be frozen"),
    ):
        job, page = run(root, at(bucket, path), **fields)
        assert (re.findall(r"option=(\w+)", page), text in page, "/confirm" in page) == ([option], True, False)
        run(root, "/bucket-job/confirm", id=run(root, "/bucket-job/preview", id=job, option=option, on="1")[0])
    assert list(site.contents(fork)) == [".env", ".iceberg/sales/orders"]


@pytest.mark.full
def test_root_restores_the_entries_of_an_earlier_bucket(site, root):
    remove_by_force(site, bucket := with_trash(site))
    site.bucket(name=bucket)
    assert "Earlier bucket" in root.get(at(bucket, "/trash")).text
    job, page = run(root, at(bucket, "/trash/restore"))
    assert (re.findall(r"option=(\w+)", page), "/confirm" in page) == (["earlier"], False)
    job, _ = run(root, "/bucket-job/preview", id=job, option="earlier", on="1")
    run(root, "/bucket-job/confirm", id=job)
    assert site.contents(bucket) == BEFORE


@pytest.mark.full
def test_bucket_without_versioning_is_rewound_and_forked(site, root):
    bucket, target = with_trash(site), unique("fork")
    then = moment()
    delete(site, bucket, BEFORE)
    assert "History" in root.get(at(bucket)).text
    page = root.get(at(bucket, "/past", time=then))
    run(root, action_on(page, "/fork"), new_bucket=target, time=then)
    run(root, "/bucket-job/confirm", id=run(root, action_on(page, "/rewind"))[0])
    assert site.contents(bucket) == site.contents(target) == BEFORE


@pytest.mark.full
def test_start_page_lists_each_bucket_once_and_no_trash_as_a_bucket(start_site):
    site, created = start_site(), [f"bucket-{n:03}" for n in range(PAGE_ROWS + 2)]
    for name in created:
        with_trash(site, {"a": b"a"}, name=name)
    for name in (created[0], created[-1]):
        remove_by_force(site, name)
    client = site.client()
    first, second = map(names, pages(client, "/"))
    assert (sorted(first), second) == (created[:PAGE_ROWS], created[PAGE_ROWS:])
    assert client.get(at("bucket-000--trash")).headers["Location"] == "/buckets/bucket-000/trash"
    overview = client.get("/overview").text
    assert ("2 B in the trash" in overview, "--trash" in overview) == (True, False)
