"""Walks through every feature that depends on the operating system."""

from __future__ import annotations

import bz2
import io
import json
import random
import re
import resource
import subprocess
from pathlib import Path

import pytest
import requests

from tests.api.console.site import ConsoleServer, at
from tests.support.comparer import assert_holds, snapshot
from tests.support.components import require_mc, require_python
from tests.support.nowhere import NO_IDENTITY
from tests.support.ports import free_port
from tests.support.select import records, select
from tests.support.waiting import LONG_PATIENCE_S, PATIENCE_S, eventually
from tests.system.server.certificates import self_signed

BUCKET = "walk"
SIZES = (0, 1_000, 70_000, 140_000, 300_000, 3_000_000, 20_000_000)  # each is read in another way
CONTENTS = {str(size): random.Random(size).randbytes(size) for size in SIZES}
USES_THE_PLUGIN = """
import pytest

def test_it(bleepstore_server, s3, s3_bucket):
    s3.put_object(Bucket=s3_bucket, Key="k", Body=bytes(3_000_000))
    bleepstore_server.advance(days=1)
    bleepstore_server.fail("GetObject", "AccessDenied")
    with pytest.raises(Exception, match="AccessDenied"):
        s3.get_object(Bucket=s3_bucket, Key="k")
    assert s3.get_object(Bucket=s3_bucket, Key="k")["Body"].read() == bytes(3_000_000)
"""

only_like_macos = pytest.mark.parametrize("python", ["like-macos"], indirect=True)


def filled(s3):
    """Write and read objects of every kind, and return the bucket's snapshot."""
    s3.create_bucket(Bucket=BUCKET)
    for name, content in CONTENTS.items():
        s3.upload_fileobj(io.BytesIO(content), BUCKET, name)
        s3.put_object(Bucket=BUCKET, Key=f"sealed/{name}", Body=content, ServerSideEncryption="AES256")
        for key in (name, name, f"sealed/{name}"):  # the second response comes from the cache
            assert s3.get_object(Bucket=BUCKET, Key=key)["Body"].read() == content
            if content:
                assert s3.get_object(Bucket=BUCKET, Key=key, Range="bytes=7-")["Body"].read() == content[7:]
    return snapshot(s3, BUCKET)


def test_a_store_survives_a_kill_and_every_way_of_copying_it(new_server):
    server = new_server(workers=2).start()
    expected = filled(server.client())
    for folder in [server.data_dir, *server.data_dir.rglob("*/")]:
        (folder / ".DS_Store").write_text("Finder leaves this in any folder")
    assert_holds(server.restart().client(), BUCKET, expected)
    for command in ("healthcheck", "fsck", "scrub", "sweep", "clock", "backup backups", "export --with-secrets all"):
        server.run(*command.split())

    restored, migrated = new_server(), new_server().start()
    restored.run("restore", "backups")
    assert_holds(restored.start().client(), BUCKET, expected)
    migrated.environ |= {"AWS_ACCESS_KEY_ID": server.access_key, "AWS_SECRET_ACCESS_KEY": server.secret_key}
    migrated.run("migrate", server.endpoint)
    assert ConsoleServer(migrated).contents(BUCKET) == ConsoleServer(server).contents(BUCKET)

    assert server.terminate() == 0
    assert not re.search("Z (error|warning place)", server.log())
    server.environ |= {"BLEEPSTORE_METADATA_ENGINE": "local"}
    server.workers = 1
    server.run("import", "all")
    assert_holds(server.start().client(), BUCKET, expected)


def test_select_events_the_console_and_monitoring(new_server, webhook, scratch, tmp_path):
    (tmp_path / "state.yaml").write_text(f"buckets: [{{name: {BUCKET}}}]")
    site = ConsoleServer(server := new_server(workers=2, server_state_file=tmp_path / "state.yaml").start())
    rule = {"QueueArn": "arn:minio:sqs::hook:webhook", "Events": ["s3:ObjectCreated:*"]}
    site.s3.put_bucket_notification_configuration(
        Bucket=BUCKET, NotificationConfiguration={"QueueConfigurations": [rule]}
    )
    require_python("pyarrow.parquet").write_table(require_python("pyarrow").table({"n": [3]}), parquet := io.BytesIO())
    for body, form, total in (
        (b"n\n" + b"1\n" * 300_000, {"CSV": {"FileHeaderInfo": "USE"}}, 300_000),  # more than one batch
        (b'{"n": 2}', {"JSON": {"Type": "LINES"}}, 2),
        (parquet.getvalue(), {"Parquet": {}}, 3),
    ):
        site.s3.put_object(Bucket=BUCKET, Key="k", Body=body)
        sql = "SELECT SUM(CAST(s.n AS INT)) FROM S3Object s"
        assert records(select(site.s3, BUCKET, sql, InputSerialization=form)) == b"%d\n" % total
    assert not any(each.stat().st_size for each in scratch.glob("bleepstore-select-*/*"))
    webhook.wait_for(3)

    console = site.client()
    site.s3.put_object(Bucket=BUCKET, Key="a.md", Body=b"# Title")
    assert "<h1>Title</h1>" in console.get(at(BUCKET, "/preview", key="a.md")).text
    for page in ("/", "/overview", "/audit", "/configuration", at(BUCKET)):
        assert console.get(page).status_code == 200, page
    assert eventually(lambda: len(site.admin.ask("GET", "/admin/status").body["workers"]) == 2)
    server.run("admin", "status")
    metrics = requests.get(f"{server.endpoint}/metrics", timeout=PATIENCE_S).text
    assert "bleepstore_workers 2" in metrics
    alias = {"MC_HOST_it": f"http://{server.access_key}:{server.secret_key}@{server.host}:{server.port}"}
    info = subprocess.check_output([require_mc(), "--json", "admin", "info", "it"], env=alias | {"HOME": tmp_path})
    assert json.loads(info)["status"] == "success"


def test_tls_with_a_certificate_that_must_be_converted_and_blobs_in_sqlite(new_server, tmp_path):
    certificate, converted = self_signed(tmp_path), tmp_path / "utf-16.pem"
    converted.write_text(certificate.read_text(), "utf-16")
    server = new_server(server_tls_cert_file=converted, server_tls_key_file=converted, storage_backend="sqlite")
    server.scheme, server.host = "https", "localhost"
    filled(server.start().client(verify=str(certificate)))
    server.run("admin", "status", "--cert-file", converted)


def test_copies_on_several_disks_and_a_cold_tier(new_server, tmp_path):
    for number in "123":
        (tmp_path / f"disk{number}").mkdir()
    cold = new_server(
        metadata_engine="sqlite", storage_backend="erasure", storage_erasure_disks=tmp_path / "disk{1...3}",
        storage_erasure_data=1, storage_erasure_parity=2,
    ).start()  # fmt: skip
    filled(cold.client())
    cold.client().create_bucket(Bucket="cold")
    hot = new_server(
        storage_backend="tiered", storage_tiered_cold="aws", storage_aws_bucket="cold",
        storage_aws_endpoint_url=cold.endpoint,
    )  # fmt: skip
    hot.environ |= {"AWS_ACCESS_KEY_ID": cold.access_key, "AWS_SECRET_ACCESS_KEY": cold.secret_key}
    ConsoleServer(hot.start()).bucket({"k": CONTENTS["300000"]})
    hot.run("tier", "flush")
    assert hot.terminate() == 0


def test_the_pytest_plugin(python, tmp_path):
    (tmp_path / "test_it.py").write_text(USES_THE_PLUGIN)
    environ = NO_IDENTITY | {"PATH": "/usr/bin:/bin"}
    subprocess.run([*python, "-m", "pytest", "-q"], cwd=tmp_path, env=environ, check=True, timeout=LONG_PATIENCE_S)


@only_like_macos
def test_a_query_removes_its_files_when_the_server_is_killed(new_server, scratch):
    site = ConsoleServer(server := new_server().start())
    assert resource.prlimit(server.worker_pids()[0], resource.RLIMIT_NOFILE)[0] > 256
    assert not list(Path(f"/proc/{server.pid}/root/proc").iterdir())
    bucket = site.bucket({"k": bz2.compress(b"a,b\n" * 250_000) * 100_000})
    form = {"CSV": {}, "CompressionType": "BZIP2"}
    stream = select(site.s3, bucket, "SELECT COUNT(*) FROM S3Object", InputSerialization=form)
    assert eventually(lambda: list(scratch.glob("bleepstore-select-*/*")))
    server.kill9()
    stream.close()
    assert eventually(lambda: not list(scratch.glob("bleepstore-select-*")))


@only_like_macos
def test_what_needs_linux_says_so_before_it_writes_anything(new_server, tmp_path):
    peers = [f"127.0.0.1:{free_port()}" for _ in range(3)]
    (tmp_path / "secret").write_text("0123456789abcdef" * 4)
    node = {"node_id": "a", "advertise_addr": peers[0], "peers": ",".join(peers), "secret_file": tmp_path / "secret"}
    for status, settings in (
        (2, {"server_grpc_bind": peers[0]}),
        (2, {"run_as": "1000"}),
        (1, {"metadata_engine": "raft", "storage_backend": "erasure", "storage_erasure_disks": tmp_path / "d{1...3}"}),
        (1, {f"cluster_{name}": value for name, value in node.items()}),
    ):
        server = new_server(**settings)
        (line,) = server.run("serve", status=status).splitlines()
        assert line.endswith("needs Linux")
        assert not server.data_dir.exists()
