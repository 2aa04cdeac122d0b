"""What a server does with a damaged database, and with a salvaged one."""

from __future__ import annotations

import re
from random import Random

import pytest
import requests
from botocore.exceptions import ClientError

from tests.api.console.site import ROOT, Client, ConsoleServer
from tests.support.backups import scheduled, snapshots, wait_for
from tests.support.commands import administered, command
from tests.support.components import require_python
from tests.support.data_files import blob_files
from tests.support.ports import free_port
from tests.support.servers import boto_client
from tests.support.waiting import PATIENCE_S, wait_until
from tests.system.server.salvage.sample import PUBLIC, overwrite, pages_by_kind, read_all, report_in

PAGES, PAGES_PER_TEST = 200, 10
PAGES_FULL = 30  # test_rows.py salvages every page, without a server
AT_ONCE = ("--storage.garbage_grace_s=0", "--storage.orphan_grace_s=1", "--storage.orphan_keep_s=0")

pytestmark = pytest.mark.full


def get(url, **options):
    return requests.get(url, timeout=PATIENCE_S, allow_redirects=False, **options)


def shows_damage(server, database="metadata"):
    """Return whether the server reports damage. Damage fails no probe."""
    assert [get(server.endpoint + path).status_code for path in ("/healthz", "/readyz", "/health")] == [200] * 3
    is_in_text = "damaged" in get(f"{server.endpoint}/health").json()["checks"][database]["detail"]
    sample = f'\nbleepstore_database_damaged{{database="{database}"}} {int(is_in_text)}'
    assert sample in get(f"{server.endpoint}/metrics").text
    return is_in_text


@pytest.mark.parametrize(
    "first",
    [
        pytest.param(each, marks=[pytest.mark.nightly] * (each >= PAGES_FULL))
        for each in range(0, PAGES, PAGES_PER_TEST)
    ],
)
def test_a_salvaged_store_serves_every_object_that_is_not_reported(
    sample, data_dir, run, start_server, tmp_path, first
):
    pages = Random(0).sample(sorted(number for numbers in sample.pages.values() for number in numbers), PAGES)
    for number in pages[first : first + PAGES_PER_TEST]:
        overwrite(sample.copy(data_dir), number)
        run("salvage")
        report = "\n" + report_in(data_dir)
        server = start_server(data_dir=data_dir, environ=sample.environ)
        served = read_all(server.client())
        assert served.items() <= sample.held.items(), number
        for bucket, key, _ in sample.held.keys() - served.keys():
            assert re.search(rf"\n{bucket}/{re.escape(key)}: .* is lost", report), (number, key, report)
        assert "errors 0" in run("fsck", status=None), number
        run("backup", tmp_path / f"backup{number}")
        run("export", "--with-secrets", tmp_path / f"export{number}")
        server.kill9()


@pytest.mark.parametrize(
    ("kind", "with_garbage"),
    [("versions_listed leaf", True), ("bucket_usage leaf", True), ("bucket_usage leaf", False)],
)
def test_damage_shows_on_all_workers_and_after_a_restart_until_a_clean_check(
    sample, data_dir, run, start_server, kind, with_garbage
):
    database = sample.copy(data_dir)
    (number,) = sample.pages[kind][:1]
    intact = database.read_bytes()[(number - 1) * 4_096 :][:4_096]
    overwrite(database, number, with_garbage=with_garbage)
    server = start_server(data_dir=data_dir, environ=administered() | sample.environ, workers=2)
    with pytest.raises(ClientError, match="`bleepstore salvage`"):
        server.client().put_object(Bucket=PUBLIC, Key="a")
    assert all(shows_damage(server) for _ in range(5))
    assert "damaged" in ConsoleServer(server).client().get("/overview").text
    assert re.search(r"^database .* damaged \(metadata", command(server, "admin", "status")[0], re.MULTILINE)
    assert server.log().count("database.damaged") == 1
    server.kill9()
    assert shows_damage(server.start())
    server.kill9()
    run("fsck", "--quick", status=1)
    with database.open("r+b") as file:
        file.seek((number - 1) * 4_096)
        file.write(intact)
    run("fsck", "--quick")
    assert not shows_damage(server.start())


def test_damage_in_the_sqlite_backend_shows_too(start_server):
    server = start_server("--storage.backend", "sqlite")
    s3 = server.client()
    s3.create_bucket(Bucket="bucket")
    s3.put_object(Bucket="bucket", Key="key", Body=bytes(100_000))
    assert not shows_damage(server, "storage")
    server.terminate()
    (database,) = {each for each in server.data_dir.glob("*.db") if each.name != "metadata.db"}
    (number,) = pages_by_kind(database)["chunks leaf"]
    overwrite(database, (number - 1) * 4 + 1)  # its pages are four times as large
    server.start()
    with pytest.raises(ClientError, match="storage database is damaged"):
        s3.get_object(Bucket="bucket", Key="key")
    assert shows_damage(server, "storage")
    assert not shows_damage(server)


def test_only_root_is_served_and_nothing_is_written_until_the_operator_accepts(sample, data_dir, run, start_server):
    grpc = require_python("grpc", "grpcio")
    from tests.support import grpc_client

    overwrite(sample.copy(data_dir), sample.pages["versions_listed leaf"][0])
    run("salvage")
    website, grpc_port = f"127.0.0.1:{free_port()}", free_port()
    flags = ("--server.website_bind", website, "--server.grpc_bind", f"127.0.0.1:{grpc_port}")
    server = start_server(*flags, data_dir=data_dir, environ=sample.environ)
    site, where = ConsoleServer(server), {"Bucket": PUBLIC, "Key": "in/inline/"}

    def statuses(keys):
        url = boto_client(server.endpoint, *keys).generate_presigned_url("get_object", where)
        with grpc_client.connect(grpc_port, *keys) as client:
            try:
                is_served = bool(client.get(PUBLIC, where["Key"]))
            except grpc.RpcError as error:
                is_served = "salvaged" not in error.details()
        return {get(url).status_code, get(url).status_code, Client(site.url).log_in(keys).status_code}, is_served

    def anonymous():
        urls = [f"{server.endpoint}/{PUBLIC}/{where['Key']}"] * 2
        return {get(url).status_code for url in urls} | {
            get(f"http://{website}/", headers={"Host": PUBLIC}).status_code
        }

    assert statuses(ROOT) == ({200, 303}, True)
    assert statuses(sample.keys) == ({503}, False)
    assert anonymous() == {503}
    assert site.admin.ask("GET", "/admin/status").status == 200
    assert site.admin.ask("GET", "/admin/status", keys=sample.keys).status == 503
    assert "salvaged" in get(f"{server.endpoint}/health").text
    assert not shows_damage(server)
    with pytest.raises(ClientError, match="`bleepstore salvage --accept`"):
        site.s3.delete_object(**where)
    assert "Stop the server first" in run("salvage", "--accept", status=1)
    server.terminate()
    run("salvage", "--accept")
    server.start()
    assert statuses(sample.keys) == ({200, 303}, True)
    assert anonymous() == {200, 301}
    site.s3.delete_object(**where)


@pytest.mark.parametrize("others", [(), ("notes leaf",), ("parts leaf", "uploads leaf")])
def test_the_blobs_of_lost_rows_stay_until_they_are_adopted(sample, data_dir, run, start_server, others):
    database = sample.copy(data_dir)
    overwrite(database, *sample.pages["versions leaf"][:2], *(n for kind in others for n in sample.pages[kind]))
    blobs = blob_files(data_dir)
    run("salvage")
    assert "its data is in the blobs " in report_in(data_dir)
    assert "salvaged" in run("sweep", *AT_ONCE, status=1)
    run("salvage", "--accept")
    server = start_server(data_dir=data_dir, environ=sample.environ)
    assert "Nothing was deleted" in run("sweep", *AT_ONCE, status=1)
    run("fsck", "--adopt")
    run("sweep", *AT_ONCE)
    assert blob_files(data_dir) == blobs
    whole = {body for (_, key, _), body in sample.held.items() if key.startswith("in/blob/")}
    assert whole <= set(read_all(server.client()).values())


def test_a_damaged_log_stops_servers_and_commands_instead_of_dropping_acknowledged_writes(start_server, run, tmp_path):
    server = start_server(data_dir=tmp_path / "data")
    s3, log = server.client(), server.data_dir / "metadata.db-wal"
    s3.create_bucket(Bucket="bucket")
    for number in range(20):
        s3.put_object(Bucket="bucket", Key=f"k{number:02}", Body=b"%02d" % number * 100_000)
    server.kill9()
    intact = log.read_bytes()
    damaged = intact[: len(intact) // 2] + b"\xa5" * 500 + intact[len(intact) // 2 + 500 :]
    log.write_bytes(damaged)
    for words in (
        ("fsck",), ("fsck", "--renew-checksums"), ("scrub",), ("sweep",), ("config", "check"), ("salvage", "--accept"),
        ("backup", tmp_path / "backup"), ("export", tmp_path / "export"), ("reset-identity-key",),
    ):  # fmt: skip
        (server.data_dir / "metadata.db.damage").unlink(missing_ok=True)
        assert "acknowledged writes would be lost" in run(*words, status=None), words
        assert log.read_bytes() == damaged
    assert "the server would not start" in run("config", "check", status=1)
    for _ in range(2):
        assert server.start(wait=False).process.wait() != 0
        assert log.read_bytes() == damaged
    assert "acknowledged writes would be lost" in server.log()
    assert re.search(r"log: it is damaged.* written at 20\S+Z.*policies", command(server, "salvage")[0])
    command(server, "salvage", "--accept")
    command(server, "fsck", "--adopt")  # without a start in between
    s3 = server.start().client()
    kept, adopted = (s3.list_objects_v2(Bucket=name)["KeyCount"] for name in ("bucket", "lost-and-found"))
    assert (0 < kept < 20, kept + adopted) == (True, 20)


@pytest.mark.ci
@pytest.mark.parametrize("later", [0, 20])
def test_a_clean_stop_does_not_drop_the_commits_after_a_damaged_frame(later, start_server, tmp_path):
    server = start_server(data_dir=tmp_path / "data")
    s3, log = server.client(), server.data_dir / "metadata.db-wal"
    s3.create_bucket(Bucket="bucket")
    for number in range(later + 1):
        s3.put_object(Bucket="bucket", Key=f"k{number}", Body=b"", Metadata={"number": f"<{number}>"})
    with open(log, "r+b", buffering=0) as file:
        file.seek(file.read().index(b"<0>"))
        file.write(b"<1>")
    server.terminate()
    assert server.start(wait=False).process.wait() != 0
    assert "acknowledged writes would be lost" in server.log()
    assert "write-ahead log: it is damaged" in command(server, "salvage")[0]


def test_a_torn_last_commit_does_not_stop_the_start(start_server):
    server = start_server()
    s3, log = server.client(), server.data_dir / "metadata.db-wal"
    s3.create_bucket(Bucket="bucket")
    for key in ("acknowledged", "torn"):
        s3.put_object(Bucket="bucket", Key=key, Body=bytes(50_000))
    server.kill9()
    with open(log, "r+b") as file:
        file.seek(-100, 2)
        file.write(b"\xa5" * 50)
    (server.data_dir / "metadata.db-shm").unlink()  # the index does not have a commit until it is synced
    server.start().client().head_object(Bucket="bucket", Key="acknowledged")


def test_backups_keep_the_snapshots_from_before_a_salvage(sample, data_dir, run, start_server, tmp_path):
    database, repository = sample.copy(data_dir), tmp_path / "backups"
    run("backup", repository)
    before = snapshots(repository)
    overwrite(database, sample.pages["versions leaf"][0])
    run("salvage")
    run("salvage", "--accept")
    assert "no old snapshot was removed" in run("backup", repository, "--keep", "1")
    by_hand = snapshots(repository)
    server = start_server(data_dir=data_dir, environ=scheduled(repository, BLEEPSTORE_BACKUP_KEEP="1") | sample.environ)
    wait_for(server, "backup.finished", 2)
    scheduled_first, _, *_ = sorted(set(snapshots(repository)) - set(by_hand))
    assert set(before) < set(by_hand) < set(snapshots(repository))
    rule = {"Status": "Enabled", "Filter": {}, "Expiration": {"Days": 1}}
    server.client().put_bucket_lifecycle_configuration(Bucket=PUBLIC, LifecycleConfiguration={"Rules": [rule]})
    assert "all rules pause" in run("lifecycle", "preview", PUBLIC)
    run("fsck", "--adopt")
    wait_until(lambda: scheduled_first not in snapshots(repository), "the pruning")
