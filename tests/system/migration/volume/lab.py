"""A real MinIO and a BleepStore that run in turn on the same volume, with the same command line and variables."""

from __future__ import annotations

import base64
import hashlib
import json
import random
import subprocess
import sys
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import UTC, datetime

import requests
from botocore.exceptions import ClientError

from tests.support.commands import MASTER_KEY
from tests.support.comparer import snapshot
from tests.support.components import WITH_CONDA, require
from tests.support.servers import RunningServer, boto_client
from tests.support.waiting import PATIENCE_S

RELEASES = {"2025": "minio/bin", "2023": "minio-2023/bin"}
VARIABLES = {
    "MINIO_KMS_SECRET_KEY": MASTER_KEY,
    "MINIO_COMPRESSION_ENABLE": "on",
    "MINIO_COMPRESSION_ALLOW_ENCRYPTION": "on",
    "MINIO_COMPRESSION_MIME_TYPES": "text/*",
}
MIB = 1 << 20
HIDDEN = ("photo/thumb",)  # MinIO serves this key, but does not list it
USERS = ("ann", "disabled", "narrow", "inheriting", "switched-off", "of-root", "built-in", "in-idle-group")
UNTIL = datetime(2099, 1, 1, tzinfo=UTC)
SSE_S3 = {"ServerSideEncryption": "AES256"}
SSE_KMS = {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "main"}
TEXT = {"ContentType": "text/plain"}


@dataclass
class OnVolume(RunningServer):
    """`bleepstore server DIR`. It counts as started once it is ready, which is after a take-over."""

    trusted: str | None = None  # the certificate, with HTTPS

    ready_path = "/readyz"

    def command(self):
        return [sys.executable, "-m", "bleepstore", *self.arguments()]

    def arguments(self):
        return ["server", str(self.data_dir), "--address", f"127.0.0.1:{self.port}", *self.args]

    def environment(self):
        kept = {name: value for name, value in super().environment().items() if "BLEEPSTORE_AUTH_" not in name}
        keys = {"MINIO_ROOT_USER": self.access_key, "MINIO_ROOT_PASSWORD": self.secret_key}
        quiet = {"MINIO_BROWSER": "off", "MINIO_UPDATE": "off", "BLEEPSTORE_SERVER_WORKERS": "1"}
        return keys | quiet | VARIABLES | kept

    def client(self, **options):
        return super().client(verify=self.trusted, **options)

    def is_ready(self):
        return self.status(self.ready_path) == 200

    def status(self, path):
        with suppress(requests.ConnectionError):
            return requests.get(self.endpoint + path, timeout=PATIENCE_S, verify=self.trusted).status_code
        return 0

    @contextmanager
    def running(self):
        try:
            yield self.start()
            assert self.terminate() == 0, self.log()
        finally:
            self.kill9()

    def refusal(self):
        logged = len(self.log())
        try:
            status = self.start(wait=False).process.wait(PATIENCE_S)
        finally:
            self.kill9()
        assert status == 2, self.log()[logged:]
        return self.log()[logged:]

    def mc(self, *lines):
        alias = self.endpoint.replace("//", f"//{self.access_key}:{self.secret_key}@")
        for line in lines:
            environ, home = {"HOME": str(self.data_dir.parent), "MC_HOST_m": alias}, self.data_dir.parent
            done = subprocess.run(
                [require("mc"), *line.split()], env=environ, cwd=home, capture_output=True, check=False
            )
            assert done.returncode == 0, (line, done.stderr)


@dataclass
class Minio(OnVolume):
    release: str = "2025"
    drives: int = 1  # more than one are `data_dir`/1 and so on

    ready_path = "/minio/health/cluster"

    def command(self):
        arguments = self.arguments()
        arguments[1] += f"/{{1...{self.drives}}}" if self.drives > 1 else ""
        return [require("minio", RELEASES[self.release], WITH_CONDA), *arguments]

    def environment(self):
        return super().environment() | {"MINIO_CI_CD": "1"}  # which allows drives on the root file system

    def is_ready(self):
        """Users and bucket settings are loaded after the health check has begun to pass."""
        with suppress(ClientError):
            return super().is_ready() and "Buckets" in self.client().list_buckets()
        return False

    def _refuse_leaks(self):
        """MinIO's log is not ours to check."""


def fill(minio, *, is_small=False):
    """Store an object of each kind. A small volume has no object of more than a few kilobytes."""
    s3, noise = minio.client(request_checksum_calculation="when_required"), random.Random(1).randbytes
    s3.create_bucket(Bucket="objects")  # also the name of a store's own folder
    s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    s3.create_bucket(Bucket="history")

    def put(key, body=b"abc", bucket="objects", **options):
        s3.put_object(Bucket=bucket, Key=key, Body=body, **options)

    described = {
        "Metadata": {"By": "Ann"}, "Tagging": "a=b%20c&plus=%2B", "CacheControl": "no-cache", "ContentLanguage": "de",
        "ContentDisposition": "inline", "ContentType": "image/png", "Expires": UNTIL,
    }  # fmt: skip
    put("small", **described)
    for key in ("folder/", "ü +%20/日本", "photo", "photo/thumb", "public/a", "odd/xl.meta/part.1"):
        put(key, b"" if key.endswith("/") else key.encode())
    put("empty", b"")
    put("empty-sse-s3", b"", **SSE_S3)
    put("crc32", ChecksumAlgorithm="CRC32")
    put("sha256-sse-s3", ChecksumAlgorithm="SHA256", **SSE_S3)
    put("sse-s3 <&> ü\u2028/", b"", **SSE_S3)
    put("sse-kms", SSEKMSEncryptionContext=base64.b64encode(b'{"a":"<b>","z":"1"}').decode(), **SSE_KMS)
    put("packed", text(5_000), **TEXT)
    put("packed-sse-s3", text(5_000), **TEXT, **SSE_S3)
    put("k", b"first", "locked", ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=UNTIL)
    put("k", b"second", "locked", ObjectLockLegalHoldStatus="ON")
    s3.delete_object(Bucket="locked", Key="k")
    put("k", b"null", "history")
    s3.put_bucket_versioning(Bucket="history", VersioningConfiguration={"Status": "Enabled"})
    for body in (b"older", b"newer"):
        put("k", body, "history")
    if not is_small:
        _fill_large(s3, put, noise)
    s3.create_multipart_upload(Bucket="objects", Key="unfinished")
    for name, resource in ("all", "objects/*"), ("one", "objects/small"):
        statement = {"Effect": "Allow", "Action": ["s3:GetObject"], "Resource": [f"arn:aws:s3:::{resource}"]}
        (minio.data_dir.parent / name).write_text(json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
    minio.mc(
        "anonymous set download m/objects/public", "tag set m/objects team=red", "quota set m/objects --size 1GiB",
        "ilm rule add m/history --noncurrent-expire-days 3000", "encrypt set sse-s3 m/history",
        "retention set --default governance 1d m/locked", "admin policy create m reader all",
        *(f"admin user add m {name} {name}-secret-123" for name in ("ann", "disabled", "built-in", "in-idle-group")),
        "admin group add m staff ann disabled", "admin policy attach m reader --group staff",
        "admin group add m idle in-idle-group", "admin policy attach m reader --group idle", "admin group disable m idle",
        "admin user disable m disabled", "admin policy attach m readonly --user built-in",
        _service_account("ann", "narrow") + " --policy one", _service_account("ann", "inheriting"),
        _service_account("ann", "switched-off"), "admin user svcacct disable m switched-off",
        _service_account(minio.access_key, "of-root"),
    )  # fmt: skip


def _fill_large(s3, put, noise):
    put("large", noise(2 * MIB + 1))
    put("large-sse-s3", noise(MIB + 65_537), **SSE_S3)
    put("large-packed", text(3 * MIB) + noise(100_000) + bytes(MIB), **TEXT)
    for key, numbers, options in (
        ("parts-with-gaps", (2, 7), {}),
        ("parts-sse-s3", (1, 3), SSE_S3),
        ("parts-packed-sse-kms", (1, 2), TEXT | SSE_KMS),
        ("parts-crc32", (1, 2), {"ChecksumAlgorithm": "CRC32"}),
    ):
        upload = {"Bucket": "objects", "Key": key}
        upload["UploadId"] = s3.create_multipart_upload(**upload, **options)["UploadId"]
        checksum, parts = {name: options[name] for name in options.keys() & {"ChecksumAlgorithm"}}, []
        for number, body in zip(numbers, (bytes([numbers[0]]) * 5 * MIB, noise(9)), strict=True):
            stored = s3.upload_part(**upload, PartNumber=number, Body=body, **checksum)
            parts.append(
                {"PartNumber": number} | {name: stored[name] for name in stored.keys() & {"ETag", "ChecksumCRC32"}}
            )
        s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
    for key in ("large", "large-sse-s3"):  # on several drives, this makes the stored index of the shards wrong
        options = {
            "MetadataDirective": "REPLACE",
            "Metadata": {"copied": "onto itself"},
            **(SSE_S3 if "sse" in key else {}),
        }
        s3.copy_object(Bucket="objects", Key=key, CopySource=f"objects/{key}", **options)
    s3.copy_object(Bucket="objects", Key="copy-of-parts", CopySource="objects/parts-crc32")


def _service_account(user, name):
    return f"admin user svcacct add m {user} --access-key {name} --secret-key {name}-secret-123"


def text(size_bytes):
    """Return text that needs every kind of copy and repeat in S2."""
    choose = random.Random(2).choice
    words = [b"line %d " % number for number in range(500)] + [b"a" * 10, b"ab" * 40, b"xyz" * 300]
    return b"".join(choose(words) for _ in range(size_bytes // 8))[:size_bytes]


def view(server):
    """Return all that ordinary clients can see, in a form that JSON can hold."""
    s3 = server.client(response_checksum_validation="when_required")
    names = [each["Name"] for each in s3.list_buckets()["Buckets"]]
    seen = {
        "objects": {name: snapshot(s3, name, keys=HIDDEN) for name in names},
        "settings": {name: _settings(s3, name) for name in names},
        "checksums": {key: _checksums(s3, key) for key in ("crc32", "sha256-sse-s3")},
        "rights": {name: _rights(server, name) for name in USERS},
        "anonymous": [_anonymous(server, key) for key in ("public/a", "small", "")],
    }
    return json.loads(json.dumps(seen, default=str))


def _anonymous(server, key):
    return requests.get(f"{server.endpoint}/objects/{key}", timeout=PATIENCE_S).status_code


def _settings(s3, bucket):
    def get(operation, field):
        with suppress(ClientError):
            return getattr(s3, operation)(Bucket=bucket).get(field)
        return None

    rules = get("get_bucket_lifecycle_configuration", "Rules") or []
    encryption = get("get_bucket_encryption", "ServerSideEncryptionConfiguration") or {"Rules": []}
    return {
        "versioning": get("get_bucket_versioning", "Status"),
        "lock": get("get_object_lock_configuration", "ObjectLockConfiguration"),
        "tags": get("get_bucket_tagging", "TagSet"),
        "lifecycle": [(each["ID"], each.get("NoncurrentVersionExpiration")) for each in rules],
        "encryption": [each["ApplyServerSideEncryptionByDefault"] for each in encryption["Rules"]],
    }


def _checksums(s3, key):
    with suppress(ClientError):
        found = s3.head_object(Bucket="objects", Key=key, ChecksumMode="ENABLED")
        return [found.get("ChecksumCRC32"), found.get("ChecksumSHA256")]
    return None


def _rights(server, name):
    """Return whether a key may read `small`, read `photo`, and list the bucket."""
    user = boto_client(server.endpoint, name, f"{name}-secret-123")
    calls = [(user.head_object, {"Key": "small"}), (user.head_object, {"Key": "photo"}), (user.list_objects_v2, {})]
    rights = [False] * len(calls)
    for index, (call, more) in enumerate(calls):
        with suppress(ClientError):
            rights[index] = bool(call(Bucket="objects", **more))
    return rights


def files(volume):
    """Describe everything but BleepStore's own folder."""
    found = {}
    for path in (each for each in volume.rglob("*") if ".bleepstore" not in each.parts):
        status = path.lstat()
        content = hashlib.sha256(path.read_bytes()).digest() if path.is_file() else None
        found[path] = status.st_mode, status.st_uid, status.st_mtime_ns, content
    return found
