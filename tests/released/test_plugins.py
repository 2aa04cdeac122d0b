"""Plug-ins that were written for earlier releases serve requests. plugins/ has one for each public base class."""

from __future__ import annotations

import random
import shutil
from concurrent.futures import ThreadPoolExecutor
from importlib import resources
from pathlib import Path

import pytest
from botocore.exceptions import ClientError

from bleepstore.metadata.sql.look_ups import Wanted, look_up_all
from tests import ROOT
from tests.contract.metadata.scene import Scene, inline
from tests.released.plugins.frozen_sql import OneRow
from tests.support.releases import BEFORE_ARRIVALS, unpack_release
from tests.support.servers import GUARD

PAIRS = [
    ("frozen_store:Minimal", "frozen_backends:Plain"),
    ("frozen_keyspace:Embedded", "frozen_backends:Buffered"),
    ("frozen_keyspace:OnServer", "frozen_backends:Remote"),
    ("frozen_sql:OneRow", "frozen_backends:Plain"),
    ("frozen_sql:AllRows", "frozen_backends:Plain"),
    ("frozen_sql:AllRows", "frozen_local:LocalStorage"),
]


@pytest.mark.full
@pytest.mark.parametrize(("engine", "backend"), PAIRS)
def test_frozen_plugins_serve_requests(start_server, tmp_path, engine, backend):
    site = shutil.copytree(Path(__file__).with_name("plugins"), tmp_path / "site")
    serve_requests(start_server, site, engine, backend)


@pytest.mark.full
@pytest.mark.parametrize(
    ("engine", "engine_class", "backend", "backend_class"),
    [
        ("sqlite/store.py", "SqliteStore", "sqlite", "SqliteStorage"),
        ("engines/jsonl.py", "LocalStore", "memory", "MemoryStorage"),
    ],
)
def test_copies_of_the_engines_and_backends_of_0_11_2_serve_requests(
    start_server, tmp_path, engine, engine_class, backend, backend_class
):
    """Only the module with the class is copied, so the copy uses today's versions of its neighbours."""
    old = unpack_release(BEFORE_ARRIVALS, tmp_path) / "bleepstore"
    (site := tmp_path / "site").mkdir()
    shutil.copy(old / "metadata" / engine, site / "old_engine.py")
    shutil.copy(old / "storage" / backend / "backend.py", site / "old_backend.py")
    serve_requests(start_server, site, f"old_engine:{engine_class}", f"old_backend:{backend_class}")


def serve_requests(start_server, site, engine, backend):
    (package := site / "frozen-1.dist-info").mkdir()
    (package / "entry_points.txt").write_text(
        f"[bleepstore.metadata]\nfrozen = {engine}\n[bleepstore.storage]\nfrozen = {backend}"
    )
    environ = {"PYTHONPATH": f"{ROOT}/app:{GUARD}:{site}", "FROZEN_DATABASE": str(site.parent / "frozen.db")}
    server = start_server("--metadata.engine", "frozen", "--storage.backend", "frozen", environ=environ)
    use_objects(server.client())
    use_uploads_and_versions(server.client())
    assert server.terminate() == 0
    assert "Traceback" not in server.log()


def test_bytes_that_were_not_asked_for_are_absent_and_not_empty(tmp_path, monkeypatch):
    """The rqlite engine of 0.1.0 reads bytes with SQL's hex(), which turns NULL into an empty value."""

    def read(sql, named):
        return [(*row[:-1], row[-1] or b"") for row in store.query(sql, named)]

    monkeypatch.setenv("FROZEN_DATABASE", str(tmp_path / "frozen.db"))
    store = OneRow()
    store.migrate()
    scene = Scene(store)
    bucket = scene.bucket()
    scene.put(bucket, "k", inline(b"x"))
    found = look_up_all(read, [Wanted(bucket, "k"), Wanted(bucket, "k", inline=True)])
    assert [each.version.content.inline for each in found] == [None, b"x"]


@pytest.mark.parametrize("package", ["bleepstore.metadata.kv", "bleepstore.metadata.engines"])
def test_copies_of_the_cosmos_engine_find_their_stored_procedure(package):
    assert resources.files(package).joinpath("cosmos.js").is_file()


def use_objects(s3):
    s3.create_bucket(Bucket="objects")
    bodies = {f"k{size}": random.Random(size).randbytes(size) for size in (*range(8), 100_000, 9 << 20)}
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda key: s3.put_object(Bucket="objects", Key=key, Body=bodies[key]), bodies))
    with pytest.raises(ClientError, match="PreconditionFailed"):
        s3.put_object(Bucket="objects", Key="k1", IfNoneMatch="*")
    assert [each["Key"] for each in s3.list_objects_v2(Bucket="objects")["Contents"]] == sorted(bodies)
    for key, body in bodies.items():
        s3.copy_object(Bucket="objects", Key="copy", CopySource=f"objects/{key}")
        assert s3.get_object(Bucket="objects", Key="copy")["Body"].read() == body
    assert s3.get_object(Bucket="objects", Key="copy", Range="bytes=5-9")["Body"].read() == body[5:10]
    keys = [{"Key": key} for key in (*bodies, "copy", "missing")]
    assert "Errors" not in s3.delete_objects(Bucket="objects", Delete={"Objects": keys})
    s3.delete_bucket(Bucket="objects")


def use_uploads_and_versions(s3):
    s3.create_bucket(Bucket="versions")
    s3.put_bucket_versioning(Bucket="versions", VersioningConfiguration={"Status": "Enabled"})
    key, tags = {"Bucket": "versions", "Key": "k"}, [{"Key": "a", "Value": "b"}]
    upload = key | {"UploadId": s3.create_multipart_upload(**key)["UploadId"]}
    parts = [{"PartNumber": 1, "ETag": s3.upload_part(**upload, PartNumber=1, Body=b"part")["ETag"]}]
    version = key | {"VersionId": s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})["VersionId"]}
    s3.put_object_tagging(**key, Tagging={"TagSet": tags})
    s3.delete_object(**key)
    assert len(s3.list_object_versions(Bucket="versions")["DeleteMarkers"]) == 1
    assert s3.get_object(**version)["Body"].read() == b"part"
    assert s3.get_object_tagging(**version)["TagSet"] == tags
