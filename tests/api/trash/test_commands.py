"""The commands of `bleepstore admin trash`."""

import io
import json
import re
import subprocess
import tarfile
from functools import partial
from itertools import batched

import pytest

from bleepstore.core.trash.entries import EMPTIED_MAX
from tests.api.admin.api import Admin, operations
from tests.api.admin.callers import allow, text as policy_text
from tests.api.admin.conftest import TOKEN
from tests.api.history.scene import moment, serving
from tests.support.bucket_jobs import BucketJobs
from tests.support.commands import administered, command
from tests.support.origins import assert_serves
from tests.support.replication import versioned

PREFIX = "-it's \x1b[2J$é/"
GOOD = {f"{PREFIX}changed": bytes(100 << 10), f"{PREFIX}deleted": b"small", "other": b"good"}
BAD = {f"{PREFIX}changed": b"bad"}


@pytest.fixture(scope="module")
def server(shared_server):
    return shared_server(environ=administered(BLEEPSTORE_AUTH_ADMIN_TOKEN=TOKEN))


@pytest.fixture
def s3(server):
    return server.client()


@pytest.fixture
def trash(server):
    return partial(command, server, "admin", "trash")


@pytest.fixture
def damaged(s3, bucket, trash):
    """The time at which the bucket had the objects GOOD. It now has BAD."""
    trash("set", bucket, "--keep", "1w")
    for key, content in GOOD.items():
        s3.put_object(Bucket=bucket, Key=key, Body=content)
    then = moment()
    for key in GOOD:
        s3.put_object(Bucket=bucket, Key=key, Body=BAD[key]) if key in BAD else s3.delete_object(Bucket=bucket, Key=key)
    return then


def pasted(text):
    """Return the arguments that a shell finds in the last `admin trash` command of `text`."""
    script = f"printf '%s\\0' {text.rpartition('bleepstore admin trash')[2]}"
    return subprocess.check_output(["bash", "-c", script], text=True).split("\0")[:-1]


@pytest.mark.full
def test_deletes_and_overwrites_are_listed_and_undone(server, s3, bucket, trash, damaged):
    out, _ = trash("list", bucket, f"--prefix={PREFIX}", "--since", damaged)
    assert re.search(rf"5 B +DeleteObject +\S+ +{server.access_key} +127.0.0.1 +- +-it's \\x1b\[2J\$é/deleted\n", out)
    assert len(out.splitlines()) == 3
    assert trash("list", bucket, "--since", "0s") == ("", "No entries.\n")
    assert [json.loads(each)["key"] for each in trash("list", bucket, "--json")[0].splitlines()] == list(GOOD)

    out, _ = trash("restore", bucket, "--since", damaged, "--dry-run")
    for text in ("2 keys would be undeleted", "1 key skipped", "add --overwrite", "Nothing was changed"):
        assert text in out
    assert "\x1b" not in out
    assert_serves(s3, bucket, BAD)
    trash("restore", bucket, "--since", damaged, f"--prefix={PREFIX}", "--overwrite")
    assert_serves(s3, bucket, {key: GOOD[key] for key in GOOD if key != "other"})
    assert "was created. Only its creator" in trash("restore", bucket, "--into", f"new-{bucket}")[0]
    assert_serves(s3, f"new-{bucket}", GOOD)
    assert re.search(rf"{bucket} +on +7d +3 +100.* +- +{bucket}--trash\n", trash("status")[0])
    assert "4 entries with 100" in trash("empty", bucket)[0]


@pytest.mark.full
def test_a_key_leaves_out_longer_keys(server, s3, bucket, trash):
    trash("set", bucket, "--keep", "1w")
    for key in ("a.pdf", "a.pdf.sig"):
        s3.put_object(Bucket=bucket, Key=key, Body=b"old")
    then = moment()
    for key in ("a.pdf", "a.pdf.sig"):
        s3.put_object(Bucket=bucket, Key=key, Body=b"new")
    assert json.loads(trash("list", bucket, "--key", "a.pdf", "--json")[0])["key"] == "a.pdf"
    trash("restore", bucket, "--key", "a.pdf", "--into", f"new-{bucket}")
    assert_serves(s3, f"new-{bucket}", {"a.pdf": b"old"})
    assert "--key=a.pdf" in command(server, "admin", "buckets", "rewind", bucket, "--to", then, "--key", "a.pdf")[0]
    assert_serves(s3, bucket, {"a.pdf": b"old", "a.pdf.sig": b"new"})
    assert trash("empty", bucket, "--key", "a.p") == (f"0 entries with 0 B removed from the trash of {bucket}.\n", "")
    assert "under this key" in trash("empty", bucket, "--key", "a.pdf")[1]
    assert json.loads(trash("list", bucket, "--json")[0])["key"] == "a.pdf.sig"


@pytest.mark.full
def test_a_restore_names_what_was_private_and_publishes_it_on_request(s3, bucket, trash, damaged):
    s3.put_bucket_policy(
        Bucket=bucket, Policy=policy_text(allow("s3:GetObject", f"arn:aws:s3:::{bucket}/*", Principal="*"))
    )
    out, _ = trash("restore", bucket)
    assert re.search(r"2 keys skipped, because the public .*\n.*deleted\n  other\n(?s:.*)add --publish", out), out
    assert "only once" in trash("restore", bucket, "--key", "a", "--key", "other", status=2)[1]
    trash("restore", bucket, "--key", "other", "--publish")
    assert_serves(s3, bucket, BAD | {"other": b"good"})


@pytest.mark.full
def test_a_bucket_that_is_made_anew_has_its_trash_on_until_root_ends_that(s3, bucket, trash):
    trash("set", bucket, "--keep", "1w", "--max-size", "1KiB")
    s3.delete_bucket(Bucket=bucket)
    s3.create_bucket(Bucket=bucket)
    assert re.search("state +on\nkeep +7d(?s:.*)1 KiB", trash("status", bucket)[0])
    s3.delete_bucket(Bucket=bucket)
    trash("set", bucket, "--keep", "off")
    s3.create_bucket(Bucket=bucket)
    assert re.search("state +off", trash("status", bucket)[0])


@pytest.mark.full
def test_set_changes_only_what_is_given_and_warns_of_the_space(server, s3, bucket, trash):
    def after(*flags):
        found = json.loads(trash("set", bucket, *flags, "--json")[0])
        return found["enabled"], found["keep"], found["max_bytes"]

    assert "free no space for 1d12h. The trash has no size limit" in trash("set", bucket, "--keep", "36h")[1]
    command(server, "admin", "buckets", "quota", bucket, "--max-size", "1MiB")
    assert after("--max-size", "3") == (True, "1d12h", 3)
    assert after("--keep", "2d") == (True, "2d", 3)
    for _ in range(2):
        s3.put_object(Bucket=bucket, Key="a", Body=b"four")
    assert "full, refusing uploads" in trash("status", bucket)[0]
    assert after("--max-size", "default") == (True, "2d", 1 << 20)
    out, err = trash("set", bucket, "--keep", "off")
    assert re.search("state +off\nkeep +2d", out)
    assert "1 entry with 4 B removed" in trash(*pasted(err))[0]


@pytest.mark.full
def test_bad_input_names_its_cause_and_removes_nothing(bucket, trash, damaged):
    for words, status, cause in (
        (("empty", bucket, "--prefix", ""), 2, "the prefix is empty"),
        (("empty", bucket, "--key", ""), 2, "the key is empty"),
        (("restore", bucket, "--key", "a", "--prefix", "b"), 2, "not allowed with"),
        (("empty", bucket, "--before", ""), 2, "such as 2h"),
        (("empty", f"{bucket}/other"), 2, "--prefix selects a folder"),
        (("empty", f"{bucket}--trash"), 1, "is a trash"),
        (("restore", bucket, "--into", ""), 2, "a bucket's name"),
        (("set", bucket), 1, "give --keep or --max-size"),
        (("set", bucket, "--keep", "7"), 1, "from 1h to 90d"),
        (("set", bucket, "--max-size", "none"), 2, "use default"),
        (("status", "no-such-bucket"), 1, "NoSuchBucket"),
    ):
        assert cause in trash(*words, status=status)[1], words
    assert "3 entries with 100 KiB would be removed" in trash("empty", bucket, "--dry-run")[0]
    assert json.loads(trash("status", bucket, "--json")[0])["keys"] == 3


@pytest.mark.full
def test_list_and_empty_follow_all_pages(s3, bucket, trash):
    trash("set", bucket, "--keep", "1h")
    keys = [f"old/{number:05}" for number in range(EMPTIED_MAX + 1)]
    with tarfile.open(fileobj=(archive := io.BytesIO()), mode="w") as tar:
        for key in (*keys, "old/late", "other"):
            tar.addfile(tarfile.TarInfo(key))
    s3.put_object(Bucket=bucket, Key="all.tar", Body=archive.getvalue(), Metadata={"snowball-auto-extract": "true"})
    for some in batched([*keys, "other"], 1_000, strict=False):
        s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": key} for key in some]})
    before = moment()
    s3.delete_object(Bucket=bucket, Key="old/late")
    assert [each.split()[-1] for each in trash("list", bucket)[0].splitlines()] == ["KEY", *keys, "old/late", "other"]
    for more in (["--dry-run"], []):
        found = json.loads(trash("empty", bucket, "--prefix", "old/", "--before", before, "--json", *more)[0])
        assert found == {"entries": len(keys), "size_bytes": 0, "before": before, "dry_run": bool(more)}
    assert [json.loads(each)["key"] for each in trash("list", bucket, "--json")[0].splitlines()] == [
        "old/late",
        "other",
    ]


@pytest.mark.full
def test_a_deleted_bucket_comes_back_and_a_namesake_needs_earlier(s3, bucket, trash, damaged):
    def remove_bucket():
        for each in s3.list_objects_v2(Bucket=bucket)["Contents"]:
            s3.delete_object(Bucket=bucket, Key=each["Key"])
        s3.delete_bucket(Bucket=bucket)

    remove_bucket()
    assert "bucket deleted" in trash("status", bucket)[0]
    assert f"{bucket} would be created.\nNothing was changed." in trash("restore", bucket, "--dry-run")[0]
    assert "were deleted with it" in trash("restore", bucket, "--since", damaged)[1]
    assert_serves(s3, bucket, GOOD)
    remove_bucket()
    s3.create_bucket(Bucket=bucket)
    assert "earlier bucket" in trash("list", bucket)[0]
    trash("set", bucket, "--keep", "1w")
    s3.put_object(Bucket=bucket, Key="new")
    s3.delete_object(Bucket=bucket, Key="new")
    assert re.search("(?s)1 key undeleted.*3 keys left out.*add --earlier", trash("restore", bucket)[0])
    assert "3 keys undeleted" in trash("restore", bucket, "--earlier")[0]


@pytest.mark.full
def test_a_restore_says_what_would_bring_back_the_keys_that_it_skips(s3, trash):
    trash("set", bucket := versioned(s3), "--keep", "1h")
    hidden = s3.put_object(Bucket=bucket, Key="hidden")["VersionId"]
    s3.delete_object(Bucket=bucket, Key="hidden")
    s3.put_object(Bucket=bucket, Key="older")
    then = moment()
    lost, _ = (s3.put_object(Bucket=bucket, Key="older")["VersionId"] for _ in range(2))
    for key, version_id in (("hidden", hidden), ("older", lost)):
        s3.delete_object(Bucket=bucket, Key=key, VersionId=version_id)
    out, _ = trash("restore", bucket, "--since", then)
    assert re.search("1 key left deleted.*\n  hidden\n1 key skipped.*\n  older\n\n.*--since.*\n.*buckets rewind", out)
    assert "no entries under 'none'" in trash("restore", bucket, "--prefix", "none", status=1)[1]


@pytest.mark.full
def test_a_cancelled_restore_is_completed_with_the_printed_command(tmp_path):
    with serving(tmp_path) as server:
        s3, admin, objects = (
            server.client(),
            partial(command, server, "admin"),
            {f"{PREFIX}{n}": b"x" for n in range(9)},
        )
        s3.create_bucket(Bucket="photos")
        admin("trash", "set", "photos", "--keep", "1h")
        for key in (*objects, "other"):
            s3.put_object(Bucket="photos", Key=key, Body=b"x")
            s3.delete_object(Bucket="photos", Key=key)
        (hold := tmp_path / "photos").touch()
        flags = ("--since", "1h", f"--prefix={PREFIX}", "--into", "copy")
        job = json.loads(admin("trash", "restore", "photos", *flags, "--no-wait", "--json")[0])
        BucketJobs(server).wait(job, lambda now: now["state"] == "writing" and now["counts"]["keys"])
        admin("buckets", "cancel", job["id"], "--no-wait")
        hold.unlink()
        out, err = admin("buckets", "wait", job["id"], status=1)
        assert "the restore failed" in err
        assert f"--since={job['time']}" in pasted(out)
        assert "2 keys unchanged" in admin("trash", *pasted(out))[0]
        assert_serves(s3, "copy", objects)
        assert re.search(f"{job['id']} +restore +photos +copy .* cancelled", admin("buckets", "jobs")[0])


@pytest.mark.ci
def test_every_operation_responds_as_documented(server, s3, bucket):
    admin = Admin(int(server.environ["BLEEPSTORE_SERVER_ADMIN_BIND"].rpartition(":")[2]), TOKEN)
    path = f"/admin/buckets/{bucket}/trash"
    assert admin.ask("GET", path).body["enabled"] is False
    for wrong in ({}, {"keep": "91d"}, {"keep": 7}, {"keep": "1d", "max_bytes": -1}, {"keep": "off", "max_bytes": 1}):
        assert admin.ask("PUT", path, wrong).status == 400, wrong
    assert admin.ask("PUT", path, {"keep": "1d"}).body in admin.ask("GET", "/admin/trash").body["trashes"]
    s3.put_object(Bucket=bucket, Key="a", Body=b"abc")
    s3.delete_object(Bucket=bucket, Key="a")
    assert [each["key"] for each in admin.ask("GET", f"{path}/entries?since=1h&limit=1").body["entries"]] == ["a"]
    assert admin.ask("GET", f"/admin/buckets/{bucket}").body["trash_bytes"] == 3
    job = BucketJobs(server).wait(admin.ask("POST", f"{path}/restore", {"since": "1h"}).body)
    assert admin.ask("GET", f"/admin/bucket-jobs/{job['id']}").body["counts"]["undeleted"] == 1
    for method, rest, body in (("GET", "/entries?after=x", None), ("POST", "/empty", {"before": ""})):
        assert admin.ask(method, path + rest, body).status == 400, rest
    assert admin.ask("POST", f"{path}/empty").body["entries"] == 1
    documented = {name: each for name, each in operations().items() if each.node["tags"] == ["Trash"]}
    assert admin.answered >= documented.keys()
    for name, status in (("no-such-bucket", 404), (f"{bucket}--trash", 409)):
        for each in (each for each in documented.values() if "{bucket}" in each.path):
            assert admin.ask(each.method, each.path.format(bucket=name)).status == status, each.name
