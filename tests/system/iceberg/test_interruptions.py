"""A change of a table is atomic, also if another change overtakes it, or if its outcome is unknown."""

from __future__ import annotations

import secrets
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.conftest import StartServer
from tests.support import comparer, replication
from tests.support.commands import admin_request, administered
from tests.support.servers import RunningServer
from tests.support.waiting import wait_until
from tests.system.iceberg import interrupted
from tests.system.iceberg.interrupted import held, order
from tests.system.iceberg.lake import Table, expect, history
from tests.system.reliability.instrumented import INSTRUMENTED, NO_BACKGROUND
from tests.system.reliability.outages.full_disk_checks import FLAGS, PAGE_BYTES, disk, filled
from tests.system.server.wire import Truncated

__all__ = ["disk"]  # a fixture

PAGES_FREE_MAX = 200  # a commit writes no more pages than this


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    folder = tmp_path_factory.mktemp("interrupted")
    environ = administered(**{interrupted.VARIABLE: str(folder)})
    running = RunningServer(folder / "data", environ=environ, module=interrupted.__name__)
    try:
        yield running.start()
    finally:
        running.kill9()


@pytest.fixture(params=["unversioned", "versioned"])
def table(request: pytest.FixtureRequest, server: RunningServer) -> Iterator[Table]:
    """A table with one snapshot."""
    s3 = server.client()
    bucket = replication.versioned(s3) if request.param == "versioned" else f"test-{secrets.token_hex(8)}"
    if request.param != "versioned":
        s3.create_bucket(Bucket=bucket)
    found = Table.created(server, bucket)
    found.append()
    yield found
    Path(server.environ[interrupted.VARIABLE], "taken").unlink(missing_ok=True)


@pytest.mark.parametrize(("moment", "snapshots"), [("before", [1]), ("after", [1, 2])])
def test_an_unknown_outcome_of_a_commit_is_a_500(table: Table, moment: str, snapshots: list[int]) -> None:
    """After a 409, the client would delete the files of a snapshot that may be committed."""
    base = table.metadata()
    order(table.server, f"unknown {moment}")
    assert expect(500, table.add_snapshot(base, 2))["error"]["type"] == "CommitStateUnknownException"
    assert history(table.metadata()) == snapshots
    expect(200, table.add_snapshot(table.metadata(), 3))


@pytest.mark.parametrize(("moment", "status"), [("before", 404), ("after", 200)])
def test_an_unknown_outcome_of_a_creation_leaves_a_whole_table_or_none(table: Table, moment: str, status: int) -> None:
    order(table.server, f"unknown {moment}")
    expect(500, table.named("new").create())
    expect(status, table.named("new").load())


def test_a_commit_succeeds_if_the_repetition_of_its_write_is_refused(table: Table) -> None:
    """A gateway repeats a write whose response was lost, and the repetition conflicts with the original."""
    order(table.server, "refuse after")
    table.append()
    table.assert_whole(2)


def test_a_purge_deletes_no_file_while_the_table_may_exist(table: Table) -> None:
    order(table.server, "unknown before")
    assert table.drop(purges=True).status >= 500
    table.assert_whole(1)


@pytest.mark.parametrize(("moment", "snapshots"), [("before", [1]), ("after", [1, 2])])
def test_a_server_that_dies_at_the_pointer_keeps_a_table(table: Table, moment: str, snapshots: list[int]) -> None:
    base = table.metadata()
    order(table.server, f"kill {moment}")
    with pytest.raises((ConnectionError, Truncated)):
        table.add_snapshot(base, 2)
    table.server.restart()
    assert history(table.metadata()) == snapshots
    expect(200, table.add_snapshot(table.metadata(), 3))


def test_an_overtaken_commit_is_refused_if_its_requirement_no_longer_holds(table: Table) -> None:
    base, s3 = table.metadata(), table.server.client()
    before = s3.list_objects_v2(Bucket=table.bucket)["KeyCount"]
    with held(table.server, lambda: table.add_snapshot(base, 2)) as late:
        expect(200, table.add_snapshot(base, 3))
    assert expect(409, late.result())["error"]["type"] == "CommitFailedException"
    assert history(table.metadata()) == [1, 3]
    assert s3.list_objects_v2(Bucket=table.bucket)["KeyCount"] == before + 1  # the winner's metadata file


def test_an_overtaken_commit_is_applied_on_top_if_its_requirements_still_hold(table: Table) -> None:
    with held(table.server, lambda: table.set_property("late")) as late:
        table.append()
    assert "late" in expect(200, late.result())["metadata"]["properties"]
    table.assert_whole(2)


def test_a_commit_does_not_bring_back_a_dropped_table(table: Table) -> None:
    with held(table.server, lambda: table.set_property("late")) as late:
        expect(204, table.drop(purges=True))
    expect(404, late.result())
    expect(404, table.load())


def test_a_commit_does_not_bring_back_the_old_name_of_a_table(table: Table) -> None:
    before = table.metadata()
    with held(table.server, lambda: table.set_property("late")) as late:
        expect(204, table.rename("renamed"))
    expect(404, late.result())
    expect(404, table.load())
    assert table.named("renamed").metadata() == before


def test_a_commit_does_not_reach_a_new_table_of_the_same_name(table: Table) -> None:
    base = table.metadata()
    with held(table.server, lambda: table.add_snapshot(base, 2)) as late:
        expect(204, table.drop())
        expect(200, table.create())
        table.append()
    expect(409, late.result())
    table.assert_whole(1)


def test_a_rename_keeps_a_commit_that_has_overtaken_it(table: Table) -> None:
    with held(table.server, lambda: table.rename("renamed")) as late:
        table.append()
    expect(204, late.result())
    expect(404, table.load())
    table.named("renamed").assert_whole(2)


def test_a_rename_does_not_replace_a_table_that_was_created_meanwhile(table: Table) -> None:
    with held(table.server, lambda: table.rename("new")) as late:
        expect(200, table.named("new").create())
    expect(409, late.result())
    table.assert_whole(1)
    table.named("new").assert_whole(0)


def test_the_later_of_two_creations_is_refused(table: Table) -> None:
    new = table.named("new")
    with held(table.server, new.create) as late:
        expect(200, new.create())
        new.append()
    assert expect(409, late.result())["error"]["type"] == "AlreadyExistsException"
    new.assert_whole(1)


def test_a_purge_deletes_the_files_of_a_commit_that_has_overtaken_it(table: Table) -> None:
    with held(table.server, lambda: table.drop(purges=True)) as late:
        table.append()
    expect(204, late.result())
    expect(404, table.load())
    assert not table.server.client().list_objects_v2(Bucket=table.bucket, Prefix="sales/")["KeyCount"]


def test_a_purge_spares_a_table_that_was_renamed_meanwhile(table: Table) -> None:
    with held(table.server, lambda: table.drop(purges=True)) as late:
        expect(204, table.rename("renamed"))
    expect(404, late.result())
    table.named("renamed").assert_whole(1)


def test_a_commit_beyond_the_quota_changes_nothing(table: Table) -> None:
    """The limit rises until the commit fits. With versioning, the file then fits before the pointer's new version."""
    s3, base = table.server.client(), table.metadata()
    before = comparer.snapshot(s3, table.bucket)
    for room_bytes in range(0, 10_000, 150):  # a pointer is larger than one step
        used_bytes = sum(each.get("Size", 0) for each in replication.listing(s3, table.bucket))
        limit = {"max_bytes": used_bytes + room_bytes}
        admin_request(table.server, "PUT", "buckets", table.bucket, "quota", body=limit)
        if (answer := table.add_snapshot(base, 2)).status == 200:
            break
        assert answer.status in (400, 403), answer
        assert "quota" in answer.json["error"]["message"].lower()
        comparer.assert_holds(s3, table.bucket, before)
    assert room_bytes
    assert history(table.metadata()) == [1, 2]


def test_a_commit_on_a_full_disk_changes_nothing(disk: Path, start_server: StartServer) -> None:
    """The disk has one more free page in each attempt, so that the commit fails at each of its writes."""
    server = start_server(*FLAGS, data_dir=disk / "data", module=INSTRUMENTED, environ=NO_BACKGROUND)
    server.client().create_bucket(Bucket="lake")
    table = Table.created(server, padding="x" * 5_000)  # the metadata file is then a blob
    table.append()
    for pages in range(PAGES_FREE_MAX):
        wait_until(lambda: table.set_property("recovered", str(pages)).status == 200, "the server to recover")  # noqa: B023
        before = table.metadata()
        with filled(disk, pages * PAGE_BYTES):
            if (answer := table.add_snapshot(before, 2)).status == 200:
                break
            assert answer.status >= 500, answer
            assert table.metadata() == before
    assert pages
    server.restart()
    assert history(table.metadata()) == [1, 2]
