"""A root whose folders are buckets."""

import os
import shutil
from contextlib import ExitStack

import pytest

from bleepstore.cli.admin.client import AdminError
from tests.api.origins.conftest import behind
from tests.api.origins.services import new_bucket, started
from tests.support.commands import administered
from tests.support.fault_proxy import FaultProxy
from tests.support.origins import Attached, files_in, with_origins, write_files
from tests.support.waiting import wait_until

pytestmark = pytest.mark.full


def names(server):
    return [each["Name"] for each in server.client().list_buckets()["Buckets"]]


def found(server, name):
    wait_until(lambda: name in names(server), f"the bucket {name}")
    bucket = Attached(server, name)
    bucket.wait_for(lambda status: status["state"] == "following")
    return bucket


def created(server, name):
    server.client().create_bucket(Bucket=name)
    return Attached(server, name)


@pytest.fixture
def root(tmp_path):
    return write_files(tmp_path / "root", {"photos/a/b.jpg": b"picture"})


@pytest.fixture
def serve(start_server, root):
    return lambda *flags: start_server("--gateway", str(root), *flags, workers=2, environ=administered())


@pytest.mark.ci
def test_folders_are_buckets_and_buckets_are_folders(serve, root, tmp_path):
    write_files(root, {"No Bucket/file": b"x", "loose-file": b"x", "hidden/file": b"x", "photos/private/c": b"x"})
    (root / "link").symlink_to(write_files(tmp_path / "outside", {"file": b"x"}))
    server = serve(
        "--origin-exclude",
        "/hidden",
        "--origin-exclude",
        "photos/private",
        "--server.default_buckets",
        "public:download",
    )
    assert names(server) == ["photos", "public"]
    assert 'folder="No Bucket"' in server.log()
    assert "it is a symbolic link" in server.log()
    found(server, "photos").assert_serves({"a/b.jpg": b"picture"})
    assert "NoSuchBucketPolicy" in Attached(server, "photos").error("get_bucket_policy")
    assert "s3:GetObject" in server.client().get_bucket_policy(Bucket="public")["Policy"]

    bucket = created(server, "new")
    bucket.put("a/b", b"at once")
    assert files_in(root / "new") == {"a/b": b"at once"}
    for name, error in (
        ("link", "BucketAlreadyExists"),
        ("loose-file", "BucketAlreadyExists"),
        ("hidden", "InvalidBucketName"),
    ):
        assert error in Attached(server, name).error("create_bucket")
    assert "Object Lock" in Attached(server, "locked").error("create_bucket", ObjectLockEnabledForBucket=True)
    assert "BucketNotEmpty" in bucket.error("delete_bucket")
    bucket.delete("a/b")
    bucket.s3.delete_bucket(Bucket="new")
    assert sorted(os.listdir(root)) == [".bleepstore", "No Bucket", "hidden", "link", "loose-file", "photos", "public"]


def test_a_folder_that_appears_later_becomes_a_bucket(serve, root):
    server = serve()
    write_files(root, {"later/file": b"x"})
    found(server, "later").put("more")


def test_a_bucket_with_any_unlisted_file_is_not_deleted(serve, root):
    bucket = created(serve("--origin-exclude", "*.tmp"), "new")
    (mark,) = (root / "new/.bleepstore").iterdir()
    (root / "new/empty/folder").mkdir(parents=True)
    for path in (root / "new/a.tmp", root / "new/empty/link", mark / "kept", root / "new/just-now"):
        path.symlink_to("nowhere") if path.name == "link" else path.write_bytes(b"x")
        assert "BucketNotEmpty" in bucket.error("delete_bucket")
        assert (root / "new/empty/folder").is_dir()
        assert mark.is_dir()
        path.unlink()
    bucket.run("scan")
    bucket.s3.delete_bucket(Bucket="new")
    assert not (root / "new").exists()


def test_a_new_folder_under_an_old_name_is_served_only_when_accepted(serve, root):
    server = serve()
    public, private = found(server, "photos"), created(server, "private")
    private.put("a/b.jpg", b"confidential")
    with pytest.raises(AdminError, match="still there"):
        public.call("POST", "discard")
    (root / "photos").rename(root.parent / "gone")
    assert "ServiceUnavailable" in public.error("put_object", Key="new")
    assert "admin origin discard photos" in public.error("create_bucket")
    assert "admin origin discard photos" in public.refusal("scan")
    assert not (root / "photos").exists()
    (root / "private").rename(root / "photos")
    for operation in ("get_object", "put_object", "delete_object"):
        assert "ServiceUnavailable" in public.error(operation, Key="a/b.jpg")
    assert "--accept-location" in public.refusal("scan")
    assert public.s3.list_objects_v2(Bucket="photos")["Contents"][0]["Size"] == len(b"picture")
    public.run("scan", accept_location=True)
    assert public.get("a/b.jpg") == b"confidential"
    public.put("new")
    assert names(server) == ["photos", "private"]
    private.call("POST", "discard")
    wait_until(lambda: names(server) == ["photos"], "the discard")


@pytest.mark.ci
def test_a_renamed_folder_waits_for_the_operator_also_when_its_bucket_is_gone(serve, root):
    server = serve()
    wages = created(server, "wages")
    wages.put("2026.csv")
    server.terminate()
    (root / "wages").rename(root / "wages-old")
    (root / "killed/.bleepstore/0123456789abcdef").mkdir(parents=True)
    server.start()
    assert names(server) == ["killed", "photos", "wages"]
    assert "it has the mark of the bucket wages. To serve it, run" in server.log()
    wages.call("POST", "discard")
    wait_until(lambda: "wages" not in names(server), "the discard")
    server.restart()
    assert names(server) == ["killed", "photos"]
    Attached(server, "wages-old").attach("gateway").put("2027.csv")


def test_a_new_store_serves_the_folders_of_an_earlier_one(serve):
    earlier = serve()
    created(earlier, "wages").put("2026.csv")
    earlier.terminate()
    found(serve(), "wages").assert_serves({"2026.csv": b"x"})


def test_a_gateway_that_is_not_writable_recognises_a_renamed_folder_by_its_files(start_server, root):
    origin = {"backend": "directory", "path": str(root), "gateway": True, "writable": False}
    server = start_server(environ=with_origins(nas=origin))
    photos = found(server, "photos")
    (root / "photos").rename(root / "renamed")
    write_files(root, {"unrelated/a/b.jpg": b"another"})
    server.restart()
    photos.call("POST", "discard")
    wait_until(lambda: "photos" not in names(server), "the discard")
    server.restart()
    assert names(server) == ["unrelated"]


def test_a_gateway_at_a_service_need_not_be_writable(start_server, server, s3, bucket):
    s3.put_object(Bucket=bucket, Key="photos/a.jpg", Body=b"theirs")
    with FaultProxy(server.endpoint) as proxy:
        origin = behind(proxy, server, bucket) | {"gateway": True, "writable": False}
        found(start_server(environ=with_origins(cloud=origin)), "photos").assert_serves({"a.jpg": b"theirs"})


def test_a_root_without_its_mark_is_away(serve, root):
    server = serve("--server.default_buckets", "default")
    photos, empty = found(server, "photos"), created(server, "empty")
    server.terminate()
    root.rename(root.parent / "disk")
    write_files(root, {"stray/file": b"x"})
    server.start()
    assert "gateway.failed" in server.log()
    assert "ServiceUnavailable" in Attached(server, "new").error("create_bucket")
    assert "ServiceUnavailable" in empty.error("delete_bucket")
    assert "ServiceUnavailable" in photos.error("put_object", Key="new")
    assert "root lacks its mark" in photos.refusal("scan", accept_location=True, accept_deletions=True)
    with pytest.raises(AdminError, match="away"):
        photos.call("POST", "discard")
    assert (names(server), photos.keys(), os.listdir(root)) == (["default", "empty", "photos"], ["a/b.jpg"], ["stray"])
    shutil.rmtree(root)
    (root.parent / "disk").rename(root)
    photos.run("scan")
    photos.put("new")


def test_a_scan_stops_the_writes_if_only_the_roots_mark_is_gone(serve, root):
    photos = found(serve(), "photos")
    (mark,) = (root / ".bleepstore").iterdir()
    mark.rmdir()
    assert f"create the folder .bleepstore/{mark.name}" in photos.refusal("scan")
    assert "ServiceUnavailable" in photos.error("delete_object", Key="a/b.jpg")
    mark.mkdir()
    photos.run("scan")
    photos.delete("a/b.jpg")


def test_a_folder_does_not_take_the_place_of_a_deleted_bucket_by_itself(start_server, root):
    server = start_server(environ=administered())
    photos = created(server, "photos")
    server.args = ("--gateway", str(root), "--server.default_buckets", "photos:download")
    server.restart()
    photos.s3.delete_bucket(Bucket="photos")
    server.restart()
    assert (names(server), files_in(root)) == ([], {"photos/a/b.jpg": b"picture"})
    assert "admin origin attach photos gateway" in server.log()
    for _ in range(2):
        photos.attach("gateway").put("new")
    assert "NoSuchBucketPolicy" in photos.error("get_bucket_policy")
    server.args = ()
    server.restart()
    wait_until(lambda: "origin.not_configured" in server.log(), "a warning")


def test_a_root_that_has_moved_with_its_marks_is_served_as_before(serve, root):
    server = serve()
    photos = found(server, "photos")
    photos.put("new", Metadata={"a": "b"})
    server.terminate()
    server.args = ("--gateway", str(moved := root.rename(root.parent / "moved")))
    server.start()
    photos.run("scan")
    photos.put("newer")
    assert photos.head("new")["Metadata"] == {"a": "b"}
    assert sorted(files_in(moved / "photos")) == ["a/b.jpg", "new", "newer"]


def test_a_gateway_that_is_not_writable_changes_nothing_and_can_be_left(start_server, root):
    server = start_server(
        environ=with_origins(nas={"backend": "directory", "path": str(root), "gateway": True, "writable": False})
    )
    photos = found(server, "photos")
    assert "read-only" in photos.error("put_object", Key="new")
    created(server, "ordinary").put("file")
    assert [str(each.relative_to(root)) for each in sorted(root.rglob("*"))] == ["photos", "photos/a", "photos/a/b.jpg"]
    write_files(root, {"unwanted/file": b"x"})
    server.restart()
    found(server, "unwanted").call("POST", "discard")
    wait_until(lambda: "unwanted" not in names(server), "the discard")
    server.restart()
    assert names(server) == ["ordinary", "photos"]
    photos.run("take-over")
    photos.run("detach")
    shutil.rmtree(root)
    photos.assert_serves({"a/b.jpg": b"picture"})


@pytest.mark.parametrize("kind", ["minio", "gcp", "azure"])
def test_the_prefixes_of_a_service_are_buckets(start_server, tmp_path, kind):
    with ExitStack() as stack:
        origin = new_bucket(kind, stack.enter_context(started(kind, tmp_path)))
        stack.enter_context(origin.proxy)
        for key in ("top/photos/a.jpg", "top/No Bucket/a", "top/loose", "elsewhere/a"):
            origin.put(key, b"theirs")
        server = start_server(environ=with_origins(cloud=origin.origin({"gateway": True}, prefix="top/")))
        found(server, "photos").assert_serves({"a.jpg": b"theirs"})
        before = origin.keys()
        bucket = created(server, "new")
        bucket.put("a/b", b"ours")
        assert (names(server), origin.get("top/new/a/b")) == (["new", "photos"], b"ours")
        bucket.delete("a/b")
        origin.put("top/new/unknown", b"theirs")
        assert "BucketNotEmpty" in bucket.error("delete_bucket")
        bucket.delete("unknown")
        bucket.s3.delete_bucket(Bucket="new")
        assert origin.keys() == before
        origin.put("top/taken/a", b"theirs")
        assert "BucketAlreadyExists" in Attached(server, "taken").error("create_bucket") or "taken" in names(server)
