"""A catalogue is ordinary objects, so rewinds, the trash, backups, forks, encryption and locks apply to its tables."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from tests.api.history.scene import AS_COPIES, error_of, moment
from tests.conftest import StartServer
from tests.support import comparer, replication
from tests.support.bucket_jobs import BucketJobs
from tests.support.commands import administered, command
from tests.support.servers import RunningServer
from tests.support.waiting import wait_until
from tests.system.iceberg.lake import Table, expect, key_of


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    running = RunningServer(tmp_path_factory.mktemp("features") / "data", environ=administered(), workers=2)
    try:
        yield running.start()
    finally:
        running.kill9()


def filled(server: RunningServer, bucket: str = "") -> Table:
    """Return a table with two snapshots, by default in a new bucket without versioning."""
    if not bucket:
        server.client().create_bucket(Bucket=(bucket := "lake"))
    table = Table.created(server, bucket)
    table.append()
    table.append()
    return table


def assert_continues(table: Table) -> None:
    table.assert_whole(2)
    table.append()
    table.assert_whole(3)


def purge(table: Table) -> None:
    expect(204, table.drop(purges=True))
    expect(204, table.send("DELETE", "namespaces/sales"))
    assert not table.server.client().list_objects_v2(Bucket=table.bucket)["KeyCount"]


def assert_only_readable(copy: Table, original: Table) -> None:
    """The copy's paths name the original's bucket, so any write would damage the original."""
    sides = [(each.server.client(), each.bucket) for each in (copy, original)]
    before = [comparer.snapshot(*each) for each in sides]
    metadata = copy.metadata()
    assert metadata["properties"].pop("gc.enabled") == "false"
    assert metadata == original.metadata()
    for answer in (copy.add_snapshot(metadata, 3), copy.set_property("new"), copy.drop(purges=True)):
        assert 400 <= answer.status < 500, answer
        assert answer.status != 409, "a client would retry"
        assert original.bucket in answer.json["error"]["message"]
    for bucket in (copy.bucket, original.bucket):
        where = {"Bucket": bucket, "Key": f"{key_of(metadata['location'])}/data/1.parquet"}
        for call in (copy.vended().put_object, copy.vended().delete_object):
            assert "AccessDenied" in (error := error_of(call, **where)) or "NoSuchBucket" in error
    assert [comparer.snapshot(*each) for each in sides] == before
    expect(204, copy.drop())
    assert_continues(original)


def test_a_rewind_brings_back_a_purged_table(server: RunningServer) -> None:
    s3 = server.client()
    table = filled(server, replication.versioned(s3))
    before, then = comparer.snapshot(s3, table.bucket), moment()
    table.append()
    purge(table)
    BucketJobs(server).rewind(table.bucket, then)
    comparer.assert_holds(s3, table.bucket, before, AS_COPIES)
    assert_continues(table)


def test_a_rewind_undoes_commits(server: RunningServer) -> None:
    table = filled(server, replication.versioned(server.client()))
    then = moment()
    table.append()
    undone = table.metadata()
    BucketJobs(server).rewind(table.bucket, then)
    expect(409, table.add_snapshot(undone, 4))
    assert_continues(table)


def test_a_purged_table_comes_back_from_the_trash(start_server: StartServer) -> None:
    server = start_server(environ=administered(BLEEPSTORE_TRASH_KEEP="1d"), workers=2)
    table, s3 = filled(server), server.client()
    before, then = comparer.snapshot(s3, table.bucket), moment()
    purge(table)
    BucketJobs(server).restore(table.bucket, since=then)
    comparer.assert_holds(s3, table.bucket, before, AS_COPIES)
    assert_continues(table)


def test_a_table_survives_a_backup_and_a_restore(start_server: StartServer, tmp_path: Path) -> None:
    old, new = start_server(), RunningServer(tmp_path / "restored")
    table = filled(old)
    command(old, "backup", tmp_path / "backups")
    command(new, "restore", tmp_path / "backups")
    new = start_server(data_dir=new.data_dir)
    comparer.assert_alike(old.client(), table.bucket, new.client(), table.bucket)
    assert_continues(table.on(new))


def test_a_table_survives_an_export_to_another_engine(start_server: StartServer, tmp_path: Path) -> None:
    old = start_server()
    table = filled(old)
    before = comparer.snapshot(old.client(), table.bucket)
    old.kill9()
    command(old, "export", tmp_path / "metadata.jsonl")
    environ = {"BLEEPSTORE_METADATA_ENGINE": "local", "BLEEPSTORE_STORAGE_LOCAL_ROOT_DIR": f"{old.data_dir}/objects"}
    command(RunningServer(tmp_path / "new", environ=environ), "import", tmp_path / "metadata.jsonl", "--confirm")
    new = start_server(data_dir=tmp_path / "new", environ=environ)
    comparer.assert_holds(new.client(), table.bucket, before)
    assert_continues(table.on(new))


def test_a_table_in_a_fork_can_only_be_read(server: RunningServer) -> None:
    table = filled(server, replication.versioned(server.client()))
    BucketJobs(server).fork(table.bucket, "forked")
    assert_only_readable(replace(table, bucket="forked"), table)


def test_a_table_on_a_replica_of_another_name_can_only_be_read(start_server: StartServer) -> None:
    here, there = (replication.Site(start_server(environ=replication.settings())) for _ in range(2))
    source, replica = here.pair(there)
    table = filled(here.server, source)
    here.resync(source)
    comparer.assert_alike(here.s3, source, there.s3, replica)
    assert_only_readable(Table(there.server, replica), table)


@pytest.mark.parametrize("algorithm", ["AES256", "aws:kms"])
def test_default_encryption_covers_pointers_metadata_and_data(server: RunningServer, algorithm: str) -> None:
    s3 = server.client()
    bucket, rule = replication.versioned(s3), {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": algorithm}}
    s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})
    table = filled(server, bucket)
    expect(204, table.rename("renamed"))
    assert_continues(table.named("renamed"))
    versions = [each for key in comparer.snapshot(s3, bucket).values() for each in key if "DeleteMarker" not in each]
    assert {each["ServerSideEncryption"] for each in versions} == {algorithm}
    purge(table.named("renamed"))


def test_under_object_lock_a_table_changes_but_keeps_every_version(server: RunningServer) -> None:
    s3 = server.client()
    bucket, rule = replication.versioned(s3, locks=True), {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 1}}
    s3.put_object_lock_configuration(
        Bucket=bucket, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled", "Rule": rule}
    )
    table = filled(server, bucket)
    then = moment()
    expect(204, table.rename("renamed"))
    purge(table.named("renamed"))
    versions = [each for key in comparer.snapshot(s3, bucket).values() for each in key if "DeleteMarker" not in each]
    assert {each["ObjectLockMode"] for each in versions} == {"COMPLIANCE"}
    BucketJobs(server).rewind(bucket, then)
    assert_continues(table)


def test_a_gateway_keeps_tables_in_its_directory_but_cannot_rename_them(
    start_server: StartServer, tmp_path: Path
) -> None:
    """A second server, with empty metadata, finds the catalogue in the files alone."""
    (root := tmp_path / "root").mkdir()
    first = start_server("--gateway", str(root), workers=2)
    table = filled(first)
    expect(406, table.rename("renamed"))
    table.catalog.create_view("sales", "totals")
    expect(200, table.send("POST", "namespaces", {"namespace": ["empty"], "properties": {"owner": "ann"}}))
    first.terminate()
    table = table.on(start_server("--gateway", str(root)))
    paths = (table.path, "namespaces/empty", "namespaces/sales/views/totals")
    wait_until(lambda: all(table.send("GET", each).status == 200 for each in paths), "the scan to find the catalogue")
    assert_continues(table)
    assert expect(200, table.send("GET", "namespaces/empty"))["properties"] == {"owner": "ann"}
    expect(204, table.send("DELETE", "namespaces/sales/views/totals"))
    assert (root / "lake/.iceberg/sales/orders").is_file()
    expect(204, table.drop(purges=True))
    assert not any(each.is_file() for each in root.glob("lake/sales/orders-*/**/*"))
