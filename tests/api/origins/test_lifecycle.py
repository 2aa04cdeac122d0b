"""A directory from attach to detach, and the ordinary accidents on the way."""

import os
import shutil

import pytest
from botocore.exceptions import BotoCoreError

from bleepstore.cli.admin.client import AdminError
from tests.support import comparer
from tests.support.origins import FILES, Attached, with_origins, write_files
from tests.support.waiting import wait_until


def without(files, *keys):
    return {key: content for key, content in files.items() if key not in keys}


def traces_of_writes(root):
    return {path: (path.stat().st_ctime_ns, path.stat().st_ino) for path in (root, *root.rglob("*"))}


def test_a_detached_bucket_is_whole_without_its_origin_which_was_never_written(attach):
    bucket, root = attach()
    untouched = traces_of_writes(root)
    bucket.assert_serves(FILES)
    assert bucket.get("large.bin", Range="bytes=5-1100000") == FILES["large.bin"][5:1_100_001]
    assert "read-only" in bucket.error("put_object", Key="new", Body=b"")
    assert "read-only" in bucket.error("delete_object", Key="a0")
    with pytest.raises(AdminError, match="take-over"):
        bucket.run("detach")

    assert bucket.run("take-over")["state"] == bucket.run("take-over")["state"] == "taken-over"
    bucket.s3.delete_object(Bucket=bucket.bucket, Key="a0")
    bucket.s3.put_bucket_versioning(Bucket=bucket.bucket, VersioningConfiguration={"Status": "Enabled"})
    bucket.s3.put_object(Bucket=bucket.bucket, Key="a.txt", Body=b"second")
    bucket.s3.delete_object(Bucket=bucket.bucket, Key="\U0001f600")
    assert bucket.run("scan")["uncopied"] == 5
    before = comparer.snapshot(bucket.s3, bucket.bucket)

    assert bucket.run("detach")["state"] == bucket.run("detach")["state"] == "detached"
    assert not bucket.status()["scan_error"]
    assert traces_of_writes(root) == untouched
    shutil.rmtree(root)
    comparer.assert_holds(bucket.s3, bucket.bucket, before)
    bucket.assert_serves(without(FILES, "a0", "\U0001f600") | {"a.txt": b"second"})
    assert "ChecksumCRC64NVME" in bucket.s3.head_object(Bucket=bucket.bucket, Key="large.bin", ChecksumMode="ENABLED")


@pytest.mark.parametrize("copy", ["never", pytest.param("all", marks=pytest.mark.ci)])
def test_a_scan_finds_each_change_once(attach, copy):
    bucket, root = attach(copy=copy)
    bucket.wait_for(lambda status: not status["activity"])
    changes = {"a.txt": b"FIRST", "empty": b"filled", "a0": b"", "new/file": b"new", "future": b"far"}
    write_files(root, changes)
    os.utime(root / "a.txt", (-5, -5))
    os.utime(root / "future", (2**33, 2**33))
    (root / "a/b.json").unlink()

    for expected in ([2, 3, 1], [0, 0, 0]):
        assert list(map(bucket.run("scan").get, ("added", "changed", "removed"))) == expected
    bucket.assert_serves(without(FILES, "a/b.json") | changes)
    assert bucket.s3.head_object(Bucket=bucket.bucket, Key="future")["LastModified"].timestamp() < 2**32


def test_a_read_notices_a_change_before_the_next_scan(attach):
    bucket, root = attach()
    etag = bucket.s3.head_object(Bucket=bucket.bucket, Key="a.txt")["ETag"]
    write_files(root, {"a.txt": b"FIRST", "large.bin": b"short"})
    (root / "a0").unlink()

    assert "PreconditionFailed" in bucket.error("get_object", Key="a.txt", IfMatch=etag)
    assert (bucket.get("a.txt"), bucket.get("large.bin")) == (b"FIRST", b"short")
    assert "NoSuchKey" in bucket.error("get_object", Key="a0")
    assert bucket.keys() == sorted(without(FILES, "a0"))


@pytest.mark.ci
def test_scans_repeat_by_themselves(attach):
    bucket, root = attach(scan_every_s=1)
    for count, key in enumerate(("one", "two"), len(FILES) + 1):
        write_files(root, {key: b"new"})
        wait_until(lambda count=count: len(bucket.keys()) == count, "a scan")


@pytest.mark.ci
def test_only_what_was_read_is_copied_until_the_policy_changes(attach):
    bucket, root = attach(copy="on-read")
    bucket.get("large.bin", Range="bytes=0-0")
    wait_until(lambda: bucket.run("scan")["uncopied"] == 5, "the copy")
    away = root.rename(root.with_suffix(".away"))
    assert bucket.get("large.bin") == FILES["large.bin"]
    assert "ServiceUnavailable" in bucket.error("get_object", Key="a.txt")

    away.rename(root)
    bucket.attach(bucket.bucket, copy="all").wait_for(lambda status: status["uncopied"] == 0)
    shutil.rmtree(root)
    assert all(bucket.get(key) == body for key, body in without(FILES, "empty").items())
    assert bucket.refusal("take-over")
    bucket.run("take-over", scan="none")
    assert "cannot be checked" in bucket.refusal("detach")
    bucket.run("detach", accept_skipped=True)
    bucket.assert_serves(FILES)


@pytest.mark.ci
@pytest.mark.parametrize("instead", [None, {}, {".keep": b""}, {f"other-{n}": b"disk" for n in range(20)}], ids=str)
def test_an_unmounted_directory_changes_nothing(attach, instead):
    bucket, root = attach()
    away = root.rename(root.with_suffix(".away"))
    if instead is not None:
        write_files(root, instead)

    assert "ServiceUnavailable: The bucket's origin" in bucket.error("get_object", Key="a.txt")
    for action in ("scan", "scan", "take-over"):
        assert (str(root) if instead is None else "lacks 7 of the bucket's") in bucket.refusal(action)
    assert bucket.keys() == sorted(FILES | (instead or {}))
    assert bucket.status()["scan_error"]

    shutil.rmtree(root, ignore_errors=True)
    away.rename(root)
    assert not bucket.run("scan")["scan_error"]
    bucket.assert_serves(FILES)


@pytest.mark.full
def test_after_a_rename_scans_add_keys_but_hold_the_copies_until_that_is_accepted(attach):
    pages = {f"inbox/{number}": b"page" for number in range(12)}
    bucket, root = attach(pages | {"readme": b"old"}, copy="all")
    bucket.wait_for(lambda status: status["uncopied"] == 0)
    (root / "inbox").rename(root / "2026")
    new = {key.replace("inbox", "2026"): body for key, body in pages.items()}
    write_files(root, {"readme": b"new"})

    for count in (1, 100):  # the new keys come to outnumber the missing ones
        new |= (added := {f"later/{number}": b"later" for number in range(count)})
        write_files(root, added)
        assert "--accept-deletions" in bucket.refusal("scan")
        bucket.server.restart()
        assert "--accept-deletions" in bucket.refusal("take-over")
        assert "--accept-skipped" in bucket.refusal("take-over", scan="none")
        bucket.call("PUT", origin=bucket.bucket, scan_every_s=0, copy="never")
        bucket.call("PUT", origin=bucket.bucket, copy="all")  # this starts a round
        uncopied = bucket.wait_for(lambda status: not status["activity"])["uncopied"]
        assert uncopied == len(new) or count > 1  # the reads below copy what they get
        bucket.assert_serves(pages | new | {"readme": b"old"})

    assert bucket.run("scan", accept_deletions=True)["removed"] == 12
    bucket.assert_serves(new | {"readme": b"new"})
    (root / "readme").unlink()
    assert bucket.run("scan")["removed"] == 1


@pytest.mark.ci
def test_losing_most_objects_needs_confirmation(attach):
    kept = {f"kept/{number}": b"kept" for number in range(10)}
    bucket, root = attach(kept | {f"gone/{number}": b"gone" for number in range(11)})
    shutil.rmtree(root / "gone")

    assert "--accept-deletions" in bucket.refusal("scan")
    assert "ServiceUnavailable" in bucket.error("get_object", Key="gone/9")
    assert bucket.run("scan", accept_deletions=True)["removed"] == 11
    bucket.assert_serves(kept)


@pytest.mark.ci
def test_skipped_objects_are_named_and_hold_back_the_take_over(attach, tmp_path):
    bucket, root = attach()
    (root / "link").symlink_to(write_files(tmp_path, {"secret": b"outside"}))
    write_files(root, {os.fsdecode(b"latin-\xe4"): b"odd", "/".join(["n" * 250] * 5): b"long"})

    assert r"3 of the origin's objects, such as 'latin-\\xe4'" in bucket.refusal("take-over")
    assert bucket.status()["state"] == "following"
    bucket.run("take-over", accept_skipped=True)
    bucket.assert_serves(FILES)


@pytest.mark.ci
def test_an_object_that_the_origin_loses_after_the_take_over_is_reported_until_it_is_back(attach, tmp_path):
    bucket, root = attach()
    os.utime(root / "a.txt", (1_000.5, 1_000.5))
    bucket.run("take-over")
    shutil.move(root / "a.txt", tmp_path)

    assert "InternalError" in bucket.error("get_object", Key="a.txt")
    assert "a.txt" in str(bucket.run("scan")["unreadable"])
    assert "1 of the objects could not be copied, such as 'a.txt'" in bucket.refusal("detach")

    shutil.move(tmp_path / "a.txt", root)
    os.utime(root / "a.txt", (1_000, 1_000))  # as tar restores it
    assert not bucket.run("scan")["unreadable"]
    bucket.run("detach", accept_skipped=True)
    shutil.rmtree(root)
    bucket.assert_serves(FILES)


@pytest.mark.ci
def test_a_folder_that_becomes_a_link_keeps_its_copies(attach, tmp_path):
    bucket, root = attach(copy="all")
    bucket.wait_for(lambda status: status["uncopied"] == 0)
    (root / "a").symlink_to(shutil.move(root / "a", tmp_path))

    assert bucket.run("scan")["skipped"] == 2
    bucket.assert_serves(FILES)


@pytest.mark.ci
def test_detach_names_what_a_forgotten_client_wrote_to_the_origin(attach):
    bucket, root = attach()
    bucket.run("take-over")
    write_files(root, {"late": b"late"})

    assert "'late'" in bucket.refusal("detach")
    os.utime(root / "late", (1, 1))
    assert "added with old dates" in bucket.refusal("detach")
    bucket.run("detach", accept_skipped=True)
    bucket.assert_serves(FILES)


@pytest.mark.ci
def test_a_file_that_changes_during_a_download_ends_it_early(attach):
    size_bytes = 64 << 20  # more than the sockets' buffers hold
    bucket, root = attach({"file": bytes(size_bytes)})
    body = bucket.s3.get_object(Bucket=bucket.bucket, Key="file")["Body"]
    with (root / "file").open("r+b") as file:
        file.write(b"x" * size_bytes)

    with pytest.raises(BotoCoreError):
        body.read()
    assert bucket.get("file") == b"x" * size_bytes


@pytest.mark.ci
def test_discard_asks_before_it_deletes_copies_and_leaves_the_origin_alone(attach):
    bucket, root = attach(copy="all")
    untouched = traces_of_writes(root)
    bucket.wait_for(lambda status: status["uncopied"] == 0)

    assert "--accept-deletions" in bucket.refusal("discard")
    bucket.call("POST", "discard", accept_deletions=True)
    wait_until(lambda: bucket.bucket not in [each["Name"] for each in bucket.s3.list_buckets()["Buckets"]], "the end")
    assert traces_of_writes(root) == untouched
    bucket.attach(bucket.bucket).assert_serves(FILES)


@pytest.mark.full
def test_an_origin_that_has_moved_or_left_the_configuration_is_not_followed(start_server, tmp_path):
    server = start_server(environ=with_origins(nas=write_files(tmp_path / "old", FILES)))
    bucket = Attached(server, "photos").attach("nas")
    server.environ = with_origins()
    server.restart()
    assert "no origin named nas" in bucket.refusal("scan")
    assert "ServiceUnavailable" in bucket.error("get_object", Key="a.txt")

    server.environ = with_origins(nas=write_files((tmp_path / "old").rename(tmp_path / "new"), {"a.txt": b"other"}))
    server.restart()
    assert bucket.error("get_object", Key="a.txt")
    assert "--accept-location" in bucket.refusal("scan")
    bucket.run("scan", accept_location=True)
    bucket.assert_serves(FILES | {"a.txt": b"other"})
