"""`bleepstore table undrop` brings back exactly one table. Lifecycle rules spare tables, and the status names them."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

import pytest

from tests.api.admin.callers import Caller, allow, deny, done, new_name
from tests.conftest import StartServer
from tests.support import comparer
from tests.support.commands import administered, command
from tests.support.iceberg import Catalog, refusal
from tests.support.servers import RunningServer
from tests.support.signing import Keys
from tests.support.waiting import wait_until
from tests.system.iceberg.lake import Table, expect, key_of


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    running = RunningServer(tmp_path_factory.mktemp("undrop") / "data", environ=administered())
    try:
        yield running.start()
    finally:
        running.kill9()


@pytest.fixture
def root(server: RunningServer) -> Caller:
    admin_port = int(server.environ["BLEEPSTORE_SERVER_ADMIN_BIND"].rpartition(":")[2])
    return Caller(server.port, admin_port, "root", Keys(server.access_key, server.secret_key))


def lake(root: Caller, server: RunningServer, source: str = "files") -> Table:
    """Return the table `orders`, with one snapshot, in a new bucket that keeps this source."""
    s3, bucket = server.client(), new_name()
    s3.create_bucket(Bucket=bucket)
    if "trash" in source:
        done(root.admin("PUT", f"buckets/{bucket}/trash", {"keep": "1d"}))
    if "versions" in source:
        s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    table = Table.created(server, bucket)
    table.append()
    return table


def undrop(caller: Caller, table: Table, **more: object) -> Any:
    body = {"namespace": ["sales"], "name": table.name, **more}
    return caller.admin("POST", f"buckets/{table.bucket}/tables/undrop", body)


def expire_all(table: Table, **expiration: object) -> None:
    rule = {"ID": "all", "Status": "Enabled", "Filter": {}, "Expiration": expiration}
    table.server.client().put_bucket_lifecycle_configuration(
        Bucket=table.bucket, LifecycleConfiguration={"Rules": [rule]}
    )


@pytest.mark.parametrize(
    "source",
    ["files", *(pytest.param(each, marks=pytest.mark.ci) for each in ("trash", "versions")), "trash, versions"],
)
def test_one_table_comes_back_and_those_with_longer_names_stay(
    root: Caller, server: RunningServer, source: str
) -> None:
    table = lake(root, server, source)
    longer, dropped = table.named("orders_2025"), table.named("orders-eu")
    for each in (longer, dropped):
        expect(200, each.create())
    table.append()
    for each in (table, dropped):
        expect(204, each.drop(purges=source != "files"))
    longer.append()
    before = comparer.snapshot(server.client(), table.bucket)
    command(server, "table", "undrop", table.bucket, "sales.orders", "--dry-run")
    assert comparer.snapshot(server.client(), table.bucket) == before
    command(server, "table", "undrop", table.bucket, 'sales."orders"')
    table.assert_whole(2)
    longer.assert_whole(1)
    expect(404, dropped.load())
    expect(409, undrop(root, table))
    table.append()
    expect(204, table.drop(purges=True))


@pytest.mark.parametrize("source", ["files", "trash", "versions"])
def test_a_table_that_has_taken_the_name_is_renamed_and_gets_no_twin(
    root: Caller, server: RunningServer, source: str
) -> None:
    table = lake(root, server, source)
    expect(204, table.drop())
    expect(200, table.create())
    expect(204, table.rename("successor"))
    assert expect(200, undrop(root, table))["source"] == source
    table.assert_whole(1)
    table.named("successor").assert_whole(0)


@pytest.mark.parametrize("source", ["trash", "versions"])
def test_a_former_name_brings_back_no_outdated_table(root: Caller, server: RunningServer, source: str) -> None:
    table = lake(root, server, source)
    expect(204, table.rename("later"))
    (later := table.named("later")).append()
    expect(204, later.drop())
    assert "give its last name" in expect(400, undrop(root, table))["message"]
    expect(200, undrop(root, later))
    later.assert_whole(2)


def test_a_renamed_table_that_comes_back_from_its_files_can_be_purged(root: Caller, server: RunningServer) -> None:
    table = lake(root, server)
    location = table.metadata()["location"]
    expect(204, table.rename("later"))
    expect(204, (later := table.named("later")).drop())
    expect(200, undrop(root, later, **{"from": location}))
    expect(204, later.drop(purges=True))


def test_files_that_leave_a_choice_are_named(root: Caller, server: RunningServer) -> None:
    table = lake(root, server)
    first = expect(200, table.load())
    expect(204, table.drop())
    expect(200, table.create())
    expect(204, table.drop())
    expect(204, table.send("DELETE", "namespaces/sales"))
    assert first["metadata-location"] in expect(400, undrop(root, table))["message"]
    expect(404, undrop(root, table.named("order")))
    expect(200, undrop(root, table, **{"from": first["metadata"]["location"]}))
    table.assert_whole(1)


def test_missing_data_files_are_reported(root: Caller, server: RunningServer) -> None:
    table = lake(root, server)
    snapshot = table.metadata()["snapshots"][0] | {"snapshot-id": 2, "sequence-number": 2}
    snapshot["summary"]["total-data-files"] = "2"
    main = {"action": "set-snapshot-ref", "ref-name": "main", "type": "branch", "snapshot-id": 2}
    expect(200, table.send("POST", table.path, {"updates": [{"action": "add-snapshot", "snapshot": snapshot}, main]}))
    expect(204, table.drop())
    assert expect(200, undrop(root, table))["warnings"] == [
        "The table has 2 data files, but only 1 are in its location."
    ]


def test_a_location_that_may_have_other_data_is_restored_only_on_request(root: Caller, server: RunningServer) -> None:
    table = lake(root, server, "versions").named("placed")
    created = table.catalog.create_table("sales", "placed", location=(location := f"s3://{table.bucket}/shared"))
    expect(204, table.drop())
    server.client().delete_object(Bucket=table.bucket, Key=key_of(created["metadata-location"]))
    assert "other data" in expect(400, undrop(root, table))["message"]
    command(server, "table", "undrop", table.bucket, "sales.placed", "--from", location)
    table.assert_whole(0)


@pytest.mark.parametrize("source", ["files", "trash", "versions"])
def test_an_undrop_needs_the_callers_own_rights(root: Caller, server: RunningServer, source: str) -> None:
    table = lake(root, server, source)
    expect(204, table.drop())
    admin = allow("admin:RestoreTrash")
    for statements in (
        [allow("s3:*")],
        [admin],
        *([admin, allow("s3:*"), deny(each)] for each in ("s3:Get*", "s3:Put*")),
    ):
        expect(403, undrop(root.user(*statements), table))
    expect(404, table.load())
    expect(200, undrop(root.user(admin, allow("s3:*")), table))


def test_the_status_names_every_table_under_a_rule_to_those_who_may_list_it(
    root: Caller, server: RunningServer
) -> None:
    table = lake(root, server)
    for name in "abcd":
        expect(200, table.named(name).create())
    table.catalog.create_table("sales", "placed", location=f"s3://{table.bucket}/shared")
    assert "tables" not in expect(200, root.admin("GET", "status"))["problems"]
    expire_all(table, Days=9_000)
    text = expect(200, root.admin("GET", "status"))["problems"]["tables"]
    assert "would destroy sales.placed." in text
    assert "reaches sales.a, sales.b, sales.c, sales.d, sales.orders." in text
    hidden = expect(200, root.user(allow("admin:ServerInfo")).admin("GET", "status"))["problems"]["tables"]
    assert (table.bucket in hidden, "sales" in hidden) == (False, False)


def test_a_token_ends_when_its_key_gets_a_policy(root: Caller, server: RunningServer) -> None:
    table, key = lake(root, server), root.key("root")
    bearer = Catalog(server.port, table.bucket, key.keys).with_token()
    bearer.load("sales", "orders")
    policy = {"Version": "2012-10-17", "Statement": [allow("s3:*", f"arn:aws:s3:::{table.bucket}/sales/*")]}
    done(root.admin("PATCH", f"credentials/{key.keys.access_key}", {"policy": policy}))
    assert refusal(bearer.send("GET", table.path))[0] == 401
    table.catalog.create_namespace("staff")
    ends = {"source": {"namespace": ["sales"], "name": "orders"}, "destination": {"namespace": ["staff"], "name": "o"}}
    assert key.keys.access_key in json.dumps(expect(400, table.send("POST", "tables/rename", ends)))


@pytest.mark.ci
def test_a_worker_that_has_never_served_the_catalogue_spares_its_tables(start_server: StartServer) -> None:
    first = start_server()
    first.client().create_bucket(Bucket="lake")
    table = Table.created(first)
    table.append()
    first.terminate()
    table = table.on(start_server(data_dir=first.data_dir, environ={"BLEEPSTORE_LIFECYCLE_DAY_SECONDS": "1"}))
    s3 = table.server.client()
    s3.put_object(Bucket="lake", Key="sales/written-last.csv")
    expire_all(table, Date="2020-01-01T00:00:00Z")
    wait_until(lambda: not s3.list_objects_v2(Bucket="lake", Prefix="sales/w")["KeyCount"], "the rule to be applied")
    table.assert_whole(1)
