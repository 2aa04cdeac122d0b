"""Files that change between scans. A client gets the old object, the new one or an error, but never a cut one."""

import io
import os
import random
import tarfile
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from urllib.request import urlopen

import pytest
from botocore.exceptions import BotoCoreError, ClientError

from tests.clients.tools.drivers import AwsCli, run
from tests.clients.tools.scenarios import Refused
from tests.support.components import require, require_mc, require_python
from tests.support.origins import write_files

pytestmark = pytest.mark.full

MIB = 1 << 20
SELECT = {
    "Expression": "SELECT * FROM s3object", "ExpressionType": "SQL", "InputSerialization": {"CSV": {}},
    "OutputSerialization": {"CSV": {}},
}  # fmt: skip


def call(bucket, operation, **parameters):
    return getattr(bucket.s3, operation)(Bucket=bucket.bucket, **parameters)


def archive(bucket):
    policy = '{"Statement": {"Effect": "Allow", "Principal": "*", "Action": ["s3:GetObject", "s3:ListBucket"], '
    resources = f'"Resource": ["arn:aws:s3:::{bucket.bucket}", "arn:aws:s3:::{bucket.bucket}/*"]}}}}'
    call(bucket, "put_bucket_policy", Policy=policy + resources)
    url = f"{bucket.server.endpoint}/{bucket.bucket}?bleepstore-archive=tar"
    with urlopen(url) as response, tarfile.open(fileobj=io.BytesIO(response.read())) as tar:
        return {each.name: tar.extractfile(each).read() for each in tar}


def copied(bucket):
    bucket.s3.create_bucket(Bucket=(target := f"{bucket.bucket}-copy"))
    bucket.s3.copy_object(Bucket=target, Key="file", CopySource=f"{bucket.bucket}/file")
    return bucket.s3.head_object(Bucket=target, Key="file")["ContentLength"]


def selected(bucket):
    events = call(bucket, "select_object_content", Key="file", **SELECT)["Payload"]
    return sum(len(each["Records"]["Payload"]) for each in events if "Records" in each)


SIZE_BY = {
    "head": lambda bucket, _: call(bucket, "head_object", Key="file")["ContentLength"],
    "attributes": lambda bucket, _: call(bucket, "get_object_attributes", Key="file", ObjectAttributes=["ObjectSize"])[
        "ObjectSize"
    ],
    "get": lambda bucket, _: len(bucket.get("file")),
    "range beyond the old end": lambda bucket, _: 6 + len(bucket.get("file", Range="bytes=6-")),
    "revalidation": lambda bucket, etag: len(bucket.get("file", IfNoneMatch=etag)),
    "listing": lambda bucket, _: call(bucket, "list_objects_v2")["Contents"][0]["Size"],
    "versions": lambda bucket, _: call(bucket, "list_object_versions")["Versions"][0]["Size"],
    "copy": lambda bucket, _: copied(bucket),
    "select": lambda bucket, _: selected(bucket),
    "archive": lambda bucket, _: len(archive(bucket)["file"]),
}


@pytest.mark.parametrize("old", [b"", b"old\n"], ids=["empty", "short"])
@pytest.mark.parametrize("way", SIZE_BY)
def test_every_kind_of_read_finds_that_a_file_has_grown(attach, way, old):
    bucket, root = attach({"file": old})
    for _ in range(3):  # the responses may now be cached
        etag = call(bucket, "head_object", Key="file")["ETag"]
        assert bucket.get("file") == old
    write_files(root, {"file": b"new bytes\n"})

    assert SIZE_BY[way](bucket, etag) == 10


def test_head_needs_the_origin_only_while_it_is_followed_and_has_the_bytes(attach):
    bucket, root = attach({"empty": b"", "gone": b"gone", "kept": b"kept", "read": b"read"}, copy="on-read")
    bucket.get("read")
    bucket.wait_for(lambda _: bucket.run("scan")["uncopied"] == 2)
    (root / "gone").unlink()
    assert "404" in bucket.error("head_object", Key="gone")

    root.rename(root.with_suffix(".away"))
    assert [bucket.error("head_object", Key=key)[:3] for key in ("empty", "kept")] == ["503", "503"]
    assert bucket.keys() == ["empty", "kept", "read"]
    assert call(bucket, "head_object", Key="read")["ContentLength"] == 4
    bucket.run("take-over", scan="none")
    assert [call(bucket, "head_object", Key=key)["ContentLength"] for key in ("empty", "kept")] == [0, 4]


def test_an_archive_omits_the_files_that_were_deleted_since_the_scan(attach):
    bucket, root = attach({"a": b"a", "empty": b"", "large": bytes(2 * MIB), "small": b"small", "z": b"z"})
    for key in ("empty", "large", "small"):
        (root / key).unlink()

    assert archive(bucket) == {"a": b"a", "z": b"z"}


def with_mc(bucket, home):
    server = bucket.server
    alias = server.endpoint.replace("//", f"//{server.access_key}:{server.secret_key}@")
    environ = {"HOME": str(home), "MC_UPDATE": "off", "MC_HOST_b": alias, "PATH": os.environ["PATH"]}
    return lambda into: run([require_mc(), "mirror", f"b/{bucket.bucket}", str(into)], environ=environ, cwd=home)


def with_rclone(bucket, home):
    server = bucket.server
    flags = ["--config", os.devnull, "--s3-provider", "Other", "--s3-endpoint", server.endpoint, "--retries", "1"]
    flags += ["--s3-access-key-id", server.access_key, "--s3-secret-access-key", server.secret_key]
    flags += ["--multi-thread-cutoff", "4M", "--multi-thread-chunk-size", "4M", "--low-level-retries", "1"]
    line = [require("rclone"), *flags, "copy", f":s3:{bucket.bucket}"]
    return lambda into: run([*line, str(into)], environ={"HOME": str(home)}, cwd=home)


def with_aws_sync(bucket, home):
    aws = AwsCli(bucket.server, home)
    return lambda into: aws.run("s3", "sync", f"s3://{bucket.bucket}", str(into), environ={"AWS_MAX_ATTEMPTS": "1"})


def with_aws_cp(bucket, home):
    aws = AwsCli(bucket.server, home)

    def download(into):
        for key in NAMES:
            with suppress(AssertionError, Refused):
                aws.run("s3", "cp", f"s3://{bucket.bucket}/{key}", str(into / key), environ={"AWS_MAX_ATTEMPTS": "1"})

    return download


def with_pyarrow(bucket, _):
    server = bucket.server
    files = require_python("pyarrow.fs", "pyarrow").S3FileSystem(
        access_key=server.access_key, secret_key=server.secret_key, endpoint_override=f"{server.host}:{server.port}",
        scheme="http", region="us-east-1",
    )  # fmt: skip

    def download(into):
        for key in NAMES:
            with suppress(OSError), files.open_input_file(f"{bucket.bucket}/{key}") as file:
                (into / key).write_bytes(b"".join(iter(lambda: file.read(MIB), b"")))

    return download


NAMES = [f"file-{number}" for number in range(6)]
SIZES = (0, 1, 70_000, 300_000, 9 * MIB, 12 * MIB)


class Folder:
    """Changes files by a seed, and remembers every version that each name has had."""

    def __init__(self, seed, staging):
        self._dice, self._staging = random.Random(seed), staging
        self.files = {name: self._dice.randbytes(size) for name, size in zip(NAMES, SIZES, strict=True)}
        self.versions = {name: [body] for name, body in self.files.items()}

    def change(self, root):
        dice, present = self._dice, sorted(self.files)
        kind, name, other = dice.choice(["grow", "shrink"] * 2 + ["rename", "delete"]), *dice.sample(NAMES, 2)
        old = self.files.get(name, b"")
        if kind in ("rename", "delete") and name in present and len(present) > 4:
            del self.files[name]
            if kind == "delete":
                return (root / name).unlink()
            self._record(other, old)
            return (root / name).rename(root / other)
        grown = old + dice.randbytes(dice.choice(SIZES[1:5])) if len(old) < 12 * MIB else b""
        self._record(name, old[: len(old) // 2] if kind == "shrink" else grown)
        return (write_files(self._staging, {"new": self.files[name]}) / "new").rename(root / name)

    def grow_all(self, root):
        for name in NAMES:
            self._record(name, self.files[name] + self._dice.randbytes(3 * MIB))
        write_files(root, self.files)

    def _record(self, name, body):
        self.files[name] = body
        self.versions[name].append(body)


@pytest.mark.parametrize("client", [with_mc, with_rclone, with_aws_sync, with_aws_cp, with_pyarrow])
def test_real_clients_store_only_whole_versions_of_files_that_change(attach, tmp_path, client):
    folder = Folder(100, tmp_path / "staging")
    bucket, root = attach(folder.files)
    download = client(bucket, tmp_path)

    for number in range(5):
        indexed = set(bucket.keys())
        for step in [folder.change] * 4 if number else [folder.grow_all]:
            step(root)
        (into := tmp_path / f"round-{number}").mkdir()
        with suppress(AssertionError, Refused):  # a file that was listed may be gone
            download(into)
        stored = {name: (into / name).read_bytes() for name in NAMES if (into / name).exists()}
        assert [name for name, body in stored.items() if body not in folder.versions[name]] == []
        if indexed <= folder.files.keys():
            assert all(stored[name] == folder.files[name] for name in indexed)
        bucket.run("scan")

    download(tmp_path)
    assert all((tmp_path / name).read_bytes() == body for name, body in folder.files.items())


def test_each_successful_response_is_one_version_while_files_change(attach, tmp_path):
    folder = Folder(101, tmp_path / "staging")
    bucket, root = attach(folder.files)
    stop = threading.Event()

    def read(dice):
        count = 0
        while not (stop.is_set() and count):
            with suppress(BotoCoreError, ClientError):
                size_bytes = call(bucket, "head_object", Key=(name := dice.choice(NAMES)))["ContentLength"]
                assert size_bytes in map(len, folder.versions[name])
                is_whole = bucket.get(name) in folder.versions[name]
                assert is_whole, name
                count += 1

    with ThreadPoolExecutor() as pool:
        readers = [pool.submit(read, random.Random(seed)) for seed in range(3)]
        try:
            for number in range(60):
                folder.change(root)
                if number % 6 == 0:
                    bucket.run("scan")
        finally:
            stop.set()
    assert [each.result() for each in readers] == [None] * 3
