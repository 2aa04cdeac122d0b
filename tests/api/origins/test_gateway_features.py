"""A gateway with other metadata engines, backups, events, modes and failing disks."""

import os
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import islice

import pytest
from botocore.exceptions import ClientError

from tests.api.s3 import notified
from tests.support import comparer, engines
from tests.support.commands import command
from tests.support.components import require, require_path, require_root
from tests.support.data_files import blob_files
from tests.support.disks import mount_tmpfs, unmount
from tests.support.origins import Attached, files_in, with_origins, writable, write_files
from tests.support.servers import with_own_place
from tests.support.waiting import wait_until
from tests.system.reliability.aftermath import sweep

pytestmark = pytest.mark.full

LARGE = bytes(range(256)) * 1_000
DESCRIBED = {"ContentType": "text/odd", "Metadata": {"only": "in the row"}, "Tagging": "a=b", "ACL": "public-read"}


@pytest.fixture
def root(tmp_path):
    return write_files(tmp_path / "root", {})


@pytest.fixture
def serve(start_server, root):
    def serve(environ=(), workers=1):
        server = start_server(workers=workers, environ=with_origins(root=writable(root, gateway=True)) | dict(environ))
        server.client().create_bucket(Bucket="files")
        return Attached(server, "files")

    return serve


def begin_upload(bucket, key):
    """Upload one part, and return the parameters of the completion."""
    named = {"Key": key, "UploadId": bucket.s3.create_multipart_upload(Bucket=bucket.bucket, Key=key)["UploadId"]}
    etag = bucket.s3.upload_part(Bucket=bucket.bucket, **named, PartNumber=1, Body=LARGE)["ETag"]
    return named | {"MultipartUpload": {"Parts": [{"PartNumber": 1, "ETag": etag}]}}


def complete(bucket, completion):
    bucket.s3.complete_multipart_upload(Bucket=bucket.bucket, **completion)


def changes_below(root):
    """Return a value that differs after any change, also after a file has been created and removed again."""
    return {each: each.lstat().st_ctime_ns for each in (root, *root.rglob("*"))}


@pytest.mark.parametrize("engine", ["postgres", "redis", "raft", "local"])
def test_other_engines_keep_the_contract(serve, root, tmp_path, engine):
    """With a database server, a key's lock is a system property."""
    with engines.running(engine, tmp_path) as chosen:
        bucket = serve(with_own_place(chosen, "gateway"), workers=1 if engine == "local" else 2)

        def count(_):
            while True:
                found = bucket.s3.get_object(Bucket="files", Key="counter")
                try:
                    return bucket.put("counter", b"%d" % (int(found["Body"].read()) + 1), IfMatch=found["ETag"])
                except ClientError as error:
                    if error.response["Error"]["Code"] != "PreconditionFailed":
                        raise

        bucket.put("counter", b"0", IfNoneMatch="*")
        with ThreadPoolExecutor(4) as threads:
            list(threads.map(count, range(20)))
        bucket.put("a/described", LARGE, **DESCRIBED)
        bucket.s3.put_object_tagging(
            Bucket="files", Key="a/described", Tagging={"TagSet": [{"Key": "c", "Value": "d"}]}
        )
        bucket.s3.copy_object(Bucket="files", Key="copy", CopySource="files/a/described")
        complete(bucket, begin_upload(bucket, "parts"))
        etag = bucket.put("theirs")
        write_files(root / "files", {"theirs": b"changed"})
        assert "PreconditionFailed" in bucket.error("delete_object", Key="theirs", IfMatch=etag)
        bucket.delete("theirs")

        files, before = files_in(root / "files"), comparer.snapshot(bucket.s3, "files")
        assert files == {"counter": b"20", "a/described": LARGE, "copy": LARGE, "parts": LARGE}
        assert bucket.run("scan", scan="full")["changed"] == 0
        comparer.assert_holds(bucket.s3, "files", before)
        bucket.assert_serves(files)
        assert bucket.s3.get_object_tagging(Bucket="files", Key="copy")["TagSet"] == [{"Key": "c", "Value": "d"}]
        assert (bucket.server.data_dir / "origin-keys.lock").exists() == (engine == "local")
        bucket.s3.delete_objects(Bucket="files", Delete={"Objects": [{"Key": key} for key in files]})
        bucket.s3.delete_bucket(Bucket="files")
        assert os.listdir(root) == [".bleepstore"]
        bucket.server.kill9()


@pytest.mark.parametrize(("save", "load"), [("backup", "restore"), ("export", "import")])
def test_a_restored_store_has_its_rows_but_changes_nothing_until_it_is_confirmed(serve, root, tmp_path, save, load):
    bucket = serve()
    server, saved = bucket.server, tmp_path / "saved"
    bucket.put("described", LARGE, **DESCRIBED)
    bucket.put("empty", b"", **DESCRIBED)
    completion, before = begin_upload(bucket, "open"), comparer.snapshot(bucket.s3, "files")
    bucket.s3.create_bucket(Bucket="spare")
    command(server, save, saved)
    bucket.put("later", b"after the backup")
    server.kill9()
    lost, server.data_dir = server.data_dir, server.data_dir.with_name("new")
    if load == "import":  # an export has no blobs
        server.environ |= {"BLEEPSTORE_STORAGE_LOCAL_ROOT_DIR": str(lost / "objects")}
    command(server, load, saved)
    write_files(root, {"found/file": b"found"})
    write_files(next((root / "files/.bleepstore").iterdir()), {"draft-1": b"of the first store"})
    untouched = changes_below(root)

    server.start()
    assert "confirm-restore" in bucket.error("complete_multipart_upload", **completion)
    for operation in ("put_object", "delete_object", "delete_object_tagging", "create_multipart_upload"):
        assert "confirm-restore" in bucket.error(operation, Key="described")
    assert "confirm-restore" in Attached(server, "new").error("create_bucket")
    assert "confirm-restore" in Attached(server, "spare").error("delete_bucket")
    bucket.run("scan", scan="full")
    found = Attached(server, "found")
    found.run("scan")
    assert (found.get("file"), bucket.get("later")) == (b"found", b"after the backup")
    assert changes_below(root) == untouched

    command(server, "confirm-restore")
    bucket.delete("later")
    comparer.assert_holds(bucket.s3, "files", before)
    complete(bucket, completion)
    found.run("scan")  # which marks its folder
    found.put("more", b"more")
    bucket.run("scan")
    assert files_in(root) == {
        "files/described": LARGE, "files/empty": b"", "files/open": LARGE, "found/file": b"found", "found/more": b"more",
    }  # fmt: skip


def test_the_sweep_frees_the_parts_of_a_completed_upload_and_nothing_else(serve, root):
    bucket = serve()
    server = bucket.server
    bucket.put("large", LARGE)
    assert not blob_files(server.data_dir)
    complete(bucket, begin_upload(bucket, "completed"))
    completion, untouched = begin_upload(bucket, "open"), changes_below(root)
    sweep(server)
    assert len(blob_files(server.data_dir)) == 1
    assert "errors 0" in command(server, "fsck")[0]
    assert "skipped 2 objects" in command(server, "scrub")[0]
    assert changes_below(root) == untouched
    complete(bucket, completion)
    bucket.assert_serves(dict.fromkeys(("large", "completed", "open"), LARGE))


def test_each_write_has_one_event_of_its_own_kind(serve):
    bucket = serve()
    with notified.listening(bucket.server, "files", notified.CREATED, notified.REMOVED) as response:
        bucket.put("put", LARGE)
        bucket.put("put", b"again")
        assert "PreconditionFailed" in bucket.error("put_object", Key="put", IfNoneMatch="*")
        bucket.s3.copy_object(Bucket="files", Key="copy", CopySource="files/put")
        complete(bucket, begin_upload(bucket, "parts"))
        bucket.delete("copy")
        bucket.run("scan", scan="full")
        bucket.put("last")
        heard = notified.summary(list(islice(notified.heard(response), 6)))
    assert heard == [
        ("s3:ObjectCreated:Put", "put"),
        ("s3:ObjectCreated:Put", "put"),
        ("s3:ObjectCreated:Copy", "copy"),
        ("s3:ObjectCreated:CompleteMultipartUpload", "parts"),
        ("s3:ObjectRemoved:Delete", "copy"),
        ("s3:ObjectCreated:Put", "last"),
    ]


def test_a_read_only_server_serves_the_files_and_changes_nothing(serve, root):
    bucket = serve()
    server = bucket.server
    bucket.put("key", LARGE, **DESCRIBED)
    bucket.s3.create_bucket(Bucket="spare")
    completion, before = begin_upload(bucket, "open"), comparer.snapshot(bucket.s3, "files")
    server.kill9()
    untouched = changes_below(write_files(root, {"found/file": b"x"}))
    server.environ |= {"BLEEPSTORE_SERVER_READ_ONLY": "true"}
    server.start()
    comparer.assert_holds(bucket.s3, "files", before)
    assert "read-only" in bucket.error("complete_multipart_upload", **completion)
    for operation in ("put_object", "delete_object", "delete_object_tagging"):
        assert "read-only" in bucket.error(operation, Key="key")
    assert "read-only" in Attached(server, "new").error("create_bucket")
    assert "read-only" in Attached(server, "spare").error("delete_bucket")
    assert changes_below(root) == untouched


@pytest.fixture
def small_root(root):
    mount_tmpfs(root, "1m")
    yield root
    unmount(root)


def test_a_full_disk_keeps_the_old_file_and_allows_deletes(small_root, serve):
    bucket, folder = serve(), small_root / "files"
    bucket.put("key", LARGE)
    completion = begin_upload(bucket, "key")
    with suppress(OSError):
        (folder / "filler").write_bytes(LARGE * 5)
    files = files_in(folder)
    for body in (b"small", LARGE, LARGE * 20):
        for key in ("key", "new"):
            assert "full" in bucket.error("put_object", Key=key, Body=body)
    assert "full" in bucket.error("complete_multipart_upload", **completion)
    assert files_in(folder) == files
    assert bucket.get("key") == LARGE
    bucket.delete("filler")
    complete(bucket, completion)
    bucket.put("new", LARGE)
    assert files_in(folder) == {"key": LARGE, "new": LARGE}


def test_a_nested_mount_is_not_written_and_its_loss_removes_no_row(serve, root):
    bucket = serve()
    (nested := root / "files/nested").mkdir()
    mount_tmpfs(nested, "1m")
    try:
        write_files(nested, {"file": b"mounted"})
        assert "another file system" in bucket.error("put_object", Key="nested/new")
        bucket.run("scan")
        assert "another file system" in bucket.error("delete_object", Key="nested/file")
        assert bucket.get("nested/file") == b"mounted"
    finally:
        unmount(nested)
    assert "another file system" in bucket.error("put_object", Key="nested/new")
    assert "ServiceUnavailable" in bucket.error("get_object", Key="nested/file")
    assert "Nothing is mounted at 'nested'" in bucket.refusal("scan")
    assert (bucket.keys(), os.listdir(nested)) == (["nested/file"], [])
    bucket.run("scan", accept_deletions=True)
    bucket.put("nested/new", b"new")
    bucket.assert_serves({"nested/new": b"new"})


@pytest.fixture
def root_without_swaps(root, tmp_path):
    """bindfs has neither RENAME_EXCHANGE nor O_TMPFILE, like NFS."""
    require_root()
    require_path("/dev/fuse", "load the module fuse")
    with subprocess.Popen([require("bindfs"), "-f", write_files(tmp_path / "real", {}), root]) as daemon:
        try:
            wait_until(lambda: root.is_mount() or daemon.poll(), "the mount")
            yield root
        finally:
            unmount(root)
            daemon.kill()


def test_a_file_system_that_cannot_swap_refuses_only_the_conditions_that_need_it(root_without_swaps, serve):
    bucket, folder = serve(), root_without_swaps / "files"
    bucket.put("a/key", b"first", IfNoneMatch="*")
    assert "PreconditionFailed" in bucket.error("put_object", Key="a/key", IfNoneMatch="*")
    etag = bucket.put("a/key", LARGE, **DESCRIBED)
    for operation in ("put_object", "delete_object"):
        assert "NotImplemented" in bucket.error(operation, Key="a/key", IfMatch=etag)
    complete(bucket, begin_upload(bucket, "parts"))
    bucket.put("gone", LARGE, IfNoneMatch="*")
    bucket.delete("gone")
    status = bucket.run("scan")
    assert "condition of a replace and a delete" in status["warnings"][0]
    assert bucket.head("a/key")["Metadata"] == DESCRIBED["Metadata"]
    assert files_in(folder) == {"a/key": LARGE, "parts": LARGE}
    bucket.assert_serves(files_in(folder))
