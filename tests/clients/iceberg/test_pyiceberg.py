"""PyIceberg with tokens and with signatures, and what the manual's policy allows."""

from __future__ import annotations

import json

import pytest

from tests.clients.iceberg import manual
from tests.clients.iceberg.lake import Client, ClientError, Lake, prefix_of, rows_of
from tests.support.iam_users import iam_of, new_user
from tests.support.signing import Keys

ORDERS = [[1, "Oslo"], [2, "Lima"]]


def test_the_manuals_example_creates_a_table_in_the_default_location(lake: Lake, pyiceberg: Client) -> None:
    assert rows_of(pyiceberg, "sales.orders") == ORDERS
    assert prefix_of(pyiceberg, "sales.orders").startswith("sales/orders-")
    assert ".iceberg/sales/orders" in lake.keys(".iceberg/")


@pytest.mark.parametrize("signing_name", [None, "s3", "s3tables"])
@pytest.mark.parametrize("name", ["plain", "größe 東京", "a+b=100%"])
def test_a_table_lives_in_a_nested_namespace(lake: Lake, signing_name: str | None, name: str) -> None:
    top = f"{name}_{signing_name}"
    with lake.pyiceberg(lake.root, signing_name=signing_name) as run:
        run(f"name = {name!r}; top = ({top!r},); inner = (*top, name); rows = pa.table({{'id': [1, 2]}})")
        run("catalog.create_namespace(top); catalog.create_namespace(inner, {'owner': name})")
        assert [top] in run("catalog.list_namespaces()")
        assert run("catalog.list_namespaces(top)") == [[top, name]]
        assert run("catalog.load_namespace_properties(inner)['owner']") == name

        run("catalog.create_table((*inner, name), rows.schema).append(rows)")
        assert run("catalog.list_tables(inner)") == [[top, name, name]]
        run("catalog.rename_table((*inner, name), (*top, 'moved'))")
        assert run("catalog.table_exists((*inner, name))") is False
        assert rows_of(run, f"{top}.moved") == [[1], [2]]

        run("catalog.drop_table((*top, 'moved')); catalog.drop_namespace(inner); catalog.drop_namespace(top)")
        assert [top] not in run("catalog.list_namespaces()")


def test_a_table_changes_its_rows_schema_and_partitions(pyiceberg: Client) -> None:
    pyiceberg("table = catalog.create_table('sales.changing', rows.schema); table.append(rows)")
    pyiceberg("table.upsert(pa.table({'id': [2], 'city': ['Quito']}), join_cols=['id'])")
    pyiceberg("table.update_schema().rename_column('city', 'town').commit()")
    pyiceberg("table.update_spec().add_identity('town').commit()")
    pyiceberg("table.append(pa.table({'id': [3], 'town': ['Pune']}))")
    pyiceberg("table.delete('id = 1')")
    assert rows_of(pyiceberg, "sales.changing") == [[2, "Quito"], [3, "Pune"]]
    assert pyiceberg("table.scan(snapshot_id=table.history()[0].snapshot_id).to_arrow()['id'].to_pylist()") == [1, 2]


def test_a_staged_table_appears_with_its_rows(pyiceberg: Client) -> None:
    pyiceberg("staged = catalog.create_table_transaction('sales.staged', rows.schema); staged.append(rows)")
    assert pyiceberg("catalog.table_exists('sales.staged')") is False
    pyiceberg("staged.commit_transaction()")
    assert rows_of(pyiceberg, "sales.staged") == ORDERS


def test_a_change_to_an_outdated_schema_is_refused(pyiceberg: Client) -> None:
    pyiceberg("first = catalog.create_table('sales.raced', rows.schema); second = catalog.load_table('sales.raced')")
    pyiceberg("first.update_schema().rename_column('city', 'town').commit()")
    with pytest.raises(ClientError, match="CommitFailedException"):
        pyiceberg("second.update_schema().rename_column('city', 'place').commit()")
    assert pyiceberg("catalog.load_table('sales.raced').schema().column_names") == ["id", "town"]


def test_a_dropped_table_keeps_its_files_and_can_be_registered(pyiceberg: Client) -> None:
    pyiceberg("table = catalog.create_table('sales.dropped', rows.schema); table.append(rows)")
    pyiceberg("catalog.drop_table('sales.dropped'); catalog.register_table('sales.found', table.metadata_location)")
    pyiceberg("catalog.load_table('sales.found').append(rows)")
    assert rows_of(pyiceberg, "sales.found") == sorted(ORDERS * 2)


def test_a_purge_deletes_the_files(lake: Lake, pyiceberg: Client) -> None:
    pyiceberg("catalog.create_table('sales.purged', rows.schema).append(rows)")
    prefix = prefix_of(pyiceberg, "sales.purged")
    assert lake.keys(prefix)
    pyiceberg("catalog.purge_table('sales.purged')")
    assert lake.keys(prefix) == set()


def test_expiry_removes_snapshots_but_no_files(lake: Lake, pyiceberg: Client) -> None:
    pyiceberg("table = catalog.create_table('sales.expired', rows.schema); table.append(rows); table.append(rows)")
    prefix = prefix_of(pyiceberg, "sales.expired")
    before = lake.keys(prefix)
    pyiceberg("table.maintenance.expire_snapshots().by_id(table.history()[0].snapshot_id).commit()")
    assert pyiceberg("len(catalog.load_table('sales.expired').snapshots())") == 1
    assert lake.keys(prefix) > before


def test_the_manuals_policy_reaches_no_other_namespace(lake: Lake, pyiceberg: Client) -> None:
    with lake.pyiceberg(lake.root) as root:
        root(manual.blocks("PyIceberg", "python")[1].replace("sales", "staff"))
        prefix = prefix_of(root, "staff.orders")
    before = lake.keys("")
    assert pyiceberg("catalog.list_tables('staff')") == []
    for attempt in (
        "catalog.load_table('staff.orders')",
        "catalog.create_table('staff.mine', rows.schema)",
        "catalog.rename_table('staff.orders', 'sales.taken')",
        "catalog.purge_table('staff.orders')",
    ):
        with pytest.raises(ClientError, match="ForbiddenError"):
            pyiceberg(attempt)
    with pytest.raises(ClientError, match="ACCESS_DENIED"):
        pyiceberg(f"catalog.load_table('sales.orders').io.new_input('s3://lake/{min(lake.keys(prefix))}').open()")
    assert lake.keys("") == before


def test_a_tables_credentials_cover_no_other_table_of_the_user(lake: Lake, pyiceberg: Client) -> None:
    pyiceberg("other = catalog.create_table('sales.other', rows.schema); io = catalog.load_table('sales.orders').io")
    for location in ("other.metadata_location", "'s3://lake/.iceberg/sales/orders'"):
        with pytest.raises(ClientError, match="ACCESS_DENIED"):
            pyiceberg(f"io.new_input({location}).open()")


def test_a_user_with_only_get_object_reads_but_cannot_write(lake: Lake, pyiceberg: Client) -> None:
    objects, listing = json.loads(manual.blocks("Access", "json")[0])["Statement"]
    reader = new_user(iam_of(lake.server), "reader", {**objects, "Action": "s3:GetObject"}, listing)
    with lake.pyiceberg(reader) as run:
        assert rows_of(run, "sales.orders") == ORDERS
        with pytest.raises(ClientError, match="ACCESS_DENIED"):
            run("table = catalog.load_table('sales.orders'); table.append(table.scan().to_arrow())")
        with pytest.raises(ClientError, match="ForbiddenError"):
            run("catalog.drop_table('sales.orders')")


def test_a_wrong_secret_gets_no_token(lake: Lake) -> None:
    with pytest.raises(ClientError, match="OAuthError"), lake.pyiceberg(Keys(lake.analyst.access_key, "wrong")):
        pass
