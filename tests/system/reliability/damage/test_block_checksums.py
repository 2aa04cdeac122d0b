"""Every interface verifies ranges, and block checksums stay with their blobs.

A blob has checksums if a range is served although another of its blocks is damaged. Without them, the server would read
the whole blob, and fail.
"""

from __future__ import annotations

import io
import random
import shutil
from contextlib import ExitStack, suppress
from dataclasses import replace

import pytest
from botocore.exceptions import ClientError, EventStreamError

from tests.support import grpc_client
from tests.support.components import require_python
from tests.support.damage import download, flip
from tests.support.data_files import blob_files
from tests.support.databases import Postgres, Redis, Rqlite
from tests.support.ports import free_port
from tests.support.releases import BEFORE_BLOCKS, unpack_release
from tests.support.select import records, require_select, select
from tests.support.servers import GUARD
from tests.support.tiers import command
from tests.support.waiting import wait_until
from tests.system.reliability.caller import Caller, CutOff

MIB = 1 << 20
DATA = random.Random(0).randbytes(9 * MIB)
AT = {"Bucket": "data", "Key": "k"}
BUCKET = ("--server.default_buckets", "data")


def put(server, data=DATA):
    """Store the only object, and return its blob's file."""
    server.client().put_object(**AT, Body=data)
    (path,) = blob_files(server.data_dir)
    return path


def exported_with_checksums(server, folder):
    """An upload does not wait for the commit of its checksums."""

    def attempt():
        command(server, "export", str(export := folder / "export"))
        return '"blocks/' in export.read_text() and export

    return wait_until(attempt, "the checksums")


def assert_has_checksums(server):
    (path,) = blob_files(server.data_dir)
    flip(path, 5 * MIB)
    s3 = server.client()
    assert [download(s3, "data", "k", each) for each in ("1-9", f"{5 * MIB + 1}-")] == [DATA[1:10], None]


@pytest.mark.parametrize("engine", [None, Postgres, Redis, Rqlite], ids=["sqlite", "postgres", "redis", "rqlite"])
def test_an_upload_has_checksums_after_a_kill_and_after_an_export(start_server, tmp_path, engine):
    with ExitStack() as stack:
        server = start_server(
            *BUCKET, environ=dict(stack.enter_context(engine.running(tmp_path)).environ) if engine else {}
        )
        path = put(server)
        export = exported_with_checksums(server, tmp_path)
        server.restart()
        assert_has_checksums(server)
        flip(path, 5 * MIB)
        server.kill9()
    other = replace(server, data_dir=tmp_path / "other", args=(), environ={})
    shutil.copytree(server.data_dir / "objects/blobs", other.data_dir / "objects/blobs")
    command(other, "import", str(export))
    assert_has_checksums(start_server(data_dir=other.data_dir))


@pytest.mark.parametrize("engine", [None, Postgres], ids=["sqlite", "postgres"])
def test_a_restored_blob_has_checksums(start_server, tmp_path, engine):
    with ExitStack() as stack:
        server = start_server(
            *BUCKET, environ=dict(stack.enter_context(engine.running(tmp_path)).environ) if engine else {}
        )
        put(server)
        exported_with_checksums(server, tmp_path)
        command(server, "backup", backups := str(tmp_path / "backups"))
        server.kill9()
    other = replace(server, data_dir=tmp_path / "other", environ={})
    command(other, "restore", backups)
    assert_has_checksums(start_server(data_dir=other.data_dir))


@pytest.mark.parametrize("source", ["range", "download", "scrub"])
def test_a_blob_of_an_earlier_release_gets_checksums_which_that_release_ignores(start_server, tmp_path, source):
    release = unpack_release(BEFORE_BLOCKS, tmp_path / "release")
    old = start_server(*BUCKET, environ={"PYTHONPATH": f"{release}:{GUARD}"}, cwd=release)
    path = put(old)
    stamp = path.stat().st_ino, path.stat().st_mtime_ns
    old.terminate()
    new = start_server(data_dir=old.data_dir)
    if source == "scrub":
        command(new, "scrub")
    else:
        assert download(new.client(), "data", "k", "3-" if source == "range" else "").endswith(DATA[3:])
    assert (path.stat().st_ino, path.stat().st_mtime_ns) == stamp
    new.terminate()
    command(new, "export", export := str(tmp_path / "export"))

    assert download(old.start().client(), "data", "k") == DATA
    command(old, "fsck")
    command(old, "sweep")
    old.terminate()
    command(old, "import", "--replace", export)
    assert_has_checksums(new.start())


def test_grpc_and_archives_release_no_damaged_byte(start_server):
    require_python("grpc", "bleepstore[grpc]")
    port = free_port()
    server = start_server(*BUCKET, "--server.grpc_bind", f"127.0.0.1:{port}")
    flip(put(server), 5 * MIB)
    with grpc_client.connect(port, server.access_key, server.secret_key) as client:
        assert client.get("data", "k", range={"offset": 1, "length": 9}) == DATA[1:10]
        with pytest.raises(grpc_client.grpc.RpcError):
            client.get("data", "k", range={"offset": 5 * MIB, "length": 9})
    for kind in ("tar", "zip"):
        with Caller(server) as caller, suppress(CutOff):
            assert caller.call("POST", f"/data?bleepstore-archive={kind}", b'["k"]').status == 500


@pytest.mark.parametrize("kind", ["first rows", "scan range", "parquet"])
def test_a_query_that_reads_only_a_part_returns_no_damaged_row(start_server, kind):
    require_select()
    dice = random.Random(0)
    rows = [dice.randbytes(50).hex() for _ in range(100_000)]
    data, sql, more = "\n".join(rows).encode(), "SELECT * FROM S3Object LIMIT 3", {}
    if kind == "scan range":
        more = {"ScanRange": {"Start": 0, "End": 1_000}}
    elif kind == "parquet":
        require_python("pyarrow")
        import pyarrow.parquet

        pyarrow.parquet.write_table(
            pyarrow.table({"a": rows}), file := io.BytesIO(), compression="none", use_dictionary=False
        )
        data, more = file.getvalue(), {"InputSerialization": {"Parquet": {}}}
    server = start_server(*BUCKET)
    s3, path = server.client(), put(server, data)
    assert records(select(s3, "data", sql, **more)).decode().split() == rows[:3]
    flip(path, data.index(rows[1].encode()))
    with pytest.raises((ClientError, EventStreamError), match="InternalError"):
        records(select(s3, "data", sql, **more))
